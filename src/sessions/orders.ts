import type { SessionId } from '../base/ids.ts'
import type { PreparedChange } from '../base/prepared-change.ts'
import type { Stat } from '../base/stat.ts'
import type { Zxid } from '../base/zxid.ts'
import type { KeyProof } from './key-proofs.ts'

/**
 * One connection of a client to this replica. The host numbers them, and never uses a number again.
 */
export type ConnectionId = number

/** What `getData` and `getChildren` would read. */
export interface AppliedNode {
  readonly data: Uint8Array | null
  readonly stat: Stat
  readonly children: Iterable<string>
}

/** A command of the server to its host, which carries them out in order. */
export type ServerOrder =
  /**
   * Send this to a client: length-prefixed packets, several joined into one frame. The host may
   * join the frames of one turn.
   */
  | { readonly kind: 'reply'; readonly connection: ConnectionId; readonly frame: Uint8Array<ArrayBuffer> }
  | { readonly kind: 'closeConnection'; readonly connection: ConnectionId; readonly reason: string }
  /**
   * Check whether a client holds a key, and answer by `keyChecked`. The host does this because
   * browsers verify signatures only asynchronously.
   */
  | { readonly kind: 'checkKey'; readonly connection: ConnectionId; readonly proof: KeyProof }
  /**
   * Pass writes on to the leader, whose `prepare` gets the requests of one replica in this order.
   * Zab does not read the bytes.
   */
  | { readonly kind: 'requested'; readonly requests: Uint8Array[] }
  /**
   * Answer by `synced(tag)` once this replica has delivered everything that was committed when the
   * leader got this question.
   */
  | { readonly kind: 'sync'; readonly tag: number }
  /** Report that a client of an older release was refused. */
  | { readonly kind: 'olderClientRefused' }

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
   * This gateway was started without an ensemble's name, and runs alone. Its clients over TCP find
   * /zookeeper/config empty, as with a ZooKeeper server that runs alone.
   */
  readonly standalone?: boolean
}

/**
 * What a replica does for its clients, on top of the znode tree. It is pure and synchronous: it
 * takes facts and returns orders. One object holds the tree, the sessions, the watches and, while
 * this replica leads, the requests that are proposed and not yet applied.
 *
 * The host calls it between two orders of Zab's core. It never calls the host, except for
 * `entropy`. `now` is the monotonic clock, `wall` the wall clock, both in milliseconds. Only a
 * server of the simulator leaves out the optional methods.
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
   * Bytes from a client: one or more packets. At the first one that cannot be decoded the
   * connection is closed; the packets before it are carried out. If the frame does not consist of
   * whole packets, none is. `entropy` returns 32 random bytes, for the id and the password of a new
   * session.
   */
  received(connection: ConnectionId, frame: Uint8Array, now: number, entropy: () => Uint8Array): readonly ServerOrder[]
  synced(tag: number): readonly ServerOrder[]
  /**
   * The answer to `checkKey`. `key`: the key's id in ACLs; null: the signature is not the key's,
   * and the connection is closed.
   */
  keyChecked?(connection: ConnectionId, key: string | null): readonly ServerOrder[]
  /**
   * Answers one plain read (see `isPlainRead`) without a session. Null if that is not possible: the
   * packet is no plain read, or not everyone may read the znode. Throws DecodeError.
   */
  answerOffline?(packet: Uint8Array): Uint8Array | null
  /**
   * The sessions that were active since the last call, encoded for the leader: those whose clients
   * have sent something, and those of clients in this replica's own page or process, as long as
   * their ports are open.
   */
  touched(): Uint8Array
  /**
   * Can the replica handle requests from now on? If it cannot, all connections are closed, and
   * their clients connect again.
   */
  serving(yes: boolean): readonly ServerOrder[]
  /** Asks the leader to close a session, for example because its page is gone for certain. */
  endSession(session: SessionId): readonly ServerOrder[]
  /**
   * The page of this session did not crash but said goodbye. `endSession` then first makes the
   * requests of `ServerOptions.lastRequests` in the session's name, for example to give back its
   * tasks.
   */
  saidGoodbye?(session: SessionId): void
  /**
   * May the session, whose client is connected here, read and write a node? Also true if there is
   * no such node.
   */
  mayUse?(session: SessionId, path: string): boolean

  // ── the replicated state ──
  /** An applied node, to read only; null if there is none. */
  nodeAt?(path: string): AppliedNode | null
  /**
   * Applies one committed txn. Returns watch events and replies in the order in which clients must
   * see them. Never fails: a txn that cannot be decoded has no effect, on any replica. `continues`:
   * the next call is `apply` or `applyConfig`, too, and may return the orders of both, so that
   * hundreds of replies are joined at once.
   */
  apply(zxid: Zxid, txn: Uint8Array, continues?: boolean): readonly ServerOrder[]
  /**
   * Applies a `config` or `format` entry. `text` is the new content of /zookeeper/config; it is
   * empty for a `format` entry, which changes nothing there.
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
   * Turns a request into a txn, checked against the tree and everything that is prepared and not
   * yet applied. Never fails: a request that cannot be done becomes an error txn. Txns are
   * idempotent, because they hold results and not operations. ZooKeeper: PrepRequestProcessor.
   */
  prepare(zxid: Zxid, request: Uint8Array, now: number, wall: number): Uint8Array
  /**
   * From now on `takePrepared` returns what is prepared below this path, and below no other. Only
   * while leading; when the lead ends, this ends.
   */
  followPrepared?(below: string): void
  /** The changes that were prepared since the last call, in order. */
  takePrepared?(): readonly PreparedChange[]
  /** Sessions that are active, as this replica or a learner reports (see `touched`). */
  touch(sessions: Uint8Array, now: number): void
  /**
   * Returns requests: to end expired sessions and, every TIMES.reap milliseconds, to delete
   * containers and TTL nodes that are not needed any more. Only while leading.
   */
  ticked(now: number, wall: number): readonly ServerOrder[]

  /** For `inspect()`. */
  status(): ServerStatus
}

export interface ServerStatus {
  readonly znodes: number
  readonly dataBytes: number
  readonly sessions: readonly {
    readonly id: SessionId
    readonly timeout: number
    readonly ephemerals: number
    readonly here: boolean
  }[]
  readonly connections: number
  readonly watches: number
  readonly digest: string
  readonly applied: Zxid
}
