// A *relay* is a learner (a follower or an observer) that serves observers of its own, to take load
// off the leader. This file has the state of a relay, and of an observer that searches for one. A
// *sync* is a client's `sync` request; its *tag* matches the reply to the request.

import type { LinkId, ReplicaId } from '../base/ids.ts'
import type { Zxid } from '../base/zxid.ts'
import type { Learner } from './learner.ts'

/**
 * The state of a learner as a relay (ZooKeeper: ObserverMaster). It is discarded when the learner
 * stops following. `learners` are the observers that it serves.
 */
export interface Relay {
  readonly learners: Map<ReplicaId, Learner>
  /**
   * The number of hops to the leader: 1 if this replica follows it directly, 0 if not yet known.
   */
  level: number
  /** True once this observer has announced to its peers that it can serve as a relay. */
  offered: boolean
  /** The number of the latest round of pings that this relay has sent to its observers. */
  token: number
  pingedAt: number
  /** Observers' sync requests that were forwarded, keyed by the tag sent to the leader. */
  readonly syncs: Map<
    number,
    { readonly to: ReplicaId; readonly link: LinkId; readonly nonce: number; readonly tag: number }
  >
  /** The tag of the next sync that is passed on. */
  nextTag: number
  /**
   * The zxid of the last configuration that this relay has checked. If a new one makes one of its
   * observers a voter, the relay redirects that observer to the leader.
   */
  config: Zxid
  /**
   * True if the leader has asked, since the last round of pings, for more observers to follow it
   * directly.
   */
  wanted: boolean
  /** The observers that the leader has asked by id to follow it directly. */
  named: readonly ReplicaId[]
  /** When an observer was last asked to move to the leader. */
  askedAt: number
}

/**
 * The first tag for the syncs that a relay forwards. The syncs of the replica's own clients have
 * tags that count from 1, so the two never collide.
 */
export const RELAYED_TAGS = 2 ** 40

export const makeRelay = (now: number): Relay => ({
  learners: new Map(),
  level: 0,
  offered: false,
  token: 0,
  pingedAt: now,
  syncs: new Map(),
  nextTag: RELAYED_TAGS,
  config: 0 as Zxid,
  wanted: false,
  named: [],
  askedAt: now,
})

/**
 * An observer's search for a replica to follow. It begins when the observer is redirected, or is
 * asked to follow the leader directly. The observer tries the relays in `untried` first, and then
 * `leader`.
 */
export interface Search {
  readonly leader: ReplicaId
  readonly untried: readonly ReplicaId[]
  /** If the observer has no link to any relay in `untried`, it waits for one until this time. */
  readonly until: number
}
