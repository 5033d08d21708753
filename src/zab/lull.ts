/**
 * A *lull* is a slower heartbeat while nothing happens. Each learner's pong names the longest lull
 * that it accepts, and the leader announces the shortest of these in its ping. Both sides then
 * excuse each other's silence for that long. Any replica ends the lull as soon as it no longer
 * accepts it. See docs/protocol.md, "Lulls".
 *
 * A lull affects only failure detection. A write, a `sync` and the confirmation of a hold need a
 * quorum's answer, as at any other time.
 *
 * A *learner* is a follower or an observer, and a *relay* is a learner that serves observers.
 * `orders` collects commands for the host, the code that does all I/O; `mark` only counts an event.
 */
import type { Order } from './facts.ts'
import { type Contact, silenceLimit, silenceMax, silenceOf } from './heartbeat.ts'
import { configOf } from './history.ts'
import type { Learner } from './learner.ts'
import { type Following, type Leading, mark, type Peer } from './peer.ts'
import { pingObservers } from './relay.ts'
import { pingAll } from './sync-read.ts'

/** Returns the length of the current lull in milliseconds, or 0 if there is none. */
export const lullOf = ({ role }: Readonly<Peer>): number => (role.kind === 'looking' ? 0 : role.lull)

const learnersOf = (role: Following | Leading): Learner[] => [
  ...(role.kind === 'leading' ? role : role.relay).learners.values(),
]

/** Returns the peers with which this replica exchanges heartbeats. */
const contactsOf = (role: Following | Leading): Contact[] =>
  role.kind === 'leading' ? learnersOf(role) : [role, ...learnersOf(role)]

/** A peer is overdue after this long a silence. An idle witness answers only every other ping. */
const overdueAfter = ({ options }: Readonly<Peer>): number => 2 * options.timing.heartbeat

/**
 * Returns the longest lull that this replica and all its learners accept, in milliseconds. That is
 * 0 while a voter is missing or a peer is overdue. It is also 0 if the links are so slow that the
 * lull and the silence timeout together would exceed `silenceMax`.
 */
export function acceptedLull(peer: Peer, role: Following | Leading): number {
  if (peer.lullAllowed === 0 || role.phase !== 'broadcast') return 0
  if (contactsOf(role).some((contact) => silenceOf(peer, contact) > overdueAfter(peer))) return 0
  if (role.kind === 'leading' && !hasAllVoters(peer, role)) return 0
  const lull = Math.min(peer.lullAllowed, ...learnersOf(role).map(({ acceptedLull }) => acceptedLull))
  return lull + silenceLimit(peer) <= silenceMax(peer) ? lull : 0
}

const hasAllVoters = ({ history, options }: Peer, { learners }: Leading): boolean =>
  configOf(history)?.voters.every((id) => id === options.id || learners.has(id)) === true

/** Learner: handles the lull that a ping announces, which is 0 if there is none. */
export function learnerOnLull(peer: Peer, role: Following, lull: number, orders: Order[]): void {
  const isNews = lull > 0 || role.lull > 0
  role.lull = lull
  role.excusedUntil = peer.now + lull
  if (lull === 0) for (const learner of learnersOf(role)) endExcuse(peer, learner)
  if (isNews) pingObservers(peer, role, orders)
}

function endExcuse({ now }: Peer, contact: Contact): void {
  contact.excusedUntil = Math.min(contact.excusedUntil, now)
}

/** Ends the lull if this replica no longer accepts it. This runs at the end of each turn. */
export function reviewLull(peer: Peer, orders: Order[]): void {
  const { role } = peer
  if (role.kind !== 'looking' && role.lull > 0 && role.lull > acceptedLull(peer, role)) endLull(peer, orders)
}

/**
 * Ends the lull, if there is one, so that all silences count from now at the latest. It tells every
 * linked peer, and not only the leader: if that has stopped, the other voters must notice it as
 * soon as this replica does.
 */
export function endLull(peer: Peer, orders: Order[]): void {
  const { role } = peer
  if (role.kind === 'looking' || role.lull === 0) return
  mark(orders, 'lull-ended')
  role.lull = 0
  for (const contact of contactsOf(role)) endExcuse(peer, contact)
  if (role.kind === 'leading') pingAll(peer, role, orders)
  else for (const [to, { link }] of peer.links) orders.push({ kind: 'send', to, link, message: { kind: 'wake' } })
}

/** Returns the time until which this replica needs no tick, or null outside a lull. */
export function quietUntil(peer: Readonly<Peer>): number | null {
  const { role } = peer
  if (role.kind === 'looking' || role.lull === 0) return null
  const overdueAt = contactsOf(role).map((contact) => peer.now - silenceOf(peer, contact) + overdueAfter(peer))
  return Math.min(...overdueAt, role.kind === 'leading' ? role.pingedAt + role.lull : Number.POSITIVE_INFINITY)
}
