import type { LinkId, ReplicaId } from '../base/ids.ts'
import type { Zxid } from '../base/zxid.ts'
import type { Order } from './facts.ts'
import type { Contact } from './heartbeat.ts'
import type { FollowerInfo, Message } from './messages.ts'
import type { Leading, Peer } from './peer.ts'

/**
 * The state that a leader keeps for each of its learners (followers and observers), like
 * ZooKeeper's LearnerHandler. A *relay*, a follower that serves observers, keeps the same.
 */
export interface Learner extends Contact {
  readonly id: ReplicaId
  readonly link: LinkId
  /** Identifies this attempt of the learner to follow. Every message of the attempt carries it. */
  readonly nonce: number
  mode: 'follower' | 'observer'
  /**
   * The stage of the handshake. It depends on the last message that was exchanged: `info`
   * (FollowerInfo), `promising` (LeaderInfo), `promised` (AckEpoch), `syncing` (NewLeader) and
   * `active` (AckNewLeader).
   */
  stage: 'info' | 'promising' | 'promised' | 'syncing' | 'active'
  snapshotWanted: boolean
  /**
   * `lastZxid` is the end of the learner's log, and `epochEnds` has the last zxid of each epoch in
   * it. Both come from AckEpoch, and are used to plan the synchronization.
   */
  lastZxid: Zxid
  epochEnds: readonly Zxid[]
  /**
   * True while the leader postpones an observer's synchronization, because the observer may have
   * entries that the leader does not yet know to be committed. That happens when a relay learns of
   * a commit before the leader does (early-commit.ts), and passes the entries on.
   */
  isAhead: boolean
  /** The learner's disk has everything up to here. */
  acked: Zxid
  /**
   * The learner has been told that everything up to here is committed: by its synchronization, by
   * Commit or by Inform.
   */
  informedUpTo: Zxid
  /** The longest lull that the learner's last pong has accepted, in milliseconds. */
  acceptedLull: number
  /** The last round of pings that the learner has answered. */
  pongToken: number
  readonly since: number
  /** When the stage became `active`. */
  activeAt: number
  /**
   * Set if the learner has reported that its digest (the hash of its tree) at `zxid` differs from
   * this replica's. `since` is the time of its first such report.
   */
  contradiction: { readonly zxid: Zxid; readonly digest: string; readonly since: number } | null
  /**
   * True if the learner has lost durable state. It gets the whole log, but does not count in
   * quorums.
   */
  demoted: boolean
  /** The last epoch that the learner had promised when it arrived. */
  readonly promisedEpoch: number
  /** True if the learner must be accepted even beyond the limit on observers. */
  readonly insists: boolean
  /**
   * Set while the leader is readmitting a demoted learner to quorums. The leader proposes a no-op
   * entry with the zxid `record`. Once a quorum of other replicas has that entry on disk, it sends
   * Readmit, and `sent` becomes true. The learner counts again when it has confirmed that message.
   */
  readmission: { readonly record: Zxid; readonly sent: boolean } | null
}

/** Identifies a learner session: one attempt of a learner to follow a leader or a relay. */
export type LearnerSession = Pick<Learner, 'id' | 'link' | 'nonce'>

/** Leader or relay: creates the state for a learner that has just sent FollowerInfo. */
export const makeLearner = (
  peer: Peer,
  id: ReplicaId,
  link: LinkId,
  mode: Learner['mode'],
  { nonce, snapshotWanted, demoted, acceptedEpoch, insists }: FollowerInfo,
): Learner => ({
  id,
  link,
  nonce,
  mode,
  stage: 'info',
  snapshotWanted,
  lastZxid: 0 as Zxid,
  epochEnds: [],
  isAhead: false,
  acked: 0 as Zxid,
  informedUpTo: 0 as Zxid,
  heardAt: peer.now,
  excusedUntil: peer.now,
  acceptedLull: 0,
  pongToken: 0,
  since: peer.now,
  activeAt: 0,
  contradiction: null,
  demoted,
  promisedEpoch: acceptedEpoch,
  insists,
  readmission: null,
})

/** Leader or relay: sends a message to one of its learners. */
export function sendToLearner({ id: to, link }: Pick<Learner, 'id' | 'link'>, message: Message, orders: Order[]): void {
  orders.push({ kind: 'send', to, link, message })
}

/** Returns the learner with this id, unless it is demoted and so must not count in a quorum. */
export function countingLearner(role: Leading, id: ReplicaId): Learner | undefined {
  const learner = role.learners.get(id)
  return learner?.demoted === true ? undefined : learner
}
