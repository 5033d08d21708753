import { type EnsembleId, familyOf, isEnsembleId } from '../base/ids.ts'
import { liveDatabases } from '../storage/forgotten.ts'
import { lockRequests } from '../storage/lock-requests.ts'
import { freeSpace } from '../storage/room.ts'
import { FolderStore } from './folder-store.ts'
import type { HostParts } from './host.ts'
import { databaseStore } from './indexeddb-store.ts'
import { privateFolder, quotaLeft } from './opfs-folder.ts'
import { withRecentFiles } from './recent-files.ts'
import { reservingDraft } from './reserving-draft.ts'
import { type FileStore, idsOf } from './store.ts'

const NAME = 'tabkeeper-files'

/**
 * Opens the file store of one ensemble: in the origin private file system, or else in IndexedDB.
 * All pages of this browser share it. Only dedicated workers can write to it.
 */
async function storeOf(ensemble: EnsembleId): Promise<FileStore> {
  const folder = await privateFolder([NAME, ensemble])
  return folder === null ? databaseStore(`${NAME}/${ensemble}`, quotaLeft) : withRecentFiles(new FolderStore(folder))
}

/**
 * Opens the ensemble's store, combined with the stores of its ancestors, because its tasks may
 * still refer to their files. New files go into the ensemble's own store.
 *
 * An ancestor is an ensemble from whose data this one was created, by `recover` or `changeSecret`.
 * `former` is the id before `recover`. `changeSecret` keeps the first half of the id, the *family*,
 * so the ancestors from such changes are found by their family.
 */
async function withAncestors(logReserve: () => number, ensemble: EnsembleId, former = ensemble): Promise<FileStore> {
  const families = [ensemble, former].map(familyOf)
  // The third segment of a replica's database name is the id of its ensemble.
  const held = (await liveDatabases()).map((name) => name.split('/')[2]).filter(isEnsembleId)
  const ids = new Set([ensemble, former, ...held.filter((id) => families.includes(familyOf(id)))])
  const stores = await Promise.all([...ids].map(storeOf))
  const [own] = stores as [FileStore]
  return {
    find: async (id, purpose) =>
      (await Promise.all(stores.map((store) => store.find(id, purpose)))).find(Boolean) ?? null,
    draft: reservingDraft(own, (wanted) => freeSpace(wanted, wanted), logReserve),
    ids: async () => (await Promise.all(stores.map(idsOf))).flat(),
    remove: async (id) => void (await Promise.all(stores.map((store) => store.remove(id)))),
    list: async () => (await Promise.all(stores.map((store) => store.list()))).flat(),
    room: () => own.room(),
  }
}

/**
 * Returns the parts of a `FileHost` that are specific to a browser's worker. `exclusive` takes a
 * lock that all workers of the browser share. `lasting` is false, because a page, unlike a replica
 * in Node, is not always on. `former` is the ensemble from which `recover` made this one, if any.
 * `logReserve` returns the bytes that files must leave free for the logs.
 */
export const browserFiles = (
  ensemble: EnsembleId,
  former: EnsembleId | undefined,
  logReserve: () => number,
): Pick<HostParts, 'store' | 'exclusive' | 'lasting'> => ({
  store: () => withAncestors(logReserve, ensemble, former),
  exclusive: (name, signal, act) =>
    navigator.locks.request(
      `tabkeeper:${ensemble}:${name}`,
      { signal: AbortSignal.any([signal, lockRequests.signal]) },
      act,
    ),
  lasting: false,
})
