import { statfs } from 'node:fs/promises'
import { swallow } from '../../base/debug.ts'
import { BatchingStore, isWrite, writesOf } from '../../server/batching-store.ts'
import { ALL_KEYS, type KeyRange, type StoreEntry, type Swap, textOf } from '../../server/store.ts'
import type { StoreKind } from '../folders/store-folder.ts'
import { setAsideDamagedLogs } from '../leveldb/damage.ts'
import { FOUNDED } from '../leveldb/own-files.ts'
import { wasCopied } from '../leveldb/restore-detection.ts'
import { LevelStore } from '../leveldb/store.ts'
import type { NodeStore } from './node-store.ts'

/**
 * After a failed write, the folder is reopened no sooner than `REOPEN_MS` milliseconds later, and
 * only if the disk has `ROOM_BYTES` free. LevelDB needs free space to open, whereas the database
 * that is still open can at least be read.
 */
const REOPEN_MS = 5000
const ROOM_BYTES = 16 * 1024 * 1024
/**
 * LevelDB keeps the index of each open file in memory, and memory-maps the file itself. A file has
 * 2 MB, so with LevelDB's default limit of 1000 files, memory use would grow with the stored data.
 */
const OPEN_FILES = 64
/** Above this number of ranges, one compaction of the whole folder is faster than one for each. */
const PURGED_RANGES_MAX = 600

/**
 * The key-value store of a signaling server, in a LevelDB folder. Every write is a swap (a
 * compare-and-swap), and `BatchingStore` groups the swaps for `commit`. LevelDB's file lock keeps
 * other processes out.
 */
export class FolderStore extends BatchingStore implements NodeStore {
  readonly name: string
  readonly #openLevel: (directory: string) => Promise<LevelStore>
  #level: LevelStore
  /** When the last write failed, in monotonic milliseconds, and why. Null while the disk works. */
  #failed: { readonly at: number; readonly error: unknown } | null = null
  #purging: Promise<unknown> = Promise.resolve()
  #isClosed = false

  private constructor(directory: string, level: LevelStore, open: (directory: string) => Promise<LevelStore>) {
    super()
    this.name = `the folder ${directory}`
    this.#level = level
    this.#openLevel = open
  }

  /**
   * Opens or creates the store in a folder. Rejects with StorageFailed or Unsupported.
   *
   * If `ondamage` is given, damage to LevelDB's write-ahead log is reported to it, and the folder
   * opens anyway. Failing would stop all ensembles that use this server, although only a few have
   * lost writes, and their pages can restore those.
   */
  static async open(
    directory: string,
    kind: StoreKind = FOUNDED,
    ondamage?: (message: string) => void,
  ): Promise<FolderStore> {
    const open = (path: string): Promise<LevelStore> => openLevel(path, kind, ondamage)
    return new FolderStore(directory, await open(directory), open)
  }

  /** Where the store lies, which may be a subfolder of the folder that was opened. */
  get path(): string {
    return this.#level.directory
  }

  /** Returns true if the folder was copied or restored since it was last open. */
  wasCopied(): Promise<boolean> {
    return wasCopied(this.#level)
  }

  async get(key: string): Promise<Uint8Array | undefined> {
    return this.#level.db.get(key)
  }

  async *entries(range: KeyRange): AsyncGenerator<StoreEntry> {
    yield* this.#level.db.iterator(range)
  }

  /** A LevelDB iterator already reads from a snapshot. */
  snapshot(): AsyncIterable<StoreEntry> {
    return this.entries(ALL_KEYS)
  }

  purge(ranges: readonly KeyRange[]): Promise<void> {
    const purged = this.#purging.then(async () => {
      for (const { gte, lt } of ranges.length > PURGED_RANGES_MAX ? [ALL_KEYS] : ranges) {
        if (this.#isClosed) return
        const { db } = this.#level
        // Compaction skips a file that LevelDB has just written to its deepest level, even if the
        // file contains deleted values. So compact, delete two keys that cannot exist on either
        // side of the range, and compact again. The two tombstones end up in a newer file that
        // overlaps the skipped one, which forces LevelDB to rewrite it.
        const ends = [`${gte.slice(0, -1)}\0`, `${lt}\0`] as const
        await db.compactRange(...ends)
        await db.batch(ends.map((key) => ({ type: 'del', key })))
        await db.compactRange(...ends)
      }
    })
    this.#purging = purged.catch(swallow())
    return purged
  }

  async close(): Promise<void> {
    await this.drained()
    this.#isClosed = true
    await this.#purging
    await this.#level.close()
  }

  protected async commit(swaps: readonly Swap[]): Promise<readonly boolean[]> {
    if (this.#isClosed) throw new Error('it is closed')
    if (this.#failed !== null && performance.now() - this.#failed.at < REOPEN_MS) throw this.#failed.error
    try {
      // After a failed write LevelDB refuses all others until it is opened again.
      if (this.#failed !== null) await this.#reopen()
      const { db } = this.#level
      const stored = await db.getMany(swaps.map(({ key }) => key))
      const outcomes = swaps.map(({ expected }, i) => textOf(stored[i]) === expected)
      const writes = swaps.filter((swap, i) => outcomes[i] && isWrite(swap))
      if (writes.length === 0) return outcomes
      const batch = db.batch()
      for (const [key, value] of writes.flatMap(writesOf)) {
        if (value === null) batch.del(key)
        else batch.put(key, value)
      }
      await batch.write({ sync: true })
      return outcomes
    } catch (error) {
      this.#failed = { at: performance.now(), error }
      throw error
    }
  }

  async #reopen(): Promise<void> {
    const { directory } = this.#level
    const { bavail, bsize } = await statfs(directory)
    if (bavail * bsize < ROOM_BYTES) throw new Error('the disk is full')
    await this.#purging
    await this.#level.close()
    this.#level = await this.#openLevel(directory)
    this.#failed = null
  }
}

function openLevel(directory: string, kind: StoreKind, ondamage?: (message: string) => void): Promise<LevelStore> {
  const options = { kind, maxOpenFiles: OPEN_FILES }
  if (ondamage === undefined) return LevelStore.open(directory, options)
  const check = async (real: string): Promise<void> => {
    for (const { name, at, copy } of await setAsideDamagedLogs(real))
      ondamage(
        `StorageFailed: ${name} in ${real} is damaged at byte ${at}, and the writes there are lost (${copy} is a copy). Pages that have the data repair their logs.`,
      )
  }
  return LevelStore.open(directory, { ...options, check })
}
