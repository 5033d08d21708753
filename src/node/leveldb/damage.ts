// When LevelDB opens a folder, it silently skips damaged records in its write-ahead log, and then
// deletes that log. classic-level has no option to prevent this, so this file checks the log before
// LevelDB sees it.
//
// Damage in LevelDB's other files is detected by the checksums of our records.
import { copyFile, readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { swallow } from '../../base/debug.ts'

/** A record never crosses a block boundary. A larger write is split into several records. */
export const BLOCK_BYTES: number = 32 * 1024
/** A record's header: its checksum (4 bytes), the length of its content (2), and its type (1). */
export const HEADER_BYTES = 7
/** The record types that start a write: a whole write, or the first fragment of a split one. */
export const FULL = 1
export const FIRST = 2

const CRC32C = Int32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte
  for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1
  return crc
})

/** Returns CRC-32C in the form that LevelDB stores: rotated, and with a constant added. */
function maskedChecksum(bytes: Uint8Array): number {
  let crc = -1
  for (let at = 0; at < bytes.length; at++) crc = (crc >>> 8) ^ (CRC32C[(crc ^ (bytes[at] as number)) & 255] as number)
  crc = ~crc
  return (((crc >>> 15) | (crc << 17)) + 0xa282ead8) >>> 0
}

const blockEnd = (at: number): number => at - (at % BLOCK_BYTES) + BLOCK_BYTES

/** Returns where the record at this offset ends, or null if there is no intact record. */
function recordEnd(log: Buffer, at: number): number | null {
  const limit = Math.min(log.length, blockEnd(at))
  if (at + HEADER_BYTES > limit) return null
  const end = at + HEADER_BYTES + log.readUInt16LE(at + 4)
  return end <= limit && log.readUInt32LE(at) === maskedChecksum(log.subarray(at + 6, end)) ? end : null
}

/**
 * Returns the offset of the first damaged record, or null. A bad record counts as damage only if an
 * intact write follows it. Otherwise it may be the last write, which a crash has interrupted and
 * which was therefore never acknowledged.
 */
function damagedAt(log: Buffer): number | null {
  let firstBad: number | null = null
  for (let at = 0; at < log.length;) {
    const beginsWrite = log[at + 6] === FULL || log[at + 6] === FIRST
    // After a bad record the lengths cannot be trusted, so try every offset as the start of a
    // write.
    const end = firstBad === null || beginsWrite || at % BLOCK_BYTES === 0 ? recordEnd(log, at) : null
    if (end === null) {
      firstBad ??= at
      at += 1
    } else if (firstBad !== null && beginsWrite) return firstBad
    // The rest of a block is padding if no header fits into it.
    else at = blockEnd(end) - end < HEADER_BYTES ? blockEnd(end) : end
  }
  return null
}

interface Damage {
  /** The file's name, and the offset of its first damaged record. */
  readonly name: string
  readonly at: number
}

async function findDamage(directory: string): Promise<Damage[]> {
  const found: Damage[] = []
  for (const name of (await readdir(directory)).filter((one) => /^\d+\.log$/.test(one)).sort()) {
    // Skip a file that cannot be read. LevelDB will report that error itself, and also refuses a
    // folder that another process is using.
    const log = await readFile(join(directory, name)).catch(swallow(null))
    const at = log === null ? null : damagedAt(log)
    if (at !== null) found.push({ name, at })
  }
  return found
}

/** Throws if a write-ahead log in this folder is damaged. It changes nothing. */
export async function checkWriteAheadLogs(directory: string): Promise<void> {
  const [damage] = await findDamage(directory)
  if (damage === undefined) return
  const { name, at } = damage
  throw new Error(
    `${name} is damaged at byte ${at}, and acknowledged writes would be lost. Restore a backup, or make one of ` +
      `what is intact: in a copy of the folder, truncate ${name} to ${at} bytes and delete any later .log file`,
  )
}

/**
 * Saves a copy of each damaged write-ahead log, because LevelDB will delete the original. Returns
 * the positions of the damage and the names of the copies.
 */
export async function setAsideDamagedLogs(directory: string): Promise<(Damage & { readonly copy: string })[]> {
  const found = (await findDamage(directory)).map((damage) => ({ ...damage, copy: `${damage.name}.damaged` }))
  for (const { name, copy } of found) await copyFile(join(directory, name), join(directory, copy))
  return found
}
