/**
 * A voter that has lost durable state, for example to a restored backup, may have forgotten a
 * promise or an acknowledgement that others have counted. It is *demoted*: it still follows, writes
 * its log and serves clients, but it neither votes nor counts in quorums. To readmit it, the leader
 * proposes a new log entry (a *record*), and waits until a quorum of the other voters has that on
 * disk. The numbered functions are the steps. See docs/protocol.md, "A store that went backwards",
 * and Viewstamped Replication Revisited, 4.3.
 *
 * A *learner* is a follower or an observer. A *promise* is an accepted epoch. `orders` collects
 * commands for the host, the code that does all I/O; `mark` only counts an event for diagnostics.
 */
import type { ReplicaId } from '../base/ids.ts'
import { proposeRecord, tryCommit } from './broadcast.ts'
import { hasLess } from './durable-progress.ts'
import { startLooking } from './election.ts'
import type { Order } from './facts.ts'
import { lastZxid } from './history.ts'
import { replaceProgress } from './known-progress.ts'
import { countingLearner, type Learner, sendToLearner } from './learner.ts'
import { encodeFormat, FIRST_FORMAT } from './membership.ts'
import type { Regressed } from './messages.ts'
import { type Following, type Leading, mark, type Peer, sendToLeader } from './peer.ts'
import { hasQuorum, quorumConfig } from './quorum.ts'
import { stepDown } from './roles.ts'
import { onStandIn } from './two-histories.ts'
import { write } from './writes.ts'

/**
 * 1. Another replica remembers that this one once reported more progress (`recorded`) than it
 *    reported most recently. Demotes this replica, unless it has that much by now: writes that were
 *    pending at its last report may have completed since.
 */
export function onRegressed(peer: Peer, from: ReplicaId, recorded: Regressed, orders: Order[]): void {
  // With `standsIn` the message means something else: this leader lacks committed entries, and the
  // sender offers to lead in its place.
  if (recorded.standsIn === true) return onStandIn(peer, from, orders)
  const { acceptedEpoch, currentEpoch, history } = peer
  if (peer.demoted || !hasLess({ acceptedEpoch, currentEpoch, zxid: lastZxid(history) }, recorded))
    return mark(orders, 'regression-refuted')
  demote(peer, `replica ${from} has recorded more of this replica than its disk has`, orders)
}

/** 2. This replica demotes itself: from now on it does not vote. */
function demote(peer: Peer, reason: string, orders: Order[]): void {
  mark(orders, 'went-backwards', reason)
  orders.push({ kind: 'notice', code: 'WentBackwards', reason })
  write(peer, [{ kind: 'demoted', demoted: true }], { kind: 'nothing' }, orders)
  if (peer.role.kind !== 'looking') return stepDown(peer, 'this store went backwards', orders)
  // This replica is already in an election, so start that over without its vote. Raising
  // `generation` cancels the actions that were to follow when pending writes complete.
  peer.generation++
  startLooking(peer, orders)
}

/**
 * 3. Leader, at the end of each event-loop turn: when a demoted learner has the whole history,
 *    proposes a no-op record. Once a quorum without the learner has that record on disk, the
 *    learner may count again.
 *
 * The record is needed because another prospective leader may hold a promise that the learner has
 * forgotten, and may still be waiting for more promises. Any quorum that it gathers now includes
 * another voter with the new record. That voter's log is more recent, so the prospective leader
 * steps down.
 */
export function readmitAll(peer: Peer, role: Leading, orders: Order[]): void {
  for (const learner of role.learners.values()) {
    if (!learner.demoted || learner.stage !== 'active' || peer.role !== role) continue
    if (learner.readmission === null) {
      if (role.preparing !== null || role.handingOver !== null) continue
      mark(orders, 'readmission-began')
      // The record is a no-op: it demands the first log format, which every log already has.
      proposeRecord(peer, role, 'format', encodeFormat(FIRST_FORMAT), orders)
      learner.readmission = { record: lastZxid(peer.history), sent: false }
    } else if (!learner.readmission.sent && quorumHasRecord(peer, role, learner, learner.readmission.record)) {
      learner.readmission = { ...learner.readmission, sent: true }
      sendToLearner(learner, { kind: 'readmit', nonce: learner.nonce }, orders)
    }
  }
}

function quorumHasRecord(peer: Peer, role: Leading, learner: Learner, record: number): boolean {
  const config = quorumConfig(peer)
  const has = (id: ReplicaId): boolean =>
    id !== learner.id &&
    (id === peer.options.id ? peer.durable.zxid : (countingLearner(role, id)?.acked ?? -1)) >= record
  return config !== null && hasQuorum(config, has)
}

/** 4. Learner: clears its demotion, and confirms that to the leader once it is durable. */
export function learnerOnReadmit(peer: Peer, role: Following, orders: Order[]): void {
  if (role.phase !== 'broadcast' || !peer.demoted) return stepDown(peer, 'Readmit out of turn', orders)
  write(peer, [{ kind: 'demoted', demoted: false }], { kind: 'readmitted', generation: peer.generation }, orders)
}

export function learnerReadmissionStored(role: Following, orders: Order[]): void {
  sendToLeader(role, { kind: 'readmitted', nonce: role.nonce }, orders)
}

/** 5. Leader: from here on the learner's acknowledgements count. */
export function leaderOnReadmitted(peer: Peer, role: Leading, learner: Learner, orders: Order[]): void {
  if (!learner.demoted || learner.readmission?.sent !== true) return mark(orders, 'readmitted-out-of-turn')
  mark(orders, 'readmitted')
  learner.demoted = false
  learner.readmission = null
  replaceProgress(peer, learner.id, { acceptedEpoch: role.epoch, currentEpoch: role.epoch, zxid: learner.acked })
  tryCommit(peer, role, orders)
}
