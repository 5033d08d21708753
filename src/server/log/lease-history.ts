/** The number of logs whose last use is remembered. Forgetting one only makes its time unknown. */
const LOGS_MAX = 50_000

/** A period in which only one connection has used a log's lease. */
interface Tenure {
  /** For how many milliseconds the lease was unused before, or undefined if that is unknown. */
  readonly idleBefore: number | undefined
  usedAt: number
}

/**
 * Measures for how long each log's write lease was unused before its current user came. A new
 * leader ends sessions on that basis, so the result must never be too large (docs/protocol.md,
 * "Abandoned sessions"). It counts only between two uses that this process has seen, and is valid
 * only if no other process shares the store.
 */
export class LeaseHistory {
  /** The current tenure of each log by its id, least recently used first. */
  readonly #current = new Map<string, Tenure>()
  /** The latest tenure of each connection. The map is weak, because a tenure outlives it. */
  readonly #ofUser = new WeakMap<object, Tenure>()
  readonly #now: () => number

  /** `now` returns monotonic milliseconds. */
  constructor(now: () => number) {
    this.#now = now
  }

  /** Must be called for each request whose reply could prove to a page that it still leads. */
  used(id: string, by: object): void {
    const now = this.#now()
    const last = this.#current.get(id)
    const tenure = this.#tenureOf(id, by) ?? { idleBefore: last && Math.floor(now - last.usedAt), usedAt: now }
    tenure.usedAt = now
    this.#ofUser.set(by, tenure)
    this.#current.delete(id)
    this.#current.set(id, tenure)
    if (this.#current.size > LOGS_MAX) this.#current.delete(this.#current.keys().next().value as string)
  }

  /**
   * Returns the milliseconds between another connection's last use and this connection's next one.
   * Undefined if that is unknown, or if another connection has used the lease since.
   */
  idleBefore(id: string, by: object): number | undefined {
    return this.#tenureOf(id, by)?.idleBefore
  }

  #tenureOf(id: string, by: object): Tenure | undefined {
    const tenure = this.#current.get(id)
    return tenure === this.#ofUser.get(by) ? tenure : undefined
  }
}
