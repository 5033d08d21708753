import type { Peers } from '../peers.ts'

/** For so many milliseconds after its last message a connection keeps a log to itself. */
const HELD_MS = 2000

/**
 * Which connection writes an ensemble's log alone, because its page votes with it. Two pages that
 * do not see each other would otherwise take the log from each other in turns. Nothing depends on
 * this but progress: a block is taken only after the last one in any case.
 */
export class WriteLeases {
  readonly #holders = new Map<string, { readonly by: object; heard: number }>()
  /** When another process last answered that it has the holder, for the logs that are open here. */
  readonly #elsewhere = new Map<string, number>()
  readonly #now: () => number
  readonly #peers: Peers | null

  /** `now`: monotonic milliseconds. */
  constructor(now: () => number, peers: Peers | null) {
    this.#now = now
    this.#peers = peers
    peers?.listen((message) => {
      if (message.type === 'held' && this.#elsewhere.has(message.id)) this.#elsewhere.set(message.id, now())
      if (message.type === 'isHeld' && this.#isFresh(this.#holders.get(message.id)?.heard))
        peers.send({ type: 'held', id: message.id })
    })
  }

  /** Finds out whether a connection of another process holds the log. */
  async askPeers(id: string): Promise<void> {
    if (this.#peers === null) return
    this.#elsewhere.set(id, Number.NEGATIVE_INFINITY)
    this.#peers.send({ type: 'isHeld', id })
    await this.#peers.roundTrip()
  }

  isHeldElsewhere(id: string): boolean {
    return this.#isFresh(this.#elsewhere.get(id))
  }

  /** Does another connection hold the log of this id? */
  isHeld(id: string, by: object): boolean {
    const holder = this.#holders.get(id)
    return holder?.by !== by && (this.#isFresh(holder?.heard) || this.isHeldElsewhere(id))
  }

  /** The log must not be held by another connection. */
  hold(id: string, by: object): void {
    this.#holders.set(id, { by, heard: this.#now() })
  }

  /** Does this connection hold the log? If so, its lease is renewed. */
  heard(id: string, by: object): boolean {
    const holder = this.#holders.get(id)
    if (holder?.by !== by) return false
    holder.heard = this.#now()
    return true
  }

  /** The connection is over. `isLast`: no other one of this process uses the log. */
  release(id: string, by: object, isLast: boolean): void {
    if (this.#holders.get(id)?.by === by) this.#holders.delete(id)
    if (isLast) this.#elsewhere.delete(id)
  }

  #isFresh(heard: number | undefined): boolean {
    return heard !== undefined && this.#now() - heard < HELD_MS
  }
}
