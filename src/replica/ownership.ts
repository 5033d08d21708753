import { ElapsedTime } from '../base/elapsed-time.ts'
import { TIMES } from '../base/limits.ts'
import type { Fact } from '../zab/facts.ts'
import type { Peer } from '../zab/peer.ts'
import type { Platform } from './api.ts'
import { observes } from './ticker.ts'

/**
 * Confirms that a replica still owns its log, if another tab can take that over. Storage refuses
 * the writes of a former owner, and so its promises and acknowledgements. But a vote also counts
 * for a `sync`, which writes nothing, so the replica must ask first.
 */
export class Ownership {
  readonly #isOwner: () => Promise<boolean>
  /** Unlike the replica's clock, this one leaves out no gaps. */
  readonly #clock: ElapsedTime
  readonly #onLost: () => void
  /** The actions that wait for the next check. */
  #waiting: (() => void)[] = []
  #isChecking = false
  /** When the last successful check began. */
  #confirmedAt = Number.NEGATIVE_INFINITY

  constructor(isOwner: () => Promise<boolean>, platform: Pick<Platform, 'now' | 'wall'>, onLost: () => void) {
    this.#isOwner = isOwner
    this.#clock = new ElapsedTime(platform)
    this.#onLost = onLost
  }

  /** True if the replica has not slept since it last confirmed that it is the owner. */
  get isRecent(): boolean {
    return this.#clock.now() - this.#confirmedAt <= TIMES.clockGap
  }

  /** Runs `act` once a check has succeeded that began after this call. Calls keep their order. */
  confirm(act: () => void): void {
    this.#waiting.push(act)
    if (!this.#isChecking) void this.#check()
  }

  async #check(): Promise<void> {
    this.#isChecking = true
    while (this.#waiting.length > 0) {
      const acts = this.#waiting
      const began = this.#clock.now()
      this.#waiting = []
      if (!(await this.#isOwner())) return this.#onLost()
      this.#confirmedAt = began
      for (const act of acts) act()
    }
    this.#isChecking = false
  }
}

/**
 * True if this fact makes the replica's vote count for a `sync`: as a follower that answers a ping,
 * or as the leader. An observer's answer counts only after its promotion, which takes a write.
 */
export function countsVote(fact: Fact, peer: Readonly<Peer>): boolean {
  if (fact.kind === 'syncRequested') return peer.role.kind === 'leading'
  if (fact.kind !== 'received') return false
  return fact.message.kind === 'syncRequest' || (fact.message.kind === 'ping' && !observes(peer))
}
