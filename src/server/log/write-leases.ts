import type { Peers } from '../peers.ts'

/**
 * How long a write lease lasts after its holder's last message, in milliseconds. An idle leader
 * renews it every `TIMES.lullAcrossDevices`.
 */
const HELD_MS = 2000

/**
 * Tracks which connection has the exclusive right to write each log that the signaling server
 * stores. A page takes this lease when it runs the *witness*, the voter whose log is at the server.
 * Without leases, two pages that cannot reach each other would keep interrupting each other's
 * writes.
 *
 * Leases ensure only progress. Safety does not depend on them, because the server accepts a block
 * only if it continues the last stored one.
 */
export class WriteLeases {
  /** The connection that has each log's lease, and the time of its last message, by log id. */
  readonly #holders = new Map<string, { readonly by: object; heard: number }>()
  /**
   * Several processes of the signaling server (`peers`) may share one store. For each log that is
   * open in this process, this has the time at which another process last reported that one of its
   * connections holds the lease.
   */
  readonly #elsewhere = new Map<string, number>()
  readonly #now: () => number
  readonly #peers: Peers | null

  /** `now` returns monotonic milliseconds. */
  constructor(now: () => number, peers: Peers | null) {
    this.#now = now
    this.#peers = peers
    peers?.listen((message) => {
      if (message.type === 'held' && this.#elsewhere.has(message.id)) this.#elsewhere.set(message.id, now())
      if (message.type === 'isHeld' && this.#isFresh(this.#holders.get(message.id)?.heard))
        peers.send({ type: 'held', id: message.id })
    })
  }

  /**
   * Asks the other processes whether one of their connections holds the log's lease. Once this
   * resolves, `isHeldElsewhere` has the answer.
   */
  async askPeers(id: string): Promise<void> {
    if (this.#peers === null) return
    this.#elsewhere.set(id, Number.NEGATIVE_INFINITY)
    this.#peers.send({ type: 'isHeld', id })
    await this.#peers.roundTrip()
  }

  isHeldElsewhere(id: string): boolean {
    return this.#isFresh(this.#elsewhere.get(id))
  }

  /** True if a connection other than `by` holds the log's lease. */
  isHeld(id: string, by: object): boolean {
    const holder = this.#holders.get(id)
    return holder?.by !== by && (this.#isFresh(holder?.heard) || this.isHeldElsewhere(id))
  }

  /** Gives the lease to this connection. The caller must have checked `isHeld`. */
  hold(id: string, by: object): void {
    this.#holders.set(id, { by, heard: this.#now() })
  }

  /** Returns true if this connection holds the lease, and renews the lease if so. */
  heard(id: string, by: object): boolean {
    const holder = this.#holders.get(id)
    if (holder?.by !== by) return false
    holder.heard = this.#now()
    return true
  }

  /**
   * Releases the lease of a connection that has ended. `isLast` means that no other connection of
   * this process uses the log.
   */
  release(id: string, by: object, isLast: boolean): void {
    if (this.#holders.get(id)?.by === by) this.#holders.delete(id)
    if (isLast) this.#elsewhere.delete(id)
  }

  #isFresh(heard: number | undefined): boolean {
    return heard !== undefined && this.#now() - heard < HELD_MS
  }
}
