import { VERSION } from '../base/build.ts'
import type { ReplicaId } from '../base/ids.ts'
import type { StateChange } from '../replica/api.ts'
import type { Signal } from '../signaling/signal.ts'

/**
 * How long a replica must be without a leader before an older voter is reported as the cause, in
 * milliseconds. An older member that ends needs less to pass its vote on, or to free its log.
 */
const REPORT_AFTER_MS = 4000

interface OlderVoter {
  readonly heardAt: number
  /** The name of its device, if it has sent one. A replica without data cannot look it up. */
  device: string | undefined
  /** True while it announces that it leads, which it may do with a signaling server's vote. */
  leads: boolean
}

/**
 * Tracks the members with a lower version that vote or lead. If this replica finds no leader, it
 * produces a notice that names the device to update. The general `NoQuorum` notice would mislead:
 * it may advise `recover`, which would needlessly start a new ensemble from a copy of the data.
 */
export class OlderVoters {
  readonly #voters = new Map<ReplicaId, OlderVoter>()
  /** When the replica lost its leader, or null while it has one. */
  #lookingSince: number | null
  /** The replicas that may be needed to elect a leader. Empty if this replica has no data. */
  #electorate: readonly ReplicaId[] = []
  #reported: ReplicaId | null = null

  constructor(now: number) {
    this.#lookingSince = now
  }

  heard(signal: Signal, now: number): void {
    const { from, version = 0 } = signal
    if (version >= VERSION || ('stands' in signal && signal.stands === 'observes')) {
      this.#voters.delete(from)
      return
    }
    if ('stands' in signal && !this.#voters.has(from))
      this.#voters.set(from, { heardAt: now, device: undefined, leads: false })
    const voter = this.#voters.get(from)
    if (voter === undefined) return
    if (signal.kind === 'outdated') voter.device = signal.device?.replace(/\p{Cc}/gu, ' ')
    if (signal.kind === 'outdated' || signal.kind === 'bye') voter.leads = false
    else if ('stands' in signal) voter.leads = signal.stands === 'leads'
  }

  changed({ role, serving, electorate }: StateChange, now: number): void {
    this.#lookingSince = role === 'looking' ? (this.#lookingSince ?? now) : null
    this.#electorate = electorate
    if (!serving) return
    this.#voters.clear()
    this.#reported = null
  }

  /**
   * An older member that may keep this replica from finding a leader. Its own claim to a vote may
   * come from an outdated log, so it counts only if this replica's log does not contradict it.
   */
  get voter(): ReplicaId | null {
    for (const [id, { leads }] of this.#voters)
      if (leads || this.#electorate.length === 0 || this.#electorate.includes(id)) return id
    return null
  }

  /** Returns the `NoQuorum` notice if it is due, and otherwise null. It is due once for a voter. */
  ticked(now: number): { readonly peer: ReplicaId; readonly message: string } | null {
    const peer = this.voter
    if (peer === null || peer === this.#reported || this.#lookingSince === null) return null
    const { heardAt, device } = this.#voters.get(peer) as OlderVoter
    if (now - Math.max(this.#lookingSince, heardAt) < REPORT_AFTER_MS) return null
    this.#reported = peer
    const where = device === undefined ? 'there' : `on ${device}`
    const remedy = `Reload the page ${where}, or update that program. If it is a tab of this browser, closing it is enough.`
    return {
      peer,
      message: `Nothing can be written without the vote of replica ${peer}, which runs an older release. ${remedy}`,
    }
  }
}
