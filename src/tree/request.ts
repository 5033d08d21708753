import type { SessionId } from '../base/ids.ts'
import type { Zxid } from '../base/zxid.ts'
import { DecodeError, decode, type Reader } from '../jute/reader.ts'
import { Writer } from '../jute/writer.ts'
import type { Identity } from './acl.ts'

/** A request that a replica sends to the leader, with everything needed to turn it into a txn. */
export type LeaderRequest =
  /**
   * A client's request in ZooKeeper's wire format. `packet` holds the xid, the opcode and the
   * arguments. `identities` are those that the client has authenticated, for ACL checks.
   */
  | {
      readonly kind: 'client'
      readonly session: SessionId
      /** The random id of the connection that sent the request, for routing the reply. */
      readonly origin: number
      readonly identities: readonly Identity[]
      readonly packet: Uint8Array
      /**
       * The client has read the replies up to this request number, so the replicas can drop the
       * copies that they store for resent requests (replies.ts). Null if the client does not resend
       * requests, as with ZooKeeper's own clients.
       */
      readonly repliesRead: number | null
    }
  /** Creates a session. The client's replica has generated the id and the password. */
  | {
      readonly kind: 'createSession'
      readonly session: SessionId
      readonly origin: number
      readonly timeout: number
      readonly password: Uint8Array
      /**
       * Identifies the client's sequence of request numbers, by which resent writes are recognized
       * (replies.ts). 0 if the client does not resend requests.
       */
      readonly numberingId: number
    }
  /**
   * A client has reconnected, perhaps to another replica. From here on the session belongs to the
   * connection `origin`. An `origin` of 0 means that the session is about to end, and belongs to no
   * connection.
   */
  | {
      readonly kind: 'moveSession'
      readonly session: SessionId
      readonly origin: number
      readonly timeout: number
      readonly password: Uint8Array
      readonly numberingId: number
    }
  /**
   * Ends a session because it has expired, its page is gone or has opened a new session, or its
   * client closes it.
   */
  | { readonly kind: 'endSession'; readonly session: SessionId }
  /**
   * Deletes an empty container or an expired TTL node, but only if it still has the `czxid` and
   * `mzxid` with which the leader found it.
   */
  | { readonly kind: 'reap'; readonly path: string; readonly czxid: Zxid; readonly mzxid: Zxid }

/**
 * A kind's index here is the request's first byte. Replicas of other versions read it, so new kinds
 * must be appended.
 */
const KINDS = ['client', 'createSession', 'moveSession', 'endSession', 'reap'] as const

export function encodeLeaderRequest(request: LeaderRequest): Uint8Array<ArrayBuffer> {
  const writer = new Writer(64 + (request.kind === 'client' ? request.packet.length : 0))
  writer.byte(KINDS.indexOf(request.kind))
  switch (request.kind) {
    case 'client':
      writer.bigLong(request.session).long(request.origin)
      writer.vector(request.identities, (to, { scheme, id }) => to.string(scheme).string(id))
      writer.buffer(request.packet)
      if (request.repliesRead !== null) writer.int(request.repliesRead)
      break
    case 'createSession':
    case 'moveSession':
      writer.bigLong(request.session).long(request.origin).int(request.timeout).buffer(request.password)
      if (request.numberingId !== 0) writer.long(request.numberingId)
      break
    case 'endSession':
      writer.bigLong(request.session)
      break
    case 'reap':
      writer.string(request.path).long(request.czxid).long(request.mzxid)
      break
  }
  return writer.pack()
}

/** Decodes the output of `encodeLeaderRequest`. Throws DecodeError if the bytes are malformed. */
export const decodeLeaderRequest = (bytes: Uint8Array): LeaderRequest => decode(bytes, readLeaderRequest)

function readLeaderRequest(reader: Reader): LeaderRequest {
  const code = reader.byte()
  const kind = KINDS[code]
  const session = (): SessionId => reader.bigLong() as SessionId
  switch (kind) {
    case 'client':
      return {
        kind,
        session: session(),
        origin: reader.long(),
        identities: reader.vector((from) => ({ scheme: from.text(), id: from.text() }), 8),
        packet: reader.bytes(),
        repliesRead: reader.remaining > 0 ? reader.int() : null,
      }
    case 'createSession':
    case 'moveSession':
      return {
        kind,
        session: session(),
        origin: reader.long(),
        timeout: reader.int(),
        password: reader.bytes(),
        numberingId: reader.remaining > 0 ? reader.long() : 0,
      }
    case 'endSession':
      return { kind, session: session() }
    case 'reap':
      return { kind, path: reader.text(), czxid: reader.long() as Zxid, mzxid: reader.long() as Zxid }
    default:
      throw new DecodeError(`request kind ${code}`)
  }
}
