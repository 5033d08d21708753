import { TIMES } from '../base/limits.ts'
import type { Zxid } from '../base/zxid.ts'
import type { ReplicaServer } from '../sessions/orders.ts'
import type { Fact } from '../zab/facts.ts'

type Digested = Extract<Fact, { kind: 'digested' }>

/**
 * Supplies the tree's digest, a hash by which replicas detect divergence, to the Zab core (the
 * protocol logic without I/O, whose input events are called facts). On a leader, it supplies the
 * current digest at most once per heartbeat. On any other replica, it supplies the digest at a zxid
 * that the core requests.
 */
export class DigestWatch {
  readonly #server: ReplicaServer
  #wantedAt: Zxid | null = null
  #answer: Digested | null = null
  #reportedAt = 0
  #reported = 0 as Zxid

  constructor(server: ReplicaServer) {
    this.#server = server
  }

  /**
   * Requests the digest at this zxid. `take` returns it once the zxid is applied. If the zxid was
   * applied so long ago that its digest is forgotten, the request gets no answer.
   */
  ask(zxid: Zxid): void {
    const isApplied = zxid <= this.#server.applied
    this.#wantedAt = isApplied ? null : zxid
    if (isApplied) this.#answer = this.#digestAt(zxid)
  }

  /** To be called after each applied entry. */
  applied(zxid: Zxid): void {
    if (this.#wantedAt === null || zxid < this.#wantedAt) return
    if (zxid === this.#wantedAt) this.#answer = this.#digestAt(zxid)
    this.#wantedAt = null
  }

  #digestAt(zxid: Zxid): Digested | null {
    const digest = zxid === this.#server.applied ? this.#server.digest : this.#server.digestAt(zxid)
    return digest === null ? null : { kind: 'digested', zxid, digest }
  }

  /** Returns the digest to report to the core in this turn of the replica's loop, or null. */
  take(leading: boolean, now: number): Digested | null {
    if (!leading) {
      this.#reported = 0 as Zxid
      const answer = this.#answer
      this.#answer = null
      return answer
    }
    const { applied } = this.#server
    if (applied === this.#reported || now - this.#reportedAt < TIMES.heartbeat) return null
    this.#reported = applied
    this.#reportedAt = now
    return { kind: 'digested', zxid: applied, digest: this.#server.digest }
  }
}
