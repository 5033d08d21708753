// The *records* by which `Keeper.forget` hides databases until they are deleted. A record is a
// database whose name, `<scope>forgotten…`, says everything: it hides each database below that
// scope. So it is created atomically, no frozen tab can block it, and one call of `databases()`
// returns the data together with the records. See docs/protocol.md, "Signing out".

const RECORD = /^(tabkeeper\/.+\/)forgotten[^/]*$/

/** Returns the scope of a record, which ends with a slash, or undefined for any other database. */
export const scopeOf = (database: string): string | undefined => RECORD.exec(database)?.[1]

type Listing = Pick<IDBFactory, 'databases'>

/** Lists all databases of this origin, including the forgotten ones and their records. */
export const databaseNames = async (databases: Listing = indexedDB): Promise<string[]> =>
  (await databases.databases()).flatMap(({ name }) => name ?? [])

/** Leaves out the records, and the databases that they hide. */
export function withoutForgotten(names: readonly string[]): string[] {
  const scopes = names.flatMap((name) => scopeOf(name) ?? [])
  return names.filter((name) => !scopes.some((scope) => `${name}/`.startsWith(scope)))
}

/** Lists the databases that a page may open. */
export const liveDatabases = async (databases: Listing = indexedDB): Promise<string[]> =>
  withoutForgotten(await databaseNames(databases))
