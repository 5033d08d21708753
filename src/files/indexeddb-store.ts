import { type IDBPDatabase, type IDBPTransaction, openDB } from 'idb'
import { swallow } from '../base/debug.ts'
import { KeeperError } from '../base/errors.ts'
import { LIMITS } from '../base/limits.ts'
import { oneAtATime, retryAborted, transact } from '../base/transactions.ts'
import { pieceCount } from './pieces.ts'
import { type Draft, type FileStore, type HeldFile, noRoom, type StoredFile } from './store.ts'

/** The metadata of one file. Its pieces are in a separate object store, keyed by id and index. */
interface FileEntry {
  readonly size: number
  /** The digests of the pieces. Null while the file is incomplete. */
  readonly digests: ArrayBuffer | null
}

/**
 * A FileStore in IndexedDB, for browsers without an origin private file system. Files are split
 * into *pieces* of a fixed size. The pieces are stored as ArrayBuffers, because IndexedDB in some
 * of those browsers rejects or loses Blobs. `room` returns the free space in bytes.
 */
export function databaseStore(name: string, room: () => Promise<number>): FileStore {
  let opened: Promise<IDBPDatabase> | null = null
  /**
   * Makes the next call reopen the database, after a failure or after the browser has closed it.
   */
  const openAgain = (): void => {
    opened = null
  }
  const open = (): Promise<IDBPDatabase> => {
    if (opened === null) {
      opened = openDB(name, 1, {
        upgrade(db, _from, _to, { done }) {
          // If the browser aborts the upgrade, `openDB` rejects too.
          done.catch(swallow())
          db.createObjectStore('files')
          db.createObjectStore('pieces')
        },
        terminated: openAgain,
      })
      opened.catch(openAgain)
    }
    return opened
  }
  const schedule = oneAtATime()
  /**
   * Runs one transaction at a time, because a reload during two can lock the database in WebKit.
   */
  const inTurn = <Mode extends IDBTransactionMode, T>(
    mode: Mode,
    act: (tx: IDBPTransaction<unknown, string[], Mode>) => Promise<T>,
  ): Promise<T> =>
    schedule(async () => {
      const db = await retryAborted(open)
      return transact(() => db.transaction(['files', 'pieces'], mode), act)
    })
  const ofPiece = (id: string, index: number): IDBValidKey => [id, index]
  /** The key range of all pieces of a file. In IndexedDB keys, arrays sort after all numbers. */
  const allOf = (id: string): IDBKeyRange => IDBKeyRange.bound([id], [id, []])
  const entryOf = (id: string): Promise<FileEntry | undefined> =>
    inTurn('readonly', (tx) => tx.objectStore('files').get(id))
  const pieceOf = async (id: string, index: number): Promise<Uint8Array<ArrayBuffer>> =>
    new Uint8Array((await inTurn('readonly', (tx) => tx.objectStore('pieces').get(ofPiece(id, index)))) ?? 0)

  const put = async (store: 'files' | 'pieces', value: unknown, key: IDBValidKey): Promise<void> => {
    try {
      await inTurn('readwrite', (tx) => tx.objectStore(store).put(value, key))
    } catch (error) {
      if ((error as { readonly name?: unknown }).name === 'QuotaExceededError') throw noRoom(0)
      throw new KeeperError('StorageFailed', `A file could not be stored: ${String(error)}`, { cause: error })
    }
  }

  return {
    async find(id): Promise<StoredFile | null> {
      const entry = await entryOf(id)
      if (entry === undefined || entry.digests === null) return null
      const { size, digests } = entry
      const read = (index: number) => pieceOf(id, index)
      return {
        size,
        digests: new Uint8Array(digests),
        read,
        async blob() {
          // Wrapping each piece in a Blob moves it out of this thread's memory before the next one
          // is read.
          const parts: Blob[] = []
          for (let i = 0; i < pieceCount(size); i++) parts.push(new Blob([await read(i)]))
          return new Blob(parts)
        },
      }
    },
    // Starts or resumes writing a file. Rejects with QuotaExceeded (`noRoom`) if it does not fit.
    async draft(id, size): Promise<Draft> {
      const had = await inTurn('readonly', (tx) => tx.objectStore('pieces').count(allOf(id)))
      const missing = size - had * LIMITS.filePieceBytes - (await room())
      if (missing > 0) throw noRoom(missing)
      await put('files', { size, digests: null } satisfies FileEntry, id)
      return {
        isNew: had === 0,
        read: (index) => pieceOf(id, index),
        write: (index, bytes) => put('pieces', bytes.slice().buffer, ofPiece(id, index)),
        finish: (digests) => put('files', { size, digests: digests.slice().buffer } satisfies FileEntry, id),
        close: async () => undefined,
      }
    },
    async remove(id) {
      await inTurn('readwrite', (tx) =>
        Promise.all([tx.objectStore('files').delete(id), tx.objectStore('pieces').delete(allOf(id))]),
      )
    },
    async list(): Promise<readonly HeldFile[]> {
      // One transaction, so that no file is removed between reading the keys and the sizes.
      const [ids, entries] = await inTurn('readonly', (tx) => {
        const files = tx.objectStore('files')
        return Promise.all([files.getAllKeys(), files.getAll() as Promise<FileEntry[]>])
      })
      return ids.map((id, i) => ({ id: String(id), bytes: entries[i]?.size ?? 0 }))
    },
    room,
  }
}
