import { ERROR_CODES } from '../base/errors.ts'
import { LIMITS } from '../base/limits.ts'
import type { Zxid } from '../base/zxid.ts'
import type { MultiOp, MultiResult } from '../jute/multi.ts'
import { encodeError, encodeReply, type Request } from '../jute/protocol.ts'
import type { ResponseKind, Responses } from '../jute/responses.ts'
import type { Outcome, Reply } from '../tree/replies.ts'

type AnswerOf<K extends ResponseKind> = { [P in K]: { readonly kind: P; readonly response: Responses[P] } }[K]

/** The answer to one request: the response of its kind, or a number of ERROR_CODES. */
export type Answer = AnswerOf<ResponseKind> | { readonly kind: 'error'; readonly code: number }

export const failed = (code: keyof typeof ERROR_CODES): Answer => ({ kind: 'error', code: ERROR_CODES[code] })
/** Builds a successful answer whose response has no fields. */
export const nothing = <
  K extends 'ping' | 'auth' | 'delete' | 'closeSession' | 'setWatches' | 'addWatch' | 'removeWatches' | 'resumeWatches',
>(
  kind: K,
): Answer => ({ kind, response: {} }) as Answer

/**
 * Encodes a reply packet. `zxid` identifies the state that the answer reflects. An answer above
 * LIMITS.messageBytesMax is replaced by the error ThrottledOp, because the client accepts no larger
 * packet.
 */
export const encodeAnswer = (xid: number, zxid: Zxid, answer: Answer): Uint8Array<ArrayBuffer> =>
  answer.kind === 'error' ? encodeError({ xid, zxid, err: answer.code }) : encodeRecord(xid, zxid, answer)

function encodeRecord<K extends ResponseKind>(xid: number, zxid: Zxid, answer: AnswerOf<K>): Uint8Array<ArrayBuffer> {
  const reply = encodeReply({ xid, zxid, err: 0 }, answer.kind, answer.response)
  return reply.length <= LIMITS.messageBytesMax ? reply : encodeError({ xid, zxid, err: ERROR_CODES.ThrottledOp })
}

const WRITES: ReadonlySet<Request['kind']> = new Set([
  ...(['create', 'create2', 'createContainer', 'createTTL', 'delete', 'setData', 'setACL'] as const),
  ...(['multi', 'closeSession'] as const),
])

/** True if the request goes to the leader and becomes a txn. */
export const isWrite = ({ kind }: Request): boolean => WRITES.has(kind)

/** What the answer to a write depends on: its kind or, for a `multi`, those of its operations. */
export type AskedWrite = Request['kind'] | readonly MultiOp['kind'][]

/** Extracts from a write request what its answer depends on. */
export const askedBy = (request: Request): AskedWrite =>
  request.kind === 'multi' ? request.ops.map(({ kind }) => kind) : request.kind

/** Builds the answer to a write from the result of applying its txn. */
export function writeAnswer(asked: AskedWrite, applied: Reply): Answer {
  if (typeof asked !== 'string') {
    // If the multi was rejected as a whole, for example because the session has ended, the error is
    // in the packet's header. If one operation failed, it is in that operation's result.
    if (applied.error !== 0 && applied.outcomes.length === 0) return { kind: 'error', code: applied.error }
    return { kind: 'multi', response: { results: applied.outcomes.map((each, at) => result(asked[at], each)) } }
  }
  if (applied.error !== 0) return { kind: 'error', code: applied.error }
  const outcome = applied.outcomes[0]
  switch (asked) {
    case 'create':
      if (outcome?.kind === 'create') return { kind: 'create', response: { path: outcome.path } }
      break
    case 'create2':
    case 'createContainer':
    case 'createTTL':
      if (outcome?.kind === 'create') {
        return { kind: asked, response: { path: outcome.path, stat: outcome.stat } }
      }
      break
    case 'setData':
    case 'setACL':
      if (outcome?.kind === 'stat') return { kind: asked, response: { stat: outcome.stat } }
      break
    case 'delete':
    case 'closeSession':
      return nothing(asked)
    default:
      break
  }
  return failed('RuntimeInconsistency')
}

/** Converts the outcome of one operation of a `multi` to the result that its kind expects. */
function result(op: MultiOp['kind'] | undefined, outcome: Outcome): MultiResult {
  switch (outcome.kind) {
    case 'create':
      return op === 'create'
        ? { kind: 'create', path: outcome.path }
        : { kind: 'create2', path: outcome.path, stat: outcome.stat }
    case 'stat':
      return { kind: 'setData', stat: outcome.stat }
    case 'done':
      return op === 'check' || op === 'checkZxid' ? { kind: 'check' } : { kind: 'delete' }
    case 'error':
      return { kind: 'error', err: outcome.code }
  }
}
