/**
 * A *relay* is a learner that serves observers of its own, to take load off the leader. Both
 * followers and observers can be relays. A relay sends its observers only committed entries, and
 * forwards their requests and syncs to the leader. It promises and acknowledges nothing on their
 * behalf. When it stops following its leader, it drops them immediately. In ZooKeeper:
 * ObserverMaster.
 *
 * A *learner* is a follower or an observer. To *deliver* an entry is to apply it, once it is
 * committed. A *learner session* is one attempt of an observer to follow, identified by its
 * `nonce`. An observer's `stage` advances with the handshake: `info` (it asked to follow),
 * `promising` (it was sent the epoch), `promised` (it accepted it), `syncing` (it was sent the
 * history), `active`. `orders` collects commands for the host, the code that does all I/O; `mark`
 * only counts an event for diagnostics.
 */
import type { LinkId, ReplicaId } from '../base/ids.ts'
import { epochOf, type Zxid } from '../base/zxid.ts'
import { entryBatches } from './batches.ts'
import { quarantineContradicting, recordContradiction } from './digests.ts'
import { currentNotification } from './election.ts'
import type { Order } from './facts.ts'
import { isHeartbeatDue } from './heartbeat.ts'
import { configOf, configZxid, entriesBetween } from './history.ts'
import { type Learner, makeLearner, sendToLearner } from './learner.ts'
import { isVoter } from './membership.ts'
import type { FollowerInfo, FromLearner, Ping, SyncReply } from './messages.ts'
import { amVoter, type Following, hasTrustedTree, leaderOf, mark, type Peer } from './peer.ts'
import { refuse } from './roles.ts'
import { requestSync } from './sync-read.ts'
import { planSync, sendHistory } from './synchronization.ts'
import { relayTouched } from './touched.ts'

/**
 * How many ping rounds an observer may leave unanswered: 6 s at the default heartbeat, which is
 * more than slow links need. A slower observer is dropped, and synchronizes again.
 */
const UNANSWERED_MAX = 24

/** An observer this many hops from the leader does not act as a relay. */
const LEVELS_MAX = 5

/** True if this replica may be a relay. A voter always may, as it follows the leader directly. */
const mayServe = (peer: Peer, { relay: { level } }: Following): boolean =>
  amVoter(peer) || (level > 0 && level < LEVELS_MAX)

const isFull = ({ options }: Peer, { relay }: Following): boolean =>
  relay.learners.size >= (options.relayedMax ?? options.observersMax)

/** True if this learner would accept one more observer. */
export const hasRoom = (peer: Peer, role: Following): boolean =>
  mayServe(peer, role) && hasTrustedTree(peer, role) && !isFull(peer, role)

/**
 * 1. An observer asks to follow this relay. It may be refused or redirected immediately. Otherwise
 *    it waits until the relay is up to date itself, and step 5 then sends it the epoch.
 */
export function relayOnFollowerInfo(
  peer: Peer,
  role: Following,
  from: ReplicaId,
  link: LinkId,
  info: FollowerInfo,
  orders: Order[],
): void {
  const { learners } = role.relay
  learners.delete(from)
  const learner = makeLearner(peer, from, link, 'observer', info)
  if (
    !mayServe(peer, role) ||
    !hasTrustedTree(peer, role) ||
    from === role.leader ||
    isVoter(configOf(peer.history), from)
  )
    return refuse(learner, 'I cannot be your relay', orders)
  // An observer `insists` if it has found no room anywhere else.
  if (isFull(peer, role) && !info.insists) {
    mark(orders, 'relay-full')
    return redirect(role, learner, orders)
  }
  learners.set(from, learner)
}

const redirect = (role: Following, learner: Learner, orders: Order[]): void =>
  sendToLearner(learner, { kind: 'redirect', nonce: learner.nonce, leader: leaderOf(role), to: [] }, orders)

/** 2. Handles a message from an observer's current learner session. */
export function relayOnMessage(
  peer: Peer,
  role: Following,
  learner: Learner,
  message: FromLearner,
  orders: Order[],
): void {
  switch (message.kind) {
    case 'ackEpoch':
      if (learner.stage !== 'promising') return mark(orders, 'ackepoch-out-of-turn')
      learner.stage = 'promised'
      learner.lastZxid = message.lastZxid
      learner.epochEnds = message.epochEnds
      return
    case 'ackNewLeader':
      if (learner.stage !== 'syncing' || message.epoch !== role.epoch) return mark(orders, 'acknewleader-out-of-turn')
      learner.stage = 'active'
      learner.activeAt = peer.now
      learner.pongToken = role.relay.token
      return sendToLearner(learner, { kind: 'upToDate', nonce: learner.nonce, committed: learner.informedUpTo }, orders)
    case 'pong':
      if (message.token > role.relay.token) return mark(orders, 'pong-of-the-future')
      learner.pongToken = Math.max(learner.pongToken, message.token)
      // `touched` lists live client sessions, which the leader must hear of.
      if (message.touched.length > 0) relayTouched(peer, role, message.touched, orders)
      return
    case 'request':
      if (learner.stage !== 'active') return mark(orders, 'request-without-leader')
      mark(orders, 'relay-request')
      for (const request of message.requests) role.requests.push(request)
      return
    case 'syncRequest': {
      if (learner.stage !== 'active') return mark(orders, 'sync-without-leader')
      const tag = role.relay.nextTag++
      role.relay.syncs.set(tag, { to: learner.id, link: learner.link, nonce: learner.nonce, tag: message.tag })
      mark(orders, 'relay-sync-read')
      return requestSync(peer, role, tag, orders)
    }
    case 'diverged':
      // The hash of the observer's tree differs from this replica's.
      return recordContradiction(peer, learner, message, orders)
    case 'ack':
      return mark(orders, 'ack-out-of-turn')
    case 'readmitted':
      return mark(orders, 'readmitted-out-of-turn')
  }
}

/**
 * 3. The leader has answered a sync that was passed on. An observer that has begun another learner
 * session since gets no answer.
 */
export function relaySyncReply(role: Following, reply: SyncReply, orders: Order[]): void {
  const asked = role.relay.syncs.get(reply.tag)
  role.relay.syncs.delete(reply.tag)
  const learner = asked === undefined ? undefined : role.relay.learners.get(asked.to)
  if (asked === undefined || learner === undefined || learner.nonce !== asked.nonce || learner.link !== asked.link)
    return mark(orders, 'relay-answer-unasked')
  sendToLearner(learner, { ...reply, nonce: asked.nonce, tag: asked.tag }, orders)
}

/**
 * 4. Sends the observers the committed entries that they lack, up to `upTo`. This runs before the
 *    relay delivers these entries, because it may evict them from memory afterwards. It runs again
 *    in step 5, for observers that have become active meanwhile.
 */
export function relayInform(peer: Peer, role: Following, upTo: Zxid, orders: Order[]): void {
  for (const learner of role.relay.learners.values()) {
    if (learner.stage !== 'active' || learner.informedUpTo >= upTo) continue
    if (learner.informedUpTo < peer.history.base) {
      drop(role, learner, 'fell behind', orders)
      continue
    }
    for (const entries of entryBatches(entriesBetween(peer.history, learner.informedUpTo, upTo)))
      sendToLearner(learner, { kind: 'inform', nonce: learner.nonce, entries }, orders)
    learner.informedUpTo = upTo
  }
}

/**
 * 5. At the end of an event-loop turn, after delivery: admits and synchronizes waiting observers,
 *    and redirects those that have become voters to the leader.
 */
export function relayTurnEnded(peer: Peer, role: Following, orders: Order[]): void {
  const { relay } = role
  if (!relay.offered) offerRoom(peer, role, orders)
  if (relay.learners.size === 0) return
  const config = configZxid(peer.history)
  if (config !== relay.config) {
    relay.config = config
    for (const learner of relay.learners.values())
      if (isVoter(configOf(peer.history), learner.id)) sendAway(role, learner, 'relay-learner-votes', orders)
  }
  relayInform(peer, role, peer.delivered, orders)
  for (const learner of relay.learners.values()) {
    if (learner.stage === 'info') admit(role, learner, orders)
    else if (learner.stage === 'promised') synchronize(peer, role, learner, orders)
  }
}

/**
 * Announces once to all peers that this observer can be a relay. Other observers may be searching
 * for a relay, especially after a leader has failed, and would otherwise find this one only at
 * their next retry.
 */
function offerRoom(peer: Peer, role: Following, orders: Order[]): void {
  if (amVoter(peer) || !hasRoom(peer, role)) return
  role.relay.offered = true
  const message = currentNotification(peer)
  for (const [to, { link }] of peer.links) if (to !== role.leader) orders.push({ kind: 'send', to, link, message })
}

/** Sends the epoch to an observer that has asked to follow. */
function admit(role: Following, learner: Learner, orders: Order[]): void {
  if (learner.promisedEpoch > role.epoch) {
    // The observer has promised a higher epoch than the current one, so it cannot follow in this
    // epoch. Only the leader can start a new one.
    return sendAway(role, learner, 'relay-learner-promised-later', orders)
  }
  learner.stage = 'promising'
  const { epoch, relay } = role
  const { nonce } = learner
  sendToLearner(learner, { kind: 'leaderInfo', nonce, epoch, leader: leaderOf(role), level: relay.level }, orders)
}

/**
 * Sends an observer the history that it lacks, without ever making it remove a committed entry. If
 * the observer is ahead of the relay in this epoch, its extra entries came from the same leader and
 * may be committed. So the relay waits until it has delivered as much itself. Extra entries of
 * earlier epochs were never committed, so the observer may be told to remove them.
 */
function synchronize(peer: Peer, role: Following, learner: Learner, orders: Order[]): void {
  const { history, delivered } = peer
  const ofThisEpoch = epochOf(learner.lastZxid) === role.epoch
  if (ofThisEpoch && learner.lastZxid > delivered) return
  const plan = planSync(history, learner, delivered, delivered)
  if (plan.mode === 'trunc' && ofThisEpoch) return drop(role, learner, 'an impossible history', orders)
  mark(orders, `relay-sync-${plan.mode}`)
  sendHistory(peer, learner, plan, delivered, role.epoch, orders)
}

/**
 * 6. On each tick: pings the observers if a heartbeat is due. During a lull, the leader's pings
 *    trigger that instead.
 */
export function relayOnTick(peer: Peer, role: Following, orders: Order[]): void {
  const { relay } = role
  // If an observer's tree has differed from this replica's for too long, make it fetch a snapshot.
  quarantineContradicting(peer, relay.learners, orders)
  if (role.lull === 0 && isHeartbeatDue(peer, relay.pingedAt)) pingObservers(peer, role, orders)
}

/**
 * 6b. Pings the observers, and drops those that do not keep up. A ping can also ask an observer to
 * follow the leader directly. If the leader wants more observers, one is asked at a time. Those that
 * the leader has named by id are asked immediately.
 */
export function pingObservers(peer: Peer, role: Following, orders: Order[]): void {
  const { relay } = role
  const { steady } = peer.options.timing
  if (relay.learners.size === 0) return
  relay.pingedAt = peer.now
  relay.token++
  const asks = relay.wanted && peer.now - relay.askedAt >= steady
  relay.wanted = false
  if (asks) relay.askedAt = peer.now
  // The index of the observer that is asked to move, or -1. It rotates with the ping round.
  let at = asks ? relay.token % relay.learners.size : -1
  for (const learner of relay.learners.values()) {
    const wanted = at-- === 0 || relay.named.includes(learner.id)
    if (learner.stage !== 'active') continue
    if (relay.token - learner.pongToken > UNANSWERED_MAX) drop(role, learner, 'too slow', orders)
    else pingLearner(role, learner, wanted, orders)
  }
}

function pingLearner(role: Following, learner: Learner, wanted: boolean, orders: Order[]): void {
  const { nonce, informedUpTo } = learner
  const lull = role.lull || undefined
  const ping: Ping = { kind: 'ping', nonce, token: role.relay.token, committed: informedUpTo, wanted, lull }
  const { named } = role.relay
  sendToLearner(learner, named.length > 0 ? { ...ping, named } : ping, orders)
}

/** Redirects a learner to the leader, because only the leader can serve it. */
function sendAway(role: Following, learner: Learner, why: string, orders: Order[]): void {
  role.relay.learners.delete(learner.id)
  mark(orders, why)
  redirect(role, learner, orders)
}

function drop(role: Following, learner: Learner, reason: string, orders: Order[]): void {
  role.relay.learners.delete(learner.id)
  mark(orders, 'relay-learner-dropped', reason)
  refuse(learner, reason, orders)
}

/**
 * 7. Ends the learner sessions of all observers, because the relay has stopped following, or its
 *    own tree may be corrupt.
 */
export function relayStop(role: Following, reason: string, orders: Order[]): void {
  for (const learner of role.relay.learners.values()) {
    mark(orders, 'relay-lost')
    refuse(learner, reason, orders)
  }
}
