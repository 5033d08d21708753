// Joins a browser's two places for files, IndexedDB and a folder of the origin private file system,
// into one store. Every thread finds the files of both, wherever it writes its own.
import { swallow } from '../base/debug.ts'
import { wait } from '../base/wait.ts'
import { NAMED_AFTER_MS } from '../storage/journal-files.ts'
import type { DatabaseStore } from './indexeddb-store.ts'
import { type Draft, type FileStore, idsOf } from './store.ts'

/**
 * Where a new file is written. With `both`, it goes to the folder. A *backup* in the database
 * protects it from a power cut until its name in the folder is durable, and is then removed.
 */
export type Place = 'database' | 'folder' | 'both'

export interface PairParts {
  readonly database: DatabaseStore
  readonly folder: FileStore
  /** Returns a file of the folder as a Blob that the browser reads from the disk. */
  readonly onDisk: (id: string) => Promise<Blob>
  /**
   * Chooses the place of a file. `backedUp` counts this worker's current backups, and `reserve` must
   * stay free. All are bytes.
   */
  readonly placeOf: (id: string, size: number, backedUp: number, reserve: number) => Promise<Place>
}

const total = (sizes: ReadonlyMap<string, number>): number => [...sizes.values()].reduce((sum, size) => sum + size, 0)

export function pairedStore({ database, folder, onDisk, placeOf }: PairParts): FileStore {
  const stores = [database, folder] as const
  /** The timers that remove the database's copy of a file, by the file's id. */
  const removals = new Map<string, ReturnType<typeof setTimeout>>()
  /** The sizes of the backups that this worker has made or will make, by the file's id. */
  const backups = new Map<string, number>()
  /** The sizes of the open drafts whose backups may still need space, by the file's id. */
  const unwritten = new Map<string, number>()
  const removeCopy = async (id: string): Promise<void> => {
    removals.delete(id)
    backups.delete(id)
    // An unfinished file in the folder stays too. Removing it could race with another tab that has
    // seen it finished, and removes the backup.
    if ((await folder.find(id, 'lookup')) !== null) await database.remove(id)
  }
  const removeCopyLater = (id: string): void => {
    clearTimeout(removals.get(id))
    // After a failure, the next call of `ids` starts another timer.
    const timer = setTimeout(() => removeCopy(id).catch(swallow()), NAMED_AFTER_MS)
    removals.set(id, timer)
  }
  const backedUpDraft = async (id: string, size: number, reserve?: number): Promise<Draft> => {
    const draft = await folder.draft(id, size)
    backups.set(id, size)
    unwritten.set(id, size)
    let isNamed = false
    const named = wait(NAMED_AFTER_MS).then(() => {
      isNamed = true
    })
    const backUp = async (digests: Uint8Array<ArrayBuffer>): Promise<void> => {
      try {
        await database.backUp(id, (await onDisk(id)).slice(0, size), digests, reserve)
      } catch (error) {
        await database.remove(id)
        throw error
      }
    }
    return {
      isNew: draft.isNew,
      unallocated: () => unwritten.get(id) ?? 0,
      read: (index) => draft.read(index),
      write: (index, bytes) => draft.write(index, bytes),
      async finish(digests) {
        // The backup comes first, because a file that can be found counts as durable. If the
        // database is full or blocked, waiting for the name is slower, but just as safe.
        if (!isNamed) await Promise.any([backUp(digests), named])
        await draft.finish(digests)
      },
      close() {
        unwritten.delete(id)
        removeCopyLater(id)
        return draft.close()
      },
    }
  }
  return {
    // STORED(0.9): Chromium has files of every size in the folder.
    find: async (id, purpose) => (await folder.find(id, purpose)) ?? database.find(id, purpose),
    async draft(id, size, reserve) {
      const place = await placeOf(id, size, total(backups), (reserve ?? 0) + total(unwritten))
      if (place === 'folder') return folder.draft(id, size)
      if (place === 'both') return backedUpDraft(id, size, reserve)
      // An earlier attempt may have reserved the file's space in the folder.
      await folder.remove(id).catch(swallow())
      return database.draft(id, size, reserve)
    },
    async remove(id) {
      backups.delete(id)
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
