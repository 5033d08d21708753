/**
 * Phase 0: leader election, after ZooKeeper's FastLeaderElection. Replicas vote in rounds. The
 * better vote has the higher (current epoch, last durable zxid, id), and a replica leads once a
 * quorum agrees on it in one round. The result is only a hint: discovery makes it safe.
 *
 * The main differences from ZooKeeper: That a replica leads counts only if it says so itself,
 * because its learners need a link to it anyway. And a replica that does not stand for election
 * says `observing` in place of `looking`; it may still support others. docs/protocol.md has the
 * others, under "Where this differs from ZooKeeper, and why".
 */
import { backoff } from '../base/backoff.ts'
import type { LinkId, ReplicaId } from '../base/ids.ts'
import type { Zxid } from '../base/zxid.ts'
import type { Order } from './facts.ts'
import { configZxid } from './history.ts'
import { reportRegression } from './known-progress.ts'
import { recordGoneVoter } from './liveness.ts'
import { isVoter, votersOf } from './membership.ts'
import type { Notification } from './messages.ts'
import { reportNoQuorum } from './no-quorum.ts'
import { continueSearch, onOffer, searchesElsewhere, takeOffer } from './parent.ts'
import { amVoter, type Looking, makeLooking, mark, nextRandom, type Peer, type Vote } from './peer.ts'
import { hasQuorum, quorumConfig } from './quorum.ts'
import { hasRoom } from './relay.ts'
import { startFollowing, startLeading, stepDown } from './roles.ts'
import { noteRival, standInForVoter } from './two-histories.ts'
import { reachesQuorum } from './visibility.ts'
import { votesAtServer } from './witness.ts'

/** Is `a` the better vote? */
const beats = (a: Vote, b: Vote): boolean =>
  a.epoch !== b.epoch ? a.epoch > b.epoch : a.zxid !== b.zxid ? a.zxid > b.zxid : a.leader > b.leader

/** Does the log for which `a` stands hold no less than that of `b`? */
export const noWorse = (a: Omit<Vote, 'leader'>, b: Omit<Vote, 'leader'>): boolean =>
  a.epoch > b.epoch || (a.epoch === b.epoch && a.zxid >= b.zxid)

/** Of a replica that has not said what its log holds. */
export const NO_LOG: Omit<Vote, 'leader'> = { epoch: 0, zxid: 0 as Zxid }

const sameVote = (a: Vote, b: Vote): boolean => a.leader === b.leader && a.epoch === b.epoch && a.zxid === b.zxid

/**
 * 1. The previous role has ended, or this replica was demoted while it looked. It votes only once
 * the disk has all writes that were issued, because a vote says what is durable.
 */
export function startLooking(peer: Peer, orders: Order[]): void {
  peer.role = makeLooking(peer.options.id, peer.now)
  trySettle(peer, orders)
}

/**
 * 2. Once the disk has caught up: votes in a new round, for itself or, after a hand-over, for the
 * successor. An observer that was sent elsewhere first goes on with its search.
 */
export function trySettle(peer: Peer, orders: Order[]): void {
  const role = peer.role
  if (role.kind !== 'looking' || !role.settling || peer.pending.length > 0 || peer.halted) return
  role.settling = false
  continueSearch(peer, orders)
  if (peer.role !== role) return
  // This replica was demoted before it started. A later demotion sends its notice itself.
  if (peer.demoted && peer.round === 0) {
    orders.push({
      kind: 'notice',
      code: 'WentBackwards',
      reason: 'the end of the log was lost, or is older than it was',
    })
  }
  peer.round++
  const { preferredLeader } = peer
  peer.preferredLeader = null
  // This replica does not know the successor's epoch and zxid. It puts its own, which are no
  // higher, and the successor's notification corrects them.
  role.vote =
    preferredLeader !== null && peer.now < preferredLeader.until && peer.links.has(preferredLeader.leader)
      ? { ...ownVote(peer), leader: preferredLeader.leader }
      : ownVote(peer)
  role.votes.set(peer.options.id, role.vote)
  for (const [id, { earlyInfo }] of peer.links) if (earlyInfo !== null) countFollower(peer, role, id)
  role.resendPause = peer.options.timing.revote
  announce(peer, role, orders)
  decide(peer, role, orders)
}

/**
 * The candidate that this replica votes for is gone or silent, or does not stand for election.
 * Those that agreed on it would wait for ever, so this begins a new round without it.
 */
export function candidateLost(peer: Peer, role: Looking, orders: Order[]): void {
  peer.round++
  role.votes.clear()
  mark(orders, 'candidate-lost')
  adopt(peer, role, ownVote(peer), orders)
  decide(peer, role, orders)
}

/**
 * Another replica follows this one already, because it has counted the votes sooner or has never
 * stopped following. That counts as a vote.
 */
export function onEarlyFollower(peer: Peer, role: Looking, from: ReplicaId, orders: Order[]): void {
  mark(orders, 'early-follower')
  if (role.settling) return
  countFollower(peer, role, from)
  decide(peer, role, orders)
}

function countFollower(peer: Peer, role: Looking, from: ReplicaId): void {
  if (role.vote.leader === peer.options.id) role.votes.set(from, role.vote)
}

export const ownVote = (peer: Peer): Vote => ({
  leader: peer.options.id,
  epoch: peer.durable.currentEpoch,
  zxid: peer.durable.zxid,
})

/**
 * Does this replica stand for election? One whose tree is wrong first lets others lead. It stands
 * only after `timing.establish` without a leader, because its log may hold what no other log in
 * reach does.
 */
const standsForElection = (peer: Peer, role: Looking): boolean =>
  peer.options.witness !== true &&
  isCandidate(peer) &&
  peer.now >= peer.defersUntil &&
  reachesQuorum(peer) &&
  peer.now >= role.asideUntil &&
  (!peer.diverged || peer.now - role.since > peer.options.timing.establish)

const isCandidate = (peer: Peer): boolean =>
  amVoter(peer) ||
  mayHoldLongestLog(peer) ||
  leadsWithoutVote(peer) ||
  peer.now < peer.standsInUntil ||
  isLastResort(peer)

/**
 * Could this replica be elected if it had a link to the witness? Not if so many of the other voters
 * are away, or have more in their logs, that the rest is no quorum.
 */
export function wouldWinWith(peer: Readonly<Peer>, witness: ReplicaId): boolean {
  const config = quorumConfig(peer)
  const own = ownVote(peer)
  const agrees = (id: ReplicaId): boolean => {
    const link = peer.links.get(id)
    return id === witness || id === peer.options.id || (link !== undefined && noWorse(own, link.log))
  }
  return isCandidate(peer) && config !== null && hasQuorum(config, agrees)
}

/** The only vote is at a server, so a page leads without one. A page that is closing does not. */
const leadsWithoutVote = (peer: Peer): boolean => !peer.demoted && !peer.closing && votesAtServer(quorumConfig(peer))

/**
 * This replica has lost its vote by a record that is not committed yet. Perhaps only its own log
 * holds that record. Then no other replica can win, so this one stands for election, without
 * counting itself (Raft thesis, 4.2.2). It steps down once the record is committed.
 */
function mayHoldLongestLog(peer: Peer): boolean {
  const { history } = peer
  const before = history.configs.at(-2)?.config ?? null
  return !peer.demoted && configZxid(history) > peer.committed && isVoter(before, peer.options.id)
}

/**
 * The voters are here, and have found no leader for long. Perhaps one was restored from a backup,
 * and waits for others by a configuration that is over. So every replica stands, also without a
 * vote: the one with the best log wins, brings the voters up to date, and steps down.
 */
const isLastResort = ({ demoted, now, servedAt, options }: Peer): boolean =>
  !demoted && now - servedAt > 2 * options.timing.establish

/** What this replica answers when asked: its vote, or the leader that it has. */
export function currentNotification(peer: Peer): Notification {
  const role = peer.role
  const about = (state: Notification['state'], vote: Vote, established: boolean): Notification => ({
    kind: 'notification',
    state,
    round: peer.round,
    leader: vote.leader,
    epoch: vote.epoch,
    zxid: vote.zxid,
    established,
    accepted: peer.durable.acceptedEpoch,
    room: role.kind === 'following' && hasRoom(peer, role),
  })
  if (role.kind === 'leading') return about('leading', ownVote(peer), role.phase === 'broadcast')
  if (role.kind === 'following')
    return about('following', { ...ownVote(peer), leader: role.epochLeader ?? role.leader }, role.phase === 'broadcast')
  return about(standsForElection(peer, role) ? 'looking' : 'observing', role.vote, false)
}

/**
 * A link has opened: sends the new peer a notification. If this link was missing for a quorum, this
 * replica stands for election from now on, and tells all peers. While it settles it sends nothing,
 * because `trySettle` tells all peers.
 */
export function notifyNewLink(peer: Peer, to: ReplicaId, link: LinkId, orders: Order[]): void {
  const { role } = peer
  if (role.kind === 'looking') {
    if (role.settling) return
    if (!role.announcedCandidacy && standsForElection(peer, role)) return announce(peer, role, orders)
  }
  notify(peer, to, link, orders)
}

function notify(peer: Peer, to: ReplicaId, link: LinkId, orders: Order[]): void {
  orders.push({ kind: 'send', to, link, message: currentNotification(peer) })
}

/** Sends the vote to all peers, and plans to send it again after a pause that grows each time. */
function announce(peer: Peer, role: Looking, orders: Order[]): void {
  role.announcedCandidacy = standsForElection(peer, role)
  const message = currentNotification(peer)
  for (const [to, { link }] of peer.links) orders.push({ kind: 'send', to, link, message })
  role.resendAt = peer.now + role.resendPause * (0.75 + nextRandom(peer) / 2)
  role.resendPause = backoff(role.resendPause, 1, peer.options.timing.revoteMax)
}

/**
 * 3. A notification has arrived. A replica that leads or follows answers a sender that looks for a
 * leader. A replica that looks as well counts the vote, or follows a sender that leads.
 */
export function onNotification(peer: Peer, from: ReplicaId, link: LinkId, n: Notification, orders: Order[]): void {
  const role = peer.role
  noteRival(peer, from, n)
  // A replica that looks for a leader has all its writes on disk, and a vote for itself says how
  // much that is.
  const looks = n.state === 'looking' || n.state === 'observing'
  const says = { acceptedEpoch: n.accepted, ...(n.leader === from ? { currentEpoch: n.epoch, zxid: n.zxid } : {}) }
  // A sender that is `observing` gets its answer all the same. It may have forgotten that it votes,
  // or know already that its store went backwards.
  if (looks && reportRegression(peer, from, link, says, orders) && n.state === 'looking') return
  if (role.kind !== 'looking') {
    // This replica has voted for the sender and waits for it to lead, but the sender does not stand
    // for election. If this replica waited until the sender stands again, it would only choose it
    // once more.
    if (role.kind === 'following' && role.phase === 'discovery' && role.leader === from && n.state === 'observing')
      return stepDown(peer, 'it does not stand for election', orders)
    if (looks) {
      // A learner that looks for a leader no longer follows this replica, so it must not count for
      // it any more (ZOOKEEPER-3109).
      const { learners } = role.kind === 'leading' ? role : role.relay
      if (learners.get(from)?.link === link) {
        learners.delete(from)
        if (role.kind === 'leading') recordGoneVoter(peer, role, from, 'lost')
        mark(orders, 'disloyal-learner')
      }
      notify(peer, from, link, orders)
    }
    return
  }
  if (role.settling) return
  standInForVoter(peer, from, n, orders)
  onOffer(peer, role, from, n)
  const state = peer.links.get(from)
  // The sender leads or looks for a leader, so it does not follow this replica any more.
  if (state !== undefined && n.state !== 'following') state.earlyInfo = null
  if (n.state === 'leading' && n.leader === from) {
    if (searchesElsewhere(peer, from) || avoids(peer, from)) return
    // The sender leads. Follow it if it is established, or if its history is no worse than this
    // replica's: then it may need this one for its quorum.
    if (n.established || (!peer.demoted && noWorse(n, ownVote(peer)))) {
      mark(orders, 'vote-joined-existing-leader')
      startFollowing(peer, from, orders)
    }
    return
  }
  if (looks) onVote(peer, role, from, link, n, orders)
}

/** Did this leader's log not fit a moment ago? */
const avoids = ({ avoids: one, now }: Peer, leader: ReplicaId): boolean => one?.leader === leader && now < one.until

function onVote(peer: Peer, role: Looking, from: ReplicaId, link: LinkId, n: Notification, orders: Order[]): void {
  // A demoted replica may have forgotten what it promised, so it has no say in the election.
  if (peer.demoted) return
  if (n.round > peer.round + ROUND_JUMP_MAX) return catchUpRound(peer, role, n, orders)
  const vote: Vote = { leader: n.leader, epoch: n.epoch, zxid: n.zxid }
  const answer = (): void => notify(peer, from, link, orders)
  if (!standsForElection(peer, role)) return support(peer, role, n, vote, answer, orders)
  // The sender supports no candidate.
  const abstains = n.state === 'observing' && n.leader === from
  if (abstains) role.votes.delete(from)
  // The sender, for which this replica votes, does not stand any more. It may even vote for this
  // replica by now.
  if (n.state === 'observing' && role.vote.leader === from) return candidateLost(peer, role, orders)
  if (n.round < peer.round || abstains) return answer()
  const reachable = isReachable(peer, vote)
  if (n.round > peer.round) {
    peer.round = n.round
    role.votes.clear()
    const own = ownVote(peer)
    adopt(peer, role, reachable && beats(vote, own) ? vote : own, orders)
  } else if (reachable && beats(vote, role.vote)) {
    adopt(peer, role, vote, orders)
  }
  role.votes.set(from, vote)
  decide(peer, role, orders)
}

/**
 * A replica that does not stand for election still supports a candidate whose log holds no less
 * than its own. Its vote may count even if it is no voter by its own log, which may end before the
 * joint configuration that makes it one (Raft thesis, 4.2.2). The candidate decides that by its
 * log.
 *
 * As long as this replica supports no candidate it has no round of its own, because a candidate
 * that needs it may be in a lower one. It ignores candidates that it cannot support, and their
 * rounds: two of them in different rounds would make it announce for ever.
 */
function support(peer: Peer, role: Looking, n: Notification, vote: Vote, answer: () => void, orders: Order[]): void {
  if (n.state !== 'looking' || !isReachable(peer, vote) || !noWorse(vote, ownVote(peer))) return
  // The sender votes for this replica, after a hand-over or because it stood before. Answer that it
  // does not stand.
  if (vote.leader === peer.options.id) return answer()
  const free = role.vote.leader === peer.options.id
  if (!free && n.round < peer.round) return answer()
  if (!free && n.round === peer.round && !beats(vote, role.vote)) return
  peer.round = n.round
  role.votes.clear()
  adopt(peer, role, vote, orders)
}

/**
 * A voter has to follow its candidate, so it votes only for itself or for a replica that it has
 * heard lately.
 */
const isReachable = (peer: Peer, { leader }: Vote): boolean => leader === peer.options.id || isResponsive(peer, leader)

/**
 * Has this peer been heard lately? A replica that looks for a leader speaks every few seconds, and
 * a leader answers. A frozen page keeps its links but says nothing.
 */
export function isResponsive(peer: Peer, id: ReplicaId): boolean {
  const link = peer.links.get(id)
  return link !== undefined && peer.now - link.heardAt <= peer.options.timing.establish
}

/**
 * The most by which one notification may move the round, so that a forged number cannot use up all
 * rounds.
 */
const ROUND_JUMP_MAX = 2 ** 32

/**
 * The vote is of a round too far ahead. Ignores it, but moves this replica's round ahead by the
 * most that is allowed. The sender may be honest, and a forged number may have moved it so far. It
 * never goes back, so if this replica stayed behind, the two could never agree.
 */
function catchUpRound(peer: Peer, role: Looking, n: Notification, orders: Order[]): void {
  mark(orders, 'round-jump-refused', String(n.round))
  peer.round += ROUND_JUMP_MAX
  if (!standsForElection(peer, role)) return
  role.votes.clear()
  adopt(peer, role, ownVote(peer), orders)
}

/**
 * A candidate that others vote for, and that is not elected, steps aside for a while. Some voters
 * that it needs may hold more than it does and never vote for it, and one of its supporters may
 * have links to others.
 */
function stepAside(peer: Peer, role: Looking, orders: Order[]): void {
  const { establish, silence } = peer.options.timing
  if (role.vote.leader !== peer.options.id || role.votes.size < 2 || !standsForElection(peer, role))
    role.supportedSince = peer.now
  if (peer.now - role.supportedSince <= establish) return
  mark(orders, 'steps-aside')
  // At some time all candidates that cannot win must be aside together, so that one that can win
  // stands alone. So the pauses are random, and differ more the longer there is no leader.
  const spread = Math.min(2 * establish, peer.now - role.since - establish)
  role.asideUntil = peer.now + silence + nextRandom(peer) * spread
  announce(peer, role, orders)
}

function adopt(peer: Peer, role: Looking, vote: Vote, orders: Order[]): void {
  role.vote = vote
  role.votes.set(peer.options.id, vote)
  role.agreedAt = null
  role.resendPause = peer.options.timing.revote
  announce(peer, role, orders)
}

/**
 * 4. Once a quorum agrees: waits a little for a better vote, unless all voters in reach agree
 * already, and then leads or follows.
 */
export function decide(peer: Peer, role: Looking, orders: Order[]): void {
  const config = quorumConfig(peer)
  // A witness follows its candidate at once, because no other voter can decide without it.
  const follows = peer.options.witness === true && role.vote.leader !== peer.options.id
  if (config === null || !(follows || standsForElection(peer, role))) return
  const agrees = (id: ReplicaId): boolean => {
    const vote = role.votes.get(id)
    return vote !== undefined && sameVote(vote, role.vote)
  }
  if (!hasQuorum(config, agrees)) {
    role.agreedAt = null
    return
  }
  role.agreedAt ??= peer.now
  const reachable = votersOf(config).filter((id) => id === peer.options.id || peer.links.has(id))
  if (!reachable.every(agrees) && peer.now - role.agreedAt < peer.options.timing.finalizeVote) return
  if (role.vote.leader === peer.options.id) startLeading(peer, orders)
  else startFollowing(peer, role.vote.leader, orders)
}

/** 5. As time passes: decides after the wait, or sends the vote again, less and less often. */
export function lookingOnTick(peer: Peer, role: Looking, orders: Order[]): void {
  if (role.settling) return trySettle(peer, orders)
  continueSearch(peer, orders)
  if (peer.role !== role) return
  if (isReachable(peer, role.vote)) decide(peer, role, orders)
  else candidateLost(peer, role, orders)
  if (peer.role === role) stepAside(peer, role, orders)
  if (peer.role === role) reportNoQuorum(peer, role, orders)
  if (peer.role === role) takeOffer(peer, role, orders)
  if (peer.role === role && peer.now >= role.resendAt) announce(peer, role, orders)
}
