/**
 * Phase 1 of Zab: agreeing on a new epoch. Followers report the last epoch that they promised, and
 * the prospective leader chooses a higher one. The followers promise it durably and report where
 * their logs end. The leader steps down if a voter in its quorum has a more recent log.
 *
 * A *demoted* replica has lost durable state, for example to a restored backup, and does not count
 * in quorums. In ZooKeeper: Leader.getEpochToPropose, waitForEpochAck; Learner.registerWithLeader.
 *
 * To *promise* an epoch is to store it as `acceptedEpoch`, and to follow no leader of an earlier
 * one. A *learner* is a follower or an observer. A leader is *established* once a quorum has its
 * history (phase `broadcast`). `orders` collects commands for the host, the code that does all I/O;
 * `mark` only counts an event for diagnostics. The third argument of `write` names the step to take
 * once the write is durable.
 */
import type { LinkId, ReplicaId } from '../base/ids.ts'
import { LIMITS } from '../base/limits.ts'
import { EPOCH_MAX } from '../base/zxid.ts'
import { noWorse } from './election.ts'
import type { Order } from './facts.ts'
import { configOf, epochEnds, lastZxid } from './history.ts'
import { recordProgress, reportRegression, setLineage, takeProgressChange } from './known-progress.ts'
import { type Learner, makeLearner, sendToLearner } from './learner.ts'
import { withEpoch } from './lineage.ts'
import { recordGoneVoter } from './liveness.ts'
import { isVoter } from './membership.ts'
import type { AckEpoch, FollowerInfo, LeaderInfo } from './messages.ts'
import { type Following, type Leading, mark, type Peer, sendToLeader } from './peer.ts'
import { hasQuorum, quorumConfig } from './quorum.ts'
import { refuse, stepDown } from './roles.ts'
import { leaderSyncAll, leaderSyncLearner } from './synchronization.ts'
import { write } from './writes.ts'

/**
 * True if `id` is a voter in the newest configuration, or in an older one that would apply again if
 * the newer, uncommitted ones were lost. Such a learner must not become an observer. An observer's
 * log is truncated to what is committed, but a voter must keep all that it has acknowledged.
 */
const mayVote = ({ history: { configs }, committed }: Peer, id: ReplicaId): boolean =>
  configs.some(
    ({ config }, at) => (configs[at + 1]?.entry.zxid ?? Number.POSITIVE_INFINITY) > committed && isVoter(config, id),
  )

/**
 * 1. Leader: handles a learner's FollowerInfo. Voters' epochs are collected until the new epoch is
 *    chosen. Every learner is then sent that epoch.
 */
export function leaderOnFollowerInfo(
  peer: Peer,
  role: Leading,
  from: ReplicaId,
  link: LinkId,
  info: FollowerInfo,
  orders: Order[],
): void {
  const session = { id: from, link, nonce: info.nonce }
  const voter = isVoter(configOf(peer.history), from)
  // Refuse an implausibly high epoch, which could use up the epoch numbers.
  const furthest = peer.acceptedEpoch + (voter ? LIMITS.epochJumpMax : OBSERVER_AHEAD_MAX)
  if (info.acceptedEpoch > furthest || info.acceptedEpoch >= EPOCH_MAX) {
    mark(orders, 'epoch-jump-refused', String(info.acceptedEpoch))
    refuse(session, 'epoch too far ahead', orders)
    if (voter && info.acceptedEpoch < EPOCH_MAX) catchUpEpoch(peer, info.acceptedEpoch, 'epoch too far ahead', orders)
    return
  }
  // Refuse a voter that reports less than it once promised: it has lost durable state.
  // `reportRegression` notifies it, so that it demotes itself.
  if (!info.demoted && reportRegression(peer, from, link, { acceptedEpoch: info.acceptedEpoch }, orders))
    return refuse(session, 'your store went backwards', orders)
  if (info.demoted) forgetAcks(role, from)
  const learner = makeLearner(peer, from, link, mayVote(peer, from) ? 'follower' : 'observer', info)
  role.learners.set(from, learner)
  role.goneVoters.delete(from)
  if (role.epoch !== 0 && info.acceptedEpoch > role.epoch) {
    // The learner has promised a later epoch to another leader, so it can never accept this one. It
    // can join only under a higher epoch.
    return catchUpEpoch(peer, info.acceptedEpoch, 'a learner promised a later epoch', orders)
  }
  if (role.epochPromised) return sendLeaderInfo(peer, role, learner, orders)
  if (voter && !info.demoted && role.epoch === 0) {
    role.acceptedEpochs.set(from, info.acceptedEpoch)
    tryChooseEpoch(peer, role, orders)
  }
}

/** Discards this epoch's acknowledgements of a voter that has lost durable state. */
function forgetAcks(role: Leading, id: ReplicaId): void {
  role.epochAcks.delete(id)
  role.newLeaderAcks.delete(id)
}

/**
 * How many epochs an observer may be ahead of the leader. That can happen through promises to
 * leaders that were never established, or because the leader was restored from a backup. An
 * observer that reports more is refused: it has no vote, so it must not be able to exhaust the
 * epoch numbers.
 */
const OBSERVER_AHEAD_MAX = 256

/**
 * Steps down and raises this replica's accepted epoch towards that of a peer that is ahead. The
 * peer can never retract its promise, so without this neither could ever follow the other. The next
 * attempt starts from the raised epoch. Each call raises it by at most `LIMITS.epochJumpMax`, in
 * case the peer's number is forged.
 */
function catchUpEpoch(peer: Peer, epoch: number, reason: string, orders: Order[]): void {
  const promise = Math.min(epoch, peer.acceptedEpoch + LIMITS.epochJumpMax, EPOCH_MAX - 1)
  // Issue the write before stepping down, so that the next election waits until it is durable.
  if (promise > peer.acceptedEpoch) {
    write(peer, [{ kind: 'acceptedEpoch', epoch: promise }], { kind: 'nothing' }, orders)
  }
  stepDown(peer, reason, orders)
}

/**
 * 2. Leader: once a quorum has reported, chooses the epoch after the highest one that was reported
 *    (ZOOKEEPER-1343). It promises that epoch itself, durably, before it sends it to any learner.
 */
export function tryChooseEpoch(peer: Peer, role: Leading, orders: Order[]): void {
  const config = quorumConfig(peer)
  if (role.epoch !== 0 || config === null || !hasQuorum(config, (id) => role.acceptedEpochs.has(id))) return
  role.epoch = Math.max(...role.acceptedEpochs.values()) + 1
  // A sole voter may have stored a note that lets it ignore an unfinished change of voters after a
  // restart (open-change.ts). The note is valid for one accepted epoch only, so write it again with
  // the new epoch. It is part of the metadata that `takeProgressChange` returns.
  peer.progressUnwritten ||= peer.openChange?.noted === true
  write(
    peer,
    [{ kind: 'acceptedEpoch', epoch: role.epoch }, ...takeProgressChange(peer, role.epoch)],
    { kind: 'epochPromised', generation: peer.generation },
    orders,
  )
}

/** 3. Leader: its own promise is durable, so it sends the epoch to its learners. */
export function leaderOnEpochPromised(peer: Peer, role: Leading, orders: Order[]): void {
  role.epochPromised = true
  role.epochAcks.add(peer.options.id)
  for (const learner of role.learners.values())
    if (learner.stage === 'info') sendLeaderInfo(peer, role, learner, orders)
  tryTakeEpoch(peer, role, orders)
}

function sendLeaderInfo(peer: Peer, role: Leading, learner: Learner, orders: Order[]): void {
  learner.stage = 'promising'
  const { nonce } = learner
  sendToLearner(learner, { kind: 'leaderInfo', nonce, epoch: role.epoch, leader: peer.options.id }, orders)
}

/**
 * 4. Learner: promises the epoch, and acknowledges once the promise is durable. If it had already
 *    promised this epoch, it acknowledges immediately, but that acknowledgement does not count
 *    towards the leader's quorum.
 */
export function learnerOnLeaderInfo(peer: Peer, role: Following, info: LeaderInfo, orders: Order[]): void {
  if (role.phase !== 'discovery' || role.epoch !== 0) return stepDown(peer, 'LeaderInfo out of turn', orders)
  if (info.epoch < peer.acceptedEpoch) return stepDown(peer, 'the leader is of an earlier epoch', orders)
  if (info.epoch > peer.acceptedEpoch + LIMITS.epochJumpMax) {
    mark(orders, 'epoch-jump-refused', String(info.epoch))
    return catchUpEpoch(peer, info.epoch, 'epoch too far ahead', orders)
  }
  role.epoch = info.epoch
  role.epochLeader = info.leader
  // The number of hops to the leader: an observer may follow another learner (a *relay*) instead.
  role.relay.level = info.leader === role.leader ? 1 : (info.level ?? 1) + 1
  role.progressAt = peer.now
  if (info.epoch === peer.acceptedEpoch) {
    mark(orders, 'ackepoch-again')
    return sendAckEpoch(peer, role, false, orders)
  }
  write(peer, [{ kind: 'acceptedEpoch', epoch: info.epoch }], { kind: 'ackEpoch', generation: peer.generation }, orders)
}

/**
 * 5. Learner: reports its durable promise and the end of its log. `counts` is false if it had
 *    already promised this epoch.
 */
export function sendAckEpoch(peer: Peer, role: Following, counts: boolean, orders: Order[]): void {
  role.phase = 'synchronization'
  const currentEpoch = counts ? peer.durable.currentEpoch : -1
  const { nonce } = role
  const ends = epochEnds(peer.history)
  sendToLeader(role, { kind: 'ackEpoch', nonce, currentEpoch, lastZxid: peer.durable.zxid, epochEnds: ends }, orders)
}

/**
 * 6. Leader: handles a learner's promise. If a voter has a more recent log than the leader, the
 *    leader steps down, because a committed transaction could otherwise be lost.
 */
export function leaderOnAckEpoch(peer: Peer, role: Leading, learner: Learner, ack: AckEpoch, orders: Order[]): void {
  if (learner.stage !== 'promising') return mark(orders, 'ackepoch-out-of-turn')
  // A learner that had already promised this epoch sends −1 instead of its current epoch. For the
  // check for lost state, assume that it is in this leader's epoch. That causes no false alarm,
  // because the progress recorded for the learner is from this epoch or an earlier one.
  const currentEpoch = ack.currentEpoch === -1 ? role.epoch : ack.currentEpoch
  if (
    !learner.demoted &&
    reportRegression(peer, learner.id, learner.link, { currentEpoch, zxid: ack.lastZxid }, orders)
  ) {
    role.learners.delete(learner.id)
    recordGoneVoter(peer, role, learner.id, 'lost')
    forgetAcks(role, learner.id)
    return refuse(learner, 'your store went backwards', orders)
  }
  learner.stage = 'promised'
  learner.lastZxid = ack.lastZxid
  learner.epochEnds = ack.epochEnds
  const counts = ack.currentEpoch !== -1 && !learner.demoted && isVoter(configOf(peer.history), learner.id)
  if (role.phase === 'discovery' && counts) {
    if (!noWorse(role.initialVote, { epoch: ack.currentEpoch, zxid: ack.lastZxid })) {
      mark(orders, 'follower-ahead')
      return stepDown(peer, 'a follower has more than the leader', orders)
    }
    role.epochAcks.add(learner.id)
    recordProgress(peer, learner.id, { acceptedEpoch: role.epoch, currentEpoch, zxid: ack.lastZxid })
    return tryTakeEpoch(peer, role, orders)
  }
  if (role.phase !== 'discovery') leaderSyncLearner(peer, role, learner, orders)
}

/**
 * 7. Leader: once a quorum has promised, and no voter in it has a more recent log, writes the new
 *    epoch as its current epoch.
 */
function tryTakeEpoch(peer: Peer, role: Leading, orders: Order[]): void {
  const config = quorumConfig(peer)
  if (config === null || role.phase !== 'discovery' || peer.currentEpoch === role.epoch) return
  if (!hasQuorum(config, (id) => role.epochAcks.has(id))) return
  const { options, history, lineage } = peer
  const start = { epoch: role.epoch, leader: options.id, incarnation: options.incarnation ?? 0 }
  // Add this epoch to the *lineage*, the stored list of which replica led each epoch. `incarnation`
  // identifies this run of the leader's process.
  setLineage(peer, withEpoch(lineage, { ...start, after: lastZxid(history) }))
  write(
    peer,
    [{ kind: 'currentEpoch', epoch: role.epoch }, ...takeProgressChange(peer)],
    { kind: 'epochTaken', generation: peer.generation },
    orders,
  )
}

/**
 * 8. Leader: its current epoch is durable, so synchronization begins. The diagnostic counter is
 *    named `established` after ZooKeeper's term for this point, although the leader is not yet
 *    established in the sense defined above.
 */
export function leaderOnEpochTaken(peer: Peer, role: Leading, orders: Order[]): void {
  role.phase = 'synchronization'
  role.newLeaderAcks.add(peer.options.id)
  mark(orders, 'established')
  leaderSyncAll(peer, role, orders)
}
