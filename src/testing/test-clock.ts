import type { Clock } from '../client/clock.ts'

/**
 * The clock of a TestEnsemble. It looks up the global timers on every call, so that it follows a
 * test runner's fake timers while they are installed.
 */
export class TestClock implements Clock {
  #timers = setTimeout
  #read = performance.now()
  #now = 1

  now(): number {
    const read = performance.now()
    // Fake timers have their own time origin. So if they were installed or removed since the last
    // call, the two readings cannot be compared, and the time does not advance.
    if (setTimeout === this.#timers) this.#now += Math.max(0, read - this.#read)
    this.#timers = setTimeout
    this.#read = read
    return this.#now
  }

  after(ms: number, then: () => void): () => void {
    const at = this.now() + ms
    const timer = setTimeout(() => {
      // Advance the time explicitly, because some tests fake the timers but not `performance`.
      this.#now = Math.max(this.now(), at)
      then()
    }, ms)
    // Capture the matching `clearTimeout`, because the globals may be swapped before the timer is
    // cancelled.
    const stop = clearTimeout
    return () => stop(timer)
  }

  /** The same clock, but its timers do not keep a Node process alive. */
  readonly background: Clock = {
    now: () => this.now(),
    after: (ms, then) => {
      const due = this.now() + ms
      const timer: unknown = setTimeout(() => {
        this.#now = Math.max(this.now(), due)
        then()
      }, ms)
      if (typeof timer === 'object' && timer !== null && 'unref' in timer) (timer as { unref(): void }).unref()
      const stop = clearTimeout
      return () => stop(timer as number)
    },
  }
}
