import { ERROR_CODES, errorName, KeeperError } from '../base/errors.ts'
import { requestWeight } from '../jute/numbers.ts'
import { isPlainRead } from '../jute/plain-reads.ts'
import { decodeResponse, type Request } from '../jute/protocol.ts'
import type { ResponseKind, Responses } from '../jute/responses.ts'

/** What the caller of a request decides. `T`: the result that the caller gets. */
export interface AskTerms<K extends ResponseKind, T> {
  /** The path that the caller gave, for errors. */
  readonly path?: string
  readonly signal?: AbortSignal | undefined
  /** Is it a write, so that a lost reply leaves its outcome unknown? */
  readonly write?: boolean
  /**
   * Is it lost with its connection, although it is a read? For a removal of watches that a caller
   * asks for, because a server keeps watches by connection.
   */
  readonly once?: boolean
  /** Makes the result from a response. May throw the KeeperError that the call rejects with. */
  readonly read: (response: Responses[K]) => T
  /**
   * For requests where some errors are results: returns the result for an error number of the
   * server, or throws.
   */
  readonly refused?: (err: number) => T
  /** Called once, when the call has ended in any way. */
  readonly settled?: () => void
}

/** A call as the session and its connection see it. */
export interface PendingCall {
  /** The encoded request. The connection writes the xid into its first 4 bytes. */
  readonly packet: Uint8Array<ArrayBuffer>
  /** Is it a write, so that a lost reply leaves its outcome unknown? */
  readonly write: boolean
  /** For a write: how many bytes the server needs at most to remember its reply. Else 0. */
  readonly replyBytes: number
  /** Can any replica answer it from its tree, without a session? */
  readonly isPlainRead: boolean
  /**
   * The caller has a result, or does not wait any more. If the request was not sent yet, it need
   * not be.
   */
  readonly done: boolean
  /**
   * Its number in the session, under which it is sent again (see RequestNumbers); 0 as long as it
   * has none.
   */
  number: number
  /** Is it a write that was sent, so that it may have been applied? */
  readonly uncertain: boolean
  /**
   * May it be sent again over the next connection if its reply is lost? Reads and numbered writes
   * may, but not without end: perhaps this request is what ends the connections.
   */
  readonly repeatable: boolean
  /**
   * Was this read lost with three connections, so that its last attempt comes next? Perhaps the
   * server ended them because the answers were too large together. So only a few of these reads are
   * sent at once.
   */
  readonly suspect: boolean
  /** Call this each time when the request is sent. */
  sent(): void
  /**
   * Ends the call with this reply; `err` is one of ERROR_CODES. Throws a DecodeError for an
   * unreadable one, which ends the connection, and does not end the call then.
   */
  reply(err: number, body: Uint8Array): void
  /**
   * Ends the call with an error, unless it has ended already. The `outcome` of a write that was
   * sent is `unknown`.
   */
  fail(code: FailureCode, reason: string, cause?: unknown): void
}

export type FailureCode =
  | 'ConnectionLoss'
  | 'SessionExpired'
  | 'AuthFailed'
  | 'Closed'
  | 'Aborted'
  | 'TooManySessions'
  | 'UpdateNeeded'

/** How often a read, and a numbered write, is sent at most. Other writes are sent only once. */
const READ_SENDS_MAX = 4
const WRITE_SENDS_MAX = 64

/**
 * A request, from the method that makes it to its reply. Hundreds may wait at a time, and what each
 * of them holds is the garbage collector's work. So a call has few objects of its own.
 */
export class Call<K extends ResponseKind, T> implements PendingCall {
  readonly promise: Promise<T>
  readonly packet: Uint8Array<ArrayBuffer>
  readonly write: boolean
  readonly replyBytes: number
  readonly isPlainRead: boolean
  readonly #kind: K
  readonly #terms: AskTerms<K, T>
  readonly #abort: (() => void) | null
  #resolve!: (value: T) => void
  #reject!: (error: KeeperError) => void
  number = 0
  #done = false
  #sent = 0

  /** `packet`: the encoded request. */
  constructor(packet: Uint8Array<ArrayBuffer>, request: Request & { readonly kind: K }, terms: AskTerms<K, T>) {
    const { signal, write = false } = terms
    this.packet = packet
    this.write = write
    this.replyBytes = write ? requestWeight(request) : 0
    this.isPlainRead = isPlainRead(request)
    this.#kind = request.kind
    this.#terms = terms
    this.promise = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
    this.#abort = signal === undefined ? null : () => this.fail('Aborted', 'by its signal', signal.reason)
    if (signal?.aborted) this.#abort?.()
    else if (this.#abort !== null) signal?.addEventListener('abort', this.#abort)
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
    if (this.#done) return
    let value: T
    try {
      value = this.#result(err, body)
    } catch (error) {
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
    if (err === 0) return read(decodeResponse(body, this.#kind))
    if (refused !== undefined) return refused(err)
    throw failure(err, path)
  }

  fail(code: FailureCode, reason: string, cause?: unknown): void {
    if (this.#done) return
    const { path } = this.#terms
    const outcome = this.uncertain ? 'unknown' : 'not-applied'
    const message = path === undefined ? `${code}: ${reason}` : `${code}: ${path}: ${reason}`
    this.#settled()
    this.#reject(new KeeperError(code, message, { path, outcome, cause }))
  }

  #settled(): void {
    this.#done = true
    if (this.#abort !== null) this.#terms.signal?.removeEventListener('abort', this.#abort)
    this.#terms.settled?.()
  }
}

/** The error for an error number of the server. */
export const failure = (err: number, path: string | undefined): KeeperError =>
  new KeeperError(errorName(err), undefined, {
    path,
    // The server answers so if a request is sent again after the ensemble has forgotten its reply.
    outcome: err === ERROR_CODES.ConnectionLoss ? 'unknown' : 'not-applied',
  })
