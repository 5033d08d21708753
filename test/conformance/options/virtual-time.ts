import { setImmediate } from 'node:timers/promises'
import type { Clock } from '../../../src/client/clock.ts'

interface Timer {
  readonly at: number
  readonly act: () => void
}

/** A program that has not ended after this many timers hangs. */
const TIMERS_MAX = 100_000

const IDLE_STEP = 3_600_000

/** A clock that jumps to its next timer whenever no microtask is left. */
export class VirtualTime implements Clock {
  #now = 1
  #idleUntil = 0
  /** The pending timers, the next one last. */
  readonly #timers: Timer[] = []

  readonly now = (): number => this.#now
  readonly wallTime = (): number => Date.UTC(2026, 0) + Math.floor(this.#now)

  readonly after = (ms: number, act: () => void): (() => void) => {
    const least = ms < 1000 ? 0 : Math.min(IDLE_STEP, this.#idleUntil - this.#now)
    const timer = { at: this.#now + Math.max(0, ms, least), act }
    this.#timers.splice(this.#timers.findLastIndex(({ at }) => at > timer.at) + 1, 0, timer)
    return () => {
      const index = this.#timers.lastIndexOf(timer)
      if (index >= 0) this.#timers.splice(index, 1)
    }
  }

  /** The same clock in the form of a global scope's timers. */
  readonly globals = {
    performance: { now: this.now },
    setTimeout: (act: () => void, ms = 0) => this.after(ms, act),
    clearTimeout: (stop?: () => void) => stop?.(),
  }

  sleep(ms: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted()
      const abort = (): void => reject(signal?.reason)
      signal?.addEventListener('abort', abort)
      this.after(ms, () => {
        signal?.removeEventListener('abort', abort)
        resolve()
      })
    })
  }

  /**
   * Sleeps until `end`. Meanwhile new timers of a second or more fire up to an hour late, because a
   * dispatcher's tick of one second would make a virtual day cost seconds of real time.
   */
  idleUntil(end: number): Promise<void> {
    const slept = this.sleep(end - this.#now)
    this.#idleUntil = end
    return slept
  }

  /** Fires timers until `work` has settled. */
  async run<T>(work: Promise<T>): Promise<T> {
    let isSettled = false
    void Promise.allSettled([work]).then(() => {
      isSettled = true
    })
    for (let fired = 0; fired < TIMERS_MAX; fired++) {
      await setImmediate()
      if (isSettled) return work
      const timer = this.#timers.pop()
      if (timer === undefined) break
      this.#now = timer.at
      timer.act()
    }
    throw new Error('The program hangs.')
  }
}
