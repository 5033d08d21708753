import type { ReplicaId } from '../base/ids.ts'
import type { Zxid } from '../base/zxid.ts'
import type { PeerProgress } from './durable-progress.ts'
import type { Entry } from './entry.ts'
import type { PeerAbout } from './facts.ts'

/**
 * The protocol's timeouts, in milliseconds. TIMES in base/limits.ts documents each one.
 * Applications can set `handoverAfterHidden`.
 */
export interface Timing {
  readonly heartbeat: number
  readonly silence: number
  readonly establish: number
  readonly finalizeVote: number
  readonly revote: number
  readonly revoteMax: number
  readonly steady: number
  readonly reloadGrace: number
  readonly evictAfter: number
  readonly handoverAfterHidden: number
}

/** The fixed settings of one replica's Zab state machine. */
export interface PeerOptions extends Pick<PeerAbout, 'browser' | 'format' | 'adopted' | 'lasting'> {
  readonly id: ReplicaId
  /**
   * Identifies this run of the replica's process, as in the link handshake. 0 or absent: unknown.
   */
  readonly incarnation?: number
  /**
   * When a page with the only vote closes, the vote stays in this browser or goes to a server. By
   * default a page of another browser may inherit it.
   */
  readonly keepVote?: boolean
  /**
   * True for a witness: a voter whose log is at a signaling server, and which has no tree. It never
   * leads, and no replica follows it.
   */
  readonly witness?: boolean
  /** How many voters the leader aims at when it chooses them: 1, 3 or 5. */
  readonly voters: number
  readonly timing: Timing
  readonly proposalsInFlightMax: number
  readonly batchBytesMax: number
  readonly historyEntriesMax: number
  /** How many observers may follow this replica; base/limits.ts names the exceptions. */
  readonly observersMax: number
  /** The limit on observers while this replica is itself a learner. Defaults to `observersMax`. */
  readonly relayedMax?: number
  /** Seeds the state machine's random number generator, its only source of randomness. */
  readonly seed: number
}

/**
 * What the host (the code that does the state machine's I/O) found in the log when it opened it.
 */
export interface PeerStart {
  readonly acceptedEpoch: number
  readonly currentEpoch: number
  /** The zxid of the snapshot. `baseConfig` is the configuration there, and `entries` follow it. */
  readonly base: Zxid
  readonly baseConfig: Entry | null
  readonly entries: readonly Entry[]
  /** The stored record of what other voters have promised and acknowledged. */
  readonly memory: readonly PeerProgress[]
  /** True if this replica has lost durable state, so that it must not vote yet. */
  readonly demoted: boolean
  /** The host has applied the log up to here. */
  readonly committed: Zxid
  /** True if the log was copied here since it was last open, so it may be an outdated backup. */
  readonly copied?: boolean
}
