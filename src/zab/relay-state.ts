// The state with which a learner (a follower or an observer) serves observers of its own, and with
// which an observer seeks such a relay. A *sync* is a client's `sync` request; its *tag* matches
// the reply to the request.

import type { LinkId, ReplicaId } from '../base/ids.ts'
import type { Zxid } from '../base/zxid.ts'
import type { Learner } from './learner.ts'

/**
 * The state of a learner as a *relay*, which serves observers of its own like ZooKeeper's
 * ObserverMaster. It is discarded when the role ends.
 */
export interface Relay {
  readonly learners: Map<ReplicaId, Learner>
  /**
   * The number of hops to the leader: 1 if this replica follows it directly, 0 if not yet known.
   */
  level: number
  /** True once this observer has announced to its peers that it can serve as a relay. */
  offered: boolean
  /** Counts the rounds of its own pings. */
  token: number
  pingedAt: number
  /** Observers' sync requests that were forwarded, keyed by the tag sent to the leader. */
  readonly syncs: Map<
    number,
    { readonly to: ReplicaId; readonly link: LinkId; readonly nonce: number; readonly tag: number }
  >
  /** The tag of the next sync that is passed on. */
  nextTag: number
  /** The zxid of the configuration by which the observers were last checked for voters. */
  config: Zxid
  /** True if the leader has asked for observers since the last round of pings. */
  wanted: boolean
  /** Observers that the leader has asked for by id. */
  named: readonly ReplicaId[]
  /** When an observer was last asked to move to the leader. */
  askedAt: number
}

/**
 * Tags of syncs that a relay passes on begin here. Those of a replica's own clients count from 1
 * and stay below.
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
 * An observer's search for a replica to follow, after a redirect or after the leader has asked for
 * it. It tries the relays in `untried` first, and then `leader`.
 */
export interface Search {
  readonly leader: ReplicaId
  readonly untried: readonly ReplicaId[]
  /** Until this time it waits for a link to one of them, if it has none yet. */
  readonly until: number
}
