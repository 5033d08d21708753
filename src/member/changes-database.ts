/** The database with the changes of the secret that this browser has begun. */
export const changesDatabase = (name: string): string => `tabkeeper-secret/${name}`

/** Where a page may store nothing, `Keeper.open` reports that. */
export const hasChanges = async (name: string): Promise<boolean> =>
  (await indexedDB.databases().catch(() => [])).some((one) => one.name === changesDatabase(name))
