import type { EnsembleId } from '../base/ids.ts'
import { deleteDatabase } from '../storage/database.ts'
import { OPFS } from '../storage/journal-files.ts'
import { bootstrapLock, identityOf } from '../storage/names.ts'
import { changesDatabase } from './changes-database.ts'

export { storedReplicas } from '../storage/database.ts'

/** The folder of tasks' files, and the beginning of the names of databases that have them. */
const FILES = 'tabkeeper-files'

/** The ensembles of this name of which this browser has a log. */
export async function ensemblesHere(name: string): Promise<ReadonlySet<EnsembleId>> {
  const databases = await indexedDB.databases()
  return new Set(databases.flatMap((one) => identityOf(name, one.name ?? '')?.ensemble ?? []))
}

/**
 * Deletes all logs of ensembles of this name from this browser, with copies that were set aside,
 * with the files of tasks, and with the notes of sessions. Meanwhile no page can open one. Rejects
 * with `StorageFailed` if something of them stays.
 */
export function deleteAll(name: string): Promise<void> {
  return navigator.locks.request(bootstrapLock(name), async () => {
    const ensembles = await ensemblesHere(name)
    for (const { name: database = '' } of await indexedDB.databases()) {
      // A copy that was set aside is called as its log, with one more part.
      const identity = identityOf(name, database) ?? identityOf(name, database.replace(/\/[^/]*$/, ''))
      const files = [...ensembles].some((ensemble) => database === `${FILES}/${ensemble}`)
      if (identity !== null || files || database === changesDatabase(name)) await deleteDatabase(indexedDB, database)
      if (identity !== null) await OPFS.remove(identity)
    }
    for (const ensemble of ensembles) {
      await removeFolder(ensemble)
      forgetSessionsOf(ensemble)
    }
  })
}

async function removeFolder(ensemble: EnsembleId): Promise<void> {
  try {
    const folder = await (await navigator.storage.getDirectory()).getDirectoryHandle(FILES)
    await folder.removeEntry(ensemble, { recursive: true })
  } catch (error) {
    // There are no files, or the browser keeps them in a database.
    if (!(error instanceof DOMException && (error.name === 'NotFoundError' || error.name === 'SecurityError')))
      throw error
  }
}

/** See keeper/tab/session-marks.ts. */
function forgetSessionsOf(ensemble: EnsembleId): void {
  try {
    for (const key of Object.keys(localStorage))
      if (key.startsWith(`tabkeeper:${ensemble}:`)) localStorage.removeItem(key)
  } catch {
    // This page may not use it, so there are none.
  }
}
