/**
 * Leadership transfer. A leader hands over before it shuts down, which saves the others a timeout,
 * and when another replica is better suited to lead. This is only a hint: the successor still needs
 * a quorum for the election and for its epoch. The numbered functions are the steps.
 *
 * Terms used here:
 * - *successor*: the voter that is to lead next. The set of voters does not change.
 * - *heir*: the replica that is to become the only voter, if the others cannot continue without the
 *   leader's vote. The *goodbye* is the log record that completes this transfer (leaving.ts).
 * - *adopted* replica: one whose tab has died, and which another tab runs so that its vote counts.
 * - *lasting*, or "on a server": running in a gateway process rather than in a page.
 * - *learner*: a follower or an observer. It is `active` once it is synchronized, and *demoted* if
 *   it has lost durable state and does not count in quorums.
 * - `keepVote`: the option that keeps the only vote in this browser or on a gateway.
 * - `orders`: commands for the host, which does all I/O. `mark` only counts an event.
 */

import { backoff } from '../base/backoff.ts'
import { EMPTY } from '../base/bytes.ts'
import { HAND_OVER_MS } from '../base/closing-timeouts.ts'
import type { ReplicaId } from '../base/ids.ts'
import { giveAwayVote } from './autopilot.ts'
import type { Order } from './facts.ts'
import { silenceOf } from './heartbeat.ts'
import { configOf, lastZxid } from './history.ts'
import { countingLearner, type Learner, sendToLearner } from './learner.ts'
import { prepareGoodbye, sayGoodbye, votesAlone } from './leaving.ts'
import { isVoter, votersOf } from './membership.ts'
import type { HandOver } from './messages.ts'
import { amVoter, type Following, type Leading, mark, type Peer, sendToLeader } from './peer.ts'
import { hasQuorum, quorumConfig } from './quorum.ts'
import { stepDown } from './roles.ts'
import { isHiddenForLong, isSteadilyVisible, makePong } from './visibility.ts'

/**
 * The minimum time between two voluntary hand-overs of a leader whose page is hidden, in
 * milliseconds. The pause doubles with each further hand-over, up to PAUSE_MAX.
 */
const PAUSE_MIN = 30_000
/**
 * The first pause for an adopted leader, instead of PAUSE_MIN. It retries sooner, because no other
 * replica is made a voter while it leads, and its successor may only have been slow.
 */
const PAUSE_ADOPTED = 3000
/** The longest pause. The backoff also resets once this much time has passed after a pause. */
const PAUSE_MAX = 600_000

const anyLearner = (): boolean => true
const isActive = ({ stage }: Learner): boolean => stage === 'active'

/**
 * Returns the best voter to lead next among those for which `fits` is true, or null. Prefers a
 * gateway, then a visible page, then the voter that has acknowledged the most. Never returns an
 * adopted replica.
 */
export const successor = (
  peer: Peer,
  role: Leading,
  fits: (learner: Learner) => boolean = anyLearner,
): Learner | null =>
  bestOf(peer, role, (learner) => isActive(learner) && isVoter(configOf(peer.history), learner.id) && fits(learner))

/**
 * Returns the replica that should become the only voter after this leader, or null. A gateway
 * passes its vote only to another gateway, because a gateway that stops will be restarted, whereas
 * a page may never return. With `keepVote`, the heir must be in this browser or a gateway. A
 * closing leader may also choose a replica that is still synchronizing.
 */
export const heir = (peer: Peer, role: Leading, fits: (learner: Learner) => boolean = anyLearner): Learner | null => {
  const { lasting, keepVote } = peer.options
  const mayInherit = (id: ReplicaId): boolean =>
    runsOnServer(peer, id) || (lasting !== true && (keepVote !== true || isHereOrOnServer(peer, id)))
  const best = (isReady: (learner: Learner) => boolean): Learner | null =>
    bestOf(
      peer,
      role,
      (learner) => isReady(learner) && mayInherit(learner.id) && fits(learner),
      ({ id }) => heirRank(peer, id),
    )
  return best(isActive) ?? (peer.closing ? best(anyLearner) : null)
}

/** True if replica `id` is in the same browser as this one, or is a gateway. */
export const isHereOrOnServer = (peer: Peer, id: ReplicaId): boolean =>
  runsOnServer(peer, id) || peer.links.get(id)?.about.browser === peer.options.browser

/**
 * Scores a replica as an heir; higher is better. A gateway ranks above a page. A page that has long
 * been hidden ranks below other pages, because browsers may stop it. Of two otherwise equal pages,
 * the one in another browser wins, because the tabs of one window close together.
 */
export const heirRank = (peer: Peer, id: ReplicaId): number =>
  (runsOnServer(peer, id) ? 4 : 0) +
  (isHiddenForLong(peer, id) ? 0 : 2) +
  (peer.links.get(id)?.about.browser === peer.options.browser ? 0 : 1)

/**
 * Returns the best learner that `fits` and is neither leaving, demoted nor adopted. Compares by
 * `rank`, then by where it runs, then by how much it has acknowledged.
 */
function bestOf(
  peer: Peer,
  role: Leading,
  fits: (learner: Learner) => boolean,
  rank: (learner: Learner) => number = () => 0,
): Learner | null {
  const fitting = [...role.learners.values()].filter(
    (learner) =>
      isStaying(peer, learner.id) &&
      !learner.demoted &&
      peer.links.get(learner.id)?.about.adopted !== true &&
      fits(learner),
  )
  const hostRank = ({ id }: Learner): number => (runsOnServer(peer, id) ? 2 : isSteadilyVisible(peer, id) ? 1 : 0)
  return (
    fitting.sort(
      (a, b) => rank(b) - rank(a) || hostRank(b) - hostRank(a) || b.acked - a.acked || b.heardAt - a.heardAt,
    )[0] ?? null
  )
}

/** True if this peer is connected, has not announced that it is closing, and is not known dead. */
export function isStaying(peer: Peer, id: ReplicaId): boolean {
  const link = peer.links.get(id)
  return link !== undefined && !link.closing && link.closesAt === null
}

export const runsOnServer = (peer: Peer, id: ReplicaId): boolean => peer.links.get(id)?.about.lasting === true

/**
 * True if the other voters form a quorum without this replica and without those that are closing.
 * Otherwise a successor could commit nothing once this replica has shut down.
 */
function othersFormQuorum(peer: Peer, role: Leading): boolean {
  const config = configOf(peer.history)
  const isPresent = (id: ReplicaId): boolean => {
    const learner = countingLearner(role, id)
    return learner !== undefined && isStaying(peer, id) && silenceOf(peer, learner) < peer.options.timing.silence
  }
  return config !== null && hasQuorum(config, isPresent)
}

/**
 * True if exactly two voters will remain after this leader, both pages in other browsers. The
 * number of voters must be odd, so only one of the two would keep its vote anyway. A closing leader
 * therefore makes one of them the only voter immediately, while its own page is still alive.
 */
export function leavesOneVote(peer: Peer): boolean {
  const staying = votersOf(configOf(peer.history)).filter((id) => isStaying(peer, id))
  return staying.length === 2 && staying.every((id) => !isHereOrOnServer(peer, id))
}

/**
 * 1. Steps down, because the host asked for it, the tree has diverged, or an earlier attempt
 *    failed. `closes` means that this replica is about to shut down. A leader hands over to the
 *    best voter, or gives its vote to an heir if the others would have no quorum without it. A
 *    closing follower only notifies its leader.
 */
export function onStepDownRequested(peer: Peer, reason: string, orders: Order[], closes = false): void {
  const role = peer.role
  peer.closing ||= closes
  if (role.kind === 'following') return closes ? announceClosing(peer, role, orders) : undefined
  if (role.kind !== 'leading') return stepDown(peer, reason, orders)
  if (role.phase !== 'broadcast') {
    // If this replica is the only voter, no other can commit without it. So even though it is
    // closing, it first finishes becoming the leader, and gives its vote away afterwards.
    const config = quorumConfig(peer)
    if (closes && config !== null && votesAlone(config, peer.options.id)) return
    return stepDown(peer, reason, orders)
  }
  // A sole voter sends its goodbye if the record that names the heir is already on its disk.
  // Otherwise, if it is closing, it proposes that record now. Each call returns true if it has
  // handled the request.
  if (sayGoodbye(peer, role, orders)) return
  if (closes && prepareGoodbye(peer, role, orders)) return
  // If this replica is closing, the successor must be connected to a quorum without it.
  const best = successor(peer, role, ({ id }) => !closes || peer.links.get(id)?.reachesQuorumAlone !== false)
  if (closes && (best === null || !othersFormQuorum(peer, role) || leavesOneVote(peer)))
    return giveAwayVote(peer, role, orders)
  if (best === null) return mark(orders, 'no-successor')
  handOver(peer, role, best, orders)
}

/**
 * 1b. Hands over voluntarily in two cases: this leader is adopted and another voter is alive; or
 * its page has long been hidden, and a voter runs in a gateway or a visible page. The successor
 * must have all committed entries. If it cannot win the election, the lead comes back. Attempts
 * back off, because each new leader restarts the timeouts of all sessions.
 */
export function yieldLead(peer: Peer, role: Leading, orders: Order[]): void {
  const { now, yieldPause } = peer
  const { handoverAfterHidden, silence } = peer.options.timing
  const adopted = peer.options.adopted === true
  if (!adopted && (!isHiddenForLong(peer, peer.options.id) || now - role.since < handoverAfterHidden)) return
  if (yieldPause !== null && now < yieldPause.until) return
  const best = successor(
    peer,
    role,
    (learner) =>
      (adopted || runsOnServer(peer, learner.id) || isSteadilyVisible(peer, learner.id)) &&
      learner.acked >= peer.committed &&
      silenceOf(peer, learner) < silence,
  )
  if (best === null) return
  mark(orders, 'gives-way')
  const first = adopted ? PAUSE_ADOPTED : PAUSE_MIN
  const pause =
    yieldPause === null || now - yieldPause.until > PAUSE_MAX ? first : backoff(yieldPause.pause, 1, PAUSE_MAX)
  peer.yieldPause = { until: now + pause, pause }
  // A sole voter passes on its vote instead. The heir then needs no election.
  if (!sayGoodbye(peer, role, orders)) handOver(peer, role, best, orders)
}

/**
 * Notifies the leader that this follower is closing, in an unsolicited pong with `leaves` set. The
 * leader then removes its vote while this replica can still acknowledge the change, which might
 * otherwise have no quorum.
 */
function announceClosing(peer: Peer, role: Following, orders: Order[]): void {
  sendToLeader(role, makePong(peer, role, EMPTY), orders)
}

/** Stops accepting requests, and begins to wait until this successor has the whole log. */
function handOver(peer: Peer, role: Leading, { id }: Learner, orders: Order[]): void {
  role.handingOver = { to: id, until: peer.now + HAND_OVER_MS }
  tryHandOver(peer, role, orders)
}

/**
 * 2. Once the successor has the whole log, asks all voters to vote for it, and steps down. Without
 *    that request they would vote for the highest id. Steps down anyway if the successor takes too
 *    long.
 */
export function tryHandOver(peer: Peer, role: Leading, orders: Order[]): void {
  const { handingOver } = role
  if (handingOver === null) return
  const learner = role.learners.get(handingOver.to)
  const last = lastZxid(peer.history)
  const hasAll =
    learner !== undefined && role.batch.length === 0 && learner.acked === last && peer.durable.zxid === last
  if (hasAll) {
    mark(orders, 'handed-over')
    const to = learner.id
    peer.preferredLeader = { leader: to, until: peer.now + HAND_OVER_MS }
    for (const one of role.learners.values()) {
      // A HandOver without `to` means that the receiver itself is the successor.
      const message: HandOver = { kind: 'handOver', nonce: one.nonce }
      if (one.id === to) sendToLearner(one, message, orders)
      else if (isVoter(configOf(peer.history), one.id)) sendToLearner(one, { ...message, to }, orders)
    }
    stepDown(peer, 'handed over', orders)
  } else if (learner === undefined && peer.closing) {
    // The successor has left too. Start over: the remaining voters may have no quorum now, and then
    // the vote must go to an heir.
    mark(orders, 'successor-left')
    role.handingOver = null
    onStepDownRequested(peer, 'this replica closes', orders, true)
  } else if (peer.now >= handingOver.until || learner === undefined)
    stepDown(peer, 'no successor has the whole log', orders)
}

/** 3. Voter: starts an election in which it votes for the successor that the leader named. */
export function learnerOnHandOver(peer: Peer, { to }: HandOver, orders: Order[]): void {
  if (to === undefined || to === peer.options.id) mark(orders, 'successor')
  else if (amVoter(peer)) peer.preferredLeader = { leader: to, until: peer.now + HAND_OVER_MS }
  stepDown(peer, 'the leader hands over', orders)
}
