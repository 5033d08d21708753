import type { BatchingStore } from '../../server/batching-store.ts'
import type { StoreEntry } from '../../server/store.ts'

/**
 * A signaling server's key-value store in Node: a LevelDB folder or a PostgreSQL table. The
 * `tabkeeper` command and `attachSignal` open it.
 */
export interface NodeStore extends BatchingStore {
  /** The store's name in notices and errors. It contains no password. */
  readonly name: string
  /** Yields all entries from a consistent snapshot, without blocking writes. */
  snapshot(): AsyncIterable<StoreEntry>
  /** Closes the store once all pending writes have settled. */
  close(): Promise<void>
}

export const isPostgresUrl = (place: string): boolean => /^postgres(ql)?:\/\//i.test(place)
