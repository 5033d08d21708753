/*
 * The changes of an ensemble's secret that this browser has begun. They are in IndexedDB, because a
 * change must be durable before a signaling server learns of it: afterwards only this record can
 * open the server's old log.
 */
import { type IDBPDatabase, openDB } from 'idb'
import { KeeperError } from '../../base/errors.ts'
import type { EnsembleId } from '../../base/ids.ts'
import { changesDatabase, hasChanges } from '../../member/changes-database.ts'

export type Secret = string | Uint8Array

/**
 * One change of the secret, which forks the `parent` ensemble into a `child` under the new secret.
 */
export interface SecretChange {
  /** The ids of the ensemble before and after the change. */
  readonly parent: EnsembleId
  readonly child: EnsembleId
  /** The old and the new secret. Null once the child's data is on disk. */
  readonly secrets: { readonly old: Secret; readonly next: Secret } | null
  /**
   * Only for a group of `openGroup`: the invitation to the child, and the ids of the ensembles that
   * the child replaces. It is kept after the change, because a crash can lose the last writes to
   * localStorage, where groups are stored.
   */
  readonly group?: { readonly invitation: string; readonly replaces: readonly EnsembleId[] } | undefined
}

const STORE = 'changes'

async function using<T>(name: string, act: (db: IDBPDatabase) => Promise<T>): Promise<T> {
  try {
    const upgrade = (created: IDBPDatabase): void => void created.createObjectStore(STORE, { keyPath: 'child' })
    const db = await openDB(changesDatabase(name), 1, { upgrade })
    return await act(db).finally(() => db.close())
  } catch (cause) {
    throw new KeeperError('StorageFailed', `The change of the secret cannot be stored or read: ${cause}`, { cause })
  }
}

export const storedChanges = async (name: string): Promise<readonly SecretChange[]> =>
  (await hasChanges(name)) ? using(name, (db) => db.getAll(STORE)) : []

/** Deletes and adds changes in one durable transaction. Rejects with StorageFailed. */
export const updateChanges = (name: string, removed: readonly SecretChange[], added?: SecretChange): Promise<unknown> =>
  using(name, (db) => {
    const { store, done } = db.transaction(STORE, 'readwrite', { durability: 'strict' })
    return Promise.all([...removed.map(({ child }) => store.delete(child)), added && store.put(added), done])
  })
