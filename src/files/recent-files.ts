// Spares a new file its first read from disk. A worker or a reader usually asks for a file a moment
// after it was stored, and opening it again costs almost as much CPU time as writing it.
import { pieceSpan, release } from './pieces.ts'
import { type Draft, type FileStore, idsOf, type StoredFile } from './store.ts'

type Bytes = Uint8Array<ArrayBuffer>

/** The most bytes that stay in memory. The oldest files make way for a new one. */
export const RECENT_BYTES_MAX: number = 8 * 1024 * 1024
/** How long a file stays in memory if nobody reads it, in milliseconds. */
export const RECENT_FOR = 1000

interface Recent {
  readonly bytes: Bytes
  readonly digests: Bytes
  readonly timer: ReturnType<typeof setTimeout>
}

/**
 * Returns a store that holds on to the buffers which its drafts `adopt`, and hands each to the first
 * reader of its file. Everything is written as before, and a `lookup` always asks the disk, because
 * its caller relies on what is stored.
 */
export function withRecentFiles(store: FileStore): FileStore {
  const recent = new Map<string, Recent>()
  let total = 0
  const take = (id: string): Recent | undefined => {
    const file = recent.get(id)
    if (file === undefined) return undefined
    recent.delete(id)
    clearTimeout(file.timer)
    total -= file.bytes.length
    return file
  }
  const forget = (id: string): void => {
    const file = take(id)
    if (file !== undefined) release(file.bytes)
  }
  const remember = (id: string, bytes: Bytes, digests: Bytes): void => {
    recent.set(id, { bytes, digests, timer: setTimeout(forget, RECENT_FOR, id) })
    total += bytes.length
    for (const oldest of recent.keys()) {
      if (total <= RECENT_BYTES_MAX) break
      forget(oldest)
    }
  }
  return {
    async find(id, purpose) {
      const file = purpose === 'lookup' ? undefined : take(id)
      return file === undefined ? store.find(id, purpose) : inMemory(file)
    },
    async draft(id, size, reserve): Promise<Draft> {
      forget(id)
      const draft = await store.draft(id, size, reserve)
      let content: Bytes | undefined
      return {
        isNew: draft.isNew,
        unallocated: draft.unallocated,
        read: (index) => draft.read(index),
        write: (index, bytes) => draft.write(index, bytes),
        adopt(bytes) {
          content = bytes
        },
        async finish(digests) {
          await draft.finish(digests)
          if (content !== undefined) remember(id, content, digests)
        },
        close: () => draft.close(),
      }
    },
    remove(id) {
      forget(id)
      return store.remove(id)
    },
    list: () => store.list(),
    ids: () => idsOf(store),
    room: () => store.room(),
  }
}

const inMemory = ({ bytes, digests }: Recent): StoredFile => ({
  size: bytes.length,
  digests,
  read: async (index) => bytes.slice(...pieceSpan(bytes.length, index)),
  blob: async () => new Blob([bytes]),
  bytes,
})
