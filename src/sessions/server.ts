// Terms used here:
// - *host*: the code that does all I/O, and calls these methods for network and Zab events.
// - To *prepare* a request is to turn it into a txn. Only the leader does that, before the commit.
// - A session is *touched* when its client is active. Replicas report that to the leader, which
//   expires silent sessions.
// - *digest*: a hash of the replicated state. (`superDigest` is a password hash instead.)

import { assert } from '../base/assert.ts'
import type { SessionId } from '../base/ids.ts'
import type { PreparedChange } from '../base/prepared-change.ts'
import type { Zxid } from '../base/zxid.ts'
import { PERMISSIONS } from '../jute/opcodes.ts'
import { txnOf } from '../jute/txns.ts'
import { allows } from '../tree/acl.ts'
import type { Admit } from '../tree/growth.ts'
import type { PrepareOptions } from '../tree/prepare-op.ts'
import { encodeLeaderRequest } from '../tree/request.ts'
import { State } from '../tree/state.ts'
import { Clients } from './clients.ts'
import { type LastRequests, lastRequests } from './last-requests.ts'
import { decodeTouched, encodeTouched, Leader } from './leader.ts'
import { answerOffline } from './offline.ts'
import type { AppliedNode, ConnectionId, ConnectionInfo, ReplicaServer, ServerOrder, ServerStatus } from './orders.ts'
import { NOTHING, Outbox } from './outbox.ts'
import { RecentChanges } from './recent.ts'

export interface ServerOptions extends Partial<PrepareOptions> {
  /**
   * The user who passes every ACL check: `user:base64(sha1(user:password))`, as `digestId` makes
   * it.
   */
  readonly superDigest?: string
  /**
   * How many recent changes are kept for the watches of clients that reconnect. Default:
   * LIMITS.changesKeptMax.
   */
  readonly changesKept?: number
  /**
   * Builds cleanup requests, such as returning its tasks, that are sent on a session's behalf just
   * before it ends. It is called if the session's page has shut down gracefully, or if a client
   * that is not connected over TCP closes its session. Default: none.
   */
  readonly lastRequests?: LastRequests
  /**
   * Given the path of a newly created znode, returns the path of another znode that a watching
   * client will want to read next, or null. For example, a worker that sees a new assignment needs
   * its task. The watch event then includes that other znode, which saves a read. Default: none.
   */
  readonly nodeToBringWith?: (path: string) => string | null
}

/**
 * The ZooKeeper server inside a replica: its copy of the replicated state, and its clients'
 * sessions, watches and replies. It does no I/O, but returns commands (*orders*) to its host. The
 * methods are documented in {@link ReplicaServer}.
 */
export class Server implements ReplicaServer {
  readonly #out = new Outbox()
  readonly #clients: Clients
  readonly #options: PrepareOptions
  readonly #recent: RecentChanges
  #state: State = State.fresh()
  /** States that were decoded from snapshots, until `restore` installs them. */
  readonly #decoded = new WeakMap<readonly Uint8Array[], State>()
  #leader: Leader | null = null
  #admitProposal: Admit | undefined
  #touched = new Set<SessionId>()
  readonly #lastRequests: LastRequests
  /** Sessions whose pages shut down gracefully, and which have not ended yet. */
  readonly #saidGoodbye = new Set<SessionId>()

  constructor(options: ServerOptions = {}) {
    this.#lastRequests = options.lastRequests ?? (() => [])
    this.#options = { extendedTypes: options.extendedTypes ?? true, enforceQuota: options.enforceQuota ?? false }
    this.#recent = new RecentChanges(options.changesKept)
    const onActivity = (session: SessionId, now: number): void => {
      this.#touched.add(session)
      this.#leader?.touch(session, now)
    }
    const closingRequests = (session: SessionId) => this.#closingRequests(session)
    const { superDigest, nodeToBringWith = () => null } = options
    this.#clients = new Clients(
      this.#state,
      this.#out,
      superDigest,
      onActivity,
      closingRequests,
      this.#recent,
      nodeToBringWith,
    )
  }

  get applied(): Zxid {
    return this.#state.applied
  }

  get digest(): string {
    return this.#state.digest
  }

  digestAt(zxid: Zxid): string | null {
    return this.#state.digestAt(zxid)
  }

  connectionOpened(connection: ConnectionId, info: ConnectionInfo): readonly ServerOrder[] {
    this.#clients.opened(connection, info)
    return this.#out.take()
  }

  connectionClosed(connection: ConnectionId): readonly ServerOrder[] {
    this.#clients.closed(connection)
    return this.#out.take()
  }

  received(
    connection: ConnectionId,
    frame: Uint8Array,
    now: number,
    entropy: () => Uint8Array,
  ): readonly ServerOrder[] {
    this.#clients.received(connection, frame, now, entropy)
    return this.#out.take()
  }

  /** Reports the host's verification of a client's signature. `key` is null if it was invalid. */
  keyChecked(connection: ConnectionId, key: string | null): readonly ServerOrder[] {
    this.#clients.keyChecked(connection, key)
    return this.#out.take()
  }

  synced(tag: number): readonly ServerOrder[] {
    this.#clients.synced(tag)
    return this.#out.take()
  }

  /** Answers a read for a client without a session. Returns null if the read needs a session. */
  answerOffline(packet: Uint8Array): Uint8Array | null {
    return answerOffline(this.#state, packet)
  }

  /** Counts a session as active. Returns its timeout in milliseconds, or 0 if it does not exist. */
  keepAlive(session: SessionId): number {
    const timeout = this.#state.sessions.get(session)?.timeout ?? 0
    if (timeout > 0) this.#touched.add(session)
    return timeout
  }

  /** Returns the connection for which a committed txn has created or moved this session, if any. */
  connectionOf(session: SessionId): ConnectionId | undefined {
    return this.#clients.connectionOf(session)
  }

  /** Returns the sessions that were active since the last call, encoded for the leader. */
  touched(): Uint8Array {
    for (const session of this.#clients.localSessions()) this.#touched.add(session)
    const bytes = encodeTouched(this.#touched)
    this.#touched = new Set()
    return bytes
  }

  nodeAt(path: string): AppliedNode | null {
    const node = this.#state.tree.get(path)
    return node === undefined ? null : { data: node.data, stat: node.stat(), children: node.children?.names ?? [] }
  }

  nodesBelow(path: string): number {
    return this.#state.tree.get(path)?.children?.below ?? 0
  }

  /** True if this session, whose client is connected here, may read and write the znode. */
  mayUse(session: SessionId, path: string): boolean {
    const acl = this.#state.tree.get(path)?.acl ?? []
    const identities = this.#clients.identitiesOf(session) ?? []
    return allows(acl, PERMISSIONS.read, identities) && allows(acl, PERMISSIONS.write, identities)
  }

  serving(yes: boolean): readonly ServerOrder[] {
    this.#clients.serve(this.#state, yes)
    return this.#out.take()
  }

  /**
   * Records that this session's page shut down gracefully, so that `endSession` cleans up first.
   */
  saidGoodbye(session: SessionId): void {
    this.#saidGoodbye.add(session)
  }

  /** True if `ServerOptions.lastRequests` has something to clean up for this session. */
  needsCleanup(session: SessionId): boolean {
    return this.#closingRequests(session).length > 0
  }

  anyNeedsCleanup(): boolean {
    return [...this.#state.sessions.values()].some(({ id }) => this.needsCleanup(id))
  }

  endSession(session: SessionId): readonly ServerOrder[] {
    const closingRequests = this.#saidGoodbye.has(session) ? this.#closingRequests(session) : []
    return requests(
      closingRequests.length > 0 ? closingRequests : [encodeLeaderRequest({ kind: 'endSession', session })],
    )
  }

  /**
   * Returns a session's cleanup requests, followed by the request that ends it. Empty if there is
   * nothing to clean up.
   */
  #closingRequests(session: SessionId): readonly Uint8Array[] {
    const first = lastRequests(this.#state, session, this.#lastRequests)
    return first.length === 0 ? [] : [...first, encodeLeaderRequest({ kind: 'endSession', session })]
  }

  /**
   * Applies a committed txn, and returns the orders that send its watch events and replies. Pass
   * `continues` if another txn will be applied immediately. Nothing is returned then, and the
   * orders are included in the result of that next call.
   */
  apply(zxid: Zxid, bytes: Uint8Array, continues = false): readonly ServerOrder[] {
    const txn = txnOf(bytes)
    const applied = this.#state.apply(zxid, txn)
    if (txn.body.kind === 'closeSession') this.#saidGoodbye.delete(txn.session)
    this.#leader?.applied(zxid, applied.error === 0 ? txn : null)
    this.#clients.applied(zxid, txn, applied)
    return continues ? NOTHING : this.#out.take()
  }

  applyConfig(zxid: Zxid, text: string): readonly ServerOrder[] {
    const applied = this.#state.applyConfig(zxid, text)
    this.#leader?.applied(zxid, null)
    this.#clients.applied(zxid, null, applied)
    return this.#out.take()
  }

  snapshot(): Iterable<Uint8Array> {
    return this.#state.snapshot()
  }

  decodeSnapshot(zxid: Zxid, chunks: readonly Uint8Array[]): void {
    this.#decoded.set(chunks, State.restored(zxid, chunks))
  }

  restore(zxid: Zxid, chunks: readonly Uint8Array[]): void {
    assert(this.#clients.size === 0, 'a snapshot comes while connections are open')
    // No chunks means no snapshot: the log is empty, or starts at the ensemble's creation.
    this.#state = chunks.length === 0 ? State.fresh() : (this.#decoded.get(chunks) ?? State.restored(zxid, chunks))
    this.#recent.restart(zxid)
    this.#leader = null
    this.#clients.serve(this.#state, false)
  }

  limitWrites(ofClients: Admit, ofLeader: Admit): void {
    this.#clients.admit = ofClients
    this.#admitProposal = ofLeader
  }

  limitTree(bytesMax: number): void {
    this.#clients.treeBytesMax = bytesMax
  }

  shareOfLimit(): number {
    return this.#state.tree.bytes / this.#clients.treeBytesMax
  }

  startLeading(now: number): void {
    this.#leader = new Leader(this.#state, this.#options, now)
  }

  stopLeading(): void {
    this.#leader = null
  }

  prepare(zxid: Zxid, request: Uint8Array, now: number, wall: number): Uint8Array {
    assert(this.#leader !== null, 'prepare without leading')
    return this.#leader.prepare(zxid, request, now, wall, this.#admitProposal)
  }

  /** Starts collecting the changes that are prepared below this path, for `takePrepared`. */
  followPrepared(below: string): void {
    this.#leader?.followPrepared(below)
  }

  takePrepared(): readonly PreparedChange[] {
    return this.#leader?.takePrepared() ?? []
  }

  touch(sessions: Uint8Array, now: number): void {
    for (const session of decodeTouched(sessions)) this.#leader?.reported(session, now)
  }

  endAbandoned(idle: number, own: SessionId | null, now: number): readonly ServerOrder[] {
    if (own !== null) this.#leader?.reported(own, now)
    return requests(this.#leader?.endAbandoned(idle))
  }

  ticked(now: number, wall: number): readonly ServerOrder[] {
    return requests(this.#leader?.ticked(now, wall))
  }

  /**
   * Requests the deletion of emptied containers and expired TTL nodes. Does nothing unless this
   * replica leads. `wall` is in milliseconds since 1970.
   */
  reap(wall: number): readonly ServerOrder[] {
    return requests(this.#leader?.reap(wall))
  }

  status(): ServerStatus {
    const { tree, sessions, digest, applied } = this.#state
    return {
      znodes: tree.size,
      dataBytes: tree.dataBytes,
      sessions: [...sessions.values()].map(({ id, timeout }) => ({
        id,
        timeout,
        ephemerals: tree.ephemeralsOf(id).size,
        here: this.#clients.identitiesOf(id) !== undefined,
      })),
      connections: this.#clients.size,
      watches: this.#clients.watches.size,
      digest,
      applied,
    }
  }
}

const requests = (all: readonly Uint8Array[] = []): readonly ServerOrder[] =>
  all.length === 0 ? [] : [{ kind: 'requested', requests: [...all] }]
