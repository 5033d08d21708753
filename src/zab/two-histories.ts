/**
 * Detects and resolves conflicting histories. A replica that was restored from a backup may lead
 * without committed entries that others still have, and reuse their zxids. When two replicas meet
 * they compare *lineages* (which replica led each epoch), so that such logs are never mixed. If the
 * restored leader has written nothing new, a replica with the lost entries *stands in* as leader.
 * Otherwise that replica *sets aside* its own data and rejoins. See docs/protocol.md, "Two
 * histories".
 *
 * A *learner* is a follower or an observer. `role.leader` is the replica that it follows, and
 * `role.epochLeader` the real leader. A *demoted* replica has lost durable state, and does not
 * count in quorums. A leader is *established* once a quorum has its history (phase `broadcast`). A
 * *gateway* (`lasting`) is a replica in a server process. `stepDown` ends the current role, also
 * that of a learner, and looks for a leader again. `orders` collects commands for the host, the
 * code that does all I/O; `mark` only counts an event for diagnostics.
 */
import type { ReplicaId } from '../base/ids.ts'
import type { Zxid } from '../base/zxid.ts'
import { currentNotification, NO_LOG, noWorse, ownVote } from './election.ts'
import type { Order } from './facts.ts'
import { configOf, lastZxid } from './history.ts'
import { setLineage, takeProgressChange } from './known-progress.ts'
import { partingPoint, withEpoch } from './lineage.ts'
import type { LinkState, Rival } from './link-state.ts'
import { isVoter } from './membership.ts'
import type { Notification, Sync } from './messages.ts'
import { type Following, type Leading, leaderOf, mark, type Peer, type Vote } from './peer.ts'
import { hasQuorum, quorumConfig } from './quorum.ts'
import { stepDown } from './roles.ts'
import { reachesQuorum } from './visibility.ts'
import { write } from './writes.ts'

/**
 * 1. Learner: compares the leader's log with its own, before it changes anything. `sync` is the
 *    leader's plan: keep the log up to `sync.from` and add entries, or replace it with a snapshot.
 *    Returns true if the plan cannot be applied, which ends this attempt to follow.
 */
export function partsFromLeader(peer: Peer, role: Following, sync: Sync, orders: Order[]): boolean {
  const { lineage, history, committed } = peer
  const theirs = sync.history
  // `common` is the last zxid up to which the two logs can be equal. If it covers everything
  // committed, there is no conflict, and at worst the plan must be replaced by a snapshot.
  const common = partingPoint({ lineage, last: lastZxid(history) }, theirs) as Zxid
  if (common >= committed) {
    if (sync.mode === 'snap' || sync.from <= common) return false
    // The plan would keep entries that have the same zxids as the leader's, but different content.
    mark(orders, 'same-zxid-other-entry')
    peer.snapshotWanted = true
    stepDown(peer, 'its log has other entries under the same zxids', orders)
    return true
  }
  // The leader lacks entries that this replica knows to be committed. Zab rules that out
  // (`leaderOnAckEpoch`), so a disk must have lost data, as in a restore from a backup. If the
  // leader has written other entries since then, the two histories conflict.
  if (theirs.last > common) setAside(peer, role, orders)
  // A demoted replica has lost state itself, so it cannot stand in for the leader.
  else if (peer.demoted && role.leader === role.epochLeader) setAside(peer, role, orders)
  else leaderLacks(peer, role, orders)
  return true
}

/**
 * 2. Learner: gives up its own history, because the leader's has continued without entries that
 *    this replica knows to be committed. The leader has a quorum, so its history wins. The host
 *    stores a copy of the tree; then the log is emptied, and the replica joins again. If it had
 *    acknowledged entries to this leader, it now has fewer than it acknowledged, and so is demoted.
 */
function setAside(peer: Peer, role: Following, orders: Order[]): void {
  mark(orders, 'set-aside')
  orders.push({
    kind: 'notice',
    code: 'SetAside',
    reason: `the ensemble continued from an older copy of its log (replica ${leaderOf(role)} leads). What only this replica has is kept as a copy, and is not merged.`,
    peer: leaderOf(role),
  })
  // Forget the metadata of the old history too. `takeProgressChange` stores that in the same write.
  peer.knownProgress.clear()
  setLineage(peer, [])
  write(peer, [{ kind: 'setAside' }, ...takeProgressChange(peer)], { kind: 'nothing' }, orders)
  stepDown(peer, 'the ensemble has another history', orders)
}

/**
 * 3. Learner: the leader's log is a prefix of this replica's and lacks committed entries, so the
 *    leader was restored from a backup. If this replica can reach a quorum, it offers to stand in,
 *    through an ordinary election. Elections compare epochs first, so it adopts the leader's epoch,
 *    in which nothing was proposed; its longer log then wins. If it has no vote, it steps down
 *    again once the restored replica has caught up.
 */
function leaderLacks(peer: Peer, role: Following, orders: Order[]): void {
  const { leader, link, epochLeader, epoch } = role
  // Do not stand in if this replica follows a relay (a learner that serves observers), which may
  // merely be lagging.
  if (leader !== epochLeader || !reachesQuorum(peer)) return refuseTakingBack(peer, role, orders)
  mark(orders, 'stands-in')
  const last = lastZxid(peer.history)
  // Adopt the leader's epoch, unless this replica has already reached it because the restored
  // leader has reused an old number.
  if (epoch > peer.currentEpoch) {
    const { incarnation } = (peer.links.get(leader) as LinkState).about
    setLineage(peer, withEpoch(peer.lineage, { epoch, leader, incarnation, after: last }))
    write(peer, [{ kind: 'currentEpoch', epoch }, ...takeProgressChange(peer)], { kind: 'nothing' }, orders)
  }
  const { acceptedEpoch } = peer
  // Offer to stand in. The leader handles this message in `onStandIn`.
  const message = { kind: 'regressed', acceptedEpoch, currentEpoch: epoch, zxid: last, standsIn: true } as const
  orders.push({ kind: 'send', to: leader, link, message })
  peer.standsInUntil = peer.now + peer.options.timing.establish * peer.patience
  stepDown(peer, 'the leader lacks committed entries', orders)
}

/**
 * 3b. Learner: ends the attempt, because the synchronization would remove entries that this replica
 * knows to be committed. By the next attempt, after a pause, the leader may have caught up.
 * `snapshotWanted` is cleared; the next attempt sets it again if the log does not match.
 */
export function refuseTakingBack(peer: Peer, { leader }: Following, orders: Order[]): void {
  mark(orders, 'sync-behind-committed')
  peer.snapshotWanted = false
  peer.avoids = { leader, until: peer.now + peer.options.timing.silence }
  stepDown(peer, 'this would remove committed entries', orders)
}

/**
 * 4. Leader: a learner has entries that this log has lost. If nothing was proposed since the
 *    election, steps down and waits for that learner to lead. Otherwise the histories have already
 *    diverged, and the learner detects that when it reconnects.
 */
export function onStandIn(peer: Peer, from: ReplicaId, orders: Order[]): void {
  const { role } = peer
  const idle = role.kind === 'leading' && role.phase !== 'discovery' && role.counter === 0
  if (!idle) return mark(orders, 'stand-in-refused')
  mark(orders, 'waits-for-stand-in')
  orders.push({
    kind: 'notice',
    code: 'WentBackwards',
    reason: `this log has lost recent entries. Replica ${from} has what is missing, and this replica waits for it.`,
    peer: from,
  })
  // Stay out of the election for a while, so that the learner wins it.
  peer.defersUntil = peer.now + peer.options.timing.evictAfter
  stepDown(peer, 'a learner has more than the leader', orders)
}

/**
 * 4b. While looking for a leader: makes this replica stand for election although it has no vote. It
 * does so if the sole voter has an older log, and does not stand itself. A voter holds back like
 * that after its log was restored from a copy, to wait for replicas that may have newer entries
 * (see `PeerStart.copied`).
 */
export function standInForVoter(peer: Peer, from: ReplicaId, n: Notification, orders: Order[]): void {
  const config = configOf(peer.history)
  const isOnlyVoter = config !== null && !isVoter(config, peer.options.id) && hasQuorum(config, (id) => id === from)
  // The voter does not stand for election (`observing`), and supports no other candidate.
  const waits = n.state === 'observing' && n.leader === from
  if (!isOnlyVoter || !waits || peer.demoted || peer.now < peer.standsInUntil || noWorse(n, ownVote(peer))) return
  mark(orders, 'stands-in-at-once')
  peer.standsInUntil = peer.now + peer.options.timing.establish * peer.patience
}

/**
 * Records two things from an election notification: whether its sender is an established leader,
 * and where the sender's log ends. A second established leader is called a *rival*.
 */
export function noteRival(peer: Peer, from: ReplicaId, n: Notification): void {
  const state = peer.links.get(from)
  if (state === undefined) return
  const { leader, epoch, zxid, voters = null } = n
  state.log = leader === from ? n : NO_LOG
  const leads = n.state === 'leading' && n.established && leader === from
  const since = state.rival !== null && isRecent(peer, state.rival) ? state.rival.since : peer.now
  state.rival = leads ? { leader, epoch, zxid, voters, since, at: peer.now } : null
}

/** True if the rival's claim is fresh. A leader repeats it to its rivals with each heartbeat. */
const isRecent = ({ now, options }: Peer, { at }: Rival): boolean => now - at <= options.timing.silence

/**
 * 5. Leader, on each heartbeat: resolves a lasting conflict with another established leader. A
 *    leader that was merely cut off would have stepped down by now. So one of the two was restored
 *    from a backup in which it could commit alone. The lower-ranked one follows the other, and then
 *    the logs are compared. The leader with more voters ranks higher; in a tie, a gateway ranks
 *    above a page; after that, the newer log wins.
 */
export function yieldToRival(peer: Peer, role: Leading, orders: Order[]): void {
  const voters = quorumConfig(peer)?.voters.length ?? 0
  const own = currentNotification(peer)
  for (const [to, { link, rival, about }] of peer.links) {
    if (rival === null || role.learners.has(to)) continue
    orders.push({ kind: 'send', to, link, message: { ...own, voters } })
    // `rival.voters` is null until the rival has learned of this leader, and has sent its number of
    // voters in turn.
    if (rival.voters === null || !isRecent(peer, rival) || peer.now - rival.since <= peer.options.timing.establish)
      continue
    const theirs = rankOf(rival.voters, about.lasting, rival)
    if (!isGreater(theirs, rankOf(voters, peer.options.lasting, own))) continue
    mark(orders, 'yields-to-rival')
    peer.defersUntil = peer.now + peer.options.timing.establish
    return stepDown(peer, `replica ${to} leads, too`, orders)
  }
}

const rankOf = (voters: number, lasting = false, { epoch, zxid, leader }: Vote): readonly number[] => [
  voters,
  Number(lasting),
  epoch,
  zxid,
  leader,
]

function isGreater(a: readonly number[], b: readonly number[]): boolean {
  const at = a.findIndex((one, i) => one !== b[i])
  return at >= 0 && (a[at] as number) > (b[at] as number)
}
