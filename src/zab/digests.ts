/**
 * Detects replicas that have applied the same log differently. With its heartbeat, a leader sends
 * the *digest* (hash) of its tree at a zxid. A *learner* (a follower or an observer) whose digest
 * differs at that zxid stops serving clients. If a quorum agrees on a digest other than the
 * leader's, the leader's tree is wrong. Otherwise the learner's is. A *relay* (a follower that
 * serves observers) checks its observers in the same way. ZooKeeper's DataTree.compareDigest only
 * reports a mismatch.
 *
 * The wrong tree is replaced by a snapshot: the logs are equal, so neither DIFF nor TRUNC would
 * help. The replica with the wrong tree still has a correct log, so it continues to vote and
 * acknowledge. But it leads only if no other replica can.
 *
 * `treeDiffers` means that a learner's digest differs and the verdict is pending. `peer.diverged`
 * means that this replica's own tree was judged wrong. `orders` collects commands for the host, the
 * code that does all I/O; `mark` only counts an event for diagnostics.
 */
import type { ReplicaId } from '../base/ids.ts'
import type { Zxid } from '../base/zxid.ts'
import { prepareNext } from './broadcast.ts'
import type { Order } from './facts.ts'
import { onStepDownRequested, successor } from './handover.ts'
import { type Learner, sendToLearner } from './learner.ts'
import type { Digest, Diverged } from './messages.ts'
import { type Following, type Leading, mark, type Peer, sendToLeader } from './peer.ts'
import { hasQuorum, quorumConfig } from './quorum.ts'
import { relayStop } from './relay.ts'
import { startFollowing, stepDown } from './roles.ts'
import { leaderSyncLearner } from './synchronization.ts'

/**
 * How many heartbeats a leader waits before it concludes that a differing learner is wrong. Until
 * then a quorum may report the learner's digest, which would prove the leader wrong.
 */
const HEARTBEATS_TO_AGREE = 6

/**
 * Handles the digest of this replica's own tree. A leader sends it to its learners; a learner
 * compares it with its leader's.
 */
export function onDigested(peer: Peer, zxid: Zxid, digest: string, orders: Order[]): void {
  const role = peer.role
  if (role.kind === 'leading' && role.phase === 'broadcast') {
    if (role.digest === null) role.firstDigestAt = peer.now
    role.digest = { zxid, digest }
    for (const learner of role.learners.values()) if (learner.stage === 'active') sendDigest(role, learner, orders)
  } else if (role.kind === 'following' && role.expectedDigest?.zxid === zxid) {
    const same = role.expectedDigest.digest === digest
    role.expectedDigest = null
    if (!same) return onTreeDiffers(role, zxid, digest, orders)
    if (role.treeDiffers) return
    if (peer.diverged) mark(orders, 'diverged-no-more')
    peer.diverged = false
    // This tree agrees with the leader's, so a relay's observers may be compared with it.
    for (const learner of role.relay.learners.values())
      if (learner.stage === 'active') sendDigest({ digest: { zxid, digest } }, learner, orders)
  }
}

/** Leader or relay: sends the latest digest, if any, to a learner. Also used when one joins. */
export function sendDigest({ digest }: Pick<Leading, 'digest'>, learner: Learner, orders: Order[]): void {
  if (digest !== null) sendToLearner(learner, { kind: 'digest', nonce: learner.nonce, ...digest }, orders)
}

/**
 * Learner: asks its host for the digest of its own tree at the leader's zxid, to compare the two.
 * Only one comparison runs at a time.
 */
export function learnerOnDigest(peer: Peer, role: Following, { zxid, digest }: Digest, orders: Order[]): void {
  if (role.phase !== 'broadcast') return stepDown(peer, 'Digest out of turn', orders)
  if (role.expectedDigest !== null && role.expectedDigest.zxid > peer.delivered) return
  role.expectedDigest = { zxid, digest }
  orders.push({ kind: 'digestAt', zxid })
}

function onTreeDiffers(role: Following, zxid: Zxid, digest: string, orders: Order[]): void {
  mark(orders, 'digest-differs')
  role.treeDiffers = true
  relayStop(role, 'its tree is in doubt', orders)
  role.relay.learners.clear()
  sendToLeader(role, { kind: 'diverged', nonce: role.nonce, zxid, digest }, orders)
}

/**
 * Marks this replica's tree as wrong. The replica serves no clients until it has installed a
 * snapshot, agrees with a leader again, or leads because no better tree exists (see `judgeTrees`).
 */
function distrustTree(peer: Peer, reason: string, orders: Order[]): void {
  if (peer.diverged) return
  peer.diverged = true
  peer.divergedHandedOver = false
  orders.push({ kind: 'notice', code: 'Diverged', reason })
}

/** Leader or relay: records that a learner has reported a different digest. */
export function recordContradiction(peer: Peer, learner: Learner, { zxid, digest }: Diverged, orders: Order[]): void {
  mark(orders, 'contradicted')
  learner.contradiction = { zxid, digest, since: learner.contradiction?.since ?? peer.now }
}

/** Leader: steps down if a quorum agrees on a digest that differs from its own. */
export function leaderOnDiverged(peer: Peer, role: Leading, learner: Learner, said: Diverged, orders: Order[]): void {
  const { zxid, digest } = said
  recordContradiction(peer, learner, said, orders)
  const config = quorumConfig(peer)
  const agree =
    config !== null &&
    hasQuorum(config, (id) => {
      const other = role.learners.get(id)?.contradiction
      return other?.zxid === zxid && other.digest === digest
    })
  if (!agree) return
  mark(orders, 'contradicted-by-a-quorum')
  distrustTree(peer, 'a quorum agrees on another tree', orders)
  stepDown(peer, 'a quorum agrees on another tree', orders)
}

/**
 * Leader, on each tick: decides whose tree is wrong. A differing learner is wrong if no quorum has
 * agreed with it in time.
 *
 * The leader's own tree may have been judged wrong earlier (`peer.diverged`). It then leads only
 * because no other replica could, and hands over as soon as another voter has caught up. If no
 * voter does, or if this replica is elected again after the handover, no better tree exists. It
 * then accepts its own tree, and serves clients again.
 */
export function judgeTrees(peer: Peer, role: Leading, orders: Order[]): void {
  const wait = HEARTBEATS_TO_AGREE * peer.options.timing.heartbeat
  if (peer.diverged && !peer.divergedHandedOver && role.handingOver === null && successor(peer, role) !== null) {
    mark(orders, 'diverged-hands-over')
    peer.divergedHandedOver = true
    return onStepDownRequested(peer, 'a quorum agreed on another tree', orders)
  }
  if (peer.diverged && role.handingOver === null && role.digest !== null && peer.now - role.firstDigestAt >= wait) {
    mark(orders, 'diverged-leads-on')
    peer.diverged = false
    // Send the snapshots that were withheld while the tree was in doubt.
    for (const learner of role.learners.values())
      if (learner.stage === 'promised') leaderSyncLearner(peer, role, learner, orders)
    prepareNext(peer, role, orders)
  }
  quarantineContradicting(peer, role.learners, orders)
}

/**
 * Leader or relay: sends Quarantine ("fetch a snapshot") to learners that differed for too long.
 */
export function quarantineContradicting(peer: Peer, learners: ReadonlyMap<ReplicaId, Learner>, orders: Order[]): void {
  const wait = HEARTBEATS_TO_AGREE * peer.options.timing.heartbeat
  for (const learner of learners.values()) {
    if (learner.contradiction === null || peer.now - learner.contradiction.since < wait) continue
    learner.contradiction = null
    sendToLearner(learner, { kind: 'quarantine', nonce: learner.nonce }, orders)
  }
}

/**
 * Learner: handles the verdict that its tree is wrong. It asks the same leader for a snapshot,
 * without an election, because the leader may need it for its quorum.
 */
export function learnerOnQuarantine(peer: Peer, role: Following, orders: Order[]): void {
  if (!role.treeDiffers) return stepDown(peer, 'Quarantine out of turn', orders)
  distrustTree(peer, 'its tree differs from that of the others', orders)
  mark(orders, 'snapshot-for-the-tree')
  // The first `true` makes the leader accept this replica even beyond its limit of observers, and
  // the second requests a snapshot. Without the first, the leader might redirect this replica to a
  // relay. There it would ask only for log entries, which do not repair the tree.
  startFollowing(peer, role.leader, orders, true, true)
}
