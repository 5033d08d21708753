import { follows, type Zxid } from '../base/zxid.ts'
import { Writer } from '../jute/writer.ts'
import type { Entry } from '../zab/entry.ts'
import { decodeEntries, entriesLength, writeEntries } from '../zab/entry-codec.ts'
import { checksum } from './checksum.ts'
import { committedOf, type Recovered, type StoredChange } from './txn-log.ts'

/**
 * The file format of the write-ahead journal. It holds the tail of a replica's log until that is
 * *moved* (checkpointed) into IndexedDB. Each write is one record, and records are contiguous. All
 * numbers are big-endian:
 *
 * | offset | field |
 * | --- | --- |
 * | 0 | length of the entries, in bytes |
 * | 4 | CRC-32 of everything after it |
 * | 8 | generation (a double), which changes when the log is truncated or reopened |
 * | 16 | the zxid known to be committed (a double) |
 * | 24 | the entries, encoded as in an IndexedDB record |
 *
 * An observer does not flush its records, and marks them by a negative generation. A power cut may
 * damage any of them, which loses nothing that was acknowledged.
 *
 * A length of 0 marks the end; what follows it is stale. The file is overwritten from the start
 * after each move, because a flush is faster if the file's size has not changed.
 */
const HEADER_BYTES = 24
export const END_BYTES = 4
/** The offset of the first entry's zxid in a record. It follows the number of entries. */
const FIRST_ZXID_AT = HEADER_BYTES + 4

/** The length of `journalRecord` for these entries. */
export const recordLength = (entries: readonly Entry[]): number => HEADER_BYTES + entriesLength(entries) + END_BYTES

/**
 * Encodes a record, followed by the end marker, which the next record overwrites. The result is a
 * view into `buffer` if that is long enough.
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

/** The entries that are in the journal but not yet in IndexedDB. */
export interface Tail {
  readonly entries: readonly Entry[]
  readonly committed: Zxid
  /** True if entries are missing that may have been acknowledged. */
  readonly lost: boolean
  /** True if the file was deleted. */
  readonly isMissing?: boolean
}

/**
 * Reads the entries that follow `last`, the end of the log in IndexedDB. Ignores records of another
 * generation, because the log may have been truncated after they were written.
 *
 * A damaged record at the very end is harmless: its flush had not completed, so it was never
 * acknowledged. `lost` is set if acknowledged entries may be missing, which happens in three cases.
 * The file was deleted (`file` is null). Or there is a gap in the zxids. Or a damaged record is
 * followed by a record with newer entries. If the following record has only old entries, it is left
 * over from before the file was last overwritten, and proves nothing. Nor does an unflushed record
 * after a gap or damage.
 */
export function journalTail(file: Uint8Array | null, generation: number, last: Zxid): Tail {
  const entries: Entry[] = []
  let committed = 0 as Zxid
  const tail = (lost: boolean): Tail => ({ entries, committed, lost })
  if (file === null) return { ...tail(true), isMissing: true }
  const view = new DataView(file.buffer, file.byteOffset, file.length)
  let previous = last
  for (let at = 0; at + HEADER_BYTES <= file.length;) {
    const end = at + HEADER_BYTES + view.getUint32(at)
    if (end === at + HEADER_BYTES) break
    if (end > file.length || checksum(file.subarray(at + 8, end)) !== view.getUint32(at + 4))
      return tail(firstZxid(view, end, generation) > previous)
    const written = view.getFloat64(at + 8)
    if (Math.abs(written) !== generation) break
    for (const entry of decodeEntries(file.subarray(at + HEADER_BYTES, end))) {
      if (entry.zxid <= previous) continue
      if (!follows(previous, entry.zxid)) return tail(written > 0)
      entries.push(entry)
      previous = entry.zxid
    }
    committed = Math.max(committed, view.getFloat64(at + 16)) as Zxid
    at = end
  }
  return tail(false)
}

/** Returns the first zxid of the record at `at`, or 0 if there is none of this generation. */
function firstZxid(view: DataView, at: number, generation: number): number {
  if (at + FIRST_ZXID_AT + 8 > view.byteLength || view.getFloat64(at + 8) !== generation) return 0
  return Number(view.getBigUint64(at + FIRST_ZXID_AT))
}

/** Returns the complete log: the entries in IndexedDB, followed by those in the journal. */
export function withTail(log: Recovered, tail: Tail): Recovered {
  const entries = [...log.entries, ...tail.entries]
  const committed = committedOf(Math.max(log.committed, tail.committed) as Zxid, { base: log.base, entries })
  return { ...log, entries, committed, demoted: log.demoted || tail.lost }
}

/**
 * Returns the changes that move the tail into IndexedDB in one write. If entries are lost, the same
 * write demotes the replica to non-voting, because it must not vote as if it had them.
 */
export function movingChanges({ entries, lost }: Tail): StoredChange[] {
  const changes: StoredChange[] = [{ kind: 'journal', generation: 0 }]
  if (entries.length > 0) changes.push({ kind: 'append', entries })
  if (lost) changes.push({ kind: 'demoted', demoted: true })
  return changes
}
