import type { SessionId } from '../base/ids.ts'
import { DecodeError, Reader } from '../jute/reader.ts'
import { Writer } from '../jute/writer.ts'
import { ENDED_MAX, STREAMS_MAX } from './limits.ts'

/** A replica's id, or a page's (see `nodeOf`). */
export type NodeId = number & { readonly __node: never }

/** Sessions are random, so the lower bits of one name its page. */
export const nodeOf = (session: SessionId): NodeId => (Number(BigInt.asUintN(53, session)) || 1) as NodeId

/** A channel that a page has open. `id`: never used twice by that page. */
export interface Stream {
  readonly id: number
  readonly channel: string
  /** The page has closed it. Its last messages are still in flight. */
  readonly ended: boolean
}

/**
 * What a node announces to all others about itself, each time that it changes. A node is the
 * replica of a page or gateway, which passes messages on, or a page that has channels open.
 */
export interface Announcement {
  readonly node: NodeId
  /** The node's incarnation, which increases with each restart. */
  readonly life: number
  readonly version: number
  /** The page's session; 0 for a replica. */
  readonly session: SessionId
  /** The nodes to which it has a link. */
  readonly links: readonly NodeId[]
  readonly streams: readonly Stream[]
  /** The node is a page that is hidden, so shared values for it may be delayed. */
  readonly hidden: boolean
}

/**
 * - `post`: a part of a message, `end`: the page has closed the channel. `number` counts those of
 *   one stream to all. Posts to one page (`target`) have their own.
 * - `share`: a shared value. `number` counts those of one stream. Only the newest matters, so a
 *   replica drops an older one that still waits.
 * - `check`: the last number so far, without a message. To all, it also has the number of the last
 *   shared value.
 * - `state`: answers `ask`, and greets a newcomer: the last numbers, and the shared value.
 * - `taken`: how many bytes of the posts to one page have arrived there, modulo 2^32.
 * - `sync`, `synced`: pages of the previous release exchange these before they switch to a direct
 *   link. Replicas forward them, and today's pages ignore them.
 */
export type Kind = 'post' | 'share' | 'end' | 'check' | 'state' | 'ask' | 'taken' | 'sync' | 'synced'
const KINDS: readonly Kind[] = ['post', 'share', 'end', 'check', 'state', 'ask', 'taken', 'sync', 'synced']

/** Which part of a message this is. Messages of other kinds than `post` are always whole. */
export type Part = 'whole' | 'first' | 'middle' | 'last'
const PARTS: readonly Part[] = ['whole', 'first', 'middle', 'last']

/** What a page sends to all that have the channel open, or to one (`to` is not 0). */
export interface Routed {
  readonly kind: Kind
  readonly from: NodeId
  readonly to: NodeId | 0
  /** The sender's stream. */
  readonly stream: number
  /** The receiver's; 0: all. */
  readonly target: number
  readonly number: number
  readonly part: Part
  readonly content: Uint8Array
}

const ANNOUNCEMENT = 1
const ROUTED = 2
const REFUSAL = 3
const HOPS_AT = 1
const KIND_AT = 2
const STREAM_AT = 19
const SHARE = KINDS.indexOf('share')

export const isAnnouncement = (bytes: Uint8Array): boolean => bytes[0] === ANNOUNCEMENT

/** Encodes the message that a page has no permission for this stream's channel. */
export const encodeRefusal = (stream: number): Uint8Array => new Writer().byte(REFUSAL).int(stream).finish()

/** The stream; null: this is another message. Throws DecodeError. */
export function decodeRefusal(bytes: Uint8Array): number | null {
  const reader = new Reader(bytes)
  return reader.byte() === REFUSAL ? reader.uint() : null
}

export function encodeAnnouncement(announcement: Announcement): Uint8Array {
  const { node, life, version, session, links, streams, hidden } = announcement
  const writer = new Writer().byte(ANNOUNCEMENT).long(node).long(life).int(version).bigLong(session)
  const id = (to: Writer, one: number): unknown => to.long(one)
  writer.vector(links, id).vector([], id)
  writer.vector(streams, (to, one) => to.int(one.id).string(one.channel).bool(one.ended))
  return writer.bool(hidden).finish()
}

/** `bytes`: see `isAnnouncement`. Throws DecodeError. Later builds may add fields at the end. */
export function decodeAnnouncement(bytes: Uint8Array): Announcement {
  const reader = new Reader(bytes.subarray(1))
  const node = reader.long() as NodeId
  const [life, version, session] = [reader.long(), reader.int(), reader.bigLong() as SessionId]
  const links = list(reader, () => reader.long() as NodeId)
  // Replicas of the previous release list their neighbours without channels here. A page has none.
  if (list(reader, () => reader.long()).length > 0 && session !== 0n) throw new DecodeError('a page has neighbours')
  const streams = list(reader, () => ({ id: reader.uint(), channel: reader.text(), ended: reader.bool() }))
  return { node, life, version, session, links, streams, hidden: reader.bool() }
}

function list<T>(reader: Reader, read: () => T): T[] {
  const length = reader.int()
  if (length < 0 || length > STREAMS_MAX * 2 + ENDED_MAX) throw new DecodeError(`a list of ${length}`)
  return Array.from({ length }, read)
}

export function encodeRouted({ kind, from, to, stream, target, number, part, content }: Routed): Uint8Array {
  const writer = new Writer(40 + content.length).byte(ROUTED).byte(0).byte(KINDS.indexOf(kind)).long(from).long(to)
  return writer.int(stream).int(target).int(number).byte(PARTS.indexOf(part)).raw(content).finish()
}

/** Throws DecodeError. `content` is a view into the bytes. */
export function decodeRouted(bytes: Uint8Array): Routed {
  const reader = new Reader(bytes)
  const type = reader.byte()
  reader.byte()
  const kind = KINDS[reader.byte()]
  const from = reader.long() as NodeId
  const to = reader.long() as NodeId | 0
  const [stream, target, number] = [reader.uint(), reader.uint(), reader.uint()]
  const part = PARTS[reader.byte()]
  if (type !== ROUTED || kind === undefined || part === undefined) throw new DecodeError('an unknown message')
  return { kind, from, to, stream, target, number, part, content: reader.raw(reader.remaining) }
}

/** The numbers of the posts to one page, before the shared value in a `state`. */
export interface Counts {
  /** The number of the last part. */
  readonly number: number
  /** The bytes of all parts, modulo 2^32. */
  readonly bytes: number
}

/** A shared value, and how many there were before it. */
export interface Shared {
  readonly version: number
  readonly content: Uint8Array
}

export const encodeState = ({ number, bytes }: Counts, { version, content }: Shared): Uint8Array =>
  new Writer(12 + content.length).int(number).int(bytes).int(version).raw(content).finish()

/** Throws DecodeError. */
export function decodeState(state: Uint8Array): Counts & { readonly shared: Shared } {
  const reader = new Reader(state)
  const [number, bytes, version] = [reader.uint(), reader.uint(), reader.uint()]
  return { number, bytes, shared: { version, content: reader.raw(reader.remaining) } }
}

export const encodeVersion = (version: number): Uint8Array => new Writer().int(version).finish()

/** Throws DecodeError. */
export const decodeVersion = (content: Uint8Array): number => new Reader(content).uint()

/** The stream whose shared value this encoded message has; null: it is another message. */
export const streamShown = (message: Uint8Array): number | null =>
  message[0] === ROUTED && message[KIND_AT] === SHARE ? new Reader(message.subarray(STREAM_AT)).uint() : null

/** How many replicas have passed it on. */
export const hopsOf = (routed: Uint8Array): number => routed[HOPS_AT] ?? 0

/**
 * What one more replica passes on: the same bytes, or a copy if they are a small part of a frame,
 * which would stay in memory with them.
 */
export function passedOn(routed: Uint8Array): Uint8Array {
  const own = routed.length * 2 < routed.buffer.byteLength ? routed.slice() : routed
  own[HOPS_AT] = hopsOf(routed) + 1
  return own
}
