import { isZxid, type Zxid } from '../base/zxid.ts'
import { DecodeError, decode, type Reader } from '../jute/reader.ts'
import { Writer } from '../jute/writer.ts'
import { ENTRY_KINDS, type Entry } from './entry.ts'

/** Bytes of an entry's header: zxid, kind, and the length of its content. */
const HEADER_BYTES = 8 + 1 + 4

/**
 * Reads a zxid that a peer or a disk supplied; 0 is allowed. Throws DecodeError if its epoch is out
 * of range.
 */
export function readZxid(reader: Reader): Zxid {
  const value = reader.long()
  if (!isZxid(value)) throw new DecodeError(`${value} is no zxid`)
  return value
}

function writeEntry(writer: Writer, entry: Entry): void {
  writer.long(entry.zxid).byte(ENTRY_KINDS.indexOf(entry.kind)).buffer(entry.bytes)
}

/** Reads one entry. Its bytes are a view into the reader's input, not a copy. */
function readEntry(reader: Reader): Entry {
  const zxid = readZxid(reader)
  if (zxid === 0) throw new DecodeError('an entry with zxid 0')
  const code = reader.byte()
  const kind = ENTRY_KINDS[code]
  if (kind === undefined) throw new DecodeError(`entry kind ${code}`)
  return { zxid, kind, bytes: reader.bytes() }
}

export function writeOptionalEntry(writer: Writer, entry: Entry | null): void {
  writer.bool(entry !== null)
  if (entry !== null) writeEntry(writer, entry)
}

export function readOptionalEntry(reader: Reader): Entry | null {
  return reader.bool() ? readEntry(reader) : null
}

export function writeEntries(writer: Writer, entries: readonly Entry[]): void {
  writer.vector(entries, writeEntry)
}

/**
 * Reads a batch of entries, and throws DecodeError unless their zxids ascend strictly. It does not
 * check that the batch continues the receiver's log; the caller must do that.
 */
export function readEntries(reader: Reader): Entry[] {
  const entries = reader.vector(readEntry, HEADER_BYTES)
  for (let i = 1; i < entries.length; i++) {
    if ((entries[i] as Entry).zxid <= (entries[i - 1] as Entry).zxid) throw new DecodeError('entries do not ascend')
  }
  return entries
}

/** The exact number of bytes that `writeEntries` writes. */
export function entriesLength(entries: readonly Entry[]): number {
  let length = 4
  for (const entry of entries) length += HEADER_BYTES + entry.bytes.length
  return length
}

/** Encodes a batch as one record of the stored log or of the journal. */
export function encodeEntries(entries: readonly Entry[]): Uint8Array<ArrayBuffer> {
  const writer = new Writer(new Uint8Array(entriesLength(entries)))
  writeEntries(writer, entries)
  return writer.finish()
}

/** Decodes the output of `encodeEntries`. Throws DecodeError if the bytes are malformed. */
export const decodeEntries = (bytes: Uint8Array): Entry[] => decode(bytes, readEntries)
