// The wire format of the file protocol between two browsers. A file is sent in pieces, and each
// piece is verified against its SHA-256 digest. A reply carries the `tag` of its request.
import { type ErrorCode, KeeperError } from '../base/errors.ts'
import { DecodeError, decode } from '../jute/reader.ts'
import { Writer } from '../jute/writer.ts'
import { isFileId } from './records.ts'
import { noRoom } from './store.ts'

/** What a browser must know of a file to fetch and check it. */
export interface FileKey {
  readonly id: string
  readonly size: number
  readonly digest: string
}

/**
 * A request from one browser to another. Transfers are pull-based: the receiver asks for each
 * piece, so that it never gets more than it can store.
 */
export type Request =
  /** Asks for the digests of the file's pieces. */
  | { readonly kind: 'list'; readonly id: string }
  | { readonly kind: 'piece'; readonly id: string; readonly index: number }
  /** Asks the peer to fetch this file and store it. The answer comes when the file is on disk. */
  | ({ readonly kind: 'keep' } & FileKey)

export type Message =
  | { readonly kind: 'ask'; readonly tag: number; readonly ask: Request }
  | { readonly kind: 'answer'; readonly tag: number; readonly bytes: Uint8Array<ArrayBuffer> }
  | { readonly kind: 'refusal'; readonly tag: number; readonly why: FileRefusal }
  /**
   * Sent during a `keep`, after each piece and every second. `bytes` counts what is stored so far.
   */
  | { readonly kind: 'progress'; readonly tag: number; readonly bytes: number }
  /** Sent during a `keep`, if a worker or reader in the receiving browser waits for the file. */
  | { readonly kind: 'wanted'; readonly tag: number }

/**
 * An error reply. With QuotaExceeded, `missing` is how many more bytes of space are needed, if
 * known. Otherwise it is 0.
 */
export interface FileRefusal {
  readonly code: ErrorCode
  readonly message: string
  readonly missing: number
}

/** A kind is encoded as its index in these lists. */
const REQUESTS = ['list', 'piece', 'keep'] as const
const MESSAGES = ['ask', 'answer', 'refusal', 'progress', 'wanted'] as const
/** The codes of a refusal. All others are sent as StorageFailed. */
const CODES = ['StorageFailed', 'NoNode', 'QuotaExceeded'] as const
const TEXT_MAX = 1000

export function encodeMessage(sent: Message): Uint8Array<ArrayBuffer> {
  // For an answer, allocate the exact length, so that the buffer never has to grow. Growing would
  // copy the piece.
  const length = sent.kind === 'answer' ? sent.bytes.length + 9 : 128
  const writer = new Writer(length).byte(MESSAGES.indexOf(sent.kind)).int(sent.tag)
  if (sent.kind === 'answer') return writer.buffer(sent.bytes).finish()
  if (sent.kind === 'wanted') return writer.finish()
  if (sent.kind === 'progress') return writer.long(sent.bytes).finish()
  if (sent.kind === 'refusal') {
    const { code, message, missing } = sent.why
    const number = Math.max(0, CODES.indexOf(code as never))
    return writer.byte(number).string(message.slice(0, TEXT_MAX)).long(missing).finish()
  }
  const { ask } = sent
  writer.byte(REQUESTS.indexOf(ask.kind)).string(ask.id)
  if (ask.kind === 'piece') writer.int(ask.index)
  else if (ask.kind === 'keep') writer.long(ask.size).string(ask.digest)
  return writer.finish()
}

/** Throws DecodeError unless the bytes are exactly one message. */
export const decodeMessage = (bytes: Uint8Array): Message =>
  decode(bytes, (reader): Message => {
    const kind = MESSAGES[reader.byte()]
    const tag = reader.int()
    switch (kind) {
      case 'answer':
        // A copy, because the buffer of the message is used again or released.
        return { kind, tag, bytes: reader.bytes().slice() }
      case 'progress':
        return { kind, tag, bytes: reader.long() }
      case 'wanted':
        return { kind, tag }
      case 'refusal': {
        const code = CODES[reader.byte()] ?? 'StorageFailed'
        return { kind, tag, why: { code, message: reader.text().slice(0, TEXT_MAX), missing: reader.long() } }
      }
      case 'ask': {
        const ask = REQUESTS[reader.byte()]
        const id = reader.text()
        if (!isFileId(id)) throw new DecodeError('no id of a file')
        if (ask === 'list') return { kind, tag, ask: { kind: ask, id } }
        if (ask === 'piece') return { kind, tag, ask: { kind: ask, id, index: reader.uint() } }
        if (ask === 'keep') return { kind, tag, ask: { kind: ask, id, size: reader.long(), digest: reader.text() } }
        throw new DecodeError('an unknown request for a file')
      }
      default:
        throw new DecodeError('an unknown message about files')
    }
  })

export function refusalOf(error: unknown): FileRefusal {
  if (!(error instanceof KeeperError)) return { code: 'StorageFailed', message: String(error), missing: 0 }
  const { missing = 0 } = (error.cause ?? {}) as { readonly missing?: number }
  return { code: error.code, message: error.message, missing }
}

/** Converts a peer's error reply to a KeeperError. `who` names the peer in the message. */
export const errorOf = (who: string, { code, message, missing }: FileRefusal): KeeperError =>
  code === 'QuotaExceeded' ? noRoom(missing, who) : new KeeperError(code, `${who}: ${message}`)
