/** Time and timers in milliseconds, provided by a page, a worker or the simulator. */
export interface Clock {
  /**
   * Returns monotonic time. It includes the time that the machine sleeps, where the platform
   * allows.
   */
  now(): number
  /**
   * Runs `then` once, when at least `ms` milliseconds have passed. Returns a function that cancels
   * it.
   */
  after(ms: number, then: () => void): () => void
  /** The same clock with timers that keep no Node process alive, if the others may do that. */
  readonly background?: Clock
}

/**
 * A page's request to the worker that runs its timers: send this id back after `ms` milliseconds.
 * `ms: null` cancels the request with the same id.
 */
export interface TimerOrder {
  readonly id: number
  readonly ms: number | null
}
