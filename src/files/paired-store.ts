// Joins a browser's two places for files, IndexedDB and a folder of the origin private file system,
// into one store. Every thread finds the files of both, wherever it writes its own.
import { equalBytes } from '../base/bytes.ts'
import { swallow } from '../base/debug.ts'
import { NAMED_AFTER_MS } from '../storage/journal-files.ts'
import { type Draft, type FileStore, idsOf } from './store.ts'

/**
 * Where a new file is written. With `both`, the copy in the database protects it from a power cut
 * until its name in the folder is durable, and is then removed.
 */
export type Place = 'database' | 'folder' | 'both'

/** `placeOf` chooses the place of a file. Its `size` is in bytes. */
export function pairedStore(
  database: FileStore,
  folder: FileStore,
  placeOf: (id: string, size: number) => Promise<Place>,
): FileStore {
  const stores = [database, folder] as const
  /** The timers that remove the database's copy of a file, by the file's id. */
  const removals = new Map<string, ReturnType<typeof setTimeout>>()
  const removeCopy = async (id: string): Promise<void> => {
    removals.delete(id)
    if ((await folder.find(id, 'lookup')) !== null) await database.remove(id)
  }
  const removeCopyLater = (id: string): void => {
    clearTimeout(removals.get(id))
    // After a failure, the next call of `ids` starts another timer.
    const timer = setTimeout(() => removeCopy(id).catch(swallow()), NAMED_AFTER_MS)
    removals.set(id, timer)
  }
  return {
    // STORED(0.9): Chromium has files of every size in the folder.
    find: async (id, purpose) => (await folder.find(id, purpose)) ?? database.find(id, purpose),
    async draft(id, size, reserve) {
      const place = await placeOf(id, size)
      if (place === 'folder') return folder.draft(id, size)
      if (place === 'both') {
        const safe = await database.draft(id, size, reserve)
        const inFolder = await folder.draft(id, size)
        const namedAt = performance.now() + NAMED_AFTER_MS
        const isDurable = async (): Promise<boolean> =>
          performance.now() >= namedAt && (await folder.find(id, 'lookup')) !== null
        return doubleDraft(safe, inFolder, isDurable, () => removeCopyLater(id))
      }
      // An earlier attempt may have reserved the file's space in the folder.
      await folder.remove(id).catch(swallow())
      return database.draft(id, size, reserve)
    },
    async remove(id) {
      // The folder may refuse while the file is being read, which must not spare the other copy.
      const outcomes = await Promise.allSettled(stores.map((store) => store.remove(id)))
      for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
    },
    async list() {
      const files = (await Promise.all(stores.map((store) => store.list()))).flat()
      return [...new Map(files.map((file) => [file.id, file])).values()]
    },
    async ids() {
      const [inDatabase, inFolder] = await Promise.all([idsOf(database), idsOf(folder)])
      const ids = new Set(inDatabase)
      // The tab that wrote a file to both places may have closed before its timer fired.
      for (const id of inFolder) if (ids.has(id) && !removals.has(id)) removeCopyLater(id)
      return [...new Set([...ids, ...inFolder])]
    },
    room: () => database.room(),
  }
}

/** Writes every piece to both drafts. `isDurable` is true once the folder's file suffices. */
function doubleDraft(
  inDatabase: Draft,
  inFolder: Draft,
  isDurable: () => Promise<boolean>,
  onFinished: () => void,
): Draft {
  const { isNew, unallocated } = inDatabase
  return {
    isNew,
    unallocated,
    async read(index) {
      const bytes = await inFolder.read(index)
      // An earlier attempt may have stored a piece in only one place. It then counts as missing.
      return isNew || equalBytes(bytes, await inDatabase.read(index)) ? bytes : new Uint8Array(0)
    },
    async write(index, bytes) {
      await inFolder.write(index, bytes)
      await inDatabase.write(index, bytes)
    },
    async finish(digests) {
      // The folder comes first, so that no reader gets the copy that will be removed.
      await inFolder.finish(digests)
      // The timer of another worker may just have removed the copy of a file that took so long.
      await inDatabase.finish(digests).catch(async (error: unknown) => {
        if (!(await isDurable())) throw error
      })
      onFinished()
    },
    close: async () => void (await Promise.all([inFolder.close(), inDatabase.close()])),
  }
}
