import type { ReplicaId } from '../../base/ids.ts'
import { configOf, configZxid } from '../../zab/history.ts'
import type { Peer } from '../../zab/peer.ts'
import { votesAtServer } from '../../zab/witness.ts'
import type { WitnessStart } from './witness-log.ts'

/**
 * The time for which the ensemble had no leader with a quorum, before a page started the witness.
 * The signaling server measures how long its lease was unused. This class decides whether that
 * proves a pause, and when the page may act on it (docs/protocol.md, "Abandoned sessions").
 */
export class Pause {
  readonly #peer: Readonly<Peer>
  readonly #witness: ReplicaId
  /**
   * The epoch that directly follows the pause. In any later one, the page may have led in between.
   * Null if the lease proves nothing, or once the result is taken.
   */
  #epoch: number | null
  #idle: number | undefined

  /** `peer` is the page's replica, at the moment when it starts the witness from `start`. */
  constructor(peer: Readonly<Peer>, start: WitnessStart) {
    const { history, role, acceptedEpoch } = peer
    this.#peer = peer
    this.#witness = start.replica
    // The vote cannot leave the witness without a record in the server log. So if that log ends
    // with the witness as the only voter, every quorum since its last record has used the lease.
    const hadOnlyVote = start.config?.zxid === configZxid(history) && votesAtServer(configOf(history))
    this.#epoch = hadOnlyVote && role.kind === 'looking' ? Math.max(start.accepted, acceptedEpoch) + 1 : null
  }

  /**
   * Must be called with the server's measurement for each stored write. An earlier one would not
   * do: until the witness has stored its promise, the former leader can still resume.
   */
  measured(idle: number | undefined): void {
    this.#idle = idle
  }

  /**
   * Returns the length of the pause in milliseconds, at most once. It returns null until the page
   * leads, and every linked member has had time to report its sessions.
   */
  take(): number | null {
    const { role, links, now, options } = this.#peer
    if (role.kind !== 'leading' || role.phase !== 'broadcast' || role.epoch !== this.#epoch) return null
    for (const id of links.keys()) {
      const learner = role.learners.get(id)
      const hasReported = learner?.stage === 'active' && now - learner.activeAt >= options.timing.steady
      if (id !== this.#witness && !hasReported) return null
    }
    this.#epoch = null
    return this.#idle ?? null
  }
}
