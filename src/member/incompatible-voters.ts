import type { ReplicaId } from '../base/ids.ts'

/**
 * How long a replica must be without a leader before a refused voter is reported as the cause, in
 * milliseconds. This is longer than an election takes, but shorter than the delay of the general
 * `NoQuorum` notice.
 */
const REPORT_AFTER_MS = 2000

/**
 * Tracks the members that the link handshake has refused because they run an incompatible release.
 * If one of them is a voter and this replica finds no leader, this class produces a notice (an
 * event for the application) that advises reloading that member. The general `NoQuorum` notice
 * would mislead: it calls the member absent and advises `recover`, which would needlessly start a
 * new ensemble from a copy of the data.
 */
export class IncompatibleVoters {
  /** Returns whether a member has announced itself as a voter, or null if it is unknown or gone. */
  readonly #votes: (peer: ReplicaId) => boolean | null
  readonly #refused = new Set<ReplicaId>()
  /** When the replica lost its leader, or null while it has one. */
  #lookingSince: number | null
  #reported: ReplicaId | null = null

  constructor(votes: (peer: ReplicaId) => boolean | null, now: number) {
    this.#votes = votes
    this.#lookingSince = now
  }

  /**
   * Records a refusal. Returns false if this member was already refused, which is common because
   * refused members keep trying to connect.
   */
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

  /**
   * Returns the `NoQuorum` notice if it is due, or else null. It is not returned twice in a row for
   * the same voter, unless there was a leader in between.
   */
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
