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
 * Reads about `bytes` bytes of a stored log, starting at the block `from`. The log has the blocks
 * from `first` to just before `next`. Those before `boundary` are a snapshot that was uploaded
 * separately, and have keys of their own.
 *
 * A read stops at the end of that snapshot, because older pages require the blocks of one reply to
 * form a single chain, in which each block starts with the tag (the last 16 bytes) of the previous
 * one.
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
 * Reads about `bytes` bytes that end just before the block `until`. It skips an uploaded snapshot,
 * and reads appended blocks only.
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
