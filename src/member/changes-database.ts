import { swallow } from '../base/debug.ts'

/**
 * Returns the name of the IndexedDB database that records the `changeSecret` operations that this
 * browser has started for the ensemble `name`.
 */
export const changesDatabase = (name: string): string => `tabkeeper-secret/${name}`

/**
 * Returns whether that database exists. Returns false if the page may not use storage, because
 * `Keeper.open` reports that problem itself.
 */
export const hasChanges = async (name: string): Promise<boolean> =>
  (await indexedDB.databases().catch(swallow([]))).some((one) => one.name === changesDatabase(name))
