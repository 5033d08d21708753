import crc32 from 'crc-32'

/**
 * Returns the CRC-32 (IEEE 802.3) as an unsigned number. It protects log records, journal records
 * and snapshot chunks.
 */
export const checksum = (bytes: Uint8Array): number => crc32.buf(bytes) >>> 0
