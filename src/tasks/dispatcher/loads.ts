interface Waiting {
  readonly isUrgent: () => boolean
  readonly begin: () => void
}

/**
 * Lets a new dispatcher take up its queues a few at a time. All at once would hold up the leader's
 * thread for seconds, and tasks could begin only after the last queue. Queues that are urgent by
 * then come first, the others in the order in which they ask.
 */
export class Loads {
  readonly #concurrency: number
  #running = 0
  readonly #waiting: Waiting[] = []

  constructor(concurrency: number) {
    this.#concurrency = concurrency
  }

  /** Calls `load` when it is its turn. Settles as `load` does. */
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
