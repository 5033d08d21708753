import type { LinkId, ReplicaId } from '../base/ids.ts'
import type { Zxid } from '../base/zxid.ts'
import type { Order } from './facts.ts'
import type { FollowerInfo, Message } from './messages.ts'
import type { Leading, Peer } from './peer.ts'

/**
 * The state that a leader keeps for each of its learners (followers and observers), like
 * ZooKeeper's LearnerHandler. A *relay*, a follower that serves observers, keeps the same.
 */
export interface Learner {
  readonly id: ReplicaId
  readonly link: LinkId
  /** Identifies this attempt of the learner to follow. Every message of the attempt carries it. */
  readonly nonce: number
  mode: 'follower' | 'observer'
  /**
   * The stage of the handshake. In this order, the last message was: FollowerInfo, LeaderInfo,
   * AckEpoch, NewLeader, AckNewLeader.
   */
  stage: 'info' | 'promising' | 'promised' | 'syncing' | 'active'
  snapshotWanted: boolean
  /** `lastZxid` and `epochEnds` come from AckEpoch, and are used to plan the synchronization. */
  lastZxid: Zxid
  epochEnds: readonly Zxid[]
  /**
   * True while an observer's synchronization is delayed, because it may have entries that the
   * leader has not committed yet. A follower can learn of a commit before the leader does
   * (early-commit.ts), and pass the entries on.
   */
  isAhead: boolean
  /** The learner's disk has everything up to here. */
  acked: Zxid
  /** The learner was sent everything up to here: by its synchronization, by Commit or by Inform. */
  informedUpTo: Zxid
  heardAt: number
  /** The last round of pings that the learner has answered. */
  pongToken: number
  readonly since: number
  /** When the stage became `active`. */
  activeAt: number
  /**
   * The learner's digest (the hash of its tree), if it differs from this replica's, and since when.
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
   * Set while the leader is ending a learner's demotion. The learner counts again once a quorum
   * without it has the entry `record` on disk. `sent` is true once the Readmit message has been
   * sent.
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
