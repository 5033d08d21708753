/**
 * How the leader learns which sessions are alive. As in ZooKeeper, a learner says it with its
 * answer to a ping, because separate messages would be most of what an idle ensemble sends.
 */
import { EMPTY } from '../base/bytes.ts'
import type { Order } from './facts.ts'
import { type Following, type Peer, sendToLeader } from './peer.ts'
import { makePong } from './visibility.ts'

/** Some sessions of this replica's clients are alive. A leader's host notes it at once. */
export function onTouched(peer: Peer, sessions: Uint8Array, orders: Order[]): void {
  const { role } = peer
  if (role.kind === 'leading') orders.push({ kind: 'touch', sessions })
  else if (role.kind === 'following' && role.phase === 'broadcast') keep(peer, role, sessions)
}

/**
 * Relay: an observer has reported these sessions. Only a relay that follows the leader itself lets
 * them wait, so that no report waits more than twice, however many relays it passes.
 */
export function relayTouched(peer: Peer, role: Following, sessions: Uint8Array, orders: Order[]): void {
  if (role.relay.level === 1) keep(peer, role, sessions)
  else sendToLeader(role, makePong(peer, role, sessions), orders)
}

function keep(peer: Peer, role: Following, sessions: Uint8Array): void {
  if (role.touched.push(sessions) === 1) role.touchedAt = peer.now
}

/** Learner: answers the last ping, with all reports that wait. The messages leave as one frame. */
export function sendPongs(peer: Peer, role: Following, orders: Order[]): void {
  for (const sessions of role.touched.length > 0 ? role.touched.splice(0) : [EMPTY])
    sendToLeader(role, makePong(peer, role, sessions), orders)
}

/** Learner, as time passes: reports wait no longer than a heartbeat for a ping. */
export function touchedOnTick(peer: Peer, role: Following, orders: Order[]): void {
  if (role.touched.length > 0 && peer.now - role.touchedAt >= peer.options.timing.heartbeat)
    sendPongs(peer, role, orders)
}
