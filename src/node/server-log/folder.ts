import { statfs } from 'node:fs/promises'
import { utf8 } from '../../base/bytes.ts'
import { setAsideDamagedLogs } from '../leveldb/damage.ts'
import { LevelStore, reasonOf, storageFailed } from '../leveldb/store.ts'
import type { KeyRange, LogDisk } from './log-disk.ts'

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

const MADE = 'made'

interface FolderParts {
  /** An empty folder is refused unless this is true. */
  readonly firstStart: boolean
  readonly notice: (message: string) => void
}

/**
 * Opens the folder even if its write-ahead log is damaged. A refusal would stop all ensembles, while
 * pages can repair the few logs that are affected.
 */
const openStore = (directory: string, damaged: (message: string) => void): Promise<LevelStore> =>
  LevelStore.open(directory, OPEN_FILES, async (real) => {
    for (const { name, at, copy } of await setAsideDamagedLogs(real))
      damaged(
        `StorageFailed: ${name} in ${directory} is damaged at byte ${at}, and the writes there are lost (${copy} is a copy). Pages that have the data repair their logs.`,
      )
  })

/**
 * The LevelDB folder of a server that keeps logs. All changes that arrive during a write share the
 * next one.
 */
export class LogFolder implements LogDisk {
  readonly #directory: string
  readonly #notice: (message: string) => void
  #store: LevelStore
  /** What the next write puts (null: deletes). Null: no write waits to begin. */
  #changes: Map<string, Uint8Array | null> | null = null
  #written: Promise<boolean> = Promise.resolve(true)
  /** When the disk last failed, in monotonic milliseconds. Null: it works. */
  #failedAt: number | null = null
  #reopening: Promise<void> | null = null
  #closed = false
  wasDamaged = false
  onrestored: () => Promise<void> = () => Promise.resolve()

  private constructor(store: LevelStore, notice: (message: string) => void) {
    this.#directory = store.directory
    this.#store = store
    this.#notice = notice
  }

  /** Rejects with StorageFailed or Unsupported. */
  static async open(directory: string, { firstStart, notice }: FolderParts): Promise<LogFolder> {
    let wasDamaged = false
    const store = await openStore(directory, (message) => {
      wasDamaged = true
      notice(message)
    })
    try {
      const [first] = await store.db.keys({ limit: 1 }).all()
      if (first === undefined && !firstStart)
        throw storageFailed(
          `the folder ${directory} is empty. If this server has never kept anything, start it with --first-start (firstStart: true). Otherwise its disk is missing`,
        )
      if (first === undefined) await store.db.put(MADE, utf8('1'), { sync: true })
      else if ((await store.db.get(MADE)) === undefined)
        throw storageFailed(`${directory} cannot be read: it holds ${first}`)
      return Object.assign(new LogFolder(store, notice), { wasDamaged })
    } catch (error) {
      await store.close()
      throw error
    }
  }

  /**
   * Does the disk take changes? After a failed write LevelDB refuses all others. So this opens the
   * folder again, once there is room.
   */
  async works(): Promise<boolean> {
    await this.#reopening
    if (this.#failedAt === null || this.#closed) return !this.#closed
    if (performance.now() - this.#failedAt < REOPEN_MS) return false
    this.#reopening ??= this.#reopen().finally(() => {
      this.#reopening = null
    })
    await this.#reopening
    return this.#failedAt === null
  }

  /** Resolves when all changes so far are on the disk, or with false if it does not take them. */
  get written(): Promise<boolean> {
    return this.#written
  }

  /** Null deletes the key. */
  change(key: string, value: Uint8Array | null): void {
    this.#changes ??= this.#nextWrite()
    this.#changes.set(key, value)
  }

  /** What the disk has under this key, with all changes before the call. */
  async get(key: string): Promise<Uint8Array | undefined> {
    await this.#written
    return this.#store.db.get(key)
  }

  /** What the disk has in this range, in the order of the keys. */
  async *entries(range: KeyRange): AsyncGenerator<readonly [string, Uint8Array]> {
    await this.#written
    yield* this.#store.db.iterator(range)
  }

  /** Closes the folder after all writes. */
  async close(): Promise<void> {
    this.#closed = true
    await this.#reopening
    await this.#written
    await this.#store.close()
  }

  #nextWrite(): Map<string, Uint8Array | null> {
    const changes = new Map<string, Uint8Array | null>()
    const before = this.#written
    this.#written = this.#store.inTurn(async () => {
      const works = await before
      this.#changes = null
      if (!works) return false
      try {
        const batch = this.#store.db.batch()
        for (const [key, value] of changes) {
          if (value === null) batch.del(key)
          else batch.put(key, value)
        }
        await batch.write({ sync: true })
        return true
      } catch (error) {
        this.#failedAt = performance.now()
        // After `close` only what no connection waits for is changed, such as when a log was read.
        if (!this.#closed) this.#notice(`StorageFailed: logs are not kept now, and tried again: ${reasonOf(error)}`)
        return false
      }
    })
    return changes
  }

  async #reopen(): Promise<void> {
    try {
      const { bavail, bsize } = await statfs(this.#directory)
      if (bavail * bsize < ROOM_BYTES) throw new Error('the disk is full')
      await this.#written
      await this.#store.close()
      this.#store = await openStore(this.#directory, (message) => {
        this.wasDamaged = true
        this.#notice(message)
      })
      this.#written = Promise.resolve(true)
      await this.onrestored()
      this.#failedAt = null
      this.#notice('Logs are kept again.')
    } catch {
      this.#failedAt = performance.now()
    }
  }
}
