import { type EnsembleId, familyOf, isEnsembleId } from '../base/ids.ts'
import { FolderStore } from './folder-store.ts'
import type { HostParts } from './host.ts'
import { databaseStore } from './indexeddb-store.ts'
import { privateFolder, quotaLeft } from './opfs-folder.ts'
import type { FileStore } from './store.ts'

const NAME = 'tabkeeper-files'

/**
 * Opens the file store of one ensemble: in the origin private file system, or else in IndexedDB.
 * All pages of this browser share it. Only dedicated workers can write to it.
 */
async function storeOf(ensemble: EnsembleId): Promise<FileStore> {
  const folder = await privateFolder([NAME, ensemble])
  return folder === null ? databaseStore(`${NAME}/${ensemble}`, quotaLeft) : new FolderStore(folder)
}

/**
 * Opens the ensemble's store, combined with the stores of its ancestors, because its tasks may
 * still refer to their files. `recover` and `changeSecret` each create a new ensemble, with a new
 * id, from the data of an old one. `former` is the id before `recover`. Ids that differ only by
 * changes of the secret have the same *family*. New files go into the ensemble's own store.
 */
async function withAncestors(ensemble: EnsembleId, former = ensemble): Promise<FileStore> {
  const families = [ensemble, former].map(familyOf)
  // The third segment of a replica's database name is the id of its ensemble.
  const held = (await indexedDB.databases()).map(({ name = '' }) => name.split('/')[2]).filter(isEnsembleId)
  const ids = new Set([ensemble, former, ...held.filter((id) => families.includes(familyOf(id)))])
  const stores = await Promise.all([...ids].map(storeOf))
  const [own] = stores as [FileStore]
  if (stores.length === 1) return own
  return {
    find: async (id) => (await Promise.all(stores.map((store) => store.find(id)))).find(Boolean) ?? null,
    draft: (id, size) => own.draft(id, size),
    remove: async (id) => void (await Promise.all(stores.map((store) => store.remove(id)))),
    list: async () => (await Promise.all(stores.map((store) => store.list()))).flat(),
    room: () => own.room(),
  }
}

/**
 * The platform-specific parts of a `FileHost` in a browser's worker: its store, a lock that all
 * workers of the browser share, and `lasting`, which is true only for an always-on replica in Node.
 * `former` is the ensemble from which `recover` made this one, if any.
 */
export const browserFiles = (
  ensemble: EnsembleId,
  former: EnsembleId | undefined,
): Pick<HostParts, 'store' | 'exclusive' | 'lasting'> => ({
  store: () => withAncestors(ensemble, former),
  exclusive: (name, signal, act) => navigator.locks.request(`tabkeeper:${ensemble}:${name}`, { signal }, act),
  lasting: false,
})
