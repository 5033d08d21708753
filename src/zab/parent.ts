/**
 * Chooses which replica an observer follows: the leader while it is below its limit on observers
 * ("has room"), otherwise one of the leader's learners, which acts as a *relay*. As a last resort
 * the observer *insists*, and is accepted beyond the limit. Voters always follow the leader. In
 * ZooKeeper (ObserverMaster) the administrator decides.
 *
 * A *learner* is a follower or an observer. `role.leader` is the replica that a learner follows,
 * which may be a relay; `role.epochLeader` is the real leader. `stepDown` ends the current role,
 * also that of a learner, and looks for a leader again. `orders` collects commands for the host,
 * the code that does all I/O; `mark` only counts an event for diagnostics.
 */
import type { ReplicaId } from '../base/ids.ts'
import type { Order } from './facts.ts'
import { configOf } from './history.ts'
import { type Learner, sendToLearner } from './learner.ts'
import { isVoter } from './membership.ts'
import type { Notification, Ping, Redirect } from './messages.ts'
import { type Following, type Leading, type Looking, mark, nextRandom, type Peer } from './peer.ts'
import { startFollowing, stepDown } from './roles.ts'
import { votesAtServer } from './witness.ts'

/** The maximum number of replicas listed in one Redirect or Ping. */
const NAMED_MAX = 16
/**
 * How long an observer waits for a link to a suggested relay before it insists on following the
 * leader, as a multiple of `timing.silence`.
 */
const NAMED_WAIT = 2

/**
 * Leader: returns the learners that could serve as relays. Voters come first, because observers may
 * leave sooner. Leaves out replicas that have lost durable state (`demoted`), and those of dead
 * tabs that another tab runs (`adopted`).
 */
function relaysOf(peer: Peer, role: Leading): ReplicaId[] {
  const config = configOf(peer.history)
  const voters: ReplicaId[] = []
  const observers: ReplicaId[] = []
  for (const { id, stage, demoted } of role.learners.values())
    if (stage === 'active' && !demoted && peer.links.get(id)?.about.adopted !== true)
      (isVoter(config, id) ? voters : observers).push(id)
  return [...voters, ...observers].slice(0, NAMED_MAX)
}

const observersAt = (role: Leading): number => {
  let count = 0
  for (const { mode, stage } of role.learners.values())
    if (mode === 'observer' && (stage === 'syncing' || stage === 'active')) count++
  return count
}

/**
 * Leader, before it synchronizes an observer: if it is full and has possible relays, redirects the
 * observer to them and returns true.
 */
export function redirectIfFull(peer: Peer, role: Leading, learner: Learner, orders: Order[]): boolean {
  if (learner.mode !== 'observer' || learner.demoted || learner.insists) return false
  if (observersAt(role) < peer.options.observersMax) return false
  const to = relaysOf(peer, role)
  if (to.length === 0) return false
  role.learners.delete(learner.id)
  mark(orders, 'leader-full')
  sendToLearner(learner, { kind: 'redirect', nonce: learner.nonce, leader: peer.options.id, to }, orders)
  return true
}

/**
 * Leader: true if it has too few learners to reach the desired number of voters, counting itself.
 * It then asks the relays to send it some of their observers.
 */
export const needsObservers = (peer: Peer, role: Leading): boolean => 1 + role.learners.size < peer.options.voters

/**
 * Leader: returns the replicas that it asks to follow it directly, because only its own learners
 * can become voters.
 *
 * During `keeper.reconfig`, these are the requested voters that do not follow it yet. If no change
 * of voters is in progress, it asks at most one replica, from a browser in which it has no learner.
 * It does so while it and its learners are in fewer browsers than the desired number of voters,
 * because all tabs of one browser may close together. While the witness has the vote, it asks only
 * a gateway.
 */
export function observersToCall(peer: Peer, role: Leading): readonly ReplicaId[] {
  const { voterChange, learners } = role
  if (voterChange === null)
    return votesAtServer(configOf(peer.history)) ? gatewayToCall(peer, role) : fromOtherBrowser(peer, role)
  // A change without a `tag` was not requested by `keeper.reconfig`. The leader began it, and chose
  // the voters among its own learners.
  if (voterChange.tag === null) return []
  return voterChange.voters.filter((id) => id !== peer.options.id && !learners.has(id)).slice(0, NAMED_MAX)
}

/** The witness keeps the only vote until a gateway follows the leader directly. */
function gatewayToCall({ links }: Peer, { learners }: Leading): readonly ReplicaId[] {
  for (const [id, { about }] of links) if (about.lasting === true && !learners.has(id)) return [id]
  return []
}

function fromOtherBrowser({ links, options }: Peer, { learners }: Leading): readonly ReplicaId[] {
  if (links.size === learners.size) return []
  const browsers = new Set([options.browser])
  for (const [id, { about }] of links) if (learners.has(id)) browsers.add(about.browser)
  if (browsers.size >= options.voters) return []
  for (const [id, { about }] of links) if (!browsers.has(about.browser)) return [id]
  return []
}

/**
 * Observer: handles a Redirect. The replica that it tried to follow sends one if it is full, or if
 * only the leader can serve this observer. The observer then starts or continues a *search*: it
 * tries the relays that the leader suggested, and finally the leader again.
 */
export function learnerOnRedirect(peer: Peer, role: Following, message: Redirect, orders: Order[]): void {
  mark(orders, 'redirected')
  const { search } = peer
  // A redirect from a relay continues the current search; one from the leader begins a new search.
  const continues = search?.leader === message.leader && role.leader !== message.leader
  const untried = continues ? search.untried : message.to
  peer.search = {
    leader: message.leader,
    untried: untried.slice(0, NAMED_MAX).filter((id) => id !== peer.options.id && id !== message.leader),
    until: continues ? search.until : peer.now + NAMED_WAIT * peer.options.timing.silence,
  }
  stepDown(peer, 'sent on to another replica', orders)
}

/**
 * Returns the leader's id if it has recently asked this observer to leave its relay and follow it
 * directly. Otherwise null.
 */
export const wantedBy = (peer: Peer, role: Following): ReplicaId | null =>
  peer.now < role.wantedUntil && role.epochLeader !== role.leader ? role.epochLeader : null

/**
 * Learner: handles the fields of a Ping by which the leader asks for observers that can become
 * voters. `wanted` asks for any observer, and `named` for specific ones. A learner that follows the
 * leader directly saves the request, to pass it on to its own observers. An observer that follows a
 * relay and receives `wanted` moves to the leader if it can.
 */
export function learnerOnWanted(peer: Peer, role: Following, { wanted, named }: Ping, orders: Order[]): void {
  const { epochLeader, leader, phase, relay } = role
  if (phase !== 'broadcast') return
  relay.named = named ?? []
  if (epochLeader === null || epochLeader === leader) {
    relay.wanted ||= wanted
    return
  }
  if (!wanted) return
  role.wantedUntil = peer.now + peer.options.timing.establish
  moveToLeader(peer, role, orders)
}

/**
 * Observer: leaves its relay to follow the leader, if the leader has asked for that and there is a
 * link to it. If there is no link yet, the host opens one to the replica that `wantedBy` returns.
 */
export function moveToLeader(peer: Peer, role: Following, orders: Order[]): void {
  const leader = wantedBy(peer, role)
  if (leader === null || !peer.links.has(leader)) return
  mark(orders, 'goes-up')
  // A search without relays goes straight to the leader (see `continueSearch`).
  peer.search = { leader, untried: [], until: peer.now }
  stepDown(peer, 'the leader wants observers of its own', orders)
}

/**
 * Lets a redirected observer try the next relay that the leader suggested. It is called once the
 * observer's own writes are durable. If the observer has no link to any suggested relay yet, it
 * waits briefly for one. When it has tried all reachable relays, or none was suggested, it insists
 * on following the leader.
 */
export function continueSearch(peer: Peer, orders: Order[]): void {
  const { search } = peer
  if (search === null) return
  // Search even if this replica's own log lists it as a voter. The leader has the newer
  // configuration, and has redirected it as an observer.
  const reachable = search.untried.filter((id) => peer.links.has(id))
  const next = chooseRelay(peer, reachable)
  if (next !== undefined) {
    peer.search = { ...search, untried: search.untried.filter((id) => id !== next), until: peer.now }
    return startFollowing(peer, next, orders)
  }
  if (search.untried.length > 0 && peer.now < search.until) return
  peer.search = null
  if (!peer.links.has(search.leader)) return
  mark(orders, 'insists')
  startFollowing(peer, search.leader, orders, true)
}

/**
 * Picks one of these connected replicas at random, preferring those in this browser. Entries and
 * heartbeats then cross the network only once for several tabs.
 */
function chooseRelay(peer: Peer, ids: readonly ReplicaId[]): ReplicaId | undefined {
  const near = ids.filter((id) => peer.links.get(id)?.about.browser === peer.options.browser)
  const among = near.length > 0 ? near : ids
  return among[Math.floor(nextRandom(peer) * among.length)]
}

/** True if this observer is waiting for the first reply of a relay that the leader suggested. */
export const asksRelay = ({ search }: Peer, { phase, leader }: Following): boolean =>
  phase === 'discovery' && search !== null && search.leader !== leader

/** True if this leader has redirected the observer, which is still trying the suggested relays. */
export const searchesElsewhere = (peer: Peer, leader: ReplicaId): boolean => peer.search?.leader === leader

/**
 * While looking for a leader: records the notification of a replica that already follows one as an
 * *offer* to act as a relay, with or without room. `takeOffer` accepts an offer only after a delay,
 * because the leader itself may still reply.
 */
export function onOffer(peer: Peer, role: Looking, from: ReplicaId, n: Notification): void {
  if (n.state === 'following' && n.established)
    role.relayOffers.set(from, { leader: n.leader, room: n.room, at: peer.now })
  else role.relayOffers.delete(from)
}

/**
 * On each tick while looking: a replica that cannot reach the leader follows a relay that has room.
 * If none has room for a while, it insists on following one of them.
 */
export function takeOffer(peer: Peer, role: Looking, orders: Order[]): void {
  const { finalizeVote, silence, establish, evictAfter } = peer.options.timing
  // A voter follows only the leader, so it takes no offer. But a voter that has not reached the
  // leader for `evictAfter` has probably been removed from the voters, and may be able to learn
  // that only from a relay. So it takes an offer then. If it is still a voter, the relay refuses
  // it.
  const votes = isVoter(configOf(peer.history), peer.options.id) && peer.now - role.since <= evictAfter
  if (role.relayOffers.size === 0 || votes) return
  // True if a reply from this leader is still to be expected: there is a link to it, and it has not
  // redirected this replica yet.
  const mayAnswer = (leader: ReplicaId): boolean => peer.links.has(leader) && !searchesElsewhere(peer, leader)
  // `free` lists the relays with room, once the leader has had time to reply itself. `full` lists
  // the relays without room. They are the last resort, and are listed only if this replica has no
  // link to their leader.
  const free: ReplicaId[] = []
  const full: ReplicaId[] = []
  for (const [id, { leader, room, at }] of role.relayOffers) {
    if (!peer.links.has(id)) continue
    if (!room && !peer.links.has(leader)) full.push(id)
    else if (room && peer.now - at >= (mayAnswer(leader) ? silence : finalizeVote)) free.push(id)
  }
  const insists = free.length === 0 && peer.now - role.since > establish
  const chosen = chooseRelay(peer, insists ? full : free)
  if (chosen === undefined) return
  mark(orders, insists ? 'insists-below' : 'offer-taken')
  startFollowing(peer, chosen, orders, insists)
  if (peer.role.kind === 'following') peer.role.tookOffer = true
}
