// Stops the process of a hidden tab without an event, as Safari does.
import { setTimeout as sleep } from 'node:timers/promises'
import type { Tab } from '../engines/browser.ts'
import { processOf } from '../engines/process.ts'

/** Long enough to tell a page's process from the others, which are stopped or nearly idle. */
const BUSY_MS = 150
/** The time in which the browser has sent a tab's process an event, in milliseconds. */
const EVENT_MS = 30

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
    await this.#tab.run('window.day?.willBeHidden()')
  }

  /** `isOnly` is true if no other page is open, or will be before this one continues. */
  stopAfter(ms: number, { isOnly = false } = {}): void {
    this.#cancelled = new AbortController()
    const { signal } = this.#cancelled
    const stop = async (): Promise<boolean> => {
      // The page may not know yet that it is hidden, or a closed tab has just uncovered it.
      while ((await this.#tab.run(`window.day?.willBeStopped(${isOnly})`)) === 'visible') {
        await sleep(EVENT_MS)
        if (signal.aborted) return false
      }
      return process.kill(this.#pid, 'SIGSTOP')
    }
    this.#stopping = sleep(ms, null, { signal }).then(stop, () => false)
  }

  /** Stops the hidden tab, and resolves when its process no longer runs. */
  async stop(): Promise<void> {
    this.stopAfter(0)
    await this.#stopping
  }

  /** Shows the tab. If it is stopped, that event is waiting when its process continues. */
  async show(): Promise<void> {
    if (!(await this.#cancel())) return this.#tab.show?.()
    const shown = this.#tab.show?.()
    await sleep(EVENT_MS)
    const at = Date.now()
    process.kill(this.#pid, 'SIGCONT')
    await shown
    await this.#tab.run(`window.day?.wasStopped(${at})`)
  }

  /** Lets the process run, and resolves with whether it was stopped. The page is not told. */
  async end(): Promise<boolean> {
    const wasStopped = await this.#cancel()
    if (wasStopped) process.kill(this.#pid, 'SIGCONT')
    return wasStopped
  }

  /** Resolves with whether the process is stopped. */
  async #cancel(): Promise<boolean> {
    this.#cancelled.abort()
    const wasStopped = await this.#stopping
    this.#stopping = Promise.resolve(false)
    return wasStopped
  }
}
