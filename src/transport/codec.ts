// The binary encoding of the Zab messages that replicas exchange. A message is a version byte, a
// type byte, and its fields in jute, ZooKeeper's serialization format.
import { isReplicaId, type ReplicaId } from '../base/ids.ts'
import { LIMITS } from '../base/limits.ts'
import { EPOCH_MAX, type Zxid } from '../base/zxid.ts'
import { bool, byte, bytes, type Fields, int, listOf, long, record } from '../jute/fields.ts'
import { DecodeError, Reader } from '../jute/reader.ts'
import type { Codec } from '../jute/records.ts'
import { Writer } from '../jute/writer.ts'
import type { Entry } from '../zab/entry.ts'
import {
  entriesLength,
  readEntries,
  readOptionalEntry,
  readZxid,
  writeEntries,
  writeOptionalEntry,
} from '../zab/entry-codec.ts'
import { type EpochStart, LINEAGE_MAX, type Lineage } from '../zab/lineage.ts'
import type { Message } from '../zab/messages.ts'

/**
 * The version byte of most messages. A message's version byte is not the sender's protocol version,
 * but the version in which the layout of that message last changed.
 */
export const BASE_LAYOUT = 1
/**
 * The range of peer protocol versions that this release supports. The minimum is that of release
 * 0.3, so the handshake refuses older tabs and gateways.
 */
export const PEER_VERSION_MIN = 4
export const PEER_VERSION_MAX = 4

/** The maximum length of a human-readable reason, in characters. */
export const REASON_LENGTH_MAX = 1000

const DIGEST_LENGTH_MAX = 64

type Kind = Message['kind']
type Optional<M> = { [K in keyof M]-?: undefined extends M[K] ? K : never }[keyof M]

interface Format<M extends Message> {
  /** The second byte of the message. The number of a removed message is never reused. */
  readonly type: number
  /** The version in which `fields` got their layout. Default: BASE_LAYOUT. */
  readonly since?: number
  readonly fields: Fields<Omit<M, 'kind' | Optional<M>>>
  /**
   * Optional fields that later protocol versions appended, by version. The encoder finds the
   * highest version whose first field is set in the message. It writes that version's fields, and
   * those of all earlier versions.
   */
  readonly added?: { readonly [Version in 2 | 3 | 4]?: Partial<Fields<Required<Pick<M, Optional<M>>>>> }
}

const zxid: Codec<Zxid> = { write: long.write, read: readZxid }
const entries: Codec<readonly Entry[]> = { write: writeEntries, read: readEntries }
const optionalEntry: Codec<Entry | null> = { write: writeOptionalEntry, read: readOptionalEntry }

/** Encodes one of `words` as its index, in one byte. */
const oneOf = <T extends string>(words: readonly T[], what: string): Codec<T> => ({
  write: (writer, word) => writer.byte(words.indexOf(word)),
  read: (reader) => {
    const index = reader.byte()
    const word = words[index]
    if (word === undefined) throw new DecodeError(`${what} ${index}`)
    return word
  },
})

/** A string of limited length. Writing truncates a longer one, and reading rejects it. */
const textOf = (lengthMax: number, what: string): Codec<string> => ({
  write: (writer, text) => writer.string(text.slice(0, lengthMax)),
  read: (reader) => {
    const text = reader.text()
    if (text.length > lengthMax) throw new DecodeError(`${what} of ${text.length}`)
    return text
  },
})

const replica: Codec<ReplicaId> = {
  write: long.write,
  read: (reader) => {
    const value = reader.long()
    if (!isReplicaId(value)) throw new DecodeError(`${value} is no replica id`)
    return value
  },
}

const epochFrom = (min: number): Codec<number> => ({
  write: int.write,
  read: (reader) => {
    const value = reader.int()
    if (value < min || value > EPOCH_MAX) throw new DecodeError(`epoch ${value}`)
    return value
  },
})
const epoch = epochFrom(0)

/** The last zxid of each epoch in a log, in ascending order. */
const epochEnds: Codec<readonly Zxid[]> = {
  write: listOf(zxid, 8).write,
  read: (reader) => {
    const ends = reader.vector(readZxid, 8)
    for (let i = 1; i < ends.length; i++) {
      if ((ends[i] as Zxid) < (ends[i - 1] as Zxid)) throw new DecodeError('ends of epochs descend')
    }
    return ends
  },
}

/** Null is written as 0. */
const zxidOrNull: Codec<Zxid | null> = {
  write: (writer, value) => writer.long(value ?? 0),
  read: (reader) => readZxid(reader) || null,
}
const epochStart = record<EpochStart>({ epoch, leader: replica, incarnation: int, after: zxidOrNull })

/**
 * The *lineage* of a log: for each of its latest epochs, which leader began it and after which
 * zxid. `incarnation` identifies the run of that leader's process. Replicas compare lineages to
 * tell apart logs that have the same zxids, for example after a restore from a backup.
 */
const lineage: Codec<Lineage> = {
  write: (writer, starts) => writer.vector(starts, epochStart.write),
  read: (reader) => {
    const starts = reader.vector(epochStart.read, 4 + 8 + 4 + 8)
    if (starts.length > LINEAGE_MAX) throw new DecodeError(`a lineage of ${starts.length}`)
    for (let i = 1; i < starts.length; i++) {
      if ((starts[i] as EpochStart).epoch <= (starts[i - 1] as EpochStart).epoch)
        throw new DecodeError('a lineage does not ascend')
    }
    return starts
  },
}

const state = oneOf(['looking', 'following', 'leading', 'observing'], 'state')
const mode = oneOf(['diff', 'trunc', 'snap'], 'sync mode')
const reason = textOf(REASON_LENGTH_MAX, 'reason')
const digest = textOf(DIGEST_LENGTH_MAX, 'digest')
/**
 * Identifies one attempt of a follower or observer to follow a leader, so that messages of earlier
 * attempts can be dropped.
 */
const nonce = long
const replicas = listOf(replica, 8)

/**
 * The wire layout of each message. Fields are written in the order given here. Their meaning does
 * not matter to this file, and is documented in zab/messages.ts. The messages up to `syncReply` are
 * those of Zab's election, synchronization and broadcast, plus `candidate`, which prepares an
 * observer to vote.
 */
const FORMATS: { readonly [K in Kind]: Format<Extract<Message, { kind: K }>> } = {
  notification: {
    type: 1,
    fields: { state, round: long, leader: replica, epoch, zxid, established: bool, accepted: epoch, room: bool },
    added: { 4: { voters: int } },
  },
  followerInfo: {
    type: 2,
    fields: { nonce, acceptedEpoch: epoch, snapshotWanted: bool, demoted: bool, insists: bool },
  },
  leaderInfo: { type: 3, fields: { nonce, epoch, leader: replica }, added: { 4: { level: byte } } },
  ackEpoch: { type: 4, fields: { nonce, currentEpoch: epochFrom(-1), lastZxid: zxid, epochEnds } },
  sync: {
    type: 5,
    since: 4,
    fields: { nonce, mode, from: zxid, voting: bool, config: optionalEntry, history: record({ lineage, last: zxid }) },
  },
  snapshotChunk: { type: 6, fields: { nonce, last: bool, bytes } },
  newLeader: { type: 7, fields: { nonce, epoch, last: zxid } },
  ackNewLeader: { type: 8, fields: { nonce, epoch, zxid } },
  upToDate: { type: 9, fields: { nonce, committed: zxid } },
  candidate: { type: 10, fields: { nonce } },
  proposal: { type: 11, fields: { nonce, entries } },
  ack: { type: 12, fields: { nonce, zxid } },
  commit: { type: 13, fields: { nonce, zxid }, added: { 4: { early: bool } } },
  inform: { type: 14, fields: { nonce, entries } },
  ping: {
    type: 15,
    fields: { nonce, token: long, committed: zxid, wanted: bool },
    added: { 2: { named: replicas } },
  },
  pong: {
    type: 16,
    since: 3,
    fields: { nonce, token: long, touched: bytes, hidden: bool, alone: bool, leaves: bool },
  },
  request: { type: 17, fields: { nonce, requests: listOf(bytes, 4) } },
  syncRequest: { type: 18, fields: { nonce, tag: long } },
  syncReply: { type: 19, fields: { nonce, tag: long, zxid } },
  // The leader steps down in favor of `to`.
  handOver: { type: 20, fields: { nonce }, added: { 2: { to: replica } } },
  refuse: { type: 21, fields: { nonce, reason } },
  // Tells a voter that it has lost data that it once had on disk. It then stops voting until it is
  // readmitted.
  regressed: {
    type: 22,
    fields: { acceptedEpoch: epoch, currentEpoch: epoch, zxid },
    added: { 4: { standsIn: bool } },
  },
  readmit: { type: 23, fields: { nonce } },
  readmitted: { type: 24, fields: { nonce } },
  // Tells an observer to follow one of the replicas in `to` instead.
  redirect: { type: 25, fields: { nonce, leader: replica, to: replicas } },
  // Replicas compare hashes of their trees, to detect one that has diverged.
  digest: { type: 26, fields: { nonce, zxid, digest } },
  diverged: { type: 27, fields: { nonce, zxid, digest } },
  quarantine: { type: 28, fields: { nonce } },
}

/**
 * The fields that one protocol version adds to a message. `first` is the name of the first field.
 */
interface Part {
  readonly version: number
  readonly first: string
  readonly codec: Codec<object>
}

/** FORMATS compiled into codecs, indexed both by kind (to encode) and by type byte (to decode). */
const PARTS = new Map<Kind | number, { readonly kind: Kind; readonly type: number; readonly parts: readonly Part[] }>()
for (const [name, { type, since = BASE_LAYOUT, fields, added }] of Object.entries(FORMATS)) {
  const kind = name as Kind
  const parts = Object.entries({ [since]: fields, ...added }).map(([version, part]) => ({
    version: Number(version),
    first: Object.keys(part)[0] as string,
    codec: record(part as Fields<object>),
  }))
  PARTS.set(kind, { kind, type, parts }).set(type, { kind, type, parts })
}

/**
 * The size of the version, type and nonce at the start of a batch, which is a message with a list
 * of log entries or requests.
 */
const HEAD_BYTES = 2 + 8

/**
 * Returns the Writer's initial capacity or buffer. A batch gets its own buffer of the exact length,
 * which the link can free once it is sent.
 */
function roomFor(message: Message): number | Uint8Array<ArrayBuffer> {
  switch (message.kind) {
    case 'proposal':
    case 'inform':
      return new Uint8Array(HEAD_BYTES + entriesLength(message.entries))
    case 'request':
      return new Uint8Array(message.requests.reduce((sum, request) => sum + 4 + request.length, HEAD_BYTES + 4))
    case 'snapshotChunk':
      return 32 + message.bytes.length
    default:
      return 64
  }
}

function formatOf(message: Kind | number) {
  const format = PARTS.get(message)
  if (format === undefined) throw new DecodeError(`unknown message type ${message}`)
  return format
}

/** Encodes one message: version byte, type byte, jute fields. */
export function encodeMessage(message: Message): Uint8Array<ArrayBuffer> {
  const { type, parts } = formatOf(message.kind)
  // `last` is the newest version whose fields this message has.
  const last = parts.findLast(({ first }) => Reflect.get(message, first) !== undefined)?.version ?? BASE_LAYOUT
  const writer = new Writer(roomFor(message)).byte(last).byte(type)
  for (const { version, codec } of parts) if (version <= last) codec.write(writer, message)
  return writer.pack()
}

const isVersion = (byte = 0): boolean => byte >= BASE_LAYOUT && byte <= PEER_VERSION_MAX

/** True if the encoded message is a ping or a pong. */
export const isHeartbeat = (message: Uint8Array): boolean =>
  isVersion(message[0]) && (message[1] === FORMATS.ping.type || message[1] === FORMATS.pong.type)

/**
 * Decodes one message. Throws DecodeError unless `bytes` is exactly one valid message. Byte fields
 * of the result are views into `bytes`.
 */
export function decodeMessage(bytes: Uint8Array): Message {
  if (bytes.length > LIMITS.messageBytesMax) throw new DecodeError(`message of ${bytes.length} bytes`)
  const reader = new Reader(bytes)
  const version = reader.byte()
  if (!isVersion(version)) throw new DecodeError(`message version ${version}`)
  const type = reader.byte()
  const { kind, parts } = formatOf(type)
  if (version < (parts[0]?.version ?? 0) || version > (parts.at(-1)?.version ?? 0))
    throw new DecodeError(`unknown message type ${type} of version ${version}`)
  const message = { kind }
  for (const part of parts) if (part.version <= version) Object.assign(message, part.codec.read(reader))
  reader.end()
  return message as Message
}
