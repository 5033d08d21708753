import type { ReplicaId } from '../base/ids.ts'

/**
 * How long a replica must be without a leader before a refused voter is reported as the cause, in
 * milliseconds. This is longer than an election, and shorter than the delay of the general notices.
 */
const REPORT_AFTER_MS = 2000

/**
 * Tracks the members that the handshake has refused because they run an incompatible release. If
 * one of them votes and this replica finds no leader, the remedy is to reload that member, and this
 * class words the notice (an event for the application). The general `NoQuorum` notice would call
 * the member absent, and advise `recover`, which needlessly starts a new ensemble from a copy of
 * the data.
 */
export class IncompatibleVoters {
  /** Returns whether a member votes according to its announcements, or null if it is gone. */
  readonly #votes: (peer: ReplicaId) => boolean | null
  readonly #refused = new Set<ReplicaId>()
  /** When the replica lost its leader, or null while it has one. */
  #lookingSince: number | null
  #reported: ReplicaId | null = null

  constructor(votes: (peer: ReplicaId) => boolean | null, now: number) {
    this.#votes = votes
    this.#lookingSince = now
  }

  /** Records a refusal. Returns false if it only repeats one, because members keep dialing. */
  refused(peer: ReplicaId): boolean {
    const isNew = !this.#refused.has(peer)
    this.#refused.add(peer)
    return isNew
  }

  linked(peer: ReplicaId): void {
    this.#refused.delete(peer)
  }

  roleChanged(isLooking: boolean, now: number): void {
    this.#lookingSince = isLooking ? (this.#lookingSince ?? now) : null
    if (!isLooking) this.#reported = null
  }

  /** The id of a refused member that is still present and is a voter, or null. */
  get voter(): ReplicaId | null {
    for (const peer of this.#refused) {
      const votes = this.#votes(peer)
      if (votes === true) return peer
      if (votes === null) this.#refused.delete(peer)
    }
    return null
  }

  /** Returns the `NoQuorum` notice if it is due: once for each voter, until there is a leader. */
  ticked(now: number): { readonly peer: ReplicaId; readonly message: string } | null {
    const peer = this.voter
    if (peer === null || peer === this.#reported) return null
    if (this.#lookingSince === null || now - this.#lookingSince < REPORT_AFTER_MS) return null
    this.#reported = peer
    const remedy = 'Reload that page, or update that gateway. If it is a tab of this browser, closing it is enough.'
    return {
      peer,
      message: `Nothing can be written without the vote of replica ${peer}, which runs an incompatible release. ${remedy}`,
    }
  }
}
