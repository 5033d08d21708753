/**
 * Implements a client's `sync` as a quorum round (ReadIndex; Raft thesis, 6.4). The leader records
 * what is committed, confirms that a quorum still follows it, and replies with the zxid up to which
 * the requesting replica must deliver. ZooKeeper replies without asking a quorum (ZOOKEEPER-1675).
 *
 * A *learner* is a follower or an observer, and a *relay* is a learner that serves observers. To
 * *deliver* an entry is to apply it to the tree. A `tag` matches a reply to its request, and a
 * `token` numbers a round of pings. `orders` collects commands for the host, the code that does all
 * I/O.
 */
import type { Zxid } from '../base/zxid.ts'
import { forwardRequests } from './broadcast.ts'
import { shownUpTo } from './early-commit.ts'
import type { Order } from './facts.ts'
import { countingLearner, type Learner, sendToLearner } from './learner.ts'
import type { Ping, SyncReply } from './messages.ts'
import { needsObservers, observersToCall } from './parent.ts'
import { type Following, type Leading, mark, type Peer, sendToLeader } from './peer.ts'
import { hasQuorum, quorumConfig } from './quorum.ts'
import { relaySyncReply } from './relay.ts'
import { RELAYED_TAGS } from './relay-state.ts'
import { sendPongs } from './touched.ts'
import { votesAtServer } from './witness.ts'

/** 1. A client of this replica asks for a sync. */
export function onSyncRequested(peer: Peer, tag: number, orders: Order[]): void {
  const role = peer.role
  if (role.kind === 'leading' && role.phase === 'broadcast') leaderOnSync(peer, role, tag, null)
  else if (role.kind === 'following' && role.phase === 'broadcast') requestSync(peer, role, tag, orders)
  else mark(orders, 'sync-without-leader')
}

/**
 * 1b. Learner: passes a sync on to the replica that it follows. The queued requests leave first, to
 * preserve the order within each session. So do the reports of live sessions, because an answered
 * sync must prove that the leader has received them.
 */
export function requestSync(peer: Peer, role: Following, tag: number, orders: Order[]): void {
  forwardRequests(role, orders)
  if (role.touched.length > 0) sendPongs(peer, role, orders)
  sendToLeader(role, { kind: 'syncRequest', nonce: role.nonce, tag }, orders)
}

/**
 * 2. Leader: records the highest zxid that any client can have seen. The reply must wait for a
 *    round of pings that starts after this call. The sync's `token` is 0 until that round starts.
 *    `learner` is null for a client of the leader itself.
 */
export function leaderOnSync(peer: Peer, role: Leading, tag: number, learner: Learner | null): void {
  const { id: from, link, nonce } = learner ?? { id: peer.options.id, link: null, nonce: 0 }
  role.syncs.push({ tag, from, link, nonce, zxid: shownUpTo(peer, role), token: 0 })
}

/** 3. Leader, at the end of an event-loop turn: starts one round of pings for all new syncs. */
function startRound(peer: Peer, role: Leading, orders: Order[]): void {
  if (!role.syncs.some((one) => one.token === 0)) return
  pingAll(peer, role, orders)
  for (const one of role.syncs) if (one.token === 0) one.token = role.token
}

/**
 * Leader: starts a new round of pings, which is also its heartbeat.
 *
 * Only the leader's direct learners can become voters. So a ping may ask relays to redirect
 * observers to the leader: any observers (`wanted`), or particular ones (`named`).
 */
export function pingAll(peer: Peer, role: Leading, orders: Order[]): void {
  role.token++
  role.pingedAt = peer.now
  const wanted = needsObservers(peer, role)
  const named = observersToCall(peer, role)
  const lull = role.lull || undefined
  for (const learner of role.learners.values()) {
    const { nonce, mode } = learner
    const ping: Ping = { kind: 'ping', nonce, token: role.token, committed: peer.committed, wanted, lull }
    // While the witness has the only vote, every relay is an observer.
    const names = named.length > 0 && (mode === 'follower' || votesAtServer(quorumConfig(peer)))
    sendToLearner(learner, names ? { ...ping, named } : ping, orders)
  }
}

/** Leader: true if a quorum has answered this round of pings, or a later one. */
export function isAnswered(peer: Peer, role: Leading, token: number): boolean {
  const config = quorumConfig(peer)
  return (
    config !== null &&
    hasQuorum(config, (id) => {
      const learner = countingLearner(role, id)
      return id === peer.options.id || (learner?.stage === 'active' && learner.pongToken >= token)
    })
  )
}

/** 4. Leader: answers the syncs whose round of pings a quorum has answered. */
export function leaderAnswerSyncs(peer: Peer, role: Leading, orders: Order[]): void {
  while (role.syncs.length > 0) {
    const first = role.syncs[0] as Leading['syncs'][number]
    const confirmed = first.token !== 0 && isAnswered(peer, role, first.token)
    if (!confirmed) return
    if (first.link === null) {
      // The client is the leader's own, so the leader itself must first deliver up to that zxid. It
      // does so as soon as those entries are committed and on its own disk.
      if (peer.delivered < first.zxid) return
      orders.push({ kind: 'synced', tag: first.tag })
    } else {
      const learner = role.learners.get(first.from)
      if (learner !== undefined && learner.link === first.link && learner.nonce === first.nonce) {
        const { tag, zxid, nonce } = first
        sendToLearner(learner, { kind: 'syncReply', nonce, tag, zxid }, orders)
      }
    }
    role.syncs.shift()
  }
}

/**
 * 5. Learner: records the zxid up to which it must deliver before it answers its client. If this
 *    learner is a relay and an observer asked for the sync, it forwards the reply instead.
 */
export function learnerOnSyncReply(role: Following, reply: SyncReply, orders: Order[]): void {
  if (reply.tag >= RELAYED_TAGS) return relaySyncReply(role, reply, orders)
  role.answeredSyncs.push({ tag: reply.tag, zxid: reply.zxid })
}

/**
 * 6. At the end of each turn: a leader takes steps 3 and 4; a learner answers the syncs for which
 * it has delivered enough.
 */
export function answerSyncs(peer: Peer, orders: Order[]): void {
  const role = peer.role
  if (role.kind === 'leading' && role.phase === 'broadcast') {
    startRound(peer, role, orders)
    leaderAnswerSyncs(peer, role, orders)
  } else if (role.kind === 'following') {
    while (role.answeredSyncs.length > 0 && peer.delivered >= (role.answeredSyncs[0] as { zxid: Zxid }).zxid) {
      orders.push({ kind: 'synced', tag: (role.answeredSyncs.shift() as { tag: number }).tag })
    }
  }
}
