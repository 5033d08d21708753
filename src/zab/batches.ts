import { LIMITS } from '../base/limits.ts'
import { type Entry, entryBytes } from './entry.ts'

/**
 * Splits items into batches that fit a message (`LIMITS.batchBytesMax`) and keeps their order. An
 * item that is larger gets a batch of its own.
 */
export function* splitBySize<T>(
  items: readonly T[],
  bytesOf: (item: T) => number,
  bytesMax: number = LIMITS.batchBytesMax,
): Generator<T[]> {
  let batch: T[] = []
  let bytes = 0
  for (const item of items) {
    const size = bytesOf(item)
    if (batch.length > 0 && bytes + size > bytesMax) {
      yield batch
      batch = []
      bytes = 0
    }
    batch.push(item)
    bytes += size
  }
  if (batch.length > 0) yield batch
}

export const entryBatches = (entries: readonly Entry[]): Generator<Entry[]> => splitBySize(entries, entryBytes)

/**
 * Splits entries into batches for a synchronizing learner. They are as small as snapshot chunks,
 * because the learner sees progress only when a whole message arrives, and the link may be slow.
 */
export const syncBatches = (entries: readonly Entry[]): Generator<Entry[]> =>
  splitBySize(entries, entryBytes, LIMITS.snapshotChunkBytes)
