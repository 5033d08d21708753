// Terms used here:
// - *overlay*: the state as it will be once all txns prepared so far are applied. A `mark` is a
//   position to which it can be rolled back.
// - `origin`: the random id of the connection that sent a request; 0 for none.
// - *numbering*: a client's sequence of request numbers (`cxid`), which continues across reconnects
//   so that resent writes are recognized. `numberingId` is 0 if the client does not use that
//   extension. Replies are stored until the client has read them (`repliesRead`).

import { equalBytes } from '../base/bytes.ts'
import { ERROR_CODES } from '../base/errors.ts'
import { NO_SESSION, type SessionId } from '../base/ids.ts'
import { LIMITS } from '../base/limits.ts'
import type { Zxid } from '../base/zxid.ts'
import type { MultiOp } from '../jute/multi.ts'
import { isAfter } from '../jute/numbers.ts'
import { decodeRequest, type Request } from '../jute/protocol.ts'
import { DecodeError } from '../jute/reader.ts'
import type { TreeTxn, Txn, TxnBody } from '../jute/txns.ts'
import { type Admit, growthOf } from './growth.ts'
import { Overlay } from './overlay.ts'
import { ownerKind } from './owner.ts'
import { noteRemoval, type OpContext, PrepareError, type PrepareOptions, prepareOp } from './prepare-op.ts'
import { decodeLeaderRequest, type LeaderRequest } from './request.ts'
import type { Session } from './sessions.ts'
import type { State } from './state.ts'

/**
 * Turns requests into txns; only the leader does this. A request that cannot be carried out, or not
 * even decoded, becomes an error txn. ZooKeeper: PrepRequestProcessor.
 */
export class Preparer {
  readonly #state: State
  readonly #overlay: Overlay
  readonly #options: PrepareOptions

  constructor(state: State, options: PrepareOptions) {
    this.#state = state
    this.#overlay = new Overlay(state)
    this.#options = options
  }

  /** Reports that the state now includes all txns up to `zxid`. */
  applied(zxid: Zxid): void {
    this.#overlay.applied(zxid)
  }

  /**
   * Returns the txn for an encoded request. `time` is its timestamp, in milliseconds since 1970.
   */
  prepare(zxid: Zxid, bytes: Uint8Array, time: number, admit?: Admit): Txn {
    try {
      return this.#toTxn(zxid, decodeLeaderRequest(bytes), time, admit)
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error
      return {
        session: NO_SESSION,
        cxid: 0,
        origin: 0,
        time,
        repliesRead: null,
        body: refusal(ERROR_CODES.MarshallingError),
      }
    }
  }

  #toTxn(zxid: Zxid, request: LeaderRequest, time: number, admit?: Admit): Txn {
    if (request.kind === 'client') return this.#clientToTxn(zxid, request, time, admit)
    const session = request.kind === 'reap' ? NO_SESSION : request.session
    const origin = 'origin' in request ? request.origin : 0
    const body = this.#guarded(() => this.#internal(zxid, request))
    return { session, cxid: 0, origin, time, repliesRead: null, body }
  }

  #clientToTxn(zxid: Zxid, request: Extract<LeaderRequest, { kind: 'client' }>, time: number, admit?: Admit): Txn {
    const { session, origin, identities } = request
    const packet = decoded(request.packet)
    const cxid = packet?.xid ?? 0
    const refused = (code: number): Txn => ({ session, cxid, origin, time, repliesRead: null, body: refusal(code) })
    if (packet === null) return refused(ERROR_CODES.MarshallingError)
    const known = this.#overlay.session(session)
    // The next two errors are not stored as the reply to this request (`refused` sets `repliesRead`
    // to null), because the client may resend it over the session's current connection.
    if (known === undefined) return refused(ERROR_CODES.SessionExpired)
    if (known.origin !== origin) return refused(ERROR_CODES.SessionMoved)
    const repliesRead = known.numberingId === 0 ? null : request.repliesRead
    if (repliesRead !== null) {
      const before = this.#askedBefore(known, cxid)
      if (before === 'forgotten') return refused(ERROR_CODES.ConnectionLoss)
      // Applying an `again` txn changes nothing, and repeats the stored reply.
      if (before === 'again') return { session, cxid, origin, time, repliesRead, body: { kind: 'again' } }
      this.#overlay.pendingNumbers.add(zxid, session, cxid)
    }
    if (admit?.(request.packet.length, () => growthOf(packet.request, this.#state.tree)) === false)
      return { session, cxid, origin, time, repliesRead, body: refusal(ERROR_CODES.QuotaExceeded) }
    const context = {
      state: this.#state,
      overlay: this.#overlay,
      options: this.#options,
      zxid,
      session,
      identities,
      aclBudget: LIMITS.packetBytesMax,
    }
    const body = this.#guarded((mark) => this.#operation(context, packet.request, mark))
    return { session, cxid, origin, time, repliesRead, body }
  }

  /**
   * Detects a resent request by its number. Returns `no` for a new request, and `again` if its
   * reply is stored or its txn is not applied yet. Returns `forgotten` if it may have been executed
   * but its reply was evicted, so that it must not be executed now.
   */
  #askedBefore({ id, numberingId }: Session, number: number): 'no' | 'again' | 'forgotten' {
    const { pendingNumbers } = this.#overlay
    if (pendingNumbers.has(id, number)) return 'again'
    const replies = this.#state.sessions.replies(id)
    // Replies of an earlier numbering do not count. `isRenumbered` covers a client that has
    // switched to another numbering and back, in txns that are not applied yet: the ids are then
    // equal.
    if (replies?.numberingId !== numberingId || pendingNumbers.isRenumbered(id)) return 'no'
    if (replies.get(number) !== undefined) return 'again'
    return isAfter(number, replies.forgotten) ? 'no' : 'forgotten'
  }

  #operation(context: OpContext, request: Request, mark: number): TxnBody {
    switch (request.kind) {
      case 'create':
      case 'create2':
      case 'createContainer':
      case 'createTTL':
      case 'delete':
      case 'setData':
      case 'setACL':
        return prepareOp(context, request)
      case 'multi':
        return this.#multi(context, request.ops, mark)
      case 'closeSession':
        return this.#closeSession(context.zxid, context.session)
      case 'deleteContainer':
        throw new PrepareError('NoAuth')
      default:
        // A bare `check` is refused too: it has no place in the log.
        throw new PrepareError('Unimplemented')
    }
  }

  /**
   * Prepares a `multi` atomically: each operation sees the earlier ones, and a failure undoes them.
   */
  #multi(context: OpContext, ops: readonly MultiOp[], mark: number): TxnBody {
    const txns: TreeTxn[] = []
    for (const op of ops) {
      try {
        txns.push(prepareOp(context, op))
      } catch (error) {
        if (!(error instanceof PrepareError)) throw error
        this.#overlay.rollBack(mark)
        // As in ZooKeeper: 0 for the earlier operations, the error for this one, and
        // RuntimeInconsistency for the rest.
        const later = ERROR_CODES.RuntimeInconsistency
        const codes = ops.map((_, at) => (at < txns.length ? 0 : at === txns.length ? error.code : later))
        return { kind: 'error', code: error.code, codes }
      }
    }
    return { kind: 'multi', ops: txns }
  }

  /** Prepares a request that a replica made, not a client's packet. */
  #internal(zxid: Zxid, request: Exclude<LeaderRequest, { kind: 'client' }>): TxnBody {
    switch (request.kind) {
      case 'createSession': {
        const { session: id, timeout, password, origin, numberingId } = request
        if (id <= NO_SESSION || this.#overlay.session(id) !== undefined) throw new PrepareError('BadArguments')
        if (this.#overlay.sessions >= LIMITS.sessionsMax) throw new PrepareError('ThrottledOp')
        this.#overlay.setSession(zxid, id, { id, timeout, password, origin, numberingId })
        return { kind: 'createSession', timeout, password, numberingId }
      }
      case 'moveSession': {
        const known = this.#overlay.session(request.session)
        if (known === undefined || !equalBytes(known.password, request.password))
          throw new PrepareError('SessionExpired')
        const { timeout, origin, numberingId } = request
        if (known.numberingId !== numberingId) this.#overlay.pendingNumbers.renumber(zxid, known.id)
        this.#overlay.setSession(zxid, known.id, { ...known, timeout, origin, numberingId })
        return { kind: 'moveSession', timeout, numberingId }
      }
      case 'endSession':
        if (this.#overlay.session(request.session) === undefined) throw new PrepareError('SessionExpired')
        return this.#closeSession(zxid, request.session)
      case 'reap': {
        // Delete an emptied container or an expired TTL node, unless it has changed since it was
        // found.
        const node = this.#overlay.node(request.path)
        if (node === undefined || node.czxid !== request.czxid || node.mzxid !== request.mzxid)
          throw new PrepareError('NoNode')
        const kind = ownerKind(node.owner)
        if (kind !== 'container' && kind !== 'ttl') throw new PrepareError('BadVersion')
        if (node.numChildren > 0) throw new PrepareError('NotEmpty')
        noteRemoval(this.#overlay, zxid, request.path)
        return { kind: 'delete', path: request.path }
      }
    }
  }

  /**
   * Prepares the end of a session. The session leaves the overlay now, so that its later requests
   * are rejected and cannot create more ephemeral nodes.
   */
  #closeSession(zxid: Zxid, session: SessionId): TxnBody {
    const paths = this.#overlay.ephemeralsOf(session)
    for (const path of paths) noteRemoval(this.#overlay, zxid, path)
    this.#overlay.setSession(zxid, session, null)
    return { kind: 'closeSession', paths }
  }

  /** Runs `prepare`. If it rejects the request, rolls back the overlay and returns an error txn. */
  #guarded(prepare: (mark: number) => TxnBody): TxnBody {
    const mark = this.#overlay.mark
    try {
      return prepare(mark)
    } catch (error) {
      this.#overlay.rollBack(mark)
      if (!(error instanceof PrepareError)) throw error
      return refusal(error.code)
    }
  }
}

const refusal = (code: number): TxnBody => ({ kind: 'error', code, codes: [] })

function decoded(packet: Uint8Array): ReturnType<typeof decodeRequest> | null {
  try {
    return decodeRequest(packet)
  } catch (error) {
    if (error instanceof DecodeError) return null
    throw error
  }
}
