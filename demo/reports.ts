import type { Status } from './status.ts'
import { compareZxids } from './zxid.ts'

/**
 * Combines the members' reports, which are made at different moments, into one consistent view. A
 * report that is ahead of its leader's waits for the leader's next one, and an entry counts as
 * committed only once the reports of a majority have it.
 */
export class Reports {
  readonly #newest = new Map<number, Status>()
  readonly #shown = new Map<number, Status>()

  add(status: Status): void {
    this.#newest.set(status.replica, status)
  }

  delete(replica: number): void {
    this.#newest.delete(replica)
    this.#shown.delete(replica)
  }

  /** Moves the reports that have arrived into the view. */
  publish(): void {
    for (const status of this.#newest.values()) {
      const leader = status.leader === null ? undefined : this.#newest.get(status.leader)
      const isAhead = leader?.role === 'leading' && compareZxids(status.stored, leader.stored) > 0
      if (!isAhead) this.#shown.set(status.replica, status)
    }
  }

  of(replica: number): Status | null {
    const status = this.#shown.get(replica)
    if (status === undefined) return null
    // A voter without a report, such as a server, may have stored the entry.
    const ends = status.voters.map((voter) => this.#shown.get(voter)?.stored ?? status.committed)
    const ofMajority = ends.sort((a, b) => compareZxids(b, a))[Math.floor(ends.length / 2)] ?? status.committed
    return compareZxids(ofMajority, status.committed) < 0 ? { ...status, committed: ofMajority } : status
  }

  /** The report of the latest epoch, if possible one that knows a leader. */
  get latest(): Status | null {
    const rank = ({ epoch, leader }: Status): number => 2 * epoch + (leader === null ? 0 : 1)
    return [...this.#shown.values()].sort((a, b) => rank(b) - rank(a))[0] ?? null
  }
}
