import { swallow } from '../base/debug.ts'
import type { EnsembleId } from '../base/ids.ts'
import { deleteDatabase } from '../storage/database.ts'
import { answered, journalsOf, OPFS, root } from '../storage/journal-files.ts'
import { bootstrapLock, identityOf } from '../storage/names.ts'
import { changesDatabase } from './changes-database.ts'

export { storedReplicas } from '../storage/database.ts'

/** The OPFS folder for task files, and also the name prefix of the databases that store them. */
const FILES = 'tabkeeper-files'

/** Returns the ids of the ensembles with this name for which this browser stores a log. */
export async function ensemblesHere(name: string): Promise<ReadonlySet<EnsembleId>> {
  const databases = await indexedDB.databases()
  return new Set(databases.flatMap((one) => identityOf(name, one.name ?? '')?.ensemble ?? []))
}

/**
 * Deletes everything that this browser stores for ensembles with this name: logs, set-aside copies
 * (backups of diverged data), task files and session records. It holds the bootstrap lock, so no
 * page can open such an ensemble meanwhile. Rejects with `StorageFailed` if some data remains.
 */
export function deleteAll(name: string): Promise<void> {
  return navigator.locks.request(bootstrapLock(name), async () => {
    // The database of a set-aside copy, and the marker of a log that `changeSecret` has replaced,
    // have the name of their log plus one more path segment.
    const ownerOf = (database: string) =>
      identityOf(name, database) ?? identityOf(name, database.replace(/\/[^/]*$/, ''))
    const databases = (await indexedDB.databases()).map((one) => one.name ?? '')
    const ensembles = new Set(databases.flatMap((database) => ownerOf(database)?.ensemble ?? []))
    for (const database of databases) {
      const identity = ownerOf(database)
      const files = [...ensembles].some((ensemble) => database === `${FILES}/${ensemble}`)
      if (identity !== null || files || database === changesDatabase(name)) await deleteDatabase(indexedDB, database)
      if (identity !== null) await OPFS.remove(identity)
    }
    for (const ensemble of ensembles) {
      await removeFolder(ensemble)
      for (const spare of await answered(journalsOf(ensemble)).catch(swallow([]))) await OPFS.remove(spare)
      forgetSessionsOf(ensemble)
    }
  })
}

async function removeFolder(ensemble: EnsembleId): Promise<void> {
  // Without an origin private file system, as in a private window, the files are in IndexedDB.
  const top = await root().catch(swallow())
  if (top === undefined) return
  try {
    const folder = await top.getDirectoryHandle(FILES)
    await folder.removeEntry(ensemble, { recursive: true })
  } catch (error) {
    if (!(error instanceof DOMException && error.name === 'NotFoundError')) throw error
  }
}

/**
 * Removes the localStorage entries in which pages note their open sessions, so that a later page
 * can end them after a crash (see keeper/tab/session-marks.ts).
 */
function forgetSessionsOf(ensemble: EnsembleId): void {
  try {
    for (const key of Object.keys(localStorage))
      if (key.startsWith(`tabkeeper:${ensemble}:`)) localStorage.removeItem(key)
  } catch {
    // This page may not use localStorage, so there are no records.
  }
}
