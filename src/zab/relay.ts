/**
 * A relay: a follower with observers of its own. An observer that follows the leader itself can be
 * one, too. A relay sends its observers only what it delivers itself, in the epoch in which it
 * follows, and passes their requests and syncs on to the leader. It promises and acknowledges
 * nothing in their name. When it stops following, it refuses them immediately. In ZooKeeper:
 * ObserverMaster.
 */
import type { LinkId, ReplicaId } from '../base/ids.ts'
import { epochOf, type Zxid } from '../base/zxid.ts'
import { entryBatches } from './batches.ts'
import { forwardRequests } from './broadcast.ts'
import { quarantineContradicting, recordContradiction } from './digests.ts'
import { currentNotification } from './election.ts'
import type { Order } from './facts.ts'
import { configOf, configZxid, entriesBetween } from './history.ts'
import { type Learner, makeLearner, sendToLearner } from './learner.ts'
import { isVoter } from './membership.ts'
import type { FollowerInfo, FromLearner, Ping, SyncReply } from './messages.ts'
import { amVoter, type Following, hasTrustedTree, leaderOf, mark, type Peer, sendToLeader } from './peer.ts'
import { refuse } from './roles.ts'
import { planSync, sendHistory } from './synchronization.ts'
import { relayTouched } from './touched.ts'

/**
 * Rounds of pings that an observer may leave unanswered: 6 s at the usual heartbeat, more than slow
 * links take. One that reads more slowly is refused, and synchronizes again.
 */
const UNANSWERED_MAX = 24

/** An observer with this many links between it and the leader is no relay. */
const LEVELS_MAX = 5

/** May this replica be a relay? Voters always follow the leader itself. */
const mayServe = (peer: Peer, { relay: { level } }: Following): boolean =>
  amVoter(peer) || (level > 0 && level < LEVELS_MAX)

const isFull = ({ options }: Peer, { relay }: Following): boolean =>
  relay.learners.size >= (options.relayedMax ?? options.observersMax)

/** Does this follower take one more observer? */
export const hasRoom = (peer: Peer, role: Following): boolean =>
  mayServe(peer, role) && hasTrustedTree(peer, role) && !isFull(peer, role)

/**
 * 1. An observer asks to follow this follower. It is refused or redirected immediately, or gets
 * LeaderInfo when the follower is up to date itself.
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
  if (isFull(peer, role) && !info.insists) {
    mark(orders, 'relay-full')
    return redirect(role, learner, orders)
  }
  learners.set(from, learner)
}

const redirect = (role: Following, learner: Learner, orders: Order[]): void =>
  sendToLearner(learner, { kind: 'redirect', nonce: learner.nonce, leader: leaderOf(role), to: [] }, orders)

/** 2. A message of an observer, in its present learner session. */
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
      forwardRequests(role, orders)
      return sendToLeader(role, { kind: 'syncRequest', nonce: role.nonce, tag }, orders)
    }
    case 'diverged':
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
 * 4. Sends the observers what they lack up to `upTo`: before the follower delivers these entries,
 * because it may forget them then, and at the end of a turn, for observers that were synchronized
 * meanwhile.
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
 * 5. After the follower has delivered: admits and synchronizes observers that wait, and sends those
 * that have become voters to the leader.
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
 * Tells all peers once that this observer can be a relay. Some of them may look for one, as all do
 * after the end of a leader, and would ask again only later.
 */
function offerRoom(peer: Peer, role: Following, orders: Order[]): void {
  if (amVoter(peer) || !hasRoom(peer, role)) return
  role.relay.offered = true
  const message = currentNotification(peer)
  for (const [to, { link }] of peer.links) if (to !== role.leader) orders.push({ kind: 'send', to, link, message })
}

function admit(role: Following, learner: Learner, orders: Order[]): void {
  if (learner.promisedEpoch > role.epoch) {
    // Only a leader can begin the higher epoch that this learner can follow.
    return sendAway(role, learner, 'relay-learner-promised-later', orders)
  }
  learner.stage = 'promising'
  const { epoch, relay } = role
  const { nonce } = learner
  sendToLearner(learner, { kind: 'leaderInfo', nonce, epoch, leader: leaderOf(role), level: relay.level }, orders)
}

/**
 * Sends an observer what it lacks, and never makes it remove a committed entry. What the observer
 * has of this epoch came from the same leader and may be committed, so the relay first waits until
 * it has delivered as much itself. What the observer has of earlier epochs, and the relay's log has
 * not, was never committed.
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
 * 6. As time passes: sends pings of its own, and refuses observers that do not keep up. If the
 * leader wants observers, one at a time is asked to move to it; those that it has named are asked
 * immediately.
 */
export function relayOnTick(peer: Peer, role: Following, orders: Order[]): void {
  const { relay } = role
  const { heartbeat, steady } = peer.options.timing
  quarantineContradicting(peer, relay.learners, orders)
  if (relay.learners.size === 0 || peer.now - relay.pingedAt < heartbeat) return
  relay.pingedAt = peer.now
  relay.token++
  const asks = relay.wanted && peer.now - relay.askedAt >= steady
  relay.wanted = false
  if (asks) relay.askedAt = peer.now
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
  const ping: Ping = { kind: 'ping', nonce, token: role.relay.token, committed: informedUpTo, wanted }
  const { named } = role.relay
  sendToLearner(learner, named.length > 0 ? { ...ping, named } : ping, orders)
}

/** Only the leader can help this learner, so the relay sends it there. */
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
 * 7. The follower's role has ended, or its tree is in doubt: refuses all its observers, because
 * none may continue with it.
 */
export function relayStop(role: Following, reason: string, orders: Order[]): void {
  for (const learner of role.relay.learners.values()) {
    mark(orders, 'relay-lost')
    refuse(learner, reason, orders)
  }
}
