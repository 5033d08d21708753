interface Waiting {
  readonly isUrgent: () => boolean
  readonly begin: () => void
}

/**
 * Limits how many queues a new dispatcher, which assigns tasks to workers, loads concurrently.
 * Loading all of them together would block the leader's thread for seconds, and no task could start
 * before the last queue was loaded. When a load ends, waiting queues that are urgent at that moment
 * go first, and the others in FIFO order.
 */
export class Loads {
  readonly #concurrency: number
  #running = 0
  readonly #waiting: Waiting[] = []

  constructor(concurrency: number) {
    this.#concurrency = concurrency
  }

  /** Calls `load` once the limit allows it, and returns its result. */
  async run<T>(load: () => Promise<T>, isUrgent: () => boolean): Promise<T> {
    if (this.#running < this.#concurrency) this.#running++
    else await new Promise<void>((begin) => this.#waiting.push({ isUrgent, begin }))
    try {
      return await load()
    } finally {
      const urgent = this.#waiting.findIndex((one) => one.isUrgent())
      const [next] = this.#waiting.splice(Math.max(0, urgent), 1)
      if (next === undefined) this.#running--
      else next.begin()
    }
  }
}
