import { follows, type Zxid } from '../base/zxid.ts'
import { Writer } from '../jute/writer.ts'
import type { Entry } from '../zab/entry.ts'
import { decodeEntries, entriesLength, writeEntries } from '../zab/entry-codec.ts'
import { checksum } from './checksum.ts'
import { committedOf, type Recovered, type StoredChange } from './txn-log.ts'

/**
 * The journal's file holds the end of a replica's log, as one record for each write. The records
 * follow one another without gaps. All numbers are big-endian:
 *
 * | byte | |
 * | --- | --- |
 * | 0 | length of the entries, in bytes |
 * | 4 | CRC-32 of everything after it |
 * | 8 | generation (a double) |
 * | 16 | what was known to be committed (a double) |
 * | 24 | the entries, as in a record of IndexedDB |
 *
 * A length of 0 marks the end. What follows is left from earlier records: the file is overwritten
 * from its beginning after each move, because a flush is faster if the file's size has not changed.
 */
const HEADER_BYTES = 24
export const END_BYTES = 4
/** Where a record has the zxid of its first entry, after the number of entries. */
const FIRST_ZXID_AT = HEADER_BYTES + 4

/** The length of `journalRecord` for these entries. */
export const recordLength = (entries: readonly Entry[]): number => HEADER_BYTES + entriesLength(entries) + END_BYTES

/**
 * A record, followed by the mark of the end, which the next record overwrites. The result is a view
 * into `buffer` if that is long enough.
 */
export function journalRecord(
  generation: number,
  committed: Zxid,
  entries: readonly Entry[],
  buffer = new Uint8Array(recordLength(entries)),
): Uint8Array<ArrayBuffer> {
  const writer = new Writer(buffer).long(0).long(0).long(0)
  writeEntries(writer, entries)
  const end = writer.length
  const record = writer.int(0).pack()
  const view = new DataView(record.buffer, record.byteOffset)
  view.setUint32(0, end - HEADER_BYTES)
  view.setFloat64(8, generation)
  view.setFloat64(16, committed)
  view.setUint32(4, checksum(record.subarray(8, end)))
  return record
}

/** What the journal holds of a log and IndexedDB does not. */
export interface Tail {
  readonly entries: readonly Entry[]
  readonly committed: Zxid
  /** Entries are missing that may have been acknowledged. */
  readonly lost: boolean
}

/**
 * Reads the entries that follow `last`, the end of the log in IndexedDB. Records of another
 * generation do not count, because the log may have been cut after they were written. `file` is
 * null if it was deleted: then entries may be lost.
 *
 * A torn last record was never acknowledged, because its flush had not ended. But a damaged record
 * that has a later one after it was, and so were entries that are missing between two records. A
 * record with entries that the log has already is not a later one: it is left from before a move.
 */
export function journalTail(file: Uint8Array | null, generation: number, last: Zxid): Tail {
  const entries: Entry[] = []
  let committed = 0 as Zxid
  const tail = (lost: boolean): Tail => ({ entries, committed, lost })
  if (file === null) return tail(true)
  const view = new DataView(file.buffer, file.byteOffset, file.length)
  let previous = last
  for (let at = 0; at + HEADER_BYTES <= file.length; ) {
    const end = at + HEADER_BYTES + view.getUint32(at)
    if (end === at + HEADER_BYTES) break
    if (end > file.length || checksum(file.subarray(at + 8, end)) !== view.getUint32(at + 4))
      return tail(firstZxid(view, end, generation) > previous)
    if (view.getFloat64(at + 8) !== generation) break
    for (const entry of decodeEntries(file.subarray(at + HEADER_BYTES, end))) {
      if (entry.zxid <= previous) continue
      if (!follows(previous, entry.zxid)) return tail(true)
      entries.push(entry)
      previous = entry.zxid
    }
    committed = Math.max(committed, view.getFloat64(at + 16)) as Zxid
    at = end
  }
  return tail(false)
}

/** The zxid with which a record of this generation begins at `at`; 0: there is no such record. */
function firstZxid(view: DataView, at: number, generation: number): number {
  if (at + FIRST_ZXID_AT + 8 > view.byteLength || view.getFloat64(at + 8) !== generation) return 0
  return Number(view.getBigUint64(at + FIRST_ZXID_AT))
}

/** The log as its replica finds it: the entries in IndexedDB, then those of the journal's tail. */
export function withTail(log: Recovered, tail: Tail): Recovered {
  const entries = [...log.entries, ...tail.entries]
  const committed = committedOf(Math.max(log.committed, tail.committed) as Zxid, { base: log.base, entries })
  return { ...log, entries, committed, demoted: log.demoted || tail.lost }
}

/**
 * The changes that move the tail into IndexedDB, in one write. If entries are lost, the same write
 * demotes the replica, because it must not vote as if it had them.
 */
export function movingChanges({ entries, lost }: Tail): StoredChange[] {
  const changes: StoredChange[] = [{ kind: 'journal', generation: 0 }]
  if (entries.length > 0) changes.push({ kind: 'append', entries })
  if (lost) changes.push({ kind: 'demoted', demoted: true })
  return changes
}
