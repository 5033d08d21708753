// Terms used here:
// - *learner*: a follower or an observer.
// - The phases of Zab are 1 (discovery: agree on an epoch), 2 (synchronization: copy the leader's
//   history) and 3 (broadcast). A leader in phase 3 is *established*.
// - To *promise* an epoch is to store it, and to follow no leader of an earlier one.
// - A *demoted* learner has lost durable state, and does not count in quorums until the leader
//   *readmits* it.
// - *digest*: a hash of the whole tree. To *deliver* an entry is to apply it to the tree.

import type { ReplicaId } from '../base/ids.ts'
import type { Zxid } from '../base/zxid.ts'
import type { DurableProgress } from './durable-progress.ts'
import type { Entry } from './entry.ts'
import type { Lineage } from './lineage.ts'

/**
 * Every message that peers exchange, in the order in which an epoch uses them. docs/protocol.md has
 * them in a table. A *relay* is a follower that serves observers; between a relay and its
 * observers, "leader" means the relay.
 *
 * All but Notification and Regressed belong to one *learner session*: one attempt of a learner to
 * follow a leader. The learner identifies it by a `nonce`, which every message of the session
 * carries. A message with another nonce is stale, because a data channel outlives the attempts that
 * run over it. (ZooKeeper opens a new TCP connection for each attempt.)
 */
export type Message =
  | Notification
  | FollowerInfo
  | LeaderInfo
  | AckEpoch
  | Sync
  | SnapshotChunk
  | NewLeader
  | AckNewLeader
  | UpToDate
  | Candidate
  | Proposal
  | Ack
  | Commit
  | Inform
  | Ping
  | Pong
  | Wake
  | Request
  | SyncRequest
  | SyncReply
  | HandOver
  | Refuse
  | Regressed
  | Readmit
  | Readmitted
  | Redirect
  | Digest
  | Diverged
  | Quarantine

/** The messages that a learner sends after the FollowerInfo that begins its learner session. */
export type FromLearner = Extract<
  Message,
  { kind: 'ackEpoch' | 'ackNewLeader' | 'ack' | 'pong' | 'request' | 'syncRequest' | 'readmitted' | 'diverged' }
>

/**
 * Any replica → any replica, to find a leader. A replica without one sends its vote: as `looking`
 * if it stands for election, as `observing` if not. The others reply with their current leader.
 */
export interface Notification {
  readonly kind: 'notification'
  readonly state: 'looking' | 'following' | 'leading' | 'observing'
  /** Election round (ZooKeeper's logicalclock). */
  readonly round: number
  readonly leader: ReplicaId
  /**
   * The vote's credentials: the proposed leader's current epoch and last durable zxid. A follower
   * sends its own, which no receiver reads.
   */
  readonly epoch: number
  readonly zxid: Zxid
  /**
   * True if the sender is an established leader (phase 3), or a learner that is in sync with one.
   */
  readonly established: boolean
  /** The last epoch that the sender itself has promised, durably. */
  readonly accepted: number
  /**
   * True if the sender is a follower or observer that can serve one more observer, as its relay.
   */
  readonly room: boolean
  /**
   * The number of voters in the sender's configuration. It is sent only when two established
   * leaders discover each other, as after one was restored from a backup. The leader with fewer
   * voters steps down.
   */
  readonly voters?: number
}

/**
 * Learner → leader, established or not: "I follow you; this is the last epoch that I promised."
 * Answered by LeaderInfo.
 */
export interface FollowerInfo {
  readonly kind: 'followerInfo'
  readonly nonce: number
  readonly acceptedEpoch: number
  /**
   * True if the learner needs a snapshot: its log did not match in its last attempt, or its tree is
   * wrong.
   */
  readonly snapshotWanted: boolean
  /**
   * True if the learner has lost durable state. It follows, but does not count in quorums until a
   * leader readmits it.
   */
  readonly demoted: boolean
  /**
   * True if this observer must be accepted even beyond the limit on observers: it found no room
   * elsewhere, the leader has asked for it, a relay has redirected it to the leader, or its tree is
   * wrong and it needs a snapshot from this leader.
   */
  readonly insists: boolean
}

/**
 * Leader → learner: "this is the new epoch." Answered by AckEpoch once the promise is durable.
 */
export interface LeaderInfo {
  readonly kind: 'leaderInfo'
  readonly nonce: number
  readonly epoch: number
  /** The leader of the epoch: the sender, or the leader that the sender follows. */
  readonly leader: ReplicaId
  /** Set by a relay: the number of hops between it and the leader. */
  readonly level?: number
}

/**
 * Learner → leader: "I have promised the epoch, and my log ends here." `currentEpoch` is −1 if the
 * learner had promised this epoch before: then the promise does not count again.
 */
export interface AckEpoch {
  readonly kind: 'ackEpoch'
  readonly nonce: number
  readonly currentEpoch: number
  readonly lastZxid: Zxid
  /**
   * The last zxid of each epoch in the learner's log, ascending (see `epochEnds` in history.ts).
   * The leader finds the last common zxid from them.
   */
  readonly epochEnds: readonly Zxid[]
}

/**
 * Leader → learner: how the learner gets to the leader's history. `diff`: keep the whole log.
 * `trunc`: remove the entries after `from`. `snap`: replace the log by the snapshot at `from`,
 * which follows in chunks. In each case the entries that are still missing follow as proposals, and
 * then NewLeader. (This message is unrelated to SyncRequest.)
 */
export interface Sync {
  readonly kind: 'sync'
  readonly nonce: number
  readonly mode: 'diff' | 'trunc' | 'snap'
  readonly from: Zxid
  /**
   * True if the leader's log lists the learner as a voter, or it may become one again; it must
   * fsync and acknowledge proposals. False if it is an observer and receives Inform.
   */
  readonly voting: boolean
  /** With `snap`: the configuration record in force at `from`. */
  readonly config: Entry | null
  /**
   * Which replica led each epoch of the sender's log (`lineage`), and the learner's last zxid after
   * synchronization. The learner uses them to detect conflicting histories.
   */
  readonly history: { readonly lineage: Lineage; readonly last: Zxid }
}

/** Leader → learner: a part of the snapshot, in order, after a Sync with `snap`. */
export interface SnapshotChunk {
  readonly kind: 'snapshotChunk'
  readonly nonce: number
  readonly last: boolean
  readonly bytes: Uint8Array
}

/**
 * Leader → learner: the content of the synchronization is complete; make it durable. Answered by
 * AckNewLeader.
 */
export interface NewLeader {
  readonly kind: 'newLeader'
  readonly nonce: number
  readonly epoch: number
  /** The last zxid of the content. */
  readonly last: Zxid
}

/** Learner → leader: "your history and the current epoch are durable here, up to `zxid`." */
export interface AckNewLeader {
  readonly kind: 'ackNewLeader'
  readonly nonce: number
  readonly epoch: number
  readonly zxid: Zxid
}

/**
 * Leader → learner: the leader is established, and everything up to `committed` is committed. The
 * learner may serve clients.
 */
export interface UpToDate {
  readonly kind: 'upToDate'
  readonly nonce: number
  readonly committed: Zxid
}

/**
 * Leader → observer: "behave as a follower without a vote, so that you can become a voter." From
 * here on the observer gets Proposal and Commit instead of Inform, fsyncs and acknowledges.
 */
export interface Candidate {
  readonly kind: 'candidate'
  readonly nonce: number
}

/**
 * Leader → learner: "append these, next in order." In phase 2 every learner gets these messages, as
 * the content of its synchronization. In phase 3 only followers do, and answer by a cumulative Ack
 * once the entries are on disk.
 */
export interface Proposal {
  readonly kind: 'proposal'
  readonly nonce: number
  readonly entries: readonly Entry[]
}

/** Follower → leader: "my disk has everything up to `zxid`." */
export interface Ack {
  readonly kind: 'ack'
  readonly nonce: number
  readonly zxid: Zxid
}

/** Leader → followers: everything up to `zxid` is committed. */
export interface Commit {
  readonly kind: 'commit'
  readonly nonce: number
  readonly zxid: Zxid
  /**
   * If true, entries are committed only as far as the follower has acknowledged them. The leader
   * has them on disk, and the two form a quorum (early-commit.ts).
   */
  readonly early?: boolean
}

/** Leader → observers: these are committed. */
export interface Inform {
  readonly kind: 'inform'
  readonly nonce: number
  readonly entries: readonly Entry[]
}

/**
 * Leader → learners: "I lead." `token` numbers the round; an answer proves that the learner still
 * follows.
 */
export interface Ping {
  readonly kind: 'ping'
  readonly nonce: number
  readonly token: number
  /** What the sender has committed. No receiver reads it. */
  readonly committed: Zxid
  /**
   * Asks for an observer to stop following its relay and follow the leader directly, so that it can
   * become a voter.
   *
   * The leader sets this to ask each relay for one observer. The relay picks one, and sets the flag
   * only in its ping to that observer, which then switches to the leader.
   */
  readonly wanted: boolean
  /**
   * The replicas that should follow the leader directly, to become voters. A relay passes this on
   * to its observers.
   */
  readonly named?: readonly ReplicaId[]
  /** The next ping may take this many milliseconds (see lull.ts). */
  readonly lull?: number | undefined
}

/**
 * Learner → leader: repeats the token, and names sessions that are alive (`touched`, opaque to
 * zab).
 */
export interface Pong {
  readonly kind: 'pong'
  readonly nonce: number
  readonly token: number
  readonly touched: Uint8Array
  /** True if the learner's page is hidden. */
  readonly hidden: boolean
  /**
   * True if the other voters could continue alone: the learner has links to a quorum that does not
   * include the leader.
   */
  readonly alone: boolean
  /** The learner is closing. The leader should first take its vote away, if it has one. */
  readonly leaves: boolean
  /** The longest lull that the learner and its observers accept, in milliseconds. Default: none. */
  readonly lull?: number | undefined
}

/** Learner → all linked peers: it has ended the lull, and expects regular heartbeats again. */
export interface Wake {
  readonly kind: 'wake'
}

/** Learner → leader: client requests, in the order in which they came (each opaque to zab). */
export interface Request {
  readonly kind: 'request'
  readonly nonce: number
  readonly requests: readonly Uint8Array[]
}

/**
 * Learner → leader, for a client's `sync` call: "up to which zxid must I deliver, to have all that
 * is committed now?"
 */
export interface SyncRequest {
  readonly kind: 'syncRequest'
  readonly nonce: number
  readonly tag: number
}

/**
 * Leader → learner: the reply to SyncRequest. It is sent once a quorum has confirmed, after the
 * request arrived, that the leader still leads.
 */
export interface SyncReply {
  readonly kind: 'syncReply'
  readonly nonce: number
  readonly tag: number
  readonly zxid: Zxid
}

/**
 * Leader → voters: "I step down, and `to` has my whole log: start an election now and vote for it."
 * Only a hint: the successor still needs a quorum.
 */
export interface HandOver {
  readonly kind: 'handOver'
  readonly nonce: number
  /** Absent: the receiver itself. */
  readonly to?: ReplicaId
}

/**
 * Any replica → a learner: "this learner session is over", because the sender does not lead or
 * cannot serve this learner; `reason` has the details. The learner starts again.
 */
export interface Refuse {
  readonly kind: 'refuse'
  readonly nonce: number
  readonly reason: string
}

/**
 * Any replica → a voter: "you once had this much on disk and now report less, so you have lost
 * state." The voter compares that with its log, and demotes itself if it is true.
 */
export interface Regressed extends DurableProgress {
  readonly kind: 'regressed'
  /**
   * True if the receiver is a leader that has lost committed entries, and the sender is one of its
   * learners that still has them. The sender offers to lead until the receiver has caught up.
   */
  readonly standsIn?: boolean
}

/**
 * Leader → a demoted learner: "you count in quorums again."
 *
 * The danger of a demoted learner is that it may have forgotten a promise to another would-be
 * leader. So the leader first proposes a no-op log entry, and sends this message once a quorum
 * without the learner has that entry on disk. Any quorum of the other would-be leader then includes
 * a voter whose log is more recent than its own, which makes it step down.
 */
export interface Readmit {
  readonly kind: 'readmit'
  readonly nonce: number
}

/** Learner → leader: "my readmission is durable." From here on its acknowledgements count. */
export interface Readmitted {
  readonly kind: 'readmitted'
  readonly nonce: number
}

/**
 * Leader or relay → observer: "I have no room, or only the leader can help you: try the replicas in
 * `to`, and in the end `leader`." This learner session is over.
 */
export interface Redirect {
  readonly kind: 'redirect'
  readonly nonce: number
  readonly leader: ReplicaId
  readonly to: readonly ReplicaId[]
}

/**
 * Leader → learner, with the heartbeat and after UpToDate: "this is my tree's digest at `zxid`."
 */
export interface Digest {
  readonly kind: 'digest'
  readonly nonce: number
  readonly zxid: Zxid
  readonly digest: string
}

/**
 * Learner → leader: "my digest is this one: one of us has applied something differently." The
 * learner serves no clients until that is settled.
 */
export interface Diverged {
  readonly kind: 'diverged'
  readonly nonce: number
  readonly zxid: Zxid
  readonly digest: string
}

/** Leader → learner: "no quorum has your digest, so your tree is wrong: take a snapshot." */
export interface Quarantine {
  readonly kind: 'quarantine'
  readonly nonce: number
}
