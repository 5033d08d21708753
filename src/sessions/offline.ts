import { ERROR_CODES } from '../base/errors.ts'
import { isPlainRead } from '../jute/plain-reads.ts'
import { decodeRequest } from '../jute/protocol.ts'
import type { State } from '../tree/state.ts'
import { type Answer, encodeAnswer } from './answers.ts'
import { ServerEnd } from './connection.ts'
import { answerRead } from './reads.ts'
import { WatchIndex } from './watches.ts'

/** A connection without identities: it may read what every client may read. */
const ANONYMOUS = new ServerEnd(0, { from: 'page', address: '' })
const NO_WATCHES = new WatchIndex()

/**
 * Answers a read for a client without a session, from the local state. Returns null if the request
 * needs a session: it is not a plain read (see `isPlainRead`), or it fails with an error other than
 * NoNode, usually because the ACL does not let everyone read the znode. Throws DecodeError for a
 * malformed packet. ZooKeeper: ReadOnlyRequestProcessor.
 */
export function answerOffline(state: State, packet: Uint8Array): Uint8Array<ArrayBuffer> | null {
  const { xid, request } = decodeRequest(packet)
  if (!isPlainRead(request)) return null
  const answer = answerRead(state, NO_WATCHES, ANONYMOUS, request)
  return needsSession(answer) ? null : encodeAnswer(xid, state.applied, answer)
}

function needsSession(answer: Answer): boolean {
  if (answer.kind === 'error') return answer.code !== ERROR_CODES.NoNode
  if (answer.kind !== 'multiRead') return false
  return answer.response.results.some((result) => result.kind === 'error' && result.err !== ERROR_CODES.NoNode)
}
