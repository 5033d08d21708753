/**
 * How the only vote leaves with a page that is closed. Such a page cannot wait for an answer. So
 * the leader that votes alone, the *holder*, begins to give its vote to an *heir* while both are
 * there: it proposes the joint record [heir ← holder], and leaves this change open. The second
 * record, which completes the change, is its *goodbye*. See docs/protocol.md, "The only vote".
 */
import {
  CLOSING_VOTER_WAIT_MS,
  HAND_OVER_MS,
  TAKE_OVER_AFTER_MS,
  VOTE_GOODBYE_WAIT_MS,
} from '../base/closing-timeouts.ts'
import type { ReplicaId } from '../base/ids.ts'
import { becomeCandidate } from './autopilot.ts'
import { proposeRecord } from './broadcast.ts'
import { entryBytes } from './entry.ts'
import type { HowGone, Order } from './facts.ts'
import { heir, heirRank, isStaying } from './handover.ts'
import { configOf, configZxid, entriesBetween, holdsZxid, lastZxid } from './history.ts'
import { takeProgressChange } from './known-progress.ts'
import type { Learner } from './learner.ts'
import { type Config, encodeConfig, isVoter, votersOf } from './membership.ts'
import { type Following, type Leading, mark, type OpenChange, type Peer } from './peer.ts'
import { quorumConfig } from './quorum.ts'
import { stepDown } from './roles.ts'
import { write } from './writes.ts'

export const votesAlone = ({ voters, oldVoters }: Config, id: ReplicaId): boolean =>
  oldVoters === null && voters.length === 1 && voters[0] === id

/**
 * 1. Holder, when no other change is due: leaves a change to the best heir open, or takes it back
 * if there is no heir any more. `config`: the configuration without the open change.
 */
export function keepChangeOpen(peer: Peer, role: Leading, config: Config, orders: Order[]): void {
  if (!votesAlone(config, peer.options.id) || role.preparing !== null) return
  const present = openHeir(peer, role)
  const best = heir(peer, role, (learner) => wasHeardRecently(peer, learner))
  if (best === null) {
    if (peer.openChange === null) return
    mark(orders, 'change-taken-back')
    return proposeRecord(peer, role, 'config', encodeConfig(config), orders)
  }
  if (present !== null && heirRank(peer, best.id) <= heirRank(peer, present.id))
    return keepNote(peer, peer.openChange as OpenChange, orders)
  if (best.stage !== 'active') {
    // It is only joining this leader, which closes. As a follower it gets the open change, and the
    // goodbye behind it, right after its synchronization.
    if (best.stage !== 'syncing') best.mode = 'follower'
    if (best.mode !== 'follower' || !isAlmostCaughtUp(peer, best)) return
  }
  const isReady = best.mode === 'follower' && best.acked >= peer.committed
  if (best.mode !== 'follower') becomeCandidate(peer, role, best, orders)
  // A page that is being closed cannot wait for the heir. The link keeps its order, so with the
  // goodbye the heir has the whole log.
  if (!isReady && !(peer.closing && role.learners.has(best.id))) return
  mark(orders, 'change-left-open')
  proposeRecord(peer, role, 'config', encodeConfig({ ...config, voters: [best.id], oldVoters: config.voters }), orders)
  peer.openChange = { zxid: configZxid(peer.history), previousConfig: config, noted: false, ends: false }
}

/**
 * 1b. Holder: notes the open change on its disk as long as its process may end without a word, as a
 * hidden page or a server does. A page that is visible has no note: it says goodbye when it is
 * closed, and there may be no time to remove a note first. No note is needed for an heir in this
 * browser, because whatever opens this log again can also run that heir.
 */
function keepNote(peer: Peer, openChange: OpenChange, orders: Order[]): void {
  const { visibility, options } = peer
  const mayVanish =
    options.lasting === true || (visibility.hidden && peer.now - visibility.since >= options.timing.steady)
  const noted = mayVanish && heirElsewhere(peer) !== null
  if (noted !== openChange.noted) writeNote(peer, { ...openChange, noted, ends: false }, orders)
}

function writeNote(peer: Peer, openChange: OpenChange, orders: Order[]): void {
  mark(orders, 'change-noted')
  peer.openChange = openChange
  peer.progressUnwritten = true
  write(peer, takeProgressChange(peer), { kind: 'noted', generation: peer.generation }, orders)
}

/**
 * The configuration to show to users. As long as the holder leads, an open change has changed
 * nothing.
 */
export function presentConfig(peer: Readonly<Peer>): Config | null {
  const { role } = peer
  const config = quorumConfig(peer)
  if (config === null || role.kind !== 'following' || role.phase !== 'broadcast') return config
  const { voters, oldVoters } = config
  const isOpen = voters.length === 1 && oldVoters?.length === 1 && oldVoters[0] === role.epochLeader
  return isOpen ? { ...config, voters: oldVoters, oldVoters: null } : config
}

const wasHeardRecently = (peer: Peer, { heardAt }: Learner): boolean =>
  peer.now - heardAt <= peer.options.timing.silence

/**
 * The most that an heir may still lack when it gets the vote of a page that is closed, in bytes.
 */
const LACKS_MAX = 16_384

/**
 * A leader that closes synchronizes this learner: does that take only a moment? If the page ended
 * before the learner has everything, neither of the two could open the data alone.
 */
function isAlmostCaughtUp({ closing, history }: Peer, { stage, snapshotWanted, lastZxid: from }: Learner): boolean {
  if (!closing || stage !== 'syncing' || snapshotWanted || !holdsZxid(history, from)) return false
  let bytes = 0
  for (const entry of entriesBetween(history, from, lastZxid(history))) bytes += entryBytes(entry)
  return bytes <= LACKS_MAX
}

/** The heir that the open change names, if it is still there. */
function openHeir(peer: Peer, role: Leading): Learner | null {
  const { openChange, history } = peer
  if (openChange === null) return null
  const named = role.learners.get(configOf(history)?.voters[0] as ReplicaId)
  const isThere =
    named !== undefined &&
    (named.stage === 'active' || isAlmostCaughtUp(peer, named)) &&
    named.mode === 'follower' &&
    !named.demoted &&
    isStaying(peer, named.id) &&
    wasHeardRecently(peer, named)
  return isThere ? named : null
}

/**
 * The replica in another browser that needs some of this one's last messages when its page is
 * closed, or null. If this replica votes alone, that is its heir: only the goodbye can give it the
 * vote. If there are several votes, the others need this one to choose voters without it. What is
 * in the same browser could also run this replica in place of the dead page, for its vote.
 */
export function heirElsewhere(peer: Peer): ReplicaId | null {
  const { openChange, history, links, options, role } = peer
  const config = presentConfig(peer)
  const isElsewhere = (id: ReplicaId): boolean => (links.get(id)?.about.browser ?? options.browser) !== options.browser
  if (config === null || !isVoter(config, options.id)) return null
  if (role.kind === 'leading' && votesAlone(config, options.id)) {
    const id = openChange === null ? heir(peer, role)?.id : configOf(history)?.voters[0]
    if (id !== undefined) return isElsewhere(id) ? id : null
  }
  if (options.keepVote === true) return null
  const others = votesAlone(config, options.id) ? [...links.keys()] : votersOf(config)
  return others.find((id) => isElsewhere(id) && isStaying(peer, id)) ?? null
}

/**
 * 2. Holder, when its page is closed or it gives up the lead: proposes the second record, after all
 * that it has proposed before. It may do so only if its own disk has the first record and no note
 * that it decides alone, because then this replica decides nothing without the heir, however it
 * comes back. So it first removes the note, and continues when that is on the disk. Returns false
 * if there is no such change that can be completed now.
 */
export function sayGoodbye(peer: Peer, role: Leading, orders: Order[]): boolean {
  const { openChange, durable } = peer
  const to = openHeir(peer, role)
  if (openChange === null || to === null || durable.zxid < openChange.zxid || role.preparing !== null) return false
  if (openChange.noted) writeNote(peer, { ...openChange, noted: false }, orders)
  if (peer.pending.some(({ after }) => after.kind === 'noted')) {
    peer.openChange = { ...openChange, noted: false, ends: true }
    return true
  }
  mark(orders, 'goodbye')
  // It takes no more requests, because they would come after its goodbye.
  role.handingOver = { to: to.id, until: peer.now + HAND_OVER_MS }
  proposeRecord(peer, role, 'config', encodeConfig({ ...openChange.previousConfig, voters: [to.id] }), orders)
  return true
}

/** 2b. Holder: its disk has more, so a goodbye that waited for this may leave. */
export function goodbyeOnStored(peer: Peer, orders: Order[]): void {
  const { role, openChange, closing } = peer
  if (role.kind !== 'leading' || openChange === null || !(closing || openChange.ends)) return
  if (!sayGoodbye(peer, role, orders) && closing) prepareGoodbye(peer, role, orders)
}

/**
 * 2c. Holder: it is closing, and no open change can be completed now. If there is an heir, it opens
 * the change to that one, and the goodbye leaves once this is on the disk (`goodbyeOnStored`). If
 * not, it takes back what it had left open, and needs no other replica when it is opened again.
 * Returns false if this leader does not vote alone.
 */
export function prepareGoodbye(peer: Peer, role: Leading, orders: Order[]): boolean {
  const config = quorumConfig(peer)
  if (config === null || !votesAlone(config, peer.options.id)) return false
  // A change that was begun, and not proposed yet, is dropped for this one.
  role.voterChange = null
  if (configZxid(peer.history) <= peer.committed) keepChangeOpen(peer, role, config, orders)
  return true
}

/**
 * 3. Heir, as time passes: takes over once the record that gives it the only vote is on its disk,
 * and its leader is silent. A leader that is alive steps down as soon as the heir has acknowledged
 * that record, and says so after all that it has proposed.
 */
export function takeOver(peer: Peer, role: Following, orders: Order[]): boolean {
  const { now, history, durable, options } = peer
  const config = configOf(history)
  if (config === null || !votesAlone(config, options.id)) return false
  if (durable.zxid < configZxid(history) || now - role.heardAt < TAKE_OVER_AFTER_MS) return false
  mark(orders, 'takes-over')
  stepDown(peer, 'the leader gave it the only vote', orders)
  return true
}

/**
 * 3b. The process of this peer is gone, or its page is being closed. Its last messages may still be
 * in flight: a goodbye, perhaps also the record that names this replica its heir, or what a page
 * that lives a little longer does for the others. Returns true if the link therefore stays open for
 * a moment.
 */
export function awaitGoodbye(peer: Peer, id: ReplicaId, how: HowGone, orders: Order[]): boolean {
  const link = peer.links.get(id)
  const wait = goodbyeWait(peer, id, how)
  if (link === undefined || wait === 0) return false
  if (link.closesAt === null) {
    mark(orders, 'last-word-awaited')
    link.closesAt = peer.now + wait
  }
  return true
}

/** For how many milliseconds to wait for the last messages of this peer. */
function goodbyeWait(peer: Peer, id: ReplicaId, how: HowGone): number {
  const { role, history, options, links } = peer
  const config = configOf(history)
  if (role.kind === 'following' && role.leader === id) {
    // A joining replica has an old log or none, so it may not know that its leader votes.
    if (role.phase === 'broadcast' && !isVoter(config, id)) return 0
    const { voters = [], oldVoters = null } = config ?? {}
    const [holder, ...others] = oldVoters ?? voters
    if (holder === id && others.length === 0 && (oldVoters === null || voters[0] === options.id))
      return VOTE_GOODBYE_WAIT_MS
  } else if (!isVoter(config, id) || (role.kind === 'following' && isStaying(peer, role.leader))) return 0
  const isElsewhere = links.get(id)?.about.browser !== options.browser
  return isElsewhere && how === 'closed' ? CLOSING_VOTER_WAIT_MS : 0
}
