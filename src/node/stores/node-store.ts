import type { BatchingStore } from '../../server/batching-store.ts'
import type { StoreEntry } from '../../server/store.ts'

/** A store that the command and `attachSignal` can open. */
export interface NodeStore extends BatchingStore {
  /** What messages call it. It contains no password. */
  readonly name: string
  /** All entries as they were at one moment, while writes continue. */
  snapshot(): AsyncIterable<StoreEntry>
  /** Closes the store after all swaps. */
  close(): Promise<void>
}

export const isPostgresUrl = (place: string): boolean => /^postgres(ql)?:\/\//i.test(place)
