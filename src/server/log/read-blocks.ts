import type { Store } from '../store.ts'
import { blockKey, numberOf, oldestOf, type StoredLog, snapshotKey } from './stored-log.ts'

export interface NumberedBlock {
  readonly number: number
  readonly bytes: Uint8Array
}

export interface BlocksRead {
  /** Consecutive blocks, in ascending order. */
  readonly blocks: readonly NumberedBlock[]
  /** The block at which the read stopped because it is missing or unreadable, or null. */
  readonly damaged: number | null
}

/**
 * Reads about `bytes` bytes of a stored log, starting at the block number `from`. The log's blocks
 * are numbered from `first` to `next - 1`. Those before `boundary` are a snapshot that was uploaded
 * separately, and are stored under different keys.
 *
 * A read never crosses `boundary`. So each block of a reply starts with the authentication tag (the
 * last 16 bytes) of the block before it, which does not hold across the boundary.
 */
export function readForward(
  store: Store,
  id: string,
  log: StoredLog,
  from: number,
  bytes: number,
): Promise<BlocksRead> {
  const { first, boundary = first, next } = log
  const start = Math.max(from, first)
  if (start >= boundary) return readRange(store, (number) => blockKey(id, number), start, next, bytes, false)
  return readRange(store, (number) => snapshotKey(id, boundary, number), start, boundary, bytes, false)
}

/**
 * Reads backwards from the block `until - 1`, about `bytes` bytes. It reads only appended blocks,
 * never those of an uploaded snapshot. The result is in ascending order.
 */
export const readBackward = (
  store: Store,
  id: string,
  log: StoredLog,
  until: number,
  bytes: number,
): Promise<BlocksRead> =>
  readRange(store, (number) => blockKey(id, number), oldestOf(log), Math.min(until, log.next), bytes, true)

async function readRange(
  store: Store,
  keyOf: (number: number) => string,
  from: number,
  until: number,
  bytesMax: number,
  reverse: boolean,
): Promise<BlocksRead> {
  const blocks: NumberedBlock[] = []
  const expected = (): number => (reverse ? until - 1 - blocks.length : from + blocks.length)
  let length = 0
  try {
    for await (const [key, bytes] of store.entries({ gte: keyOf(from), lt: keyOf(until), reverse })) {
      if (numberOf(key) !== expected()) break
      blocks.push({ number: expected(), bytes })
      length += bytes.length
      if (length >= bytesMax) break
    }
  } catch (error) {
    // The block at which LevelDB finds corruption counts as missing.
    if ((error as { readonly code?: unknown }).code !== 'LEVEL_CORRUPTION') throw error
  }
  // If the read ended before both the size limit and the end of the range, a block is missing.
  const damaged = length < bytesMax && blocks.length < until - from ? expected() : null
  return { blocks: reverse ? blocks.reverse() : blocks, damaged }
}
