/**
 * How the leader learns which client sessions are alive. As in ZooKeeper, a learner reports them in
 * its reply to a ping, because separate messages would be most of an idle ensemble's traffic.
 *
 * A *learner* is a follower or an observer. The *host* is the code around this state machine, which
 * tracks the sessions and carries out `orders`. A report (`sessions`) is an encoded list that only
 * hosts read.
 */
import { EMPTY } from '../base/bytes.ts'
import type { Order } from './facts.ts'
import { type Following, type Peer, sendToLeader } from './peer.ts'
import { makePong } from './visibility.ts'

/**
 * Handles the report of which of this replica's own clients are alive. A leader passes it to its
 * host immediately. A learner queues it for its next pong, the reply to a ping.
 */
export function onTouched(peer: Peer, sessions: Uint8Array, orders: Order[]): void {
  const { role } = peer
  if (role.kind === 'leading') orders.push({ kind: 'touch', sessions })
  else if (role.kind === 'following' && role.phase === 'broadcast') keep(peer, role, sessions)
}

/**
 * Handles a report from an observer of this *relay* (a learner that serves observers). A relay that
 * follows the leader directly queues the report for its next pong. Other relays forward it
 * immediately. So a report waits for a ping at most twice, at its origin and at the last relay,
 * however many relays it passes.
 */
export function relayTouched(peer: Peer, role: Following, sessions: Uint8Array, orders: Order[]): void {
  if (role.relay.level === 1) keep(peer, role, sessions)
  else sendToLeader(role, makePong(peer, role, sessions), orders)
}

function keep(peer: Peer, role: Following, sessions: Uint8Array): void {
  if (role.touched.push(sessions) === 1) role.touchedAt = peer.now
}

/** Learner: answers the last ping, with all queued reports. The messages are sent as one frame. */
export function sendPongs(peer: Peer, role: Following, orders: Order[]): void {
  for (const sessions of role.touched.length > 0 ? role.touched.splice(0) : [EMPTY])
    sendToLeader(role, makePong(peer, role, sessions), orders)
}

/** Learner, on each tick: sends queued reports that have waited a full heartbeat for a ping. */
export function touchedOnTick(peer: Peer, role: Following, orders: Order[]): void {
  if (role.touched.length > 0 && peer.now - role.touchedAt >= peer.options.timing.heartbeat)
    sendPongs(peer, role, orders)
}
