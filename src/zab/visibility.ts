/**
 * Tracks which replicas have a visible page. A browser may throttle, freeze or discard a hidden
 * page, so its replica should not lead if another one can.
 *
 * A *learner* is a follower or an observer. It reports its visibility in each *pong*, its reply to
 * the leader's ping. A pong also reports whether the learner reaches a quorum without the leader
 * (`alone`), whether it is closing (`leaves`), and which client sessions are alive (`touched`).
 */
import type { ReplicaId } from '../base/ids.ts'
import type { Learner } from './learner.ts'
import type { LinkState } from './link-state.ts'
import { acceptedLull } from './lull.ts'
import type { Pong } from './messages.ts'
import type { Following, Peer } from './peer.ts'
import { hasQuorum, quorumConfig } from './quorum.ts'

export interface Visibility {
  readonly hidden: boolean
  readonly since: number
}

/**
 * Keeps a leader from handing its leadership over voluntarily (`yieldLead`) too often. It does not
 * do so before the time `until`. `pause` is the current length of the backoff, in milliseconds.
 */
export interface YieldPause {
  readonly until: number
  readonly pause: number
}

export function onVisibilityChanged(peer: Peer, hidden: boolean): void {
  if (peer.visibility.hidden !== hidden) peer.visibility = { hidden, since: peer.now }
}

/**
 * Counts the page as hidden for a while, however briefly it was. A sole voter then stores the note
 * that lets it restart without its heir (see leaving.ts).
 */
export function onPageFreezes(peer: Peer): void {
  peer.visibility = { hidden: true, since: peer.now - peer.options.timing.steady }
}

/**
 * Learner: builds the reply to a ping. A pong is also sent unsolicited, to report live sessions or
 * that this replica is closing.
 */
export function makePong(peer: Peer, role: Following, touched: Uint8Array): Pong {
  const { leader, nonce, pingToken } = role
  const { hidden } = peer.visibility
  return {
    kind: 'pong',
    nonce,
    token: pingToken,
    touched,
    hidden,
    alone: reachesQuorum(peer, leader),
    leaves: peer.closing,
    lull: acceptedLull(peer, role) || undefined,
  }
}

/**
 * True if this replica has links to a quorum, as it must to stand for election. `without` is a
 * replica to leave out of the count, because it may shut down.
 */
export function reachesQuorum(peer: Peer, without: ReplicaId | null = null): boolean {
  const config = quorumConfig(peer)
  const reaches = (id: ReplicaId): boolean => id !== without && (id === peer.options.id || peer.links.has(id))
  return config !== null && hasQuorum(config, reaches)
}

/** Leader: records the status that a learner reports in a pong. */
export function recordPong(peer: Peer, { id }: Learner, { hidden, alone, leaves }: Pong): void {
  // The link exists, because the pong has just come over it.
  const link = peer.links.get(id) as LinkState
  if (link.visibility?.hidden !== hidden) link.visibility = { hidden, since: peer.now }
  link.reachesQuorumAlone = alone
  link.closing = leaves
}

const visibilityOf = (peer: Peer, id: ReplicaId): Visibility | null =>
  id === peer.options.id ? peer.visibility : (peer.links.get(id)?.visibility ?? null)

/**
 * True if the page of replica `id` has been visible for `timing.steady`. A replica without a page
 * counts as visible. False if the replica has not reported yet.
 */
export function isSteadilyVisible(peer: Peer, id: ReplicaId): boolean {
  const visibility = visibilityOf(peer, id)
  return visibility !== null && !visibility.hidden && peer.now - visibility.since >= peer.options.timing.steady
}

/** True if the page of replica `id` has been hidden for `timing.handoverAfterHidden`. */
export function isHiddenForLong(peer: Peer, id: ReplicaId): boolean {
  const visibility = visibilityOf(peer, id)
  return visibility?.hidden === true && peer.now - visibility.since >= peer.options.timing.handoverAfterHidden
}
