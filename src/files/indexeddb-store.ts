import { type IDBPDatabase, type IDBPTransaction, openDB } from 'idb'
import { concat } from '../base/bytes.ts'
import { swallow } from '../base/debug.ts'
import { isWebKit } from '../base/engine.ts'
import { hasCode, KeeperError } from '../base/errors.ts'
import { LIMITS } from '../base/limits.ts'
import { oneAtATime, retryAborted, transact } from '../base/transactions.ts'
import { databaseNames } from '../storage/forgotten.ts'
import { pieceCount, pieceSpan, release } from './pieces.ts'
import { type Draft, type FileStore, type HeldFile, noRoom, notStored, type StoredFile } from './store.ts'

type Bytes = Uint8Array<ArrayBuffer>

/** Only a backup has Blobs. */
type StoredPiece = ArrayBuffer | Blob

/** The metadata of one file. Its pieces are in a separate object store, keyed by id and index. */
interface FileEntry {
  readonly size: number
  /** The digests of the pieces. Null while the file is incomplete. */
  readonly digests: ArrayBuffer | null
}

/** The requests of one transaction. They must all be made before the function returns. */
type Requests<Mode extends IDBTransactionMode, T> = (tx: IDBPTransaction<unknown, string[], Mode>) => Promise<T>

/** How many pieces one transaction writes or reads. A photo needs a single one. */
const BATCH = 8

/** How long a transaction may take before it is repeated, in milliseconds. */
const SILENT_MS = 25_000
/** The attempts outlast the minute after which Chromium aborts an inactive transaction. */
const SILENT_ATTEMPTS = 3

/** The key range of all pieces of a file. In IndexedDB keys, arrays sort after all numbers. */
const allOf = (id: string): IDBKeyRange => IDBKeyRange.bound([id], [id, []])

const countPieces = (tx: IDBPTransaction<unknown, string[], IDBTransactionMode>, id: string): Promise<number> =>
  tx.objectStore('pieces').count(allOf(id))

const rejectNotStored = (error: unknown): Promise<never> => Promise.reject(notStored(error))

/**
 * Calls the idempotent `act`, and repeats it if it does not settle in time. Its signal then aborts.
 * A tab that is stopped during a write blocks the database. Chromium aborts some of these writes
 * after a minute, and their tab then waits in vain when it continues.
 */
async function retrySilent<T>(act: (abandoned: AbortSignal) => Promise<T>): Promise<T> {
  for (let attempt = 0; attempt < SILENT_ATTEMPTS; attempt++) {
    const abandon = new AbortController()
    let timer: ReturnType<typeof setTimeout> | undefined
    const silence = new Promise<null>((resolve) => {
      timer = setTimeout(resolve, SILENT_MS, null)
    })
    const acting = act(abandon.signal).then((value) => ({ value }))
    const answer = await Promise.race([acting, silence]).finally(() => clearTimeout(timer))
    if (answer !== null) return answer.value
    abandon.abort(new Error('The transaction was abandoned.'))
  }
  throw new KeeperError(
    'StorageFailed',
    'The database of files does not answer. The browser may have stopped another tab during a write. Show or close that tab.',
  )
}

/** Runs a transaction that writes. */
type Write = <T>(requests: Requests<'readwrite', T>) => Promise<T>

/** Returns functions that run transactions on the database. Only `writer` creates it. */
function connect(name: string) {
  let opened: Promise<IDBPDatabase> | null = null
  let deletions = 0
  let isClosed = false
  /** Makes the next call reopen the database, after a failure or after it was closed. */
  const openAgain = (): void => {
    opened = null
  }
  const open = (): Promise<IDBPDatabase> => {
    if (isClosed) return Promise.reject(new KeeperError('Closed', 'The replica of this page has ended.'))
    if (opened === null) {
      opened = openDB(name, 1, {
        upgrade(db, _from, _to, { done }) {
          // If the browser aborts the upgrade, `openDB` rejects too.
          done.catch(swallow())
          db.createObjectStore('files')
          db.createObjectStore('pieces')
        },
        // A service worker outlives its keeper, and its connection must not block a sign-out.
        blocking(_from, _to, { target }) {
          ;(target as IDBDatabase).close()
          deletions++
          openAgain()
        },
        terminated: openAgain,
      })
      opened.catch(openAgain)
    }
    return opened
  }
  // One transaction runs at a time, because a reload during two can lock the database in WebKit.
  const inTurn = oneAtATime()
  const run = async <Mode extends IDBTransactionMode, T>(mode: Mode, requests: Requests<Mode, T>): Promise<T> => {
    const db = await retryAborted(open)
    // Every write is strict, because Chromium flushes a large value only in its own transaction.
    const begin = () => db.transaction(['files', 'pieces'], mode, { durability: 'strict' })
    if (isWebKit()) return transact(begin, requests)
    return retrySilent((abandoned) =>
      transact(
        () => {
          abandoned.throwIfAborted()
          return begin()
        },
        (tx) => {
          const result = requests(tx)
          // This makes it less likely that a stopped tab blocks the others.
          tx.commit()
          return result
        },
      ),
    )
  }
  return {
    /**
     * Resolves with a function that writes until the database is deleted, and then rejects. So a
     * late write does not recreate the database after a sign-out.
     */
    async writer(): Promise<Write> {
      const before = deletions
      await retryAborted(open)
      return (requests) =>
        inTurn(() => {
          if (deletions > before) throw new Error('Its database was deleted.')
          return run('readwrite', requests)
        })
    },
    /** Resolves with undefined if there is no database, whose creation would fail on a full disk. */
    ifExists: <Mode extends IDBTransactionMode, T>(mode: Mode, requests: Requests<Mode, T>): Promise<T | undefined> =>
      inTurn(async () => (opened !== null || (await databaseNames()).includes(name) ? run(mode, requests) : undefined)),
    close(): Promise<void> {
      isClosed = true
      return inTurn(async () => (await opened?.catch(swallow()))?.close())
    },
  }
}

export interface DatabaseStore extends FileStore {
  /**
   * Stores a complete file from a Blob that is on disk. The browser copies it without this process,
   * so a tab that is stopped meanwhile does not block the database. Reading a backup keeps its space
   * in use until a garbage collection, so it is read only if the original was lost or not finished.
   */
  backUp(id: string, content: Blob, digests: Bytes, reserve?: number): Promise<void>
  /** Closes the connection after the running transaction. No other transaction begins. */
  close(): Promise<void>
}

/**
 * A FileStore in IndexedDB. A finished file survives a power cut. Its *pieces* are stored as
 * ArrayBuffers, because WebKit rejects or loses Blobs, and Chromium frees the space of a Blob that
 * was read only after a garbage collection.
 *
 * `room` returns the free space in bytes. IndexedDB cannot reserve space, so `admit` is awaited
 * before each write, with its bytes and its draft's `reserve`, and may refuse it.
 */
export function databaseStore(
  name: string,
  room: () => Promise<number>,
  admit: (bytes: number, reserve?: number) => Promise<void> = async () => undefined,
): DatabaseStore {
  const { writer, ifExists, close } = connect(name)
  // A write must have taken its space before the next one is admitted.
  const inTurn = oneAtATime()

  /** Returns the stored ones of `count` pieces, starting at `first`, in one buffer. */
  const piecesOf = async (id: string, first: number, count: number): Promise<Bytes> => {
    const range = IDBKeyRange.bound([id, first], [id, first + count - 1])
    const stored: StoredPiece[] = (await ifExists('readonly', (tx) => tx.objectStore('pieces').getAll(range))) ?? []
    const buffers = await Promise.all(stored.map((piece) => (piece instanceof Blob ? piece.arrayBuffer() : piece)))
    return joined(buffers.map((buffer) => new Uint8Array(buffer)))
  }

  const admitted = (bytes: number, reserve: number | undefined, store: () => Promise<void>): Promise<void> =>
    inTurn(async () => {
      await admit(bytes, reserve)
      await store().catch(rejectNotStored)
    })

  const storedFile = async (id: string, size: number, digests: Bytes, isReadAhead: boolean): Promise<StoredFile> => {
    const read = async (first: number, count: number): Promise<Bytes> => {
      const bytes = await piecesOf(id, first, count)
      if (bytes.length !== pieceSpan(size, first + count - 1)[1] - pieceSpan(size, first)[0])
        throw new KeeperError('NoNode', 'The file was removed while it was read.')
      return bytes
    }
    const bytes = isReadAhead ? await read(0, BATCH) : undefined
    return {
      size,
      digests,
      bytes,
      read: async (index) => bytes?.slice(...pieceSpan(size, index)) ?? read(index, 1),
      async blob() {
        if (bytes !== undefined) return new Blob([bytes])
        // Wrapping each batch in a Blob moves it out of this thread's memory before the next one
        // is read.
        const parts: Blob[] = []
        for (let first = 0; first < pieceCount(size); first += BATCH) parts.push(new Blob([await read(first, BATCH)]))
        return new Blob(parts)
      },
    }
  }

  return {
    async find(id, purpose): Promise<StoredFile | null> {
      const found = await ifExists('readonly', (tx) =>
        Promise.all([tx.objectStore('files').get(id) as Promise<FileEntry | undefined>, countPieces(tx, id)]),
      )
      const [entry, count = 0] = found ?? []
      if (entry === undefined || entry.digests === null || count < pieceCount(entry.size)) return null
      const isReadAhead = purpose !== 'lookup' && pieceCount(entry.size) <= BATCH
      return storedFile(id, entry.size, new Uint8Array(entry.digests), isReadAhead).catch((error: unknown) => {
        if (hasCode(error, 'NoNode')) return null
        throw error
      })
    },
    async draft(id, size, reserve): Promise<Draft> {
      const had = (await ifExists('readonly', (tx) => countPieces(tx, id))) ?? 0
      const unallocated = Math.max(0, size - had * LIMITS.filePieceBytes)
      // Measuring takes longer than storing a small file, whose only write fails just as safely.
      const missing = pieceCount(size) > BATCH ? unallocated - (await room()) : 0
      if (missing > 0) throw noRoom(missing)
      const write = await writer().catch(rejectNotStored)
      return batchingDraft({
        isNew: had === 0,
        unallocated,
        read: (index) => piecesOf(id, index, 1),
        async put(pieces, digests) {
          const bytes = [...pieces.values()].reduce((sum, { length }) => sum + length, 0)
          const buffers = new Map([...pieces].map(([index, { buffer }]) => [index, buffer]))
          await admitted(bytes, reserve, () => put(write, id, { size, digests }, buffers))
          release(...pieces.values())
        },
      })
    },
    async backUp(id, content, digests, reserve) {
      const { size } = content
      const count = pieceCount(size)
      const write = await writer()
      // An empty file takes one transaction too.
      for (let first = 0; first < Math.max(1, count); first += BATCH) {
        const pieces = new Map<number, Blob>()
        for (let i = first; i < Math.min(count, first + BATCH); i++) pieces.set(i, content.slice(...pieceSpan(size, i)))
        const bytes = [...pieces.values()].reduce((sum, piece) => sum + piece.size, 0)
        const entry = { size, digests: first + BATCH < count ? null : digests.slice().buffer }
        await admitted(bytes, reserve, () => put(write, id, entry, pieces))
      }
    },
    async remove(id) {
      await ifExists('readwrite', (tx) =>
        Promise.all([tx.objectStore('files').delete(id), tx.objectStore('pieces').delete(allOf(id))]),
      )
    },
    async list(): Promise<readonly HeldFile[]> {
      // One transaction, so that no file is removed between reading the keys and the sizes.
      const found = await ifExists('readonly', (tx) => {
        const files = tx.objectStore('files')
        return Promise.all([files.getAllKeys(), files.getAll() as Promise<FileEntry[]>])
      })
      const [ids, entries] = found ?? [[], []]
      return ids.map((id, i) => ({ id: String(id), bytes: entries[i]?.size ?? 0 }))
    },
    ids: async () => ((await ifExists('readonly', (tx) => tx.objectStore('files').getAllKeys())) ?? []).map(String),
    room,
    close,
  }
}

/**
 * Stores a file's entry and some of its pieces atomically. Rejects if the entry completes a file
 * that lacks pieces, because another tab has removed it meanwhile. The transaction has committed by
 * then, so `find` counts the pieces too.
 */
async function put(
  write: Write,
  id: string,
  entry: FileEntry,
  pieces: ReadonlyMap<number, StoredPiece>,
): Promise<void> {
  const count = await write(async (tx) => {
    const puts = [...pieces].map(([index, piece]) => tx.objectStore('pieces').put(piece, [id, index]))
    const counted = entry.digests === null ? null : countPieces(tx, id)
    await Promise.all([counted, ...puts, tx.objectStore('files').put(entry, id)])
    return counted
  })
  if (count !== null && count < pieceCount(entry.size)) throw new Error('It was removed while it was written.')
}

/** Concatenates the pieces, which the caller must not use again. */
function joined(pieces: readonly Bytes[]): Bytes {
  if (pieces.length === 1) return pieces[0] as Bytes
  const bytes = concat(pieces)
  release(...pieces)
  return bytes
}

interface DraftParts extends Pick<Draft, 'isNew' | 'read'> {
  /** The bytes of the file that are not stored yet. */
  readonly unallocated: number
  /** Stores pieces by their indexes. With `digests`, the same transaction completes the file. */
  readonly put: (pieces: ReadonlyMap<number, Bytes>, digests: ArrayBuffer | null) => Promise<void>
}

/** A draft that collects pieces in memory, and stores BATCH of them together. */
function batchingDraft({ isNew, unallocated, read, put }: DraftParts): Draft {
  let batch = new Map<number, Bytes>()
  /** The last write. After a failure no other follows, so a file with a gap is never completed. */
  let written = Promise.resolve()
  const flush = (digests: ArrayBuffer | null): Promise<void> => {
    const pieces = batch
    batch = new Map()
    written = written.then(async () => {
      await put(pieces, digests)
      unallocated = Math.max(0, unallocated - pieces.size * LIMITS.filePieceBytes)
    })
    return written
  }
  return {
    isNew,
    unallocated: () => unallocated,
    read: async (index) => batch.get(index)?.slice() ?? written.then(() => read(index)),
    async write(index, bytes) {
      // A full batch waits for one more piece, so that `finish` needs no transaction of its own.
      const flushed = batch.size === BATCH ? flush(null) : undefined
      batch.set(index, bytes.slice())
      await flushed
    },
    finish: (digests) => flush(digests.slice().buffer),
    async close() {
      // If this write fails, the next draft only has more pieces to fetch.
      await (batch.size > 0 ? flush(null) : written).catch(swallow())
      unallocated = 0
    },
  }
}
