/**
 * Eight lookup tables of 256 entries, for processing eight bytes per step ("slicing by 8"). Table k
 * holds the CRC remainder of a byte followed by k zero bytes.
 */
const TABLES = new Int32Array(8 * 256)
const of = (table: number, byte: number): number => TABLES[(table << 8) | (byte & 0xff)] as number
for (let n = 0; n < TABLES.length; n++) {
  let c = n < 256 ? n : (TABLES[n - 256] as number)
  for (let bit = 0; bit < 8; bit++) c = c & 1 ? (c >>> 1) ^ 0xedb88320 : c >>> 1
  TABLES[n] = c
}

/**
 * Returns the CRC-32 (IEEE 802.3) as an unsigned number. It protects log records, journal records
 * and snapshot chunks.
 */
export function checksum(bytes: Uint8Array): number {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  const { length } = bytes
  let c = -1
  let at = 0
  for (; at + 8 <= length; at += 8) {
    const a = c ^ view.getInt32(at, true)
    const b = view.getInt32(at + 4, true)
    c = of(7, a) ^ of(6, a >>> 8) ^ of(5, a >>> 16) ^ of(4, a >>> 24)
    c ^= of(3, b) ^ of(2, b >>> 8) ^ of(1, b >>> 16) ^ of(0, b >>> 24)
  }
  for (; at < length; at++) c = (c >>> 8) ^ of(0, c ^ (bytes[at] as number))
  return ~c >>> 0
}
