/**
 * Stores backup copies of a replica's tree. A replica makes one before it discards its log ("sets
 * it aside") because the ensemble has continued with a conflicting history. The copies are in a
 * separate database. No version of the library mistakes that for a replica's database, so copies
 * are deleted only when the user asks for it.
 */
import { wrap } from 'idb'
import { owned } from '../base/bytes.ts'
import type { EnsembleId } from '../base/ids.ts'
import type { Zxid } from '../base/zxid.ts'
import { checksum } from './checksum.ts'
import { deleteDatabase, storageFailed } from './database.ts'
import { liveDatabases } from './forgotten.ts'
import { identityOf } from './names.ts'

const SUFFIX = '/aside'

export interface StoredCopy {
  /**
   * Identifies the copy permanently. The database key alone would not, because keys restart once
   * the last copy is removed.
   */
  readonly id: string
  /** When it was set aside, in milliseconds since 1970. */
  readonly at: number
}

interface CopyRecord {
  readonly at: number
  readonly zxid: Zxid
  /** The snapshot of the tree. `sum` is each chunk's checksum. */
  readonly chunks: readonly { readonly bytes: Uint8Array; readonly sum: number }[]
}

export interface CopiedTree {
  readonly zxid: Zxid
  readonly chunks: readonly Uint8Array[]
}

const failed = (error: Error | null): never => {
  throw storageFailed(`a copy: ${error?.message}`, error)
}

const done = <T>(request: IDBRequest<T>): Promise<T> => wrap(request).catch(failed)

function open(databases: IDBFactory, name: string): Promise<IDBDatabase> {
  const request = databases.open(name, 1)
  request.onupgradeneeded = () => request.result.createObjectStore('copies', { autoIncrement: true })
  return done(request)
}

/** Stores a copy next to the replica database named `replica`. It is durable when this resolves. */
export async function keepCopy(
  databases: IDBFactory,
  replica: string,
  zxid: Zxid,
  chunks: Iterable<Uint8Array>,
): Promise<void> {
  const db = await open(databases, replica + SUFFIX)
  try {
    const parts = [...chunks].map((bytes) => ({ bytes: owned(bytes), sum: checksum(bytes) }))
    const tx = db.transaction('copies', 'readwrite', { durability: 'strict' })
    const record: CopyRecord = { at: Date.now(), zxid, chunks: parts }
    tx.objectStore('copies').add(record)
    await wrap(tx).done.catch(failed)
  } finally {
    db.close()
  }
}

/** Returns the names of the databases that hold copies of this ensemble. */
async function databasesOf(databases: IDBFactory, name: string, ensemble: EnsembleId): Promise<string[]> {
  const names = await liveDatabases(databases)
  return names.filter(
    (one) => one.endsWith(SUFFIX) && identityOf(name, one.slice(0, -SUFFIX.length))?.ensemble === ensemble,
  )
}

/** The copies that this browser holds of an ensemble, the newest first. */
export async function storedCopies(databases: IDBFactory, name: string, ensemble: EnsembleId): Promise<StoredCopy[]> {
  const found: StoredCopy[] = []
  for (const database of await databasesOf(databases, name, ensemble)) {
    const db = await open(databases, database)
    try {
      const store = db.transaction('copies').objectStore('copies')
      const [keys, records] = await Promise.all([done(store.getAllKeys()), done<CopyRecord[]>(store.getAll())])
      // The id is `key:time@database`. `withCopy` compares the time, in case the key was reused.
      for (const [i, { at }] of records.entries()) found.push({ id: `${keys[i]}:${at}@${database}`, at })
    } finally {
      db.close()
    }
  }
  return found.sort((a, b) => b.at - a.at)
}

const databaseOf = (id: string): string => id.slice(id.indexOf('@') + 1)

/** Calls `act` with the store, the copy's key, and the copy (undefined if it was removed). */
async function withCopy<T>(
  databases: IDBFactory,
  id: string,
  mode: IDBTransactionMode,
  act: (store: IDBObjectStore, key: number, copy: CopyRecord | undefined) => Promise<T> | T,
): Promise<T> {
  const [key = Number.NaN, at] = id.slice(0, id.indexOf('@')).split(':').map(Number)
  const db = await open(databases, databaseOf(id))
  try {
    const store = db.transaction('copies', mode).objectStore('copies')
    const record = await done<CopyRecord | undefined>(store.get(key))
    return await act(store, key, record?.at === at ? record : undefined)
  } finally {
    db.close()
  }
}

/** Returns the copy, or null if it was removed. Rejects with `StorageFailed` if it is damaged. */
export async function readCopy(databases: IDBFactory, id: string): Promise<CopiedTree | null> {
  const record = await withCopy(databases, id, 'readonly', (_store, _key, copy) => copy)
  if (record === undefined) return null
  const chunks = record.chunks.map(({ bytes, sum }) => {
    if (checksum(bytes) !== sum) throw storageFailed('a copy is garbled')
    return bytes
  })
  return { zxid: record.zxid, chunks }
}

/** Deletes a copy, and its database if that is then empty. */
export async function removeCopy(databases: IDBFactory, id: string): Promise<void> {
  const left = await withCopy(databases, id, 'readwrite', async (store, key, copy) => {
    if (copy !== undefined) await done(store.delete(key))
    return done(store.count())
  })
  if (left === 0) await deleteDatabase(databases, databaseOf(id))
}
