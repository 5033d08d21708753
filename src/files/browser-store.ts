import { type EnsembleId, familyOf, isEnsembleId } from '../base/ids.ts'
import { FolderStore } from './folder-store.ts'
import type { HostParts } from './host.ts'
import { databaseStore } from './indexeddb-store.ts'
import { privateFolder, quotaLeft } from './opfs-folder.ts'
import type { FileStore } from './store.ts'

const NAME = 'tabkeeper-files'

/**
 * The store of one ensemble. All pages of this browser share it; only dedicated workers can write.
 */
async function storeOf(ensemble: EnsembleId): Promise<FileStore> {
  const folder = await privateFolder([NAME, ensemble])
  return folder === null ? databaseStore(`${NAME}/${ensemble}`, quotaLeft) : new FolderStore(folder)
}

/**
 * The store of an ensemble with those of its ancestors, whose files its tasks also name: the one
 * that `recover` has made it from, and those that it was before its secret changed.
 */
async function withAncestors(ensemble: EnsembleId, former = ensemble): Promise<FileStore> {
  const families = [ensemble, former].map(familyOf)
  // The name of a replica's database has its ensemble's id in the third place.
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
 * The platform of a `FileHost` in a browser's worker. `former`: the ensemble that `recover` made
 * this one from.
 */
export const browserFiles = (
  ensemble: EnsembleId,
  former: EnsembleId | undefined,
): Pick<HostParts, 'store' | 'exclusive' | 'lasting'> => ({
  store: () => withAncestors(ensemble, former),
  exclusive: (name, signal, act) => navigator.locks.request(`tabkeeper:${ensemble}:${name}`, { signal }, act),
  lasting: false,
})
