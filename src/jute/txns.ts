import { EMPTY } from '../base/bytes.ts'
import { ERROR_CODES } from '../base/errors.ts'
import type { SessionId } from '../base/ids.ts'
import { LIMITS } from '../base/limits.ts'
import { bigLong, buffer, bytes, int, kinds, listOf, text } from './fields.ts'
import { DecodeError, decode, type Reader } from './reader.ts'
import { type AclRecord, aclCodec, type Codec, stringsCodec } from './records.ts'
import { Writer } from './writer.ts'

/**
 * A change of one znode. It has the result and not the operation, so that applying it needs no
 * decision. ZooKeeper: CreateTxn and others.
 */
export type TreeTxn =
  | {
      readonly kind: 'create'
      /** For a sequential node, with its number. */
      readonly path: string
      readonly data: Uint8Array | null
      readonly acl: readonly AclRecord[]
      /**
       * 0n for a persistent node, the session for an ephemeral one. For containers and TTL nodes
       * see tree/owner.ts.
       */
      readonly owner: bigint
      /** How many children were ever created in the parent, this one included. */
      readonly parentCreates: number
    }
  | { readonly kind: 'delete'; readonly path: string }
  /** `version`: the new one. */
  | { readonly kind: 'setData'; readonly path: string; readonly data: Uint8Array | null; readonly version: number }
  /** `version`: the new aversion. */
  | { readonly kind: 'setACL'; readonly path: string; readonly acl: readonly AclRecord[]; readonly version: number }
  /** Changes nothing; it keeps the place of its operation in a `multi`. */
  | { readonly kind: 'check' }

export type TxnBody =
  | TreeTxn
  | { readonly kind: 'multi'; readonly ops: readonly TreeTxn[] }
  /**
   * `timeout`: milliseconds. `numberingId`: the id of the client's request numbering (see
   * tree/replies.ts). 0: the client does not number its requests.
   */
  | {
      readonly kind: 'createSession'
      readonly timeout: number
      readonly password: Uint8Array
      readonly numberingId: number
    }
  /** From here on the session belongs to the connection `origin`. */
  | { readonly kind: 'moveSession'; readonly timeout: number; readonly numberingId: number }
  /**
   * `paths`: the session's ephemeral nodes when the txn was made; none in the log if they are too
   * long for it. All its ephemeral nodes are deleted, also those that are not listed.
   */
  | { readonly kind: 'closeSession'; readonly paths: readonly string[] }
  /**
   * A request that could not be carried out. `code`: a number of ERROR_CODES. `codes`: for a
   * `multi`, one such number for each operation.
   */
  | { readonly kind: 'error'; readonly code: number; readonly codes: readonly number[] }
  /**
   * The client has sent this request before. It gets the same reply, or ConnectionLoss if that is
   * forgotten meanwhile, and the request is not carried out again.
   */
  | { readonly kind: 'again' }

/** One record of the replicated log. */
export interface Txn {
  /**
   * The session that sent the request, or that is created, moved or closed. 0n: none, as when the
   * leader deletes an empty container.
   */
  readonly session: SessionId
  /** The request's xid. `repliesRead` says whether it is unique beyond its connection. */
  readonly cxid: number
  /**
   * Names the connection that sent the request: a random number below 2^48, drawn by its replica.
   * 0: there was none.
   */
  readonly origin: number
  /** The leader's wall clock, milliseconds. */
  readonly time: number
  /**
   * Null: `cxid` means nothing beyond its connection. Otherwise the client numbers its requests
   * over all its connections (see tree/replies.ts), and has read the replies up to the number
   * `repliesRead`.
   */
  readonly repliesRead: number | null
  readonly body: TxnBody
}

/**
 * The id of a request numbering. It is absent if there is none, and in logs that are older than it.
 */
const numberingId: Codec<number> = {
  write: (writer, id) => id !== 0 && writer.long(id),
  read: (reader) => (reader.remaining > 0 ? reader.long() : 0),
}

const paths: Codec<readonly string[]> = {
  // An empty list is enough, because each replica knows these nodes too. A txn that is too large
  // for any link would stop the ensemble.
  write: (writer, all) =>
    stringsCodec.write(writer, all.reduce((sum, path) => sum + path.length, 0) > LIMITS.packetBytesMax ? [] : all),
  read: stringsCodec.read,
}

const ops: Codec<readonly TreeTxn[]> = {
  write: (writer, txns) => writer.vector(txns, writeBody),
  read: (reader) =>
    reader.vector((from) => {
      const code = from.byte()
      if (code >= KINDS.indexOf('multi')) throw new DecodeError(`txn kind ${code} within a multi`)
      return readBody(from, code) as TreeTxn
    }),
}

/**
 * A kind's position here is its byte in the log, so new kinds must follow the others. Those before
 * `multi` may be in one.
 */
const BODIES = kinds<TxnBody>({
  create: { path: text, data: buffer, acl: aclCodec, owner: bigLong, parentCreates: int },
  delete: { path: text },
  setData: { path: text, data: buffer, version: int },
  setACL: { path: text, acl: aclCodec, version: int },
  check: {},
  multi: { ops },
  createSession: { timeout: int, password: bytes, numberingId },
  moveSession: { timeout: int, numberingId },
  closeSession: { paths },
  error: { code: int, codes: listOf(int, 4) },
  again: {},
})
const KINDS = Object.keys(BODIES) as TxnBody['kind'][]

function writeBody(writer: Writer, body: TxnBody): void {
  BODIES[body.kind].write(writer.byte(KINDS.indexOf(body.kind)), body)
}

function readBody(reader: Reader, code: number): TxnBody {
  const kind = KINDS[code]
  if (kind === undefined) throw new DecodeError(`txn kind ${code}`)
  return BODIES[kind].read(reader)
}

/** Marks a numbered request. The byte comes before the body, and `repliesRead` follows it. */
const NUMBERED = 0x80

function readNumbered(reader: Reader): Pick<Txn, 'repliesRead' | 'body'> {
  const code = reader.byte()
  if (code !== NUMBERED) return { repliesRead: null, body: readBody(reader, code) }
  return { repliesRead: reader.int(), body: readBody(reader, reader.byte()) }
}

/**
 * The bytes are to be copied for keeping: they are a view into `scratch`, or, if that is too short,
 * into a buffer that other packets may share.
 */
export function encodeTxn(txn: Txn, scratch = EMPTY): Uint8Array<ArrayBuffer> {
  const { body } = txn
  const capacity = 128 + ('data' in body && body.data !== null ? body.data.length + body.path.length : 0)
  const writer = new Writer(capacity > scratch.length ? capacity : scratch)
  writer.bigLong(txn.session).int(txn.cxid).long(txn.origin).long(txn.time)
  if (txn.repliesRead !== null) writer.byte(NUMBERED).int(txn.repliesRead)
  writeBody(writer, body)
  return writer.pack()
}

/** Throws DecodeError. Buffers are views into the input. */
export const decodeTxn = (bytes: Uint8Array): Txn =>
  decode(bytes, (reader) => {
    const session = reader.bigLong() as SessionId
    const cxid = reader.int()
    const origin = reader.long()
    const time = reader.long()
    const { repliesRead, body } = readNumbered(reader)
    return { session, cxid, origin, time, repliesRead, body }
  })

/**
 * Like `decodeTxn`, but never throws: bytes that are no txn count as one that changes nothing. So
 * what a faulty leader puts into the log does not stop those that read it.
 */
export function txnOf(bytes: Uint8Array): Txn {
  try {
    return decodeTxn(bytes)
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    const body: TxnBody = { kind: 'error', code: ERROR_CODES.MarshallingError, codes: [] }
    return { session: 0n as SessionId, cxid: 0, origin: 0, time: 0, repliesRead: null, body }
  }
}
