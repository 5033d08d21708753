import { EMPTY, Slab } from '../base/bytes.ts'
import { ERROR_CODES } from '../base/errors.ts'
import { abandonedAfter } from '../base/hold-timeouts.ts'
import type { SessionId } from '../base/ids.ts'
import { TIMES } from '../base/limits.ts'
import type { PreparedChange } from '../base/prepared-change.ts'
import type { Zxid } from '../base/zxid.ts'
import { DecodeError, decode } from '../jute/reader.ts'
import { encodeTxn, type Txn } from '../jute/txns.ts'
import { Writer } from '../jute/writer.ts'
import type { Admit } from '../tree/growth.ts'
import { ownerKind, ttlOf } from '../tree/owner.ts'
import { Preparer } from '../tree/prepare.ts'
import type { PrepareOptions } from '../tree/prepare-op.ts'
import { encodeLeaderRequest } from '../tree/request.ts'
import type { State } from '../tree/state.ts'
import type { Znode } from '../tree/znode.ts'
import { SessionExpiry } from './expiry.ts'
import { PreparedChanges } from './prepared-changes.ts'

/**
 * The leader's part of the ZooKeeper server: it *prepares* requests (checks them and turns them
 * into txns, before they are committed), expires the sessions of silent clients, and deletes
 * unneeded containers and TTL nodes.
 */
export class Leader {
  readonly #state: State
  readonly #preparer: Preparer
  readonly #expiry: SessionExpiry
  /**
   * Allocates the bytes of encoded txns from large shared buffers, which is cheaper than one
   * allocation per txn. The in-memory log evicts txns in the order of their creation, so old
   * buffers become free as a whole.
   */
  readonly #txns = new Slab()
  /** A reused buffer for encoding txns, since allocating costs more than filling. */
  readonly #scratch = new Uint8Array(16 * 1024)
  #prepared: PreparedChanges | null = null
  /** The time of the last `touch` or `ticked`. It is used by `applied`, which has no clock. */
  #now: number
  #reapedAt: number
  #hasTicked = false
  /** The sessions that existed when this leader began. */
  readonly #inherited: ReadonlySet<SessionId>
  /** Those of them that `endAbandoned` may end, because they have shown no activity since. */
  readonly #unheard: Set<SessionId>

  /**
   * Every session gets a full timeout from now, because this leader does not know when its client
   * was last active.
   */
  constructor(state: State, options: PrepareOptions, now: number) {
    this.#state = state
    this.#preparer = new Preparer(state, options)
    this.#expiry = new SessionExpiry(now)
    this.#now = now
    this.#reapedAt = now
    this.#inherited = new Set(Array.from(state.sessions.values(), ({ id }) => id))
    this.#unheard = new Set(this.#inherited)
    for (const { id, timeout } of state.sessions.values()) this.#expiry.touch(id, timeout, now)
  }

  /**
   * Returns the encoded txn for a request, which also counts as activity of its session. `now` is
   * the monotonic clock, and `wall` is the txn's timestamp.
   */
  prepare(zxid: Zxid, request: Uint8Array, now: number, wall: number, admit?: Admit): Uint8Array {
    const txn = this.#preparer.prepare(zxid, request, wall, admit)
    this.#prepared?.add(zxid, txn)
    if (showsActivity(txn.body)) this.touch(txn.session, now)
    return this.#txns.copy(encodeTxn(txn, this.#scratch))
  }

  /**
   * Starts collecting the changes below this path as they are prepared, before their commit.
   * `takePrepared` returns them, for the task dispatcher.
   */
  followPrepared(below: string): void {
    this.#prepared = new PreparedChanges(below)
  }

  takePrepared(): readonly PreparedChange[] {
    return this.#prepared?.take() ?? []
  }

  /** Restarts the session's timeout, unless the session has already expired. */
  touch(session: SessionId, now: number): void {
    this.#now = now
    this.#unheard.delete(session)
    const known = this.#expiry.has(session) ? this.#state.sessions.get(session) : undefined
    if (known !== undefined) this.#expiry.touch(session, known.timeout, now)
  }

  /**
   * Handles a replica's report that a session's client is there. If that session is older than this
   * leader, the ensemble is resuming after an outage or a sleep. Other clients may be on their way
   * back too, so no session counts as abandoned.
   */
  reported(session: SessionId, now: number): void {
    if (this.#inherited.has(session)) this.#unheard.clear()
    this.touch(session, now)
  }

  /**
   * Returns the requests that end the abandoned sessions without waiting for their timeouts. Before
   * this leader, none has had a quorum for `idle` milliseconds.
   */
  endAbandoned(idle: number): Uint8Array<ArrayBuffer>[] {
    const requests: Uint8Array<ArrayBuffer>[] = []
    for (const { id, timeout } of this.#state.sessions.values()) {
      if (!(this.#unheard.has(id) && this.#expiry.has(id) && idle >= abandonedAfter(timeout))) continue
      this.#expiry.remove(id)
      requests.push(encodeLeaderRequest({ kind: 'endSession', session: id }))
    }
    return requests
  }

  /**
   * Call this for each applied log entry. It starts or stops tracking the timeout of a session that
   * was created, moved or closed. `txn` is null if the txn failed, or if the entry is not a txn.
   */
  applied(zxid: Zxid, txn: Txn | null): void {
    this.#preparer.applied(zxid)
    if (txn?.body.kind === 'createSession' || txn?.body.kind === 'moveSession') {
      this.#expiry.touch(txn.session, txn.body.timeout, this.#now)
    } else if (txn?.body.kind === 'closeSession') this.#expiry.remove(txn.session)
  }

  /**
   * Returns the requests that end expired sessions and, every TIMES.reap milliseconds, the requests
   * of `reap`. The first call also deletes the empty nodes of locks, groups and elections, because
   * no leader may ever last that long.
   */
  ticked(now: number, wall: number): Uint8Array<ArrayBuffer>[] {
    this.#now = now
    const requests = this.#expiry.due(now).map((session) => encodeLeaderRequest({ kind: 'endSession', session }))
    if (!this.#hasTicked) {
      this.#hasTicked = true
      for (const request of this.#reapIf((_, path) => RECIPE_NODE.test(path))) requests.push(request)
    }
    if (now - this.#reapedAt < TIMES.reap) return requests
    this.#reapedAt = now
    return [...requests, ...this.reap(wall)]
  }

  /**
   * Returns the requests that delete containers that have lost all their children, and childless
   * TTL nodes that were not modified within their TTL. `wall` is in milliseconds since 1970.
   * ZooKeeper: ContainerManager.
   */
  reap(wall: number): Uint8Array<ArrayBuffer>[] {
    return this.#reapIf((node) =>
      ownerKind(node.owner) === 'ttl' ? wall - node.mtime > ttlOf(node.owner) : node.creates > 0,
    )
  }

  #reapIf(isDue: (node: Znode, path: string) => boolean): Uint8Array<ArrayBuffer>[] {
    const requests: Uint8Array<ArrayBuffer>[] = []
    for (const path of this.#state.tree.reapable) {
      const node = this.#state.tree.get(path)
      if (node === undefined || node.numChildren > 0) continue
      const { czxid, mzxid } = node
      if (isDue(node, path)) requests.push(encodeLeaderRequest({ kind: 'reap', path, czxid, mzxid }))
    }
    return requests
  }
}

/** Matches the containers of locks, groups and elections, which the recipes create on demand. */
const RECIPE_NODE = /^\/tk\/(locks|groups|elections)\//

/**
 * True if this txn shows that the session's client is alive. An error txn does too, unless the
 * error is that the session has expired or has moved to another connection.
 */
const showsActivity = (body: Txn['body']): boolean =>
  body.kind !== 'error' || (body.code !== ERROR_CODES.SessionExpired && body.code !== ERROR_CODES.SessionMoved)

/** Encodes the sessions whose clients were active, for the leader. */
export function encodeTouched(sessions: ReadonlySet<SessionId>): Uint8Array<ArrayBuffer> {
  if (sessions.size === 0) return EMPTY
  return new Writer(4 + 8 * sessions.size).vector([...sessions], (to, session) => to.bigLong(session)).finish()
}

/** Decodes the output of `encodeTouched`. Returns an empty list if the bytes are malformed. */
export function decodeTouched(bytes: Uint8Array): readonly SessionId[] {
  if (bytes.length === 0) return []
  try {
    return decode(bytes, (reader) => reader.vector((from) => from.bigLong() as SessionId, 8))
  } catch (error) {
    if (error instanceof DecodeError) return []
    throw error
  }
}
