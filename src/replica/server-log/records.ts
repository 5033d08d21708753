// The records of the server log, the copy of an ensemble's log at a signaling server. A record is a
// snapshot or a batch of entries, plus the log's end position.
//
// There are two kinds of writer. A leader writes only committed entries. A *witness* is a voter
// that uses the server log as its own disk, so it also writes uncommitted ones. A *lineage* lists,
// for each epoch of a log, its leader and the zxid after which it began.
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

/** The position and state of a server log after a record. Every record carries one. */
export interface ServerLogEnd {
  readonly ensemble: EnsembleId
  /** The epoch in which the last record was written. `led` is its lineage entry, if known. */
  readonly epoch: number
  readonly led: EpochStart | null
  /** The epochs that have started since the previous record. Omitted in a leader's snapshot. */
  readonly begun?: Lineage
  /** The zxid of the log's last entry. */
  readonly last: Zxid
  /**
   * The log is truncated to this zxid before this record's entries are appended. If omitted, they
   * follow the previous record.
   */
  readonly after?: Zxid
  /** Present only if a witness wrote this record. */
  readonly witness?: StoredWitness
}

/** The durable state of a witness apart from its entries. `accepted` is its accepted epoch. */
export interface StoredWitness {
  readonly replica: ReplicaId
  readonly accepted: number
  /** The last zxid that the witness knows to be committed. Later entries may be committed too. */
  readonly committed: Zxid
  /** The last configuration record of its log: its zxid, and its content in base64. */
  readonly config: readonly [Zxid, string] | null
  /** True if the witness may have forgotten its promises, and so does not vote for now. */
  readonly demoted: boolean
}

/**
 * One record of a server log: a snapshot, or entries that follow the previous record. The page
 * encrypts it without parsing its content.
 */
export interface ServerLogRecord {
  readonly snapshot: boolean
  /** A `ServerLogEnd`, as JSON. */
  readonly end: string
  /**
   * True if this snapshot would overwrite data in the server log that the leader's own log lacks.
   * The page then saves a copy of the old records first (`setRecordsAside`).
   */
  readonly replaces?: boolean
  readonly content: readonly Uint8Array[]
}

/** The log that results from replaying the records of a server log. */
export interface ServerLogHistory {
  readonly end: ServerLogEnd
  readonly lineage: Lineage
  /** The zxid that `entries` follow. `config` is the configuration in force there. */
  readonly base: Zxid
  readonly config: Entry | null
  /**
   * The chunks of the snapshot. Null if the records have no snapshot; they then continue the
   * reading replica's own log at `base`.
   */
  readonly chunks: readonly Uint8Array[] | null
  readonly entries: readonly Entry[]
}

/** No more entries are added to a record once it exceeds this size. */
const RECORD_BYTES = LIMITS.batchBytesMax

/** Builds a record of the entries after `after`, up to `end.last` or the size limit. */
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

/** The bytes that precede and follow the chunks in the content of a snapshot record. */
export interface SnapshotFrame {
  readonly head: Uint8Array
  readonly entries: Uint8Array
}

/** Encodes the frame of a snapshot record. `chunks` holds the length of each chunk. */
export function snapshotFrame(snapshot: ServerLogSnapshot, chunks: readonly number[]): SnapshotFrame {
  const { lineage, base, config, entries } = snapshot
  const head = new Writer().string(JSON.stringify({ lineage, base, chunks }))
  writeOptionalEntry(head, config)
  const bytes = head.finish()
  return { head: concat([new Writer().int(bytes.length).finish(), bytes]), entries: owned(encodeEntries(entries)) }
}

/** Builds a snapshot record, which supersedes all earlier records. */
export function snapshotRecord(end: ServerLogEnd, snapshot: ServerLogSnapshot, replaces: boolean): ServerLogRecord {
  // Each chunk gets a buffer of its own, because posting a view to the page would copy the whole
  // underlying buffer.
  const chunks = Array.from(snapshot.chunks, owned)
  const { head, entries } = snapshotFrame(
    snapshot,
    chunks.map(({ length }) => length),
  )
  return { snapshot: true, replaces, end: JSON.stringify(end), content: [head, ...chunks, entries] }
}

/** Parses and validates a record's `end`. Throws DecodeError. */
export function readEnd(text: string): ServerLogEnd {
  const end = JSON.parse(text) as ServerLogEnd
  const { ensemble, epoch, last, witness } = end
  const numbers = [epoch, last, witness?.accepted ?? 0]
  const isWhole = isEnsembleId(ensemble) && numbers.every(Number.isSafeInteger)
  if (!isWhole || (witness !== undefined && !isReplicaId(witness.replica)))
    throw new DecodeError('a server log without an end')
  return end
}

/** The last configuration record of a witness's log. Throws DecodeError. */
export function configOfWitness({ config }: StoredWitness): Entry | null {
  if (config === null) return null
  const bytes = fromBase64(config[1])
  if (bytes === null) throw new DecodeError('an unreadable server log configuration')
  return { zxid: config[0], kind: 'config', bytes }
}

export const configOfServerLog = (entry: Entry | null): StoredWitness['config'] =>
  entry && [entry.zxid, toBase64(entry.bytes)]

/**
 * True if the witness is the only voter, according to its own log. The ensemble then cannot
 * continue without it, so none of its entries is ever truncated. This is false during a
 * reconfiguration that moves the vote, because a page may complete or revert that change, and
 * continue without the witness.
 */
export function isNeeded(witness: StoredWitness): boolean {
  const entry = configOfWitness(witness)
  return entry !== null && votersOf(decodeConfig(entry.bytes)).every((id) => id === witness.replica)
}

/**
 * Returns the last zxid of a server log that is known to be committed. Only a witness's log can
 * extend beyond that, with entries that a leader has merely proposed.
 */
export const committedIn = ({ last, witness }: ServerLogEnd): Zxid =>
  witness === undefined || isNeeded(witness) ? last : (Math.min(last, witness.committed) as Zxid)

/** A log that begins with a snapshot. */
export type WholeServerLog = ServerLogHistory & { readonly chunks: readonly Uint8Array[] }

/**
 * Replays the records, starting at the last snapshot. A witness's log may end with entries that are
 * not known to be committed; the result includes those only with `all`. Throws DecodeError.
 */
export function readRecords(records: readonly ServerLogRecord[], all = false): WholeServerLog {
  const from = records.findLastIndex(({ snapshot }) => snapshot)
  const first = records[from]
  if (first === undefined) throw new DecodeError('a server log without a snapshot')
  // The content is the header's length, the header, the tree's chunks, and the entries.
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
 * Replays records that continue the reading replica's own log, so no snapshot is needed. The
 * replica already has everything up to the end of the first record, which only marks the starting
 * point. `own` is the lineage of the replica's log. Throws DecodeError.
 */
export function readLastRecords(own: Lineage, records: readonly ServerLogRecord[], all: boolean): ServerLogHistory {
  const end = readEnd(records[0]?.end ?? '')
  const lineage = own.filter(({ epoch }) => epoch <= end.epoch)
  return extended({ end, lineage, base: end.last, config: null, chunks: null, entries: [] }, records.slice(1), all)
}

/**
 * Applies records to `start`, including their truncations, and checks that the result has no gap.
 * Unless `all` is set, it drops the last epoch's entries that are not known to be committed.
 */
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
    // If the start of this epoch is unknown, the lineage would have a gap, so it is dropped.
    if (end.led === null) lineage = []
    for (const start of end.begun ?? []) lineage = withEpoch(lineage, start)
  }
  entries.reduce((before, { zxid }) => {
    if (!follows(before, zxid)) throw new DecodeError('a server log with a gap')
    return zxid
  }, base)
  if (end.last !== (entries.at(-1)?.zxid ?? base)) throw new DecodeError('a server log with a wrong end')
  // `begun` is where the leader's log ended when the last epoch began. A replica that takes this
  // log enters that epoch, and Zab then requires it to have all entries up to `begun`. So keep
  // them, even if they are not known to be committed.
  const begun = Math.min(end.led?.after ?? end.last, end.last)
  const last = all ? end.last : (Math.max(committedIn(end), begun) as Zxid)
  return { end: { ...end, last }, lineage, base, config, chunks, entries: entries.filter(({ zxid }) => zxid <= last) }
}

const joined = (parts: readonly Uint8Array[]): Uint8Array =>
  parts.length === 1 ? (parts[0] as Uint8Array) : concat(parts)
