/**
 * Passes on the only vote when the page that has it closes. A closing page cannot wait for a reply,
 * so the two-record reconfiguration (joint consensus) is split:
 *
 * 1. In advance, the leader that is the sole voter (the *holder*) picks an *heir* and proposes the
 *    joint record from [holder] to [heir]. It leaves this change *open*, and keeps committing
 *    alone.
 * 2. When it closes, it sends the final record, its *goodbye*, which makes the heir the sole voter.
 *
 * A holder may also store a *note* of the open change, which lets it commit alone after a restart
 * (open-change.ts). See docs/protocol.md, "The only vote".
 *
 * A *joint* record lists the old and the new voters. A *learner* is a follower or an observer; its
 * `stage` is `syncing` while it gets the leader's history, and then `active`. A *gateway*
 * (`lasting`) is a replica in a server process. `orders` collects commands for the host, the code
 * that does all I/O; `mark` only counts an event for diagnostics.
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
import { silenceOf } from './heartbeat.ts'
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
 * 1. Holder, when no other change is due: opens a change to the best heir, or reverts the open
 *    change if there is no heir any more. `config` is the configuration without the open change.
 */
export function keepChangeOpen(peer: Peer, role: Leading, config: Config, orders: Order[]): void {
  if (!votesAlone(config, peer.options.id) || role.preparing !== null) return
  // `present` is the heir that the open change already names, and `best` is the best one now. The
  // change is replaced only for an heir of strictly higher rank.
  const present = openHeir(peer, role)
  const best = heir(peer, role, (learner) => wasHeardRecently(peer, learner))
  if (best === null) {
    if (peer.openChange === null) return
    // A record with the original voters cancels the joint record.
    mark(orders, 'change-taken-back')
    return proposeRecord(peer, role, 'config', encodeConfig(config), orders)
  }
  if (present !== null && heirRank(peer, best.id) <= heirRank(peer, present.id))
    return keepNote(peer, peer.openChange as OpenChange, orders)
  if (best.stage !== 'active') {
    // The heir is still joining, and this leader is closing. As a follower, the heir receives the
    // joint record and then the goodbye right after its synchronization.
    if (best.stage !== 'syncing') best.mode = 'follower'
    if (best.mode !== 'follower' || !isAlmostCaughtUp(peer, best)) return
  }
  const isReady = best.mode === 'follower' && best.acked >= peer.committed
  // An heir must fsync and acknowledge proposals, so an observer first becomes a follower.
  if (best.mode !== 'follower') becomeCandidate(peer, role, best, orders)
  // A closing page cannot wait for the heir to catch up. The link preserves order, so the heir has
  // the whole log by the time the goodbye arrives.
  if (!isReady && !(peer.closing && role.learners.has(best.id))) return
  mark(orders, 'change-left-open')
  proposeRecord(peer, role, 'config', encodeConfig({ ...config, voters: [best.id], oldVoters: config.voters }), orders)
  peer.openChange = { zxid: configZxid(peer.history), previousConfig: config, noted: false, ends: false }
}

/**
 * 1b. Holder: keeps a note of the open change on disk while its process may end without warning, as
 * a hidden page or a gateway can. A visible page keeps no note. It sends its goodbye when it is
 * closed, and the note would have to be removed first, for which there may be no time. No note is
 * needed if the heir is in this browser, because the tab that reopens this log can also run the
 * heir's replica.
 */
function keepNote(peer: Peer, openChange: OpenChange, orders: Order[]): void {
  const { visibility, options } = peer
  const mayVanish =
    options.lasting === true || (visibility.hidden && peer.now - visibility.since >= options.timing.steady)
  const noted = mayVanish && heirElsewhere(peer) !== null
  if (noted !== openChange.noted) writeNote(peer, { ...openChange, noted, ends: false }, orders)
}

/**
 * Stores or removes the note, according to `openChange.noted`. The note is part of the metadata
 * that `takeProgressChange` returns. The write is labeled `noted`, so that `sayGoodbye` can wait
 * for it.
 */
function writeNote(peer: Peer, openChange: OpenChange, orders: Order[]): void {
  mark(orders, 'change-noted')
  peer.openChange = openChange
  peer.progressUnwritten = true
  write(peer, takeProgressChange(peer), { kind: 'noted', generation: peer.generation }, orders)
}

/**
 * Returns the configuration to show to users. As long as the holder leads, its open change has no
 * effect, so the holder is shown as the only voter.
 */
export function presentConfig(peer: Readonly<Peer>): Config | null {
  const { role } = peer
  const config = quorumConfig(peer)
  if (config === null || role.kind !== 'following' || role.phase !== 'broadcast') return config
  const { voters, oldVoters } = config
  const isOpen = voters.length === 1 && oldVoters?.length === 1 && oldVoters[0] === role.epochLeader
  return isOpen ? { ...config, voters: oldVoters, oldVoters: null } : config
}

const wasHeardRecently = (peer: Peer, learner: Learner): boolean =>
  silenceOf(peer, learner) <= peer.options.timing.silence

/** The most bytes of log that an heir may still lack when a closing page passes it the vote. */
const LACKS_MAX = 16_384

/**
 * True if this leader is closing, and the learner's synchronization will take only a moment. If the
 * page ended before the learner had everything, neither of the two could continue alone.
 */
function isAlmostCaughtUp({ closing, history }: Peer, { stage, snapshotWanted, lastZxid: from }: Learner): boolean {
  if (!closing || stage !== 'syncing' || snapshotWanted || !holdsZxid(history, from)) return false
  let bytes = 0
  for (const entry of entriesBetween(history, from, lastZxid(history))) bytes += entryBytes(entry)
  return bytes <= LACKS_MAX
}

/** Returns the heir that the open change names, if it is still able to take over. */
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
 * Returns a replica in another browser that depends on this replica's last messages when its page
 * closes, or null. If this replica is the sole voter, that is the heir, which gets the vote only
 * through the goodbye. If there are several voters, it is one of the others, which need this
 * replica's help to remove its vote. Replicas in the same browser depend on nothing: they can run a
 * dead tab's replica themselves, and so use its vote.
 */
export function heirElsewhere(peer: Peer): ReplicaId | null {
  const { history, links, options, role } = peer
  const config = presentConfig(peer)
  const isElsewhere = (id: ReplicaId): boolean => (links.get(id)?.about.browser ?? options.browser) !== options.browser
  if (config === null || !isVoter(config, options.id)) return null
  if (role.kind === 'leading' && votesAlone(config, options.id)) {
    // The open change may still name an heir that has left. The goodbye then goes to the next one,
    // and the page also needs time to replace that change.
    const next = openHeir(peer, role) ?? heir(peer, role, (learner) => wasHeardRecently(peer, learner))
    if (next !== null && isElsewhere(next.id)) return next.id
    const named = configOf(history)?.voters.find(isElsewhere) ?? null
    if (named !== null || next !== null) return named
  }
  // With `keepVote`, no page of another browser inherits the vote.
  if (options.keepVote === true) return null
  const others = votesAlone(config, options.id) ? [...links.keys()] : votersOf(config)
  return others.find((id) => isElsewhere(id) && isStaying(peer, id)) ?? null
}

/**
 * 2. Holder, when its page closes or it gives up the lead: proposes the goodbye, after all earlier
 *    proposals. From then on the holder must never commit without the heir, even after a restart.
 *    That is guaranteed only if its own disk has the joint record and no note. So it first removes
 *    the note, and continues when that is durable. Returns false if no open change can be completed
 *    now.
 */
export function sayGoodbye(peer: Peer, role: Leading, orders: Order[]): boolean {
  const { openChange, durable } = peer
  const to = openHeir(peer, role)
  if (openChange === null || to === null || durable.zxid < openChange.zxid || role.preparing !== null) return false
  if (openChange.noted) writeNote(peer, { ...openChange, noted: false }, orders)
  if (peer.pending.some(({ after }) => after.kind === 'noted')) {
    // `ends` makes `goodbyeOnStored` try again once the note is removed.
    peer.openChange = { ...openChange, noted: false, ends: true }
    return true
  }
  mark(orders, 'goodbye')
  // Stop accepting requests, because they would be ordered after the goodbye.
  role.handingOver = { to: to.id, until: peer.now + HAND_OVER_MS }
  proposeRecord(peer, role, 'config', encodeConfig({ ...openChange.previousConfig, voters: [to.id] }), orders)
  return true
}

/** 2b. Holder, after each durable write: sends a goodbye that was waiting for the disk. */
export function goodbyeOnStored(peer: Peer, orders: Order[]): void {
  const { role, openChange, closing } = peer
  if (role.kind !== 'leading' || openChange === null || !(closing || openChange.ends)) return
  if (!sayGoodbye(peer, role, orders) && closing) prepareGoodbye(peer, role, orders)
}

/**
 * 2c. Holder, when it is closing and no open change can be completed now. If there is an heir,
 * opens a change to it; `goodbyeOnStored` sends the goodbye once that is durable. If not, reverts
 * any open change, so that this replica needs no other when it restarts. Returns false if this
 * leader is not the sole voter.
 */
export function prepareGoodbye(peer: Peer, role: Leading, orders: Order[]): boolean {
  const config = quorumConfig(peer)
  if (config === null || !votesAlone(config, peer.options.id)) return false
  // Drop any change that was begun but not yet proposed.
  role.voterChange = null
  if (configZxid(peer.history) <= peer.committed) keepChangeOpen(peer, role, config, orders)
  return true
}

/**
 * 3. Heir, on each tick: stops following, in order to lead, once the goodbye is on its disk and the
 *    old leader is silent. Returns true if it did. If the old leader is still alive, the heir need
 *    not wait for silence: the old leader steps down when the heir has acknowledged the goodbye,
 *    and its message about that follows all its proposals.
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
 * 3b. Called when a peer's process has ended or its page is closing. Its last messages may still be
 * in flight: a goodbye, the joint record that names this replica as heir, or a closing voter's part
 * in a reconfiguration. Returns true if the link is kept open briefly to receive them.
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

/** Returns how many milliseconds to wait for the last messages of this peer. */
function goodbyeWait(peer: Peer, id: ReplicaId, how: HowGone): number {
  const { role, history, options, links } = peer
  const config = configOf(history)
  if (role.kind === 'following' && role.leader === id) {
    // Nothing is expected from a leader that has no vote. Only a caught-up replica can tell: one
    // that is still joining has an old log or none.
    if (role.phase === 'broadcast' && !isVoter(config, id)) return 0
    const { voters = [], oldVoters = null } = config ?? {}
    // Wait for a goodbye if the leader is the sole voter, and has named either this replica as its
    // heir or no heir yet.
    const [holder, ...others] = oldVoters ?? voters
    if (holder === id && others.length === 0 && (oldVoters === null || voters[0] === options.id))
      return VOTE_GOODBYE_WAIT_MS
  } else if (!isVoter(config, id) || (role.kind === 'following' && isStaying(peer, role.leader))) return 0
  // Otherwise wait only for a voter in another browser that announced its shutdown (`closed`).
  const isElsewhere = links.get(id)?.about.browser !== options.browser
  return isElsewhere && how === 'closed' ? CLOSING_VOTER_WAIT_MS : 0
}
