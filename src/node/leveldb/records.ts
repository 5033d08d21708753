// The binary encodings of the records in the LevelDB of a *gateway*, a replica that runs in Node:
// its ids (`Identity`), its log's metadata, log records, and snapshot chunks.
import { crc32 } from 'node:zlib'
import { KeeperError } from '../../base/errors.ts'
import { type EnsembleId, isEnsembleId, isReplicaId, type ReplicaId } from '../../base/ids.ts'
import type { Zxid } from '../../base/zxid.ts'
import { DecodeError, decode, type Reader } from '../../jute/reader.ts'
import { Writer } from '../../jute/writer.ts'
import type { StateRecord } from '../../storage/schema.ts'
import type { PeerProgress } from '../../zab/durable-progress.ts'
import type { Entry } from '../../zab/entry.ts'
import { decodeEntries, encodeEntries, readOptionalEntry, readZxid, writeOptionalEntry } from '../../zab/entry-codec.ts'
import { storageFailed } from './store.ts'

/** The format version of the data directory. A directory with a newer one is left untouched. */
const FORMAT = 1

export interface Identity {
  readonly ensemble: EnsembleId
  readonly replica: ReplicaId
  /** A number that grows each time the replica opens its log, and fences off earlier writers. */
  readonly incarnation: number
}

export const encodeIdentity = ({ ensemble, replica, incarnation }: Identity): Uint8Array =>
  new Writer(64).int(FORMAT).string(ensemble).long(replica).int(incarnation).finish()

/** Throws UpdateNeeded for a newer format, and StorageFailed for a corrupt record. */
export function decodeIdentity(bytes: Uint8Array): Identity {
  const identity = readRecord('identity', bytes, (from) =>
    decode(from, (reader) => {
      const format = reader.int()
      if (format > FORMAT) {
        throw new KeeperError('UpdateNeeded', `the data directory has format ${format}, this program knows ${FORMAT}`)
      }
      return { ensemble: reader.text(), replica: reader.long(), incarnation: reader.int() }
    }),
  )
  const { ensemble, replica, incarnation } = identity
  if (!isEnsembleId(ensemble) || !isReplicaId(replica)) throw storageFailed('the identity record is garbled')
  return { ensemble, replica, incarnation }
}

/**
 * Encodes the log's metadata. `base` is the snapshot's zxid, `baseConfig` the configuration in
 * force at that zxid, and `logFrom` the zxid after which the log records begin. `memory` has the
 * epochs and zxids that other voters have reported as durable. `demoted` means that this replica
 * may have lost acknowledged writes, and must not vote until a leader allows it again.
 */
export function encodeState(state: StateRecord): Uint8Array {
  const writer = new Writer(128).int(state.acceptedEpoch).int(state.currentEpoch)
  writer.long(state.committed).long(state.base).long(state.logFrom)
  writer.long(state.snapshotSerial).int(state.snapshotChunks)
  writeOptionalEntry(writer, state.baseConfig)
  writer.bool(state.demoted).vector(state.memory, (to, one) => {
    to.long(one.id).int(one.acceptedEpoch).int(one.currentEpoch).long(one.zxid)
  })
  return writer.finish()
}

export const decodeState = (bytes: Uint8Array): StateRecord =>
  readRecord('state', bytes, (from) =>
    decode(from, (reader) => ({
      acceptedEpoch: reader.int(),
      currentEpoch: reader.int(),
      committed: readZxid(reader),
      base: readZxid(reader),
      logFrom: readZxid(reader),
      snapshotSerial: reader.long(),
      snapshotChunks: reader.int(),
      baseConfig: readOptionalEntry(reader),
      // Only a browser's log has a separate journal.
      journal: 0,
      // STORED(0.1): A record of an early build ends here, without these fields.
      ...(reader.remaining === 0
        ? { demoted: false, memory: [] }
        : { demoted: reader.bool(), memory: readMemory(reader) }),
    })),
  )

/**
 * Encodes the *lineage*: which epochs each replica has led (`led`). It belongs to the state's
 * `memory`, but is stored in a record of its own.
 */
export function encodeLineage({ currentEpoch, memory }: StateRecord): Uint8Array {
  const leaders = memory.filter(({ led = [] }) => led.length > 0)
  return new Writer(256)
    .int(currentEpoch)
    .vector(leaders, (to, { id, led = [] }) => to.long(id).vector(led, (into, one) => into.long(one)))
    .finish()
}

/**
 * Merges the stored lineage into the state.
 *
 * STORED(0.2): The lineage is missing, or is stale because it was written in another epoch. These
 * releases use a log without updating it.
 */
export function withLineage(state: StateRecord, bytes: Uint8Array | undefined): StateRecord {
  if (bytes === undefined) return state
  const { epoch, leaders } = readRecord('lineage', bytes, (from) =>
    decode(from, (reader) => ({
      epoch: reader.int(),
      // The numbers 8 and 12 are the minimum sizes of an element, in bytes, for checking the
      // counts.
      leaders: reader.vector((one) => ({ id: one.long() as ReplicaId, led: one.vector((x) => x.long(), 8) }), 12),
    })),
  )
  if (epoch !== state.currentEpoch) return state
  const led = new Map(leaders.map((one) => [one.id, one.led]))
  return {
    ...state,
    memory: state.memory.map((one) => (led.has(one.id) ? { ...one, led: led.get(one.id) ?? [] } : one)),
  }
}

const readMemory = (reader: Reader): PeerProgress[] =>
  reader.vector(
    (from) => ({
      id: from.long() as ReplicaId,
      acceptedEpoch: from.int(),
      currentEpoch: from.int(),
      zxid: readZxid(from),
    }),
    24,
  )

/**
 * Encodes a log record: the zxid up to which entries are known to be committed (a lower bound), a
 * checksum, and consecutive entries.
 */
export function encodeLogRecord(entries: readonly Entry[], committed: Zxid): Uint8Array {
  const bytes = encodeEntries(entries)
  return new Writer(12 + bytes.length)
    .long(committed)
    .int(crc32(bytes) | 0)
    .raw(bytes)
    .finish()
}

export interface LogRecord {
  readonly committed: Zxid
  readonly entries: readonly Entry[]
}

/** Throws StorageFailed if the record is corrupt. */
export const decodeLogRecord = (key: string, bytes: Uint8Array): LogRecord =>
  readRecord(key, bytes, (from) =>
    decode(from, (reader) => {
      const committed = readZxid(reader)
      const sum = reader.int()
      const batch = reader.raw(reader.remaining)
      if ((crc32(batch) | 0) !== sum) throw new DecodeError('wrong checksum')
      return { committed, entries: decodeEntries(batch) }
    }),
  )

/** Decodes a record with `read`, and turns a DecodeError into StorageFailed. */
function readRecord<T>(name: string, bytes: Uint8Array, read: (bytes: Uint8Array) => T): T {
  try {
    // LevelDB returns Buffers. Callers rely on `slice` making a copy, which `Buffer.slice` does
    // not.
    return read(new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length))
  } catch (error) {
    if (error instanceof DecodeError) throw storageFailed(`the record ${name} is garbled: ${error.message}`, error)
    throw error
  }
}

/** Encodes a snapshot chunk: a checksum, followed by the bytes. */
export const encodeChunk = (bytes: Uint8Array): Uint8Array =>
  new Writer(4 + bytes.length)
    .int(crc32(bytes) | 0)
    .raw(bytes)
    .finish()

export const decodeChunk = (key: string, bytes: Uint8Array): Uint8Array =>
  readRecord(key, bytes, (from) =>
    decode(from, (reader) => {
      const sum = reader.int()
      const chunk = reader.raw(reader.remaining)
      if ((crc32(chunk) | 0) !== sum) throw new DecodeError('wrong checksum')
      return chunk
    }),
  )
