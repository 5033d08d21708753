// A call is one pending request of a ZooKeeper client. The session queues it, and a connection
// sends it and passes it the reply. A *numbered* write keeps its request id (xid) across
// connections, so that the server recognizes a resend and returns its cached reply. Only
// Tabkeeper's replicas support that, ZooKeeper servers do not.
import { ERROR_CODES, errorName, KeeperError } from '../base/errors.ts'
import { TREE_FULL, TREE_FULL_REMEDY } from '../base/tree-full.ts'
import { requestWeight } from '../jute/numbers.ts'
import { isPlainRead } from '../jute/plain-reads.ts'
import { decodeResponse, type Request } from '../jute/protocol.ts'
import type { ResponseKind, Responses } from '../jute/responses.ts'
import { onAbort } from './abort.ts'
import { sessionError } from './session-error.ts'

/** The parameters of one call: how its reply is interpreted. `T` is the result for the caller. */
export interface AskTerms<K extends ResponseKind, T> {
  /** The path that the caller passed, for error messages. */
  readonly path?: string
  readonly signal?: AbortSignal | undefined
  /** True for a write, whose outcome is unknown if the reply is lost. */
  readonly write?: boolean
  /**
   * Never resend this request, although it is not a write. Used when a caller removes watches,
   * because a server's watches belong to one connection.
   */
  readonly once?: boolean
  /** Converts the response to the result. If it throws a KeeperError, the call rejects with it. */
  readonly read: (response: Responses[K]) => T
  /**
   * Handles an error number from the server, by returning a result or by throwing. For requests
   * where some errors are normal results, such as NoNode for `exists`.
   */
  readonly refused?: (err: number) => T
  /** Called once when the call has settled, successfully or not. */
  readonly settled?: () => void
}

/** A call as the session and its connection see it. */
export interface PendingCall {
  readonly kind: ResponseKind
  /** The encoded request. The connection writes the xid into its first 4 bytes. */
  readonly packet: Uint8Array<ArrayBuffer>
  /** True for a write, whose outcome is unknown if the reply is lost. */
  readonly write: boolean
  /** The most bytes that the server needs to cache the reply for a retry. 0 for a read. */
  readonly replyBytes: number
  /** True if any replica can answer the request from its tree, without a session. */
  readonly isPlainRead: boolean
  /**
   * True once the call has settled or was aborted. A request that is still unsent can then be
   * dropped.
   */
  readonly done: boolean
  /** The xid of a numbered write, which it keeps when it is resent. 0 until it has one. */
  number: number
  /** True for a write that was sent, and so may have been applied. */
  readonly uncertain: boolean
  /**
   * True if the request may be resent over the next connection after a lost reply. Reads and
   * numbered writes may be resent, but only a limited number of times, in case the request itself
   * causes the connections to break.
   */
  readonly repeatable: boolean
  /**
   * True for a read that has one attempt left, because three connections were lost while it was in
   * flight. The server may have closed them because the pending replies together were too large. So
   * such a read is sent only while few other requests are in flight.
   */
  readonly suspect: boolean
  /** Gets the reply first, also after the call was aborted. It may throw a DecodeError. */
  onreply: ((err: number, body: Uint8Array) => void) | null
  /** Must be called each time the request is sent. */
  sent(): void
  /**
   * Settles the call with this reply; `err` is one of ERROR_CODES. If the reply is malformed, this
   * throws a DecodeError, which closes the connection, and the call stays pending.
   */
  reply(err: number, body: Uint8Array): void
  /**
   * Rejects the call, unless it has already settled. For a write that was sent, the error's
   * `outcome` is `unknown`.
   */
  fail(code: FailureCode, reason: string, cause?: unknown): void
}

export type FailureCode =
  'ConnectionLoss' | 'SessionExpired' | 'AuthFailed' | 'Closed' | 'Aborted' | 'TooManySessions' | 'UpdateNeeded'

/**
 * The maximum number of times that a read, and a numbered write, is sent. Other writes are sent
 * only once.
 */
const READ_SENDS_MAX = 4
const WRITE_SENDS_MAX = 64

/**
 * One request, from the method call to its reply. Hundreds may be pending at a time, so a call
 * allocates few objects, to spare the garbage collector.
 */
export class Call<K extends ResponseKind, T> implements PendingCall {
  readonly promise: Promise<T>
  readonly packet: Uint8Array<ArrayBuffer>
  readonly write: boolean
  readonly replyBytes: number
  readonly isPlainRead: boolean
  readonly kind: K
  readonly #terms: AskTerms<K, T>
  readonly #abort: (() => void) | null
  #resolve!: (value: T) => void
  #reject!: (error: KeeperError) => void
  number = 0
  onreply: PendingCall['onreply'] = null
  #done = false
  /** How often the request was sent. */
  #sent = 0

  /** `packet` is the encoded request. */
  constructor(packet: Uint8Array<ArrayBuffer>, request: Request & { readonly kind: K }, terms: AskTerms<K, T>) {
    const { signal, write = false } = terms
    this.packet = packet
    this.write = write
    this.replyBytes = write ? requestWeight(request) : 0
    this.isPlainRead = isPlainRead(request)
    this.kind = request.kind
    this.#terms = terms
    this.promise = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
    this.#abort = signal === undefined ? null : () => this.fail('Aborted', 'by its signal', signal.reason)
    if (signal?.aborted) this.#abort?.()
    else if (signal !== undefined && this.#abort !== null) onAbort(signal, this.#abort)
  }

  get done(): boolean {
    return this.#done
  }

  get repeatable(): boolean {
    if (this.#done || this.#terms.once === true) return false
    return this.write ? this.number > 0 && this.#sent < WRITE_SENDS_MAX : this.#sent < READ_SENDS_MAX
  }

  get uncertain(): boolean {
    return this.write && this.#sent > 0
  }

  get suspect(): boolean {
    return !this.write && this.#sent === READ_SENDS_MAX - 1
  }

  sent(): void {
    this.#sent++
  }

  reply(err: number, body: Uint8Array): void {
    this.onreply?.(err, body)
    if (this.#done) return
    let value: T
    try {
      value = this.#result(err, body)
    } catch (error) {
      // Any other error, such as a DecodeError, is the connection's to handle.
      if (!(error instanceof KeeperError)) throw error
      this.#settled()
      this.#reject(error)
      return
    }
    this.#settled()
    this.#resolve(value)
  }

  #result(err: number, body: Uint8Array): T {
    const { path, read, refused } = this.#terms
    if (err === 0) return read(decodeResponse(body, this.kind))
    if (refused !== undefined) return refused(err)
    throw failure(err, path)
  }

  fail(code: FailureCode, reason: string, cause?: unknown): void {
    if (this.#done) return
    // An application cannot tell what the library's own znodes mean, and they are not the cause.
    const isHidden = code === 'SessionExpired' && this.#terms.path?.startsWith('/tk/')
    const path = isHidden ? undefined : this.#terms.path
    const outcome = this.uncertain ? 'unknown' : 'not-applied'
    const message = path === undefined ? `${code}: ${reason}` : `${code}: ${path}: ${reason}`
    this.#settled()
    this.#reject(sessionError(code, message, { path, outcome, cause }))
  }

  #settled(): void {
    this.#done = true
    if (this.#abort !== null) this.#terms.signal?.removeEventListener('abort', this.#abort)
    this.#terms.settled?.()
  }
}

/** Converts an error number from the server to a KeeperError. */
export function failure(err: number, path: string | undefined): KeeperError {
  if (err === TREE_FULL) return new KeeperError('QuotaExceeded', `QuotaExceeded: ${TREE_FULL_REMEDY}`, { path })
  return new KeeperError(errorName(err), undefined, {
    path,
    // The server answers ConnectionLoss to a resent request whose cached reply it has dropped.
    outcome: err === ERROR_CODES.ConnectionLoss ? 'unknown' : 'not-applied',
  })
}
