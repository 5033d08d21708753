import { isChromium, isWebKit } from '../base/engine.ts'
import { KeeperError } from '../base/errors.ts'
import { type EnsembleId, familyOf, isEnsembleId } from '../base/ids.ts'
import { liveDatabases } from '../storage/forgotten.ts'
import { lockRequests } from '../storage/lock-requests.ts'
import { freeSpace, hasRoom } from '../storage/room.ts'
import { FolderStore } from './folder-store.ts'
import { type DatabaseStore, databaseStore } from './indexeddb-store.ts'
import { hasSyncAccess, privateFolder, quotaLeft } from './opfs-folder.ts'
import { type PairParts, pairedStore } from './paired-store.ts'
import { withRecentFiles } from './recent-files.ts'
import type { StorePlatform } from './replica-files.ts'
import { LOG_GROWTH, reserveGuard, reservingDraft } from './reserving-draft.ts'
import { COPIED_MAX, type FileStore, idsOf } from './store.ts'

const NAME = 'tabkeeper-files'

const measure = (wanted: number): Promise<number> => freeSpace(wanted, wanted)

export interface BrowserFacts {
  /** Returns the bytes that files must leave free for the logs. */
  readonly logReserve: () => number
  /** True where the browser may stop a hidden tab without an event, as on a phone. */
  readonly mayBeStopped: boolean
}

interface StoreParts extends BrowserFacts {
  /** Receives each database before its first use, and throws if it must not be used. */
  readonly onDatabase: (database: DatabaseStore) => void
}

/** Returns the rule for where a file is written. docs/decisions/0081 gives the reasons. */
const placement =
  (folder: FileStore, { logReserve, mayBeStopped }: BrowserFacts): PairParts['placeOf'] =>
  async (id, size, backedUp, reserve) => {
    if (!hasSyncAccess()) return 'database'
    // Only Chromium is known not to flush the name of a new file in the OPFS.
    if (!isChromium()) return 'folder'
    // A reader's Blob from the database is assembled in memory, which only suits a small file. And
    // a tab that is stopped while it writes there blocks the files of all tabs.
    const isLarge = size > COPIED_MAX
    if (!isLarge && !mayBeStopped) return 'database'
    // With less room than this, the backup is refused, and the file waits a minute for its name.
    const forBackup = size + reserve + LOG_GROWTH
    // The two copies must also leave space for another such file. Small files count together, so
    // that their backups do not crowd out the files that follow.
    const forThree = 3 * (isLarge ? size : size + backedUp)
    if (await hasRoom(Math.max(size + forBackup, forThree) + logReserve())) return 'both'
    // A resumed file has its space in the OPFS, and needs only the backup.
    const isResumed = isLarge && (await idsOf(folder)).includes(id)
    return isResumed && (await hasRoom(forBackup + logReserve())) ? 'both' : 'database'
  }

/**
 * Opens the file store of one ensemble, in IndexedDB and in the origin private file system (OPFS).
 * All pages and service workers of this browser share it.
 */
async function storeOf(ensemble: EnsembleId, parts: StoreParts): Promise<FileStore> {
  const admit = reserveGuard(measure, () => LOG_GROWTH + parts.logReserve())
  const database = databaseStore(`${NAME}/${ensemble}`, quotaLeft, admit)
  parts.onDatabase(database)
  const opened = await privateFolder([NAME, ensemble])
  if (opened === null) return withRecentFiles(database)
  const folder = new FolderStore(opened)
  return withRecentFiles(pairedStore({ database, folder, onDisk: opened.onDisk, placeOf: placement(folder, parts) }))
}

/**
 * Opens the ensemble's store, combined with the stores of its ancestors, because its tasks may
 * still refer to their files. New files go into the ensemble's own store.
 *
 * An ancestor is an ensemble from whose data this one was created, by `recover` or `changeSecret`.
 * `former` is the id before `recover`. `changeSecret` keeps the first half of the id, the *family*,
 * so the ancestors from such changes are found by their family.
 */
async function withAncestors(parts: StoreParts, ensemble: EnsembleId, former = ensemble): Promise<FileStore> {
  const families = [ensemble, former].map(familyOf)
  // The third segment of a replica's database name is the id of its ensemble.
  const held = (await liveDatabases()).map((name) => name.split('/')[2]).filter(isEnsembleId)
  const ids = new Set([ensemble, former, ...held.filter((id) => families.includes(familyOf(id)))])
  const stores = await Promise.all([...ids].map((id) => storeOf(id, parts)))
  const [own] = stores as [FileStore]
  return {
    find: async (id, purpose) =>
      (await Promise.all(stores.map((store) => store.find(id, purpose)))).find(Boolean) ?? null,
    draft: reservingDraft(own, measure, parts.logReserve),
    ids: async () => (await Promise.all(stores.map(idsOf))).flat(),
    remove: async (id) => void (await Promise.all(stores.map((store) => store.remove(id)))),
    list: async () => (await Promise.all(stores.map((store) => store.list()))).flat(),
    room: () => own.room(),
  }
}

/**
 * Returns the parts of `ReplicaFiles` that are specific to a browser's worker. `exclusive` takes a
 * lock that all workers of the browser share. `lasting` is false, because a page, unlike a replica
 * in Node, is not always on. `former` is the ensemble from which `recover` made this one, if any.
 */
export function browserFiles(ensemble: EnsembleId, former: EnsembleId | undefined, facts: BrowserFacts): StorePlatform {
  const databases: DatabaseStore[] = []
  let isClosed = false
  const onDatabase = (database: DatabaseStore): void => {
    if (isClosed) throw new KeeperError('Closed', 'The replica of this page has ended.')
    databases.push(database)
  }
  return {
    store: () => withAncestors({ ...facts, onDatabase }, ensemble, former),
    // In WebKit, a worker that is terminated during a transaction can block the deletion of its
    // database until the tab is closed. Elsewhere it need not wait, perhaps for a stopped tab.
    async closeStore() {
      if (!isWebKit()) return
      isClosed = true
      await Promise.all(databases.map((database) => database.close()))
    },
    exclusive: (name, signal, act) =>
      navigator.locks.request(
        `tabkeeper:${ensemble}:${name}`,
        { signal: AbortSignal.any([signal, lockRequests.signal]) },
        act,
      ),
    lasting: false,
  }
}
