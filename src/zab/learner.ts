import type { LinkId, ReplicaId } from '../base/ids.ts'
import type { Zxid } from '../base/zxid.ts'
import type { Order } from './facts.ts'
import type { FollowerInfo, Message } from './messages.ts'
import type { Leading, Peer } from './peer.ts'

/** What a leader or a relay knows of one of its learners. */
export interface Learner {
  readonly id: ReplicaId
  readonly link: LinkId
  readonly nonce: number
  mode: 'follower' | 'observer'
  /**
   * Which message of the session came last: FollowerInfo, LeaderInfo, AckEpoch, NewLeader or
   * AckNewLeader.
   */
  stage: 'info' | 'promising' | 'promised' | 'syncing' | 'active'
  snapshotWanted: boolean
  /** These two are from AckEpoch, and serve to plan the synchronization. */
  lastZxid: Zxid
  epochEnds: readonly Zxid[]
  /** An observer waits for its synchronization, because it may be ahead by an early Commit. */
  isAhead: boolean
  /** The learner's disk has everything up to here. */
  acked: Zxid
  /** The learner was sent everything up to here: by its synchronization, by Commit or by Inform. */
  informedUpTo: Zxid
  heardAt: number
  /** The last round of pings that the learner has answered. */
  pongToken: number
  readonly since: number
  activeAt: number
  /** The learner's digest, if it differs from this replica's, and since when. */
  contradiction: { readonly zxid: Zxid; readonly digest: string; readonly since: number } | null
  /**
   * The learner's store went backwards: it gets the whole log, but it does not count in quorums.
   */
  demoted: boolean
  /** The last epoch that the learner had promised when it arrived. */
  readonly promisedEpoch: number
  /** The learner is taken even if there is no room (see `FollowerInfo.insists`). */
  readonly insists: boolean
  /**
   * The learner counts again once a quorum without it has the entry `record` on disk. `sent`: the
   * message Readmit has left.
   */
  readmission: { readonly record: Zxid; readonly sent: boolean } | null
}

/** Names one learner session: one attempt of a learner to follow a leader or a relay. */
export type LearnerSession = Pick<Learner, 'id' | 'link' | 'nonce'>

/** Leader or relay: a learner that has just sent FollowerInfo. */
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

/**
 * The learner with this id. Undefined if it is demoted, because then it must not count in a quorum.
 */
export function countingLearner(role: Leading, id: ReplicaId): Learner | undefined {
  const learner = role.learners.get(id)
  return learner?.demoted === true ? undefined : learner
}
