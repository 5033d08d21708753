// What the background and the popup have in common.
import type { Keeper, TaskQueue, TaskType } from 'tabkeeper'

export const ENSEMBLE = 'downloads'

/** A download's input is its address, and its result is the file. */
export type Downloads = TaskQueue<{ readonly download: TaskType<string, Blob> }>

export const downloadsOf = (keeper: Keeper): Downloads => keeper.queue('downloads')

// An application takes these types from the package `chrome-types`.
interface ChromeEvent {
  addListener(listener: () => void): void
}
declare global {
  const chrome: {
    readonly runtime: { onMessage: ChromeEvent; onStartup: ChromeEvent; sendMessage(message: string): Promise<unknown> }
    readonly alarms: {
      onAlarm: ChromeEvent
      create(name: string, when: { periodInMinutes: number }): Promise<void>
      clear(name: string): Promise<boolean>
    }
  }
}
