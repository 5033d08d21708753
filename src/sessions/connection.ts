import { VERSION } from '../base/build.ts'
import { NO_SESSION, type SessionId } from '../base/ids.ts'
import { LIMITS } from '../base/limits.ts'
import type { Zxid } from '../base/zxid.ts'
import type { Grant, Offer } from '../jute/headers.ts'
import type { Request } from '../jute/protocol.ts'
import type { SimpleRequest } from '../jute/requests.ts'
import { aclBytes, type Identity } from '../tree/acl.ts'
import { type Answer, type AskedWrite, askedBy } from './answers.ts'
import type { ConnectionId, ConnectionInfo } from './orders.ts'

/** A request that has no reply yet. */
export type Pending =
  /** The connect request. It is answered when its createSession or moveSession is applied. */
  | { readonly kind: 'join'; readonly password: Uint8Array }
  /**
   * A write that was sent to the leader. Only what the reply needs is kept: retaining hundreds of
   * requests and their frames would cause significant garbage collection time.
   */
  | { readonly kind: 'write'; readonly xid: number; readonly asked: AskedWrite }
  /** A write that was not sent to the leader yet, because a sync before it is not confirmed yet. */
  | {
      readonly kind: 'held'
      readonly xid: number
      readonly request: Request
      readonly packet: Uint8Array
      /** The identities that the client had proved when it sent the write. */
      readonly identities: readonly Identity[]
    }
  /** A write that was not sent to the leader, because it does not fit. */
  | { readonly kind: 'refused'; readonly xid: number; readonly answer: Answer }
  | { readonly kind: 'read'; readonly xid: number; readonly request: Request }
  | { readonly kind: 'sync'; readonly xid: number; readonly path: string; readonly tag: number }

/**
 * The maximum number of key proofs on one connection: signatures by which a client authenticates in
 * the ACL scheme `key`. No client needs more, because that many different keys would exceed
 * `LIMITS.identitiesBytesMax`.
 */
const PROOFS_MAX = 100

/**
 * One packet of `resumeWatches`, the protocol extension by which a client that has reconnected sets
 * its watches again and gets the events that it missed.
 */
type Resuming = SimpleRequest<'resumeWatches'>
/**
 * The estimated memory overhead in bytes of a buffered `resumeWatches` packet, and of each path in
 * it.
 */
const RESUMING_BYTES = 256
const PATH_BYTES = 32
/** The estimated memory overhead in bytes of a buffered packet. */
const PACKET_BYTES = 256

/**
 * This replica's end of one client's connection. It holds the ACL identities (scheme and id) that
 * the client has authenticated as, and its requests without a reply, in the order in which they
 * arrived.
 */
export class ServerEnd {
  readonly id: ConnectionId
  readonly address: string
  /**
   * True if the client runs in this replica's page or process, and so stops with the replica. False
   * for pages that connect over a link, and for TCP clients.
   */
  readonly isLocal: boolean
  readonly overTcp: boolean
  /**
   * True if this is a gateway (a replica in a server process) that runs alone, so TCP clients see
   * an empty /zookeeper/config.
   */
  readonly standalone: boolean
  /** See `ConnectionInfo.ensembleName`. */
  readonly ensembleName: string | undefined
  /** `new`: there was no connect request yet; `joining`: its session is being created or moved. */
  phase: 'new' | 'joining' | 'open' = 'new'
  session: SessionId = NO_SESSION
  /** The number of the session's last write before this connection, until a later one arrives. */
  resentUpTo: number | undefined
  /**
   * Identifies the client's sequence of request numbers, which continues across reconnects so that
   * resent writes can be recognized. 0 if the client did not negotiate that; its numbers are then
   * valid for this connection only.
   */
  numberingId = 0
  /** True if the client uses Tabkeeper's extensions to ZooKeeper's protocol. */
  hasAdditions = false
  /** The zxid at which the client believes that its sequence of request numbers began, or 0. */
  numberedSince = 0
  /** The client has read the replies up to this request number. */
  repliesRead = 0
  /** True once a complete `resumeWatches` was handled. A second one gets no replay of changes. */
  hasResumed = false
  /**
   * Identifies this connection in requests and txns. It is random, so that it differs from the
   * connections of other replicas.
   */
  origin = 0
  identities: readonly Identity[]
  #proofs = 0
  /**
   * The `resumeWatches` packets so far. They are handled together when the last one has arrived.
   */
  #resuming: Resuming[] = []
  #resumingBytes = 0
  #early: Uint8Array[] = []
  #earlyBytes = 0
  /** The queue of requests without a reply. `#head` is the index of the oldest. */
  readonly #pending: (Pending | undefined)[] = []
  #head = 0
  /** The index in `#pending` of the first unconfirmed sync; its length if there is none. */
  #firstUnsynced = 0
  /** Tags of syncs that are confirmed, but whose replies must wait for a write before them. */
  readonly #confirmed = new Set<number>()

  constructor(id: ConnectionId, { address, from, standalone = false, ensembleName }: ConnectionInfo) {
    this.id = id
    this.isLocal = from === 'page' || from === 'worker'
    this.overTcp = from === 'tcp'
    this.standalone = standalone
    this.ensembleName = ensembleName
    this.address = address
    this.identities = address === '' ? [] : [{ scheme: 'ip', id: address }]
  }

  /**
   * Counts an attempt to prove a key. Returns false if there were too many, since each check costs
   * this replica milliseconds.
   */
  mayProveKey(): boolean {
    return this.phase === 'open' && this.#proofs++ < PROOFS_MAX
  }

  /** Adds identities. Returns false, and adds none, if they would exceed the size limit. */
  identify(more: readonly Identity[]): boolean {
    const isNew = ({ scheme, id }: Identity): boolean =>
      !this.identities.some((own) => own.scheme === scheme && own.id === id)
    const identities = [...this.identities, ...more.filter(isNew)]
    if (aclBytes(identities) > LIMITS.identitiesBytesMax) return false
    this.identities = identities
    return true
  }

  /**
   * True if this connection may have several kinds of watch on one path, as in ZooKeeper 3.9.
   * Otherwise the last one replaces the others (ZOOKEEPER-4466).
   */
  get watchesCoexist(): boolean {
    return this.hasAdditions
  }

  /**
   * Buffers a packet that arrived before the session exists, because not every client waits for the
   * connect response. Returns false if the buffer exceeds its limit.
   */
  keepEarly(packet: Uint8Array): boolean {
    this.#earlyBytes += PACKET_BYTES + packet.length
    this.#early.push(packet)
    return this.#earlyBytes <= LIMITS.messageBytesMax
  }

  takeEarly(): readonly Uint8Array[] {
    const early = this.#early
    this.#early = []
    return early
  }

  /** Records the protocol extensions that the client offers in its connect request, if any. */
  takeOffer(offer: Offer | undefined): void {
    if (offer === undefined) return
    this.numberingId = offer.numberingId
    this.numberedSince = offer.since
    this.hasAdditions = true
  }

  /**
   * Returns the reply to the client's offer of protocol extensions, including whether its request
   * numbers continue from an earlier connection. `since` is the zxid at which its sequence of
   * request numbers began. `now` is the zxid of the txn that attached the session to this
   * connection, so the two are equal if the sequence begins with this connection.
   */
  grantFor(since: Zxid, now: Zxid): Grant {
    // If the client remembers a different `since`, the sequence has restarted without its
    // knowledge, and its older request numbers are invalid.
    return { version: VERSION, continued: since !== now && since === this.numberedSince, since }
  }

  /**
   * Buffers a `resumeWatches` packet. Returns false if the connection's watch limit is exceeded.
   */
  addResumeRequest(request: Resuming): boolean {
    this.#resuming.push(request)
    this.#resumingBytes += RESUMING_BYTES
    for (const paths of Object.values(request)) {
      if (Array.isArray(paths)) for (const path of paths) this.#resumingBytes += PATH_BYTES + path.length
    }
    return this.#resumingBytes <= LIMITS.watchesBytesMax
  }

  takeResuming(): Resuming[] {
    const requests = this.#resuming
    this.#resuming = []
    this.#resumingBytes = 0
    this.hasResumed = true
    return requests
  }

  /** True if every request has been answered, so that a new read can be answered immediately. */
  get idle(): boolean {
    return this.#head === this.#pending.length
  }

  /**
   * True if a new write must wait, because an earlier sync is not confirmed yet. The write could
   * otherwise be applied first, and its reply would overtake that of the sync.
   */
  get holdsWrites(): boolean {
    return this.#firstUnsynced < this.#pending.length
  }

  /** Queues a request whose reply must wait. */
  wait(pending: Pending): void {
    if (!this.holdsWrites && pending.kind !== 'sync') this.#firstUnsynced++
    this.#pending.push(pending)
  }

  /** Marks a sync as confirmed, and returns the held writes that may now be sent. */
  synced(tag: number): Extract<Pending, { kind: 'held' }>[] {
    this.#confirmed.add(tag)
    const free: Extract<Pending, { kind: 'held' }>[] = []
    for (; this.#firstUnsynced < this.#pending.length; this.#firstUnsynced++) {
      const pending = this.#pending[this.#firstUnsynced]
      if (pending?.kind === 'sync' && !this.#confirmed.has(pending.tag)) break
      if (pending?.kind !== 'held') continue
      this.#pending[this.#firstUnsynced] = { kind: 'write', xid: pending.xid, asked: askedBy(pending.request) }
      free.push(pending)
    }
    return free
  }

  /** Dequeues and returns the oldest request if it is waiting for a txn. */
  takeAwaited(): Extract<Pending, { kind: 'join' | 'write' }> | undefined {
    const head = this.#pending[this.#head]
    if (head?.kind !== 'join' && head?.kind !== 'write') return undefined
    this.#shift()
    return head
  }

  /** Dequeues and returns the oldest request if it can be answered now. */
  takeReady(): Extract<Pending, { kind: 'read' | 'refused' | 'sync' }> | undefined {
    const head = this.#pending[this.#head]
    if (
      head?.kind !== 'read' &&
      head?.kind !== 'refused' &&
      !(head?.kind === 'sync' && this.#confirmed.delete(head.tag))
    )
      return undefined
    this.#shift()
    return head
  }

  #shift(): void {
    this.#pending[this.#head++] = undefined
    if (this.#head * 2 < this.#pending.length) return
    this.#pending.splice(0, this.#head)
    this.#firstUnsynced -= this.#head
    this.#head = 0
  }
}
