import { statfs } from 'node:fs/promises'
import { BatchingStore, isWrite, writesOf } from '../../server/batching-store.ts'
import { ALL_KEYS, type KeyRange, type StoreEntry, type Swap, textOf } from '../../server/store.ts'
import { setAsideDamagedLogs } from '../leveldb/damage.ts'
import { wasCopied } from '../leveldb/restore-detection.ts'
import { LevelStore } from '../leveldb/store.ts'
import type { NodeStore } from './node-store.ts'

/**
 * A folder that could not be written is opened again after this number of milliseconds, if the disk
 * has so many free bytes. LevelDB needs some to open, and until then the folder can be read.
 */
const REOPEN_MS = 5000
const ROOM_BYTES = 16 * 1024 * 1024
/**
 * LevelDB keeps the index of each file that it has open in memory, and maps the file itself. One
 * has 2 MB, so with its own limit of 1000 the memory would grow with what is stored.
 */
const OPEN_FILES = 64
/** Above this number of ranges, one compaction of the whole folder is faster than one for each. */
const PURGED_RANGES_MAX = 600

/** A store in a LevelDB folder. LevelDB's lock keeps other processes out. */
export class FolderStore extends BatchingStore implements NodeStore {
  readonly name: string
  readonly #ondamage: ((message: string) => void) | null
  #level: LevelStore
  /** When a write last failed, in monotonic milliseconds, and why. Null: the disk works. */
  #failed: { readonly at: number; readonly error: unknown } | null = null
  #purging: Promise<unknown> = Promise.resolve()
  #isClosed = false

  private constructor(directory: string, level: LevelStore, ondamage: ((message: string) => void) | null) {
    super()
    this.name = `the folder ${directory}`
    this.#level = level
    this.#ondamage = ondamage
  }

  /**
   * Creates the folder if it does not exist. Rejects with StorageFailed or Unsupported. With
   * `ondamage`, a damaged write-ahead log is reported there and not refused: a refusal would stop
   * all ensembles, while pages can repair the few logs that are affected.
   */
  static async open(directory: string, ondamage: ((message: string) => void) | null = null): Promise<FolderStore> {
    return new FolderStore(directory, await openLevel(directory, ondamage), ondamage)
  }

  /** Was the folder copied since it was last open? */
  wasCopied(): Promise<boolean> {
    return wasCopied(this.#level)
  }

  async get(key: string): Promise<Uint8Array | undefined> {
    return this.#level.db.get(key)
  }

  async *entries(range: KeyRange): AsyncGenerator<StoreEntry> {
    yield* this.#level.db.iterator(range)
  }

  /** An iterator of LevelDB reads from a snapshot. */
  snapshot(): AsyncIterable<StoreEntry> {
    return this.entries(ALL_KEYS)
  }

  purge(ranges: readonly KeyRange[]): Promise<void> {
    const purged = this.#purging.then(async () => {
      for (const { gte, lt } of ranges.length > PURGED_RANGES_MAX ? [ALL_KEYS] : ranges) {
        if (this.#isClosed) return
        const { db } = this.#level
        // LevelDB leaves a file alone that it has just written to its deepest level, with the
        // deleted values in it. Tombstones for two impossible keys around the range make it overlap a
        // newer file, so the second compaction rewrites it.
        const ends = [`${gte.slice(0, -1)}\0`, `${lt}\0`] as const
        await db.compactRange(...ends)
        await db.batch(ends.map((key) => ({ type: 'del', key })))
        await db.compactRange(...ends)
      }
    })
    this.#purging = purged.catch(() => undefined)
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
    this.#level = await openLevel(directory, this.#ondamage)
    this.#failed = null
  }
}

function openLevel(directory: string, ondamage: ((message: string) => void) | null): Promise<LevelStore> {
  if (ondamage === null) return LevelStore.open(directory, OPEN_FILES)
  return LevelStore.open(directory, OPEN_FILES, async (real) => {
    for (const { name, at, copy } of await setAsideDamagedLogs(real))
      ondamage(
        `StorageFailed: ${name} in ${directory} is damaged at byte ${at}, and the writes there are lost (${copy} is a copy). Pages that have the data repair their logs.`,
      )
  })
}
