import { concat, fromBase64, owned, toBase64 } from '../../base/bytes.ts'
import { type EnsembleId, isEnsembleId, isReplicaId, type ReplicaId } from '../../base/ids.ts'
import { LIMITS } from '../../base/limits.ts'
import { follows, type Zxid } from '../../base/zxid.ts'
import { DecodeError, decode } from '../../jute/reader.ts'
import { Writer } from '../../jute/writer.ts'
import { type Entry, entryBytes } from '../../zab/entry.ts'
import { decodeEntries, encodeEntries, readOptionalEntry, writeOptionalEntry } from '../../zab/entry-codec.ts'
import { entriesBetween, type History } from '../../zab/history.ts'
import { cutLineage, type EpochStart, type Lineage, withEpoch } from '../../zab/lineage.ts'
import { decodeConfig, votersOf } from '../../zab/membership.ts'

/** Where a kept log ends. */
export interface ServerLogEnd {
  readonly ensemble: EnsembleId
  /** The epoch in which the last record was written, and its beginning (null: not known). */
  readonly epoch: number
  readonly led: EpochStart | null
  /** The epochs of the log that have begun since the record before. Left out in a snapshot. */
  readonly begun?: Lineage
  readonly last: Zxid
  /**
   * The entries of this record follow this zxid, and what the log had after it is cut off. Left
   * out: they follow the record before.
   */
  readonly after?: Zxid
  /** Left out: no witness has written this. */
  readonly witness?: StoredWitness
}

/** What a witness must not forget, apart from its log (see witness.ts). */
export interface StoredWitness {
  readonly replica: ReplicaId
  readonly accepted: number
  /** What it knows to be committed; more may be. */
  readonly committed: Zxid
  /** The last configuration record of its log: its zxid, and its content in base64. */
  readonly config: readonly [Zxid, string] | null
  readonly demoted: boolean
}

/**
 * A part of the log that a signaling server keeps: a snapshot, or entries that follow the record
 * before. The page seals it, and does not read it.
 */
export interface ServerLogRecord {
  readonly snapshot: boolean
  /** A `ServerLogEnd`, as JSON. */
  readonly end: string
  /** It would replace what the leader's log lacks (see ReplicaService.setRecordsAside). */
  readonly replaces?: boolean
  readonly content: readonly Uint8Array[]
}

/** The log that a server keeps, as its records give it. */
export interface ServerLogHistory {
  readonly end: ServerLogEnd
  readonly lineage: Lineage
  readonly base: Zxid
  readonly config: Entry | null
  /** Null: the records have no snapshot, and `base` is in the reader's own log. */
  readonly chunks: readonly Uint8Array[] | null
  readonly entries: readonly Entry[]
}

/** A record of entries ends when it has this size. */
const RECORD_BYTES = LIMITS.batchBytesMax

/** A record of what was committed after `after`. */
export function entriesRecord(history: History, after: Zxid, end: ServerLogEnd): ServerLogRecord {
  const entries: Entry[] = []
  let bytes = 0
  for (const entry of entriesBetween(history, after, end.last)) {
    if (bytes > RECORD_BYTES) break
    entries.push(entry)
    bytes += entryBytes(entry)
  }
  const last = entries.at(-1)?.zxid ?? after
  return { snapshot: false, end: JSON.stringify({ ...end, last }), content: [owned(encodeEntries(entries))] }
}

/** The tree at `base`, and the entries after it. */
export interface ServerLogSnapshot {
  readonly lineage: Lineage
  readonly base: Zxid
  /** The configuration record in force at `base`. */
  readonly config: Entry | null
  readonly chunks: Iterable<Uint8Array>
  readonly entries: readonly Entry[]
}

/** What stands before and after the chunks in the content of a snapshot record. */
export interface SnapshotFrame {
  readonly head: Uint8Array
  readonly entries: Uint8Array
}

/** `chunks`: the lengths of the snapshot's chunks. */
export function snapshotFrame(snapshot: ServerLogSnapshot, chunks: readonly number[]): SnapshotFrame {
  const { lineage, base, config, entries } = snapshot
  const head = new Writer().string(JSON.stringify({ lineage, base, chunks }))
  writeOptionalEntry(head, config)
  const bytes = head.finish()
  return { head: concat([new Writer().int(bytes.length).finish(), bytes]), entries: owned(encodeEntries(entries)) }
}

/** A record that replaces all before it. */
export function snapshotRecord(end: ServerLogEnd, snapshot: ServerLogSnapshot, replaces: boolean): ServerLogRecord {
  // Each chunk gets a buffer of its own, because the whole buffer is copied to the page.
  const chunks = Array.from(snapshot.chunks, owned)
  const { head, entries } = snapshotFrame(
    snapshot,
    chunks.map(({ length }) => length),
  )
  return { snapshot: true, replaces, end: JSON.stringify(end), content: [head, ...chunks, entries] }
}

/** Throws DecodeError. */
export function readEnd(text: string): ServerLogEnd {
  const end = JSON.parse(text) as ServerLogEnd
  const { ensemble, epoch, last, witness } = end
  const numbers = [epoch, last, witness?.accepted ?? 0]
  const isWhole = isEnsembleId(ensemble) && numbers.every(Number.isSafeInteger)
  if (!isWhole || (witness !== undefined && !isReplicaId(witness.replica)))
    throw new DecodeError('a kept log without an end')
  return end
}

/** The last configuration record of a witness's log. Throws DecodeError. */
export function configOfWitness({ config }: StoredWitness): Entry | null {
  if (config === null) return null
  const bytes = fromBase64(config[1])
  if (bytes === null) throw new DecodeError('a kept configuration that cannot be read')
  return { zxid: config[0], kind: 'config', bytes }
}

export const configOfServerLog = (entry: Entry | null): StoredWitness['config'] =>
  entry && [entry.zxid, toBase64(entry.bytes)]

/**
 * Has this witness the only vote, by its own log? Then nothing that it has is ever cut off. While
 * the vote moves, others may go on without it: a page that has the end of that change, or takes it
 * back.
 */
export function isNeeded(witness: StoredWitness): boolean {
  const entry = configOfWitness(witness)
  return entry !== null && votersOf(decodeConfig(entry.bytes)).every((id) => id === witness.replica)
}

/**
 * How far a kept log is known to be committed. Only the log of a witness may have more: what a
 * leader has proposed.
 */
export const committedIn = ({ last, witness }: ServerLogEnd): Zxid =>
  witness === undefined || isNeeded(witness) ? last : (Math.min(last, witness.committed) as Zxid)

/** A log that begins with a snapshot. */
export type WholeServerLog = ServerLogHistory & { readonly chunks: readonly Uint8Array[] }

/**
 * Puts the records together, beginning with the last snapshot. `all`: also what a witness does not
 * know to be committed of its last epoch. Throws DecodeError.
 */
export function readRecords(records: readonly ServerLogRecord[], all = false): WholeServerLog {
  const from = records.findLastIndex(({ snapshot }) => snapshot)
  const first = records[from]
  if (first === undefined) throw new DecodeError('a kept log without a snapshot')
  const whole = joined(first.content)
  const headLength = decode(whole.subarray(0, 4), (reader) => reader.int())
  const head = decode(whole.subarray(4, 4 + headLength), (reader) => {
    const known = JSON.parse(reader.text()) as { lineage: Lineage; base: Zxid; chunks: readonly number[] }
    return { ...known, config: readOptionalEntry(reader) }
  })
  const chunks: Uint8Array[] = []
  let at = 4 + headLength
  for (const length of head.chunks) {
    chunks.push(whole.subarray(at, at + length))
    at += length
  }
  const start = { ...head, chunks, end: readEnd(first.end), entries: decodeEntries(whole.subarray(at)) }
  return { ...extended(start, records.slice(from + 1), all), chunks }
}

/**
 * Puts together the records after the first one, which ends in the reader's own log. `own`: the
 * lineage of that log. Throws DecodeError.
 */
export function readLastRecords(own: Lineage, records: readonly ServerLogRecord[], all: boolean): ServerLogHistory {
  const end = readEnd(records[0]?.end ?? '')
  const lineage = own.filter(({ epoch }) => epoch <= end.epoch)
  return extended({ end, lineage, base: end.last, config: null, chunks: null, entries: [] }, records.slice(1), all)
}

function extended(start: ServerLogHistory, records: readonly ServerLogRecord[], all: boolean): ServerLogHistory {
  const { config, chunks } = start
  let { lineage, base, end } = start
  let entries = [...start.entries]
  for (const record of records) {
    end = readEnd(record.end)
    const { after } = end
    if (after !== undefined) {
      entries = entries.filter(({ zxid }) => zxid <= after)
      lineage = cutLineage(lineage, after)
      if (chunks === null && after < base) base = after
    }
    for (const entry of decodeEntries(joined(record.content))) entries.push(entry)
    if (end.led === null) lineage = []
    for (const start of end.begun ?? []) lineage = withEpoch(lineage, start)
  }
  entries.reduce((before, { zxid }) => {
    if (!follows(before, zxid)) throw new DecodeError('a kept log with a gap')
    return zxid
  }, base)
  if (end.last !== (entries.at(-1)?.zxid ?? base)) throw new DecodeError('a kept log that ends elsewhere')
  // A page enters the epoch with this log, so it must have all that the epoch began with.
  const begun = Math.min(end.led?.after ?? end.last, end.last)
  const last = all ? end.last : (Math.max(committedIn(end), begun) as Zxid)
  return { end: { ...end, last }, lineage, base, config, chunks, entries: entries.filter(({ zxid }) => zxid <= last) }
}

const joined = (parts: readonly Uint8Array[]): Uint8Array =>
  parts.length === 1 ? (parts[0] as Uint8Array) : concat(parts)
