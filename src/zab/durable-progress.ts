import type { ReplicaId } from '../base/ids.ts'
import type { Zxid } from '../base/zxid.ts'

/**
 * What a replica has reported to be on its disk. Others compare these reports to detect data loss:
 * on a healthy disk neither epoch ever decreases, nor does `zxid` within one `currentEpoch`.
 */
export interface DurableProgress {
  /** The last epoch that the replica promised. */
  readonly acceptedEpoch: number
  /** The last epoch whose history the replica acknowledged, and up to which zxid. */
  readonly currentEpoch: number
  readonly zxid: Zxid
}

/** What this replica has recorded of another one. */
export interface PeerProgress extends DurableProgress {
  readonly id: ReplicaId
  /**
   * The epochs of this replica's log that the other replica led, as flat triples: the epoch, the
   * leader's incarnation (which identifies one run of its process), and the zxid after which the
   * epoch began.
   */
  readonly led?: readonly number[]
}

const isShorter = (one: DurableProgress, other: DurableProgress): boolean =>
  one.currentEpoch !== other.currentEpoch ? one.currentEpoch < other.currentEpoch : one.zxid < other.zxid

/**
 * True if `one` lacks something that `other` has, so that a replica that went from `other` to `one`
 * has lost data. A shorter log in a later epoch lacks nothing: a leader has truncated it.
 */
export const hasLess = (one: DurableProgress, other: DurableProgress): boolean =>
  one.acceptedEpoch < other.acceptedEpoch || isShorter(one, other)

/** Combines two reports from the same replica into the furthest progress that it has made. */
export function furthest(a: DurableProgress, b: DurableProgress): DurableProgress {
  const { currentEpoch, zxid } = isShorter(a, b) ? b : a
  return { acceptedEpoch: Math.max(a.acceptedEpoch, b.acceptedEpoch), currentEpoch, zxid }
}

/**
 * Returns the progress of other replicas from `memory`, the records that replica `self` has stored
 * on disk. It skips two kinds of records that hold no progress. Records with all zeros only list
 * the epochs that a replica led. The record of `self` describes an unfinished change of voters
 * (open-change.ts).
 */
export const readProgress = (memory: readonly PeerProgress[], self: ReplicaId): Map<ReplicaId, DurableProgress> =>
  new Map(
    memory
      .filter(({ id }) => id !== self)
      .filter(({ acceptedEpoch, currentEpoch, zxid }) => acceptedEpoch > 0 || currentEpoch > 0 || zxid > 0)
      .map(({ id, acceptedEpoch, currentEpoch, zxid }) => [id, { acceptedEpoch, currentEpoch, zxid }]),
  )
