/** For so many milliseconds after its last message a connection keeps a log to itself. */
const HELD_MS = 2000

/**
 * Which connection writes an ensemble's log alone, because its page votes with it. Two pages that
 * do not see each other would otherwise take the log from each other in turns. Nothing depends on
 * this but progress: a block is taken only after the last one in any case.
 */
export class WriteLeases {
  readonly #holders = new Map<string, { readonly by: object; heard: number }>()
  readonly #now: () => number

  /** `now`: monotonic milliseconds. */
  constructor(now: () => number = () => performance.now()) {
    this.#now = now
  }

  /** Does another connection hold the log of this id? */
  isHeld(id: string, by: object): boolean {
    const holder = this.#holders.get(id)
    return holder !== undefined && holder.by !== by && this.#now() - holder.heard < HELD_MS
  }

  /** The log must not be held by another connection. */
  hold(id: string, by: object): void {
    this.#holders.set(id, { by, heard: this.#now() })
  }

  /** Does this connection hold the log? If so, it goes on with that. */
  heard(id: string, by: object): boolean {
    const holder = this.#holders.get(id)
    if (holder?.by !== by) return false
    holder.heard = this.#now()
    return true
  }

  /** The connection is over. */
  release(id: string, by: object): void {
    if (this.#holders.get(id)?.by === by) this.#holders.delete(id)
  }
}
