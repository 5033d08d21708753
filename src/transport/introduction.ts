import { isReplicaId, type ReplicaId } from '../base/ids.ts'
import { DecodeError, Reader } from '../jute/reader.ts'
import { Writer } from '../jute/writer.ts'

/**
 * A signaling message that travels over existing links between replicas, so that members can
 * connect to each other without a signaling server. It is sent directly or forwarded by one member.
 * The replicas that carry it do not interpret the text.
 */
export interface Introduction {
  readonly from: ReplicaId
  /**
   * The replica that the message is meant for. Null means the replica that receives it and, if
   * `forward` is set, also all members to which that replica has a link.
   */
  readonly to: ReplicaId | null
  /** True if the receiver should forward the message. It is forwarded at most once. */
  readonly forward: boolean
  readonly text: string
}

/** The type byte of an introduction. The types of Zab's messages count up from 1 (see codec.ts). */
const TYPE = 128
/** The maximum length of the text, in UTF-16 code units. */
export const INTRODUCTION_LENGTH_MAX = 64 * 1024

export const isIntroduction = (message: Uint8Array): boolean => message[0] === TYPE

export const encodeIntroduction = ({ from, to, forward, text }: Introduction): Uint8Array<ArrayBuffer> =>
  new Writer(64 + text.length)
    .byte(TYPE)
    .long(from)
    .long(to ?? 0)
    .bool(forward)
    .string(text)
    .pack()

/** Decodes an introduction. Throws DecodeError if it is invalid. */
export function decodeIntroduction(message: Uint8Array): Introduction {
  if (message.length > 3 * INTRODUCTION_LENGTH_MAX) throw new DecodeError(`introduction of ${message.length} bytes`)
  const reader = new Reader(message)
  if (reader.byte() !== TYPE) throw new DecodeError('no introduction')
  const from = reader.long()
  if (!isReplicaId(from)) throw new DecodeError(`${from} is no replica id`)
  const to = reader.long()
  if (to !== 0 && !isReplicaId(to)) throw new DecodeError(`${to} is no replica id`)
  const forward = reader.bool()
  const text = reader.text()
  if (text.length > INTRODUCTION_LENGTH_MAX) throw new DecodeError(`introduction of ${text.length}`)
  reader.end()
  return { from, to: to === 0 ? null : (to as ReplicaId), forward, text }
}
