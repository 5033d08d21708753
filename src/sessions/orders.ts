import type { SessionId } from '../base/ids.ts'
import type { PreparedChange } from '../base/prepared-change.ts'
import type { Stat } from '../base/stat.ts'
import type { Zxid } from '../base/zxid.ts'
import type { Admit } from '../tree/growth.ts'
import type { KeyProof } from './key-proofs.ts'

/**
 * Identifies a client's connection to this replica. The host assigns the ids and never reuses one.
 */
export type ConnectionId = number

/** What `getData` and `getChildren` would read. */
export interface AppliedNode {
  readonly data: Uint8Array | null
  readonly stat: Stat
  readonly children: Iterable<string>
}

/**
 * A command from the ZooKeeper server logic to its *host*, the module `replica`, which does all I/O
 * and carries out the commands in order.
 */
export type ServerOrder =
  /**
   * Send this frame of length-prefixed packets to a client. The host may merge the frames of one
   * event-loop turn.
   */
  | { readonly kind: 'reply'; readonly connection: ConnectionId; readonly frame: Uint8Array<ArrayBuffer> }
  | { readonly kind: 'closeConnection'; readonly connection: ConnectionId; readonly reason: string }
  /**
   * Verify a client's signature, then call `keyChecked`. The host does this because browsers verify
   * signatures only asynchronously.
   */
  | { readonly kind: 'checkKey'; readonly connection: ConnectionId; readonly proof: KeyProof }
  /**
   * Forward these write requests to the leader. The leader turns them into txns, and preserves the
   * order of each replica's requests. The bytes are opaque to Zab.
   */
  | { readonly kind: 'requested'; readonly requests: Uint8Array[] }
  /**
   * Call `synced(tag)` once this replica has delivered everything that was committed when the
   * leader received this request.
   */
  | { readonly kind: 'sync'; readonly tag: number }
  /** Report that a client of an older release was refused. */
  | { readonly kind: 'olderClientRefused' }
  /** Report that a write was refused because the tree has reached its size limit. */
  | { readonly kind: 'treeFull'; readonly bytesMax: number }

/** Where a connection comes from, and what it may do. */
export interface ConnectionInfo {
  /**
   * `page`: this replica's own page; `worker`: code in the replica's own process; `peer`: a thin
   * client, which is a page without a replica; `tcp`: a client over TCP.
   */
  readonly from: 'page' | 'worker' | 'peer' | 'tcp'
  /** The client's address, for the ACL scheme `ip`; empty if it has none. */
  readonly address: string
  /**
   * True if this gateway (a replica in a server process) was started without an ensemble name, and
   * runs alone. Its TCP clients see an empty /zookeeper/config, as with a standalone ZooKeeper
   * server.
   */
  readonly standalone?: boolean
  /** A gateway's ensemble name, which this library's clients see as the data of /zookeeper. */
  readonly ensembleName?: string | undefined
}

/**
 * The ZooKeeper server that a replica runs for its clients. It is pure and synchronous: its methods
 * take events and return commands (*orders*). One object holds the tree, the sessions, the watches
 * and, while this replica leads, the requests that are proposed and not yet applied.
 *
 * The host calls it only between two commands of the Zab state machine. The server never calls the
 * host, except through the `entropy` argument of `received`. `now` is the monotonic clock and
 * `wall` the wall clock, both in milliseconds. Only the simulator's implementation omits the
 * optional methods.
 */
export interface ReplicaServer {
  /** The zxid of the last applied entry. */
  readonly applied: Zxid
  /**
   * The digest of the tree: 64 bits as hexadecimal digits. Replicas with the same `applied` have
   * the same digest.
   */
  readonly digest: string
  /**
   * The digest when `zxid` was the last applied entry. It is known for at least the last thousand
   * entries that were applied since the last `restore`; otherwise null.
   */
  digestAt(zxid: Zxid): string | null

  // ── clients of this replica ──
  connectionOpened(connection: ConnectionId, info: ConnectionInfo): readonly ServerOrder[]
  connectionClosed(connection: ConnectionId): readonly ServerOrder[]
  /**
   * Handles a frame of one or more packets from a client. The first malformed packet closes the
   * connection; the packets before it are still handled. If the frame does not consist of whole
   * packets, none is handled. `entropy` returns 32 random bytes, for a new session's id and
   * password.
   */
  received(connection: ConnectionId, frame: Uint8Array, now: number, entropy: () => Uint8Array): readonly ServerOrder[]
  /** Completes the order `sync` with this tag. */
  synced(tag: number): readonly ServerOrder[]
  /**
   * Reports the result of `checkKey`. `key` is the key's id in ACLs, or null if the signature is
   * invalid, which closes the connection.
   */
  keyChecked?(connection: ConnectionId, key: string | null): readonly ServerOrder[]
  /**
   * Answers one plain read (one that sets no watch; see `isPlainRead`) without a session. Null if
   * that is not possible: the packet is no plain read, or not everyone may read the znode. Throws
   * DecodeError.
   */
  answerOffline?(packet: Uint8Array): Uint8Array | null
  /**
   * Returns the sessions that were active since the last call, encoded for the leader's `touch`. A
   * session is active if its client has sent something. A client in this replica's own page or
   * process counts as active for as long as it is connected.
   */
  touched(): Uint8Array
  /**
   * Sets whether the replica can handle requests. If it cannot, all connections are closed, and
   * their clients reconnect.
   */
  serving(yes: boolean): readonly ServerOrder[]
  /** Asks the leader to close a session, for example because its page is gone for certain. */
  endSession(session: SessionId): readonly ServerOrder[]
  /**
   * Records that this session's page shut down gracefully. `endSession` then first sends the
   * cleanup requests of `ServerOptions.lastRequests` on the session's behalf, for example to
   * release its tasks.
   */
  saidGoodbye?(session: SessionId): void
  /** True if `ServerOptions.lastRequests` has something to clean up for any session. */
  anyNeedsCleanup?(): boolean
  /**
   * True if the session, whose client is connected here, may read and write this node. Also true if
   * the node does not exist.
   */
  mayUse?(session: SessionId, path: string): boolean

  // ── the replicated state ──
  /** Returns a read-only view of an applied node, or null if it does not exist. */
  nodeAt?(path: string): AppliedNode | null
  /** Returns the number of a node's descendants, in constant time. */
  nodesBelow?(path: string): number
  /**
   * Applies one committed txn. Returns watch events and replies in the order in which clients must
   * see them. Never fails: a txn that cannot be decoded has no effect, on any replica. Set
   * `continues` if the next call is also `apply` or `applyConfig`. The orders may then be deferred
   * to that call, so that hundreds of replies are batched.
   */
  apply(zxid: Zxid, txn: Uint8Array, continues?: boolean): readonly ServerOrder[]
  /**
   * Applies a log entry that changes the ensemble's configuration (`config`) or its data format
   * (`format`). `text` is the new content of /zookeeper/config. It is empty for a `format` entry,
   * which leaves that node unchanged.
   */
  applyConfig(zxid: Zxid, text: string): readonly ServerOrder[]
  /**
   * A consistent snapshot of the state as it is at this call, in chunks of at most
   * LIMITS.snapshotChunkBytes. They may be read later, while the state changes.
   */
  snapshot(): Iterable<Uint8Array>
  /**
   * Decodes a snapshot from another replica before it is written to the disk. `restore` then uses
   * the result. Throws if the snapshot is incomplete or invalid.
   */
  decodeSnapshot(zxid: Zxid, chunks: readonly Uint8Array[]): void
  /**
   * Replaces the whole replicated state. All connections must have been closed before, by
   * `serving(false)`.
   */
  restore(zxid: Zxid, chunks: readonly Uint8Array[]): void

  // ── the leader ──
  /** From now on this replica prepares requests. Every session gets a full timeout from `now`. */
  startLeading(now: number): void
  stopLeading(): void
  /**
   * Ends the sessions whose clients have certainly lost their holds, because no leader had a quorum
   * for `idle` milliseconds before this one. It ends none if a client from before that pause is
   * back. `own` is the session of this replica's page, which may not have been reported yet.
   */
  endAbandoned?(idle: number, own: SessionId | null, now: number): readonly ServerOrder[]
  /**
   * Makes writes fail with QuotaExceeded unless they are admitted: those of this replica's clients
   * before they go to the leader, and all that this replica prepares.
   */
  limitWrites?(ofClients: Admit, ofLeader: Admit): void
  /**
   * Sets the size of the tree, in bytes, from which this replica refuses new data and tasks of its
   * own clients. It prepares and applies the writes of other replicas regardless.
   */
  limitTree?(bytesMax: number): void
  /** Returns the size of the applied tree as a fraction of that limit. */
  shareOfLimit?(): number
  /**
   * Turns a request into a txn, checked against the tree and everything that is prepared and not
   * yet applied. Never fails: a request that cannot be done becomes an error txn. Txns are
   * idempotent, because they hold results and not operations. This corresponds to ZooKeeper's
   * PrepRequestProcessor.
   */
  prepare(zxid: Zxid, request: Uint8Array, now: number, wall: number): Uint8Array
  /**
   * Starts collecting the changes that are prepared below this path, for `takePrepared`. Replaces
   * any earlier path. It works only while leading, and ends with the leadership.
   */
  followPrepared?(below: string): void
  /** The changes that were prepared since the last call, in order. */
  takePrepared?(): readonly PreparedChange[]
  /**
   * Restarts the timeouts of these sessions. They come from `touched`, on this or another replica.
   */
  touch(sessions: Uint8Array, now: number): void
  /**
   * Called regularly while leading. Returns orders with requests that end the expired sessions.
   * Every TIMES.reap milliseconds, it also requests the deletion of container and TTL nodes that
   * are no longer needed. The first call does so for locks, groups and elections.
   */
  ticked(now: number, wall: number): readonly ServerOrder[]

  /** Returns statistics for `inspect()`. */
  status(): ServerStatus
}

/** Statistics about a replica's tree, sessions and clients. */
export interface ServerStatus {
  /** The number of znodes in the tree. */
  readonly znodes: number
  /** The total size of all znodes' data, in bytes. */
  readonly dataBytes: number
  /** All sessions of the ensemble. */
  readonly sessions: readonly {
    /** The session's id. */
    readonly id: SessionId
    /** The session's timeout, in milliseconds. */
    readonly timeout: number
    /** The number of ephemeral nodes that the session owns. */
    readonly ephemerals: number
    /** True if the session's client is connected to this replica. */
    readonly here: boolean
  }[]
  /** The number of client connections to this replica. */
  readonly connections: number
  /** The number of watches at this replica, counted once per connection and path. */
  readonly watches: number
  /**
   * A 64-bit hash of the tree, in hexadecimal. Replicas at the same `applied` have the same one.
   */
  readonly digest: string
  /** The zxid of the last applied log entry. */
  readonly applied: Zxid
}
