/**
 * A leader hands over before it ends, which saves the others a timeout, and when another replica
 * should lead. This is only a hint: the successor still needs a quorum for the election and for its
 * epoch.
 */

import { backoff } from '../base/backoff.ts'
import { EMPTY } from '../base/bytes.ts'
import { HAND_OVER_MS } from '../base/closing-timeouts.ts'
import type { ReplicaId } from '../base/ids.ts'
import { giveAwayVote } from './autopilot.ts'
import type { Order } from './facts.ts'
import { configOf, lastZxid } from './history.ts'
import { countingLearner, type Learner, sendToLearner } from './learner.ts'
import { prepareGoodbye, sayGoodbye, votesAlone } from './leaving.ts'
import { isVoter, votersOf } from './membership.ts'
import type { HandOver } from './messages.ts'
import { amVoter, type Following, type Leading, mark, type Peer, sendToLeader } from './peer.ts'
import { quorumConfig, quorumReached } from './quorum.ts'
import { stepDown } from './roles.ts'
import { isHiddenForLong, isSteadilyVisible, makePong } from './visibility.ts'

/**
 * Milliseconds. A leader that has handed over because its page was hidden does not do so again for
 * this long. The pause doubles each time that it hands over again, up to PAUSE_MAX.
 */
const PAUSE_MIN = 30_000
/**
 * The same for a leader that is run for a dead tab. It tries again sooner, because no other replica
 * gets a vote while it leads, and its successor may only have been slow.
 */
const PAUSE_ADOPTED = 3000
/** The longest pause. If the last one ended longer ago than this, the next one is short again. */
const PAUSE_MAX = 600_000

const anyLearner = (): boolean => true
const isActive = ({ stage }: Learner): boolean => stage === 'active'

/**
 * The best voter to lead next: one on a server, then one whose page is visible, then the one that
 * has acknowledged most. Never one that is run for a dead tab.
 */
export const successor = (
  peer: Peer,
  role: Leading,
  fits: (learner: Learner) => boolean = anyLearner,
): Learner | null =>
  bestOf(peer, role, (learner) => isActive(learner) && isVoter(configOf(peer.history), learner.id) && fits(learner))

/**
 * The replica that is to have the only vote after this leader. A server gives it to no page,
 * because a server comes back and a page may not. With `keepVote` it stays in this browser, or goes
 * to a server. If this leader closes, that may be a replica that is only joining it.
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

/** Is this replica in the same browser as the leader, or on a server? */
export const isHereOrOnServer = (peer: Peer, id: ReplicaId): boolean =>
  runsOnServer(peer, id) || peer.links.get(id)?.about.browser === peer.options.browser

/**
 * How good an heir a replica is. A server comes before a page, and a page that has not been hidden
 * for long before one that browsers may stop. Of two equal pages, the one in another browser comes
 * first, because the tabs of one window close together.
 */
export const heirRank = (peer: Peer, id: ReplicaId): number =>
  (runsOnServer(peer, id) ? 4 : 0) +
  (isHiddenForLong(peer, id) ? 0 : 2) +
  (peer.links.get(id)?.about.browser === peer.options.browser ? 0 : 1)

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

/** Has this peer neither said that it is closing, nor lost its process, as far as is known? */
export function isStaying(peer: Peer, id: ReplicaId): boolean {
  const link = peer.links.get(id)
  return link !== undefined && !link.closing && link.closesAt === null
}

export const runsOnServer = (peer: Peer, id: ReplicaId): boolean => peer.links.get(id)?.about.lasting === true

/**
 * Are the others a quorum without this replica and those that are closing? If not, a successor
 * could do nothing with the lead once this replica has ended.
 */
function othersFormQuorum(peer: Peer, role: Leading): boolean {
  const config = configOf(peer.history)
  const heardAt = (id: ReplicaId): number =>
    isStaying(peer, id) ? (countingLearner(role, id)?.heardAt ?? Number.NEGATIVE_INFINITY) : Number.NEGATIVE_INFINITY
  return config !== null && peer.now - quorumReached(config, heardAt) < peer.options.timing.silence
}

/**
 * Is one vote enough for those that stay? Of three browsers, two stay, and have one vote between
 * them. So this leader gives that one immediately, as long as its page is alive.
 */
export function leavesOneVote(peer: Peer): boolean {
  const staying = votersOf(configOf(peer.history)).filter((id) => isStaying(peer, id))
  return staying.length === 2 && staying.every((id) => !isHereOrOnServer(peer, id))
}

/**
 * 1. This replica is to step down: its host asks for that, its tree is wrong, or an earlier attempt
 * has failed. A leader hands over to the best voter, or gives its vote away if the others could not
 * decide without it. A follower that is closing notifies its leader.
 */
export function onStepDownRequested(peer: Peer, reason: string, orders: Order[], closes = false): void {
  const role = peer.role
  peer.closing ||= closes
  if (role.kind === 'following') return closes ? announceClosing(peer, role, orders) : undefined
  if (role.kind !== 'leading') return stepDown(peer, reason, orders)
  if (role.phase !== 'broadcast') {
    // Without this replica no other one can write. So it leads first, and gives its vote away then.
    const config = quorumConfig(peer)
    if (closes && config !== null && votesAlone(config, peer.options.id)) return
    return stepDown(peer, reason, orders)
  }
  // A leader that votes alone gives its vote to its heir, if that is prepared: see leaving.ts.
  if (sayGoodbye(peer, role, orders)) return
  if (closes && prepareGoodbye(peer, role, orders)) return
  // The successor has to do without this replica if it is closing, so it needs links to enough of
  // the others.
  const best = successor(peer, role, ({ id }) => !closes || peer.links.get(id)?.reachesQuorumAlone !== false)
  if (closes && (best === null || !othersFormQuorum(peer, role) || leavesOneVote(peer)))
    return giveAwayVote(peer, role, orders)
  if (best === null) return mark(orders, 'no-successor')
  handOver(peer, role, best, orders)
}

/**
 * 1b. A leader hands over by itself if it is run for a dead tab and another voter is alive, or if
 * its page has been hidden for long and a voter that has all that is committed runs on a server or
 * in a visible page. If that voter cannot win, the lead comes back. The pauses grow, because with
 * each new leader the timeouts of all sessions restart.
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
    ({ id, acked, heardAt }) =>
      (adopted || runsOnServer(peer, id) || isSteadilyVisible(peer, id)) &&
      acked >= peer.committed &&
      now - heardAt < silence,
  )
  if (best === null) return
  mark(orders, 'gives-way')
  const first = adopted ? PAUSE_ADOPTED : PAUSE_MIN
  const pause =
    yieldPause === null || now - yieldPause.until > PAUSE_MAX ? first : backoff(yieldPause.pause, 1, PAUSE_MAX)
  peer.yieldPause = { until: now + pause, pause }
  // The heir of the only vote needs no election.
  if (!sayGoodbye(peer, role, orders)) handOver(peer, role, best, orders)
}

/**
 * A follower that is closing says so in a pong (`leaves`). The leader then takes its vote away
 * while this replica can still acknowledge that: without it there may be no quorum for the change.
 */
function announceClosing(peer: Peer, role: Following, orders: Order[]): void {
  sendToLeader(role, makePong(peer, role, EMPTY), orders)
}

function handOver(peer: Peer, role: Leading, { id }: Learner, orders: Order[]): void {
  role.handingOver = { to: id, until: peer.now + HAND_OVER_MS }
  tryHandOver(peer, role, orders)
}

/**
 * 2. Once the successor has the whole log: tells all voters to vote for it, and steps down. They
 * would vote for the highest id otherwise.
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
      const message: HandOver = { kind: 'handOver', nonce: one.nonce }
      if (one.id === to) sendToLearner(one, message, orders)
      else if (isVoter(configOf(peer.history), one.id)) sendToLearner(one, { ...message, to }, orders)
    }
    stepDown(peer, 'handed over', orders)
  } else if (learner === undefined && peer.closing) {
    // The successor has left as well. Perhaps only a replica that gets the only vote can continue
    // now.
    mark(orders, 'successor-left')
    role.handingOver = null
    onStepDownRequested(peer, 'this replica closes', orders, true)
  } else if (peer.now >= handingOver.until || learner === undefined)
    stepDown(peer, 'no successor has the whole log', orders)
}

/** 3. Voter: the leader steps down, and has named this replica or another one as its successor. */
export function learnerOnHandOver(peer: Peer, { to }: HandOver, orders: Order[]): void {
  if (to === undefined || to === peer.options.id) mark(orders, 'successor')
  else if (amVoter(peer)) peer.preferredLeader = { leader: to, until: peer.now + HAND_OVER_MS }
  stepDown(peer, 'the leader hands over', orders)
}
