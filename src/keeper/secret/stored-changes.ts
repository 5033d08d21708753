/*
 * Stores the changes of an ensemble's secret that this browser has begun. A change must be durable
 * in IndexedDB before a signaling server learns of it. From then on, the server's log of the old
 * ensemble can be opened only with the data that is stored here.
 */
import type { IDBPDatabase } from 'idb'
import { KeeperError } from '../../base/errors.ts'
import type { EnsembleId } from '../../base/ids.ts'
import { changesDatabase, hasChanges } from '../../member/changes-database.ts'
import { openOrCreate } from '../../storage/database.ts'
import { despiteMeasurement, isOutOfSpace } from '../../storage/room.ts'
import type { SpaceNeeded } from './free-space.ts'

export type Secret = string | Uint8Array

/**
 * One change of the secret. It creates a new ensemble (`child`) under the new secret, with the data
 * of the old one (`parent`).
 */
export interface SecretChange {
  /** The ids of the ensemble before and after the change. */
  readonly parent: EnsembleId
  readonly child: EnsembleId
  /** The old and the new secret. Null once the child's data is on disk. */
  readonly secrets: { readonly old: Secret; readonly next: Secret } | null
  /**
   * The space that the child needs. Set until the change is *committed*: no signaling server has
   * been asked to retire the old secret before that, so the owner may still continue with it.
   */
  readonly needs?: SpaceNeeded | undefined
  /** The old secret's topics, for members and for clients. Set when the change is committed. */
  readonly retires?: readonly string[] | undefined
  /**
   * Set only if the ensemble was opened with `openGroup`: the invitation to the child, and the ids
   * of the ensembles that the child replaces. It is kept after the change has completed, because
   * `openGroup` adopts it only on its next call.
   */
  readonly group?: { readonly invitation: string; readonly replaces: readonly EnsembleId[] } | undefined
}

const STORE = 'changes'

/** Calls the idempotent `act` with the open database. */
async function using<T>(name: string, act: (db: IDBPDatabase) => Promise<T>): Promise<T> {
  const run = async (): Promise<T> => {
    const db = await openOrCreate(indexedDB, changesDatabase(name), (created) =>
      created.createObjectStore(STORE, { keyPath: 'child' }),
    )
    return act(db).finally(() => db.close())
  }
  try {
    return await despiteMeasurement(run)
  } catch (cause) {
    const code = isOutOfSpace(cause) ? 'QuotaExceeded' : 'StorageFailed'
    throw new KeeperError(code, `The change of the secret cannot be stored or read (${cause}).`, { cause })
  }
}

export const storedChanges = async (name: string): Promise<readonly SecretChange[]> =>
  (await hasChanges(name)) ? using(name, (db) => db.getAll(STORE)) : []

/**
 * Deletes and adds changes in one durable transaction. Rejects with QuotaExceeded or StorageFailed.
 */
export const updateChanges = (name: string, removed: readonly SecretChange[], added?: SecretChange): Promise<unknown> =>
  using(name, (db) => {
    const { store, done } = db.transaction(STORE, 'readwrite', { durability: 'strict' })
    return Promise.all([...removed.map(({ child }) => store.delete(child)), added && store.put(added), done])
  })
