/**
 * Of three voters, the leader and one follower are a quorum. So an entry that both have on their
 * disks is committed, and the follower need not wait a round trip for the leader to count its Ack.
 * The leader sends an *early* Commit as soon as its own disk has the entry, and the follower takes
 * as committed what it has acknowledged of that. See docs/protocol.md, "Early commits".
 *
 * So a follower, and its observers, may know more to be committed than the leader does.
 *
 * A *learner* is a follower or an observer. A *demoted* replica has lost durable state, and does
 * not count in quorums.
 */
import type { Zxid } from '../base/zxid.ts'
import type { Order } from './facts.ts'
import { configOf, configZxid } from './history.ts'
import { type Learner, sendToLearner } from './learner.ts'
import { type Config, isVoter } from './membership.ts'
import type { Following, Leading, Peer } from './peer.ts'
import { hasQuorum } from './quorum.ts'

/**
 * True if the leader and this learner together are a quorum. Always false while a configuration is
 * uncommitted, or if the leader has no vote.
 */
function decidesWith(peer: Peer, { id, demoted }: Learner): boolean {
  const { history, committed, options } = peer
  const config = configOf(history) as Config
  if (demoted || configZxid(history) > committed || !isVoter(config, options.id)) return false
  return hasQuorum(config, (one) => one === id || one === options.id)
}

/**
 * On the leader: sends an active follower an early Commit for the entries on the leader's disk. It
 * does so only if the two form a quorum, and the follower has had no Commit for these entries.
 */
export function commitEarly(peer: Peer, role: Leading, learner: Learner, orders: Order[]): void {
  const { zxid } = peer.durable
  // `informedUpTo` is the last Commit sent to this follower. `late` is set while a leader that was
  // suspended has not yet confirmed that it still leads.
  if (zxid <= Math.max(peer.committed, learner.informedUpTo) || role.late !== null) return
  if (!decidesWith(peer, learner)) return
  role.earlyUpTo = zxid
  learner.informedUpTo = zxid
  sendToLearner(learner, { kind: 'commit', nonce: learner.nonce, zxid, early: true }, orders)
}

/**
 * On a follower, after it has received an early Commit or sent an Ack: marks as committed the
 * entries that both the leader's disk (`earlyUpTo`) and its own (`acked`) have.
 */
export function takeEarlyCommit(peer: Peer, { earlyUpTo, acked }: Following): void {
  peer.committed = Math.max(peer.committed, Math.min(earlyUpTo, acked)) as Zxid
}

/** On the leader: the highest zxid that any replica may have shown to a client. */
export const shownUpTo = (peer: Peer, role: Leading): Zxid => Math.max(peer.committed, role.earlyUpTo) as Zxid
