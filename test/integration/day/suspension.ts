// Stops the process of a hidden tab without an event, as Safari does.
import { setTimeout as sleep } from 'node:timers/promises'
import type { Tab } from '../engines/browser.ts'
import { processOf } from '../engines/process.ts'

/** Long enough to tell a page's process from the others, which are stopped or nearly idle. */
const BUSY_MS = 150

export class Suspension {
  readonly #tab: Tab
  #pid = 0
  #cancelled = new AbortController()
  /** Resolves with whether the process was stopped. */
  #stopping = Promise.resolve(false)

  constructor(tab: Tab) {
    this.#tab = tab
  }

  /** Must be called before the tab is hidden, because a navigation may have changed its process. */
  async prepare(): Promise<void> {
    this.#pid = await processOf(this.#tab, BUSY_MS)
  }

  stopAfter(ms: number): void {
    this.#cancelled = new AbortController()
    const stop = async (): Promise<boolean> => {
      await this.#tab.run('window.day?.willBeStopped()')
      return process.kill(this.#pid, 'SIGSTOP')
    }
    this.#stopping = sleep(ms, null, { signal: this.#cancelled.signal }).then(stop, () => false)
  }

  /** Lets the process run, and resolves with whether it was stopped. */
  async end(): Promise<boolean> {
    this.#cancelled.abort()
    const wasStopped = await this.#stopping
    this.#stopping = Promise.resolve(false)
    if (wasStopped) process.kill(this.#pid, 'SIGCONT')
    return wasStopped
  }
}
