/**
 * Failure detection. Decides which peers are alive from heartbeats, silence, closed links, ended
 * processes and gaps in the clock, and ends this replica's role when it loses its leader or its
 * quorum. The content of messages plays no part here.
 *
 * A *learner* is a follower or an observer. A leader is *established* once a quorum has its history
 * (phase `broadcast`). `stepDown` ends the current role, also that of a learner, and looks for a
 * leader again. `orders` collects commands for the host, the code that does all I/O; `mark` only
 * counts an event for diagnostics.
 */
import type { LinkId, ReplicaId } from '../base/ids.ts'
import { SILENCE_PATIENCE_MAX } from '../base/limits.ts'
import { autopilotOnTick } from './autopilot.ts'
import { tryCommit } from './broadcast.ts'
import { judgeTrees } from './digests.ts'
import { candidateLost, decide, lookingOnTick, NO_LOG, notifyNewLink } from './election.ts'
import type { HowGone, Order, PeerAbout } from './facts.ts'
import { tryHandOver } from './handover.ts'
import { isHeartbeatDue, silenceLimit, silenceMax, silenceOf } from './heartbeat.ts'
import { configOf } from './history.ts'
import { writeProgress } from './known-progress.ts'
import { countingLearner, type Learner } from './learner.ts'
import { awaitGoodbye, takeOver } from './leaving.ts'
import { acceptedLull, endLull } from './lull.ts'
import { isVoter } from './membership.ts'
import { asksRelay, moveToLeader } from './parent.ts'
import { type Following, type Leading, mark, nextRandom, type Peer } from './peer.ts'
import { hasQuorum, quorumConfig, quorumReached } from './quorum.ts'
import { relayOnTick } from './relay.ts'
import { stepDown } from './roles.ts'
import { isAnswered, pingAll } from './sync-read.ts'
import { touchedOnTick } from './touched.ts'
import { yieldToRival } from './two-histories.ts'
import { reachesQuorum } from './visibility.ts'
import { votesAtServer } from './witness.ts'

/**
 * Advances the clock, and runs the timers of the role. It also closes the links to ended processes
 * that were kept open briefly for their last messages (`closesAt`).
 */
export function onTicked(peer: Peer, now: number, orders: Order[]): void {
  peer.now = Math.max(peer.now, now)
  for (const [id, { link, closesAt }] of peer.links)
    if (closesAt !== null && now >= closesAt) closeLink(peer, id, link, 'its process is gone', orders)
  const role = peer.role
  if (role.kind !== 'looking' && role.phase === 'broadcast') peer.servedAt = peer.now
  if (role.kind === 'looking') lookingOnTick(peer, role, orders)
  else if (role.kind === 'following') followingOnTick(peer, role, orders)
  else leadingOnTick(peer, role, orders)
}

/**
 * Handles a gap in the clock: this replica slept, or was too busy to run. The others may have
 * continued without it, and its inbox is stale. So a learner gives up its role, unless it is the
 * witness. An established leader becomes *late*: it pings its followers, and until a quorum has
 * answered it commits nothing and its host serves no clients.
 */
export function onWoke(peer: Peer, now: number, gap: number, orders: Order[]): void {
  peer.now = Math.max(peer.now, now)
  for (const link of peer.links.values()) link.heardAt = peer.now
  const { role } = peer
  if (role.kind === 'looking') return
  if (role.kind === 'leading' && role.phase === 'broadcast') {
    mark(orders, 'late-leader', `${Math.round(gap)} ms`)
    if (role.lull > 0) endLull(peer, orders)
    else pingAll(peer, role, orders)
    role.late = { since: peer.now, token: role.token }
    return resume(peer, role, orders)
  }
  // The witness shares the thread of its leader, and its server confirms each of its answers. If it
  // stepped down, every long turn of the leader would cost an election.
  if (role.kind === 'following' && peer.options.witness === true) return
  mark(orders, 'resume-gap-stepdown', `${Math.round(gap)} ms`)
  stepDown(peer, 'this replica slept', orders)
}

/** Lets a late leader continue once a quorum has answered a ping that was sent after the gap. */
export function resume(peer: Peer, role: Leading, orders: Order[]): void {
  if (role.late === null || !isAnswered(peer, role, role.late.token)) return
  mark(orders, 'lead-resumed')
  role.late = null
  tryCommit(peer, role, orders)
}

/**
 * Decides when a late leader gives up. It waits for the normal silence timeout, because its
 * followers may have started an election during the gap, and may still return to it. It steps down
 * earlier if another replica (a `rival`) leads in a later epoch.
 */
function lateOnTick(peer: Peer, role: Leading, since: number, orders: Order[]): void {
  if (isReplaced(peer, role)) return stepDown(peer, 'another replica leads by now', orders)
  const silent = peer.now - since
  if (silent > silenceLimit(peer) && !mayBeRetransmitting(peer, role, silent))
    stepDown(peer, 'no quorum in reach', orders)
}

/** True if another replica has reported that it is the established leader of a later epoch. */
const isReplaced = ({ links }: Peer, role: Leading): boolean =>
  [...links.values()].some(({ rival }) => rival !== null && rival.epoch > role.epoch)

/**
 * With fixed timeouts no election would succeed on slow links and disks. So the timeouts that end a
 * role are multiplied by `Peer.patience`. Each time one of them expires, that factor grows by about
 * PATIENCE_GROWTH, up to PATIENCE_MAX. It shrinks again while nothing times out.
 */
const PATIENCE_MAX = 8
const PATIENCE_GROWTH = 1.5
/** After this many milliseconds without trouble `patience` shrinks by one step. */
const STEADY_STEP = 20_000

/**
 * When a peer answers again after a silence, the timeout is raised to this multiple of that
 * silence.
 */
const SILENCE_MARGIN = 2

/** Returns the `patience` needed to tolerate a silence of this many milliseconds. */
const patienceFor = (peer: Peer, silence: number): number =>
  Math.min(SILENCE_PATIENCE_MAX, (SILENCE_MARGIN * silence) / peer.options.timing.silence)

/**
 * Ends the role after a timeout, and lengthens the timeouts of the next role, up to the factor
 * `most`. A silence raises the factor only as far as its own timeout uses it. More would only
 * prolong the wait for a leader that freezes during the synchronization.
 */
function giveUpWaiting(peer: Peer, reason: string, orders: Order[], most = PATIENCE_MAX): void {
  const grown = peer.patience * PATIENCE_GROWTH * (0.9 + nextRandom(peer) / 5)
  peer.patience = Math.max(peer.patience, Math.min(most, grown))
  stepDown(peer, reason, orders)
}

/**
 * Raises `patience` when a silence ends before its timeout, since that shows that the links are
 * slow. `silent` is the length of the current silence in milliseconds, and `role.silentFor` is its
 * length at the last call. A smaller value therefore means that a message has arrived.
 */
function adaptPatience(peer: Peer, role: Following | Leading, silent: number): void {
  if (silent < role.silentFor) {
    const fitting = patienceFor(peer, role.silentFor)
    peer.patience = Math.max(peer.patience, fitting)
    // If `patience` shrank by one step, it would be too low for these links. So restart the wait
    // after which it shrinks.
    if (peer.patience < fitting * PATIENCE_GROWTH) role.patienceReviewedAt = peer.now
  }
  role.silentFor = silent
}

function relaxPatience(peer: Peer, role: Following | Leading): void {
  if (peer.patience === 1 || peer.now - role.patienceReviewedAt < STEADY_STEP) return
  role.patienceReviewedAt = peer.now
  peer.patience = Math.max(1, peer.patience / PATIENCE_GROWTH)
}

function followingOnTick(peer: Peer, role: Following, orders: Order[]): void {
  const { timing } = peer.options
  if (role.phase !== 'broadcast') {
    // A relay (a follower that serves observers) replies immediately unless its page is frozen. So
    // give up on it after the silence timeout, which is shorter than `timing.establish`.
    if (asksRelay(peer, role) && peer.now - role.progressAt > silenceLimit(peer))
      return stepDown(peer, 'the relay does not answer', orders)
    // The same holds for a relay that has made an offer. It may be the only one in reach, so this
    // timeout keeps growing until it suits the link.
    const timeout = role.tookOffer && role.phase === 'discovery' ? timing.silence : timing.establish
    if (peer.now - role.progressAt > timeout * peer.patience) {
      giveUpWaiting(peer, 'no synchronization in time', orders)
    }
    return
  }
  // The witness runs in its leader's worker and cannot lead, so it never suspects that leader.
  if (peer.options.witness === true) role.heardAt = peer.now
  // `takeOver` ends this role if the leader has given this replica the only vote and fallen silent.
  if (takeOver(peer, role, orders)) return
  const silent = Math.max(0, silenceOf(peer, role))
  role.unheardFor = peer.now - role.heardAt
  if (silent > silenceLimit(peer) || role.unheardFor > silenceMax(peer))
    return giveUpWaiting(peer, 'the leader is silent', orders, SILENCE_PATIENCE_MAX)
  adaptPatience(peer, role, silent)
  // Report live client sessions, ping this replica's own observers, and leave a relay if the leader
  // has asked for that.
  touchedOnTick(peer, role, orders)
  relayOnTick(peer, role, orders)
  moveToLeader(peer, role, orders)
  if (peer.role !== role) return
  relaxPatience(peer, role)
}

function leadingOnTick(peer: Peer, role: Leading, orders: Order[]): void {
  const { timing } = peer.options
  if (role.phase !== 'broadcast') {
    if (peer.now - role.since > timing.establish * peer.patience) giveUpWaiting(peer, 'not established in time', orders)
    return
  }
  const sincePing = peer.now - role.pingedAt - role.lull
  if (isHeartbeatDue(peer, role.pingedAt, role.lull)) {
    if (role.lull === 0) role.lull = acceptedLull(peer, role)
    if (role.lull > 0) mark(orders, 'lull')
    pingAll(peer, role, orders)
  }
  if (role.late !== null) return lateOnTick(peer, role, role.late.since, orders)
  // These steps run once per heartbeat interval. They cannot use `pingedAt` as their timer, because
  // each client's `sync` also sends pings, which would keep postponing them.
  if (isHeartbeatDue(peer, role.progressWrittenAt)) {
    role.progressWrittenAt = peer.now
    // Store what the voters have acknowledged, drop silent learners, and step down if there is a
    // second leader that takes precedence.
    writeProgress(peer, orders)
    dropSilentLearners(peer, role, orders)
    yieldToRival(peer, role, orders)
    if (peer.role !== role) return
  }
  // An idle witness answers only every other ping, so a stall that is too short to count as a gap
  // could still exhaust the timeout. It is therefore treated as a gap.
  if (2 * sincePing > timing.silence && votesAtServer(quorumConfig(peer))) onWoke(peer, peer.now, sincePing, orders)
  else leaderCheckQuorum(peer, role, orders)
  if (peer.role !== role) return
  relaxPatience(peer, role)
  // If the replicas' tree hashes differ, decide whose tree is wrong. Then continue a pending
  // handover to another leader, or else let the autopilot add and remove voters.
  judgeTrees(peer, role, orders)
  if (peer.role !== role) return
  tryHandOver(peer, role, orders)
  if (peer.role === role && role.handingOver === null) autopilotOnTick(peer, role, orders)
}

/**
 * Closes the link to a learner that has been silent for `timing.evictAfter`. A data channel may
 * stall in one direction: the learner hears its leader and notices nothing, while its own messages
 * do not arrive. Closing the link makes the learner's page open a new one. A frozen page is treated
 * the same way. If the learner is a voter, it is recorded as gone since it fell silent, so the
 * removal of its vote is due immediately.
 */
function dropSilentLearners(peer: Peer, role: Leading, orders: Order[]): void {
  for (const { id, link, heardAt } of [...role.learners.values()]) {
    if (peer.now - heardAt <= peer.options.timing.evictAfter) continue
    mark(orders, 'silent-learner')
    recordGoneVoter(peer, role, id, 'lost', heardAt)
    orders.push({ kind: 'closeLink', peer: id, link, reason: 'silent for long' })
    onLinkClosed(peer, id, link, 'silent for long', orders)
  }
}

/**
 * A leader that does not hear a quorum steps down. While the configuration is joint, that is a
 * majority of the old and of the new voters (ZOOKEEPER-1699).
 */
export function leaderCheckQuorum(peer: Peer, role: Leading, orders: Order[]): void {
  const config = quorumConfig(peer)
  if (role.phase !== 'broadcast' || config === null) return
  /** Returns the time since the latest moment that a quorum has reached. */
  const since = (momentOf: (learner: Learner) => number): number =>
    peer.now -
    quorumReached(config, (id) => {
      const learner = countingLearner(role, id)
      return id === peer.options.id ? peer.now : learner === undefined ? Number.NEGATIVE_INFINITY : momentOf(learner)
    })
  const silent = since(({ heardAt, excusedUntil }) => Math.min(peer.now, Math.max(heardAt, excusedUntil)))
  role.unheardFor = since(({ heardAt }) => heardAt)
  if (silent <= silenceLimit(peer) && role.unheardFor <= silenceMax(peer)) return adaptPatience(peer, role, silent)
  // Silence may mean slow links, so it lengthens the timeouts. Closed links do not.
  const linked = (id: ReplicaId): boolean => id === peer.options.id || countingLearner(role, id) !== undefined
  if (!hasQuorum(config, linked)) stepDown(peer, 'no quorum in reach', orders)
  else if (mayBeRetransmitting(peer, role, role.unheardFor)) adaptPatience(peer, role, silent)
  else giveUpWaiting(peer, 'no quorum in reach', orders, SILENCE_PATIENCE_MAX)
}

/**
 * True if a silent witness is worth waiting for. Its answers travel on one TCP connection, which a
 * few lost packets stall for seconds, and an election needs new connections over the same lossy
 * network. So the leader allows the longest timeout, provided that it hears another browser. That
 * shows that its own device is online. It does not wait if another page has taken the witness over.
 */
function mayBeRetransmitting(peer: Peer, role: Leading, silent: number): boolean {
  const { browser } = peer.options
  if (!votesAtServer(quorumConfig(peer)) || isReplaced(peer, role)) return false
  if (silent > silenceMax(peer)) return false
  return [...role.learners.values()].some(
    (learner) =>
      silenceOf(peer, learner) <= silenceLimit(peer) && peer.links.get(learner.id)?.about.browser !== browser,
  )
}

/**
 * Registers a new link, which replaces any older one to the same peer, and sends the peer this
 * replica's vote or leader.
 */
export function onLinkOpened(peer: Peer, id: ReplicaId, link: LinkId, about: PeerAbout, orders: Order[]): void {
  const old = peer.links.get(id)
  if (old !== undefined) {
    mark(orders, 'two-links-same-peer')
    onLinkClosed(peer, id, old.link, 'replaced', orders)
    orders.push({ kind: 'closeLink', peer: id, link: old.link, reason: 'replaced by a newer link' })
  }
  peer.links.set(id, {
    link,
    about,
    heardAt: peer.now,
    visibility: null,
    reachesQuorumAlone: null,
    closing: false,
    closesAt: null,
    earlyInfo: null,
    rival: null,
    log: NO_LOG,
  })
  peer.patience = Math.max(peer.patience, patienceFor(peer, about.roundTrip ?? 0))
  peer.goneVoters.delete(id)
  notifyNewLink(peer, id, link, orders)
}

/**
 * Forgets a link. A learner that has lost its leader steps down, a leader checks its quorum, and a
 * replica in an election discards the peer's vote.
 */
export function onLinkClosed(peer: Peer, id: ReplicaId, link: LinkId, reason: string, orders: Order[]): void {
  if (peer.links.get(id)?.link !== link) return
  peer.links.delete(id)
  const role = peer.role
  if (role.kind === 'following' && role.leader === id)
    stepDown(peer, `the link to the leader closed: ${reason}`, orders)
  else if (role.kind === 'leading') {
    if (role.learners.delete(id) && !role.goneVoters.has(id)) recordGoneVoter(peer, role, id, 'lost')
    // A leader that is not established yet sends no heartbeats. If it has lost its links to a
    // quorum, it steps down now instead of waiting for its timeout, because the other replicas may
    // elect another leader when they return.
    if (role.phase !== 'broadcast' && !reachesQuorum(peer)) stepDown(peer, 'no quorum in reach', orders)
    else leaderCheckQuorum(peer, role, orders)
  } else if (role.kind === 'following') role.relay.learners.delete(id)
  else if (role.kind === 'looking') {
    role.votes.delete(id)
    role.relayOffers.delete(id)
    if (role.settling) return
    if (role.vote.leader === id) candidateLost(peer, role, orders)
    else decide(peer, role, orders)
  }
}

/**
 * Records the time at which a voter went away. Observers are not recorded, because any number of
 * them may come and go during one leader's term. A missing voter without such an entry counts as
 * gone since the term began.
 */
export function recordGoneVoter(peer: Peer, role: Leading, id: ReplicaId, how: HowGone | 'lost', at = peer.now): void {
  if (isVoter(configOf(peer.history), id)) role.goneVoters.set(id, { at, how })
}

/** Handles the report that a peer's process has certainly ended. */
export function onPeerGone(peer: Peer, id: ReplicaId, seen: HowGone, orders: Order[]): void {
  const state = peer.links.get(id)
  const role = peer.role
  // A page that announced its shutdown is reported again as `died` when its Web Lock is released a
  // little later. Keep `closed`.
  const how = peer.goneVoters.get(id) === 'closed' ? 'closed' : seen
  peer.goneVoters.set(id, how)
  for (const one of peer.goneVoters.keys()) if (!isVoter(configOf(peer.history), one)) peer.goneVoters.delete(one)
  if (role.kind === 'leading') recordGoneVoter(peer, role, id, how)
  // Close the link, unless `awaitGoodbye` keeps it open briefly because the peer's last messages
  // may pass on its vote.
  if (state !== undefined && !awaitGoodbye(peer, id, how, orders)) {
    closeLink(peer, id, state.link, how, orders)
  }
}

function closeLink(peer: Peer, id: ReplicaId, link: LinkId, reason: string, orders: Order[]): void {
  orders.push({ kind: 'closeLink', peer: id, link, reason: 'gone' })
  onLinkClosed(peer, id, link, reason, orders)
}
