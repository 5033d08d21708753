/**
 * A log that was restored from a backup may have continued without what others still know. These
 * rules find that out when two replicas meet, so that their logs are never mixed. See
 * docs/protocol.md, "Two histories".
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
 * 1. Learner: compares the leader's log with its own, before anything changes. Returns true if the
 * leader's plan does not fit; then this attempt is over.
 */
export function partsFromLeader(peer: Peer, role: Following, sync: Sync, orders: Order[]): boolean {
  const { lineage, history, committed } = peer
  const theirs = sync.history
  const common = partingPoint({ lineage, last: lastZxid(history) }, theirs) as Zxid
  if (common >= committed) {
    if (sync.mode === 'snap' || sync.from <= common) return false
    // The plan would keep entries that only have the same zxids as the leader's.
    mark(orders, 'same-zxid-other-entry')
    peer.snapshotWanted = true
    stepDown(peer, 'its log has other entries under the same zxids', orders)
    return true
  }
  // This replica knows entries to be committed that the leader lacks. With healthy disks that
  // cannot be: a leader synchronizes others only once a quorum has promised its epoch, and none of
  // it has more (`leaderOnAckEpoch`).
  if (theirs.last > common) setAside(peer, role, orders)
  // A replica that has forgotten something itself cannot lead in its place.
  else if (peer.demoted && role.leader === role.epochLeader) setAside(peer, role, orders)
  else leaderLacks(peer, role, orders)
  return true
}

/**
 * 2. Learner: the leader's history has continued without entries that this replica knows to be
 * committed. A quorum is there, so that history is the ensemble's. This replica's host stores a
 * copy of its tree; then the log is emptied, and the replica joins again. A voter that has
 * forgotten what the leader has counted is told so, and demoted, as always.
 */
function setAside(peer: Peer, role: Following, orders: Order[]): void {
  mark(orders, 'set-aside')
  orders.push({
    kind: 'notice',
    code: 'SetAside',
    reason: `the ensemble has gone on from an older copy of its log (replica ${leaderOf(role)} leads). What only this replica has is kept as a copy, and is not merged.`,
    peer: leaderOf(role),
  })
  peer.knownProgress.clear()
  setLineage(peer, [])
  write(peer, [{ kind: 'setAside' }, ...takeProgressChange(peer)], { kind: 'nothing' }, orders)
  stepDown(peer, 'the ensemble has another history', orders)
}

/**
 * 3. Learner: the leader has nothing that this replica lacks, but lacks committed entries. It was
 * restored from a backup. If this replica could lead, it offers to stand in, by the ordinary
 * election: it enters the leader's epoch, in which nothing was proposed, so that its log is the
 * better one. Once the other one has everything, a replica without a vote steps down.
 */
function leaderLacks(peer: Peer, role: Following, orders: Order[]): void {
  const { leader, link, epochLeader, epoch } = role
  // A relay may only be late.
  if (leader !== epochLeader || !reachesQuorum(peer)) return refuseTakingBack(peer, role, orders)
  mark(orders, 'stands-in')
  const last = lastZxid(peer.history)
  // If the epoch was given twice, this replica has entered another one of that number already.
  if (epoch > peer.currentEpoch) {
    const { incarnation } = (peer.links.get(leader) as LinkState).about
    setLineage(peer, withEpoch(peer.lineage, { epoch, leader, incarnation, after: last }))
    write(peer, [{ kind: 'currentEpoch', epoch }, ...takeProgressChange(peer)], { kind: 'nothing' }, orders)
  }
  const { acceptedEpoch } = peer
  const message = { kind: 'regressed', acceptedEpoch, currentEpoch: epoch, zxid: last, standsIn: true } as const
  orders.push({ kind: 'send', to: leader, link, message })
  peer.standsInUntil = peer.now + peer.options.timing.establish * peer.patience
  stepDown(peer, 'the leader lacks committed entries', orders)
}

/**
 * 3b. Learner: the synchronization would remove entries that this replica knows to be committed. So
 * the attempt ends, and in the next one, after a pause, the leader may have caught up.
 * `snapshotWanted` is cleared; if the log does not fit, the next attempt sets it again.
 */
export function refuseTakingBack(peer: Peer, { leader }: Following, orders: Order[]): void {
  mark(orders, 'sync-behind-committed')
  peer.snapshotWanted = false
  peer.avoids = { leader, until: peer.now + peer.options.timing.silence }
  stepDown(peer, 'this would remove committed entries', orders)
}

/**
 * 4. Leader: a learner has what this log lost. If nothing was proposed since this replica was
 * elected, it waits for the other one to lead. Otherwise there are two histories by now, and the
 * learner notices that when it comes again.
 */
export function onStandIn(peer: Peer, from: ReplicaId, orders: Order[]): void {
  const { role } = peer
  const idle = role.kind === 'leading' && role.phase !== 'discovery' && role.counter === 0
  if (!idle) return mark(orders, 'stand-in-refused')
  mark(orders, 'waits-for-stand-in')
  orders.push({
    kind: 'notice',
    code: 'WentBackwards',
    reason: `this log is older than it was. Replica ${from} has what is missing, and this replica waits for it.`,
    peer: from,
  })
  peer.defersUntil = peer.now + peer.options.timing.evictAfter
  stepDown(peer, 'a learner has more than the leader', orders)
}

/**
 * 4b. Looking: the only voter does not stand for election, and has less than this replica. Its log
 * was copied to its place, and it waits for others that may have more (see `PeerStart.copied`).
 */
export function standInForVoter(peer: Peer, from: ReplicaId, n: Notification, orders: Order[]): void {
  const config = configOf(peer.history)
  const isOnlyVoter = config !== null && !isVoter(config, peer.options.id) && hasQuorum(config, (id) => id === from)
  const waits = n.state === 'observing' && n.leader === from
  if (!isOnlyVoter || !waits || peer.demoted || peer.now < peer.standsInUntil || noWorse(n, ownVote(peer))) return
  mark(orders, 'stands-in-at-once')
  peer.standsInUntil = peer.now + peer.options.timing.establish * peer.patience
}

/**
 * Any replica: a notification says whether its sender is an established leader, and how far the
 * sender's log goes.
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

/** A leader that knows of another one repeats its notification with each heartbeat. */
const isRecent = ({ now, options }: Peer, { at }: Rival): boolean => now - at <= options.timing.silence

/**
 * 5. Leader, with its heartbeat: another replica leads, too. A leader that was cut off gives up
 * sooner than this. So one of the two was restored from a time at which it could decide alone. The
 * lesser one follows the other, and then the logs are compared. More voters come first, then a
 * replica on a server, then the better vote.
 */
export function yieldToRival(peer: Peer, role: Leading, orders: Order[]): void {
  const voters = quorumConfig(peer)?.voters.length ?? 0
  const own = currentNotification(peer)
  for (const [to, { link, rival, about }] of peer.links) {
    if (rival === null || role.learners.has(to)) continue
    orders.push({ kind: 'send', to, link, message: { ...own, voters } })
    // A leader reports its voters only once it knows of this rival.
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
