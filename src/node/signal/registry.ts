import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { type Level, LevelStore, reasonOf, storageFailed } from '../leveldb/store.ts'

/**
 * A founded ensemble: the mark by which the server knows it, and when a member last reported it
 * (milliseconds since 1970).
 */
export interface Founded {
  readonly ensemble: string
  readonly heard: number
}

/** This key exists once the directory knows all ensembles that members had to report. */
const WHOLE = 'whole'
const PREFIX = 'founded/'
/**
 * Members report their ensemble every hour. To save writes, the date is only renewed when it is
 * older than this, in milliseconds.
 */
const DAY = 24 * 3_600_000

/**
 * A signaling server's directory: which topics have an ensemble. Changes that arrive during a write
 * share the next one.
 */
export class EnsembleRegistry {
  readonly #store: LevelStore
  readonly #known = new Map<string, Founded>()
  readonly #wall: () => number
  #whole = false
  /** Changes that are not yet written; null deletes the key. */
  #changes = new Map<string, Uint8Array | null>()
  /** Settles with the last write. It rejects if that write or an earlier one failed. */
  #written: Promise<void> = Promise.resolve()

  private constructor(store: LevelStore, wall: () => number) {
    this.#store = store
    this.#wall = wall
  }

  /**
   * Makes the directory if it does not exist. Rejects with StorageFailed, also if another server
   * uses it, or with Unsupported if there is no LevelDB for this platform.
   */
  static async open(directory: string, wall: () => number = () => Date.now()): Promise<EnsembleRegistry> {
    const store = await LevelStore.open(directory)
    const memory = new EnsembleRegistry(store, wall)
    try {
      await memory.#read(store.db)
      return memory
    } catch (error) {
      await store.close()
      throw storageFailed(`${directory} is no directory of a signaling server: ${reasonOf(error)}`, error)
    }
  }

  /**
   * False if the directory is new, or if the server ended before members could report what exists.
   */
  get whole(): boolean {
    return this.#whole
  }

  get known(): ReadonlyMap<string, Founded> {
    return this.#known
  }

  /**
   * States that all existing ensembles are recorded, so that a restart needs no pause. Rejects with
   * StorageFailed; after a failed write all further ones fail too.
   */
  async complete(): Promise<void> {
    if (this.#whole) return
    this.#whole = true
    await this.#write(WHOLE, utf8('1'))
  }

  /** Resolves once the record is on disk. */
  async remember(topic: string, ensemble: string): Promise<void> {
    const heard = this.#wall()
    const before = this.#known.get(topic)
    if (before?.ensemble === ensemble && Math.abs(heard - before.heard) < DAY) return this.#written
    this.#known.set(topic, { ensemble, heard })
    await this.#write(PREFIX + topic, utf8(JSON.stringify({ ensemble, heard })))
  }

  async forget(topic: string): Promise<void> {
    if (this.#known.delete(topic)) await this.#write(PREFIX + topic, null)
  }

  /** Closes the directory after all writes, those included that have not begun. */
  close(): Promise<void> {
    return this.#store.close()
  }

  async #read(db: Level): Promise<void> {
    for await (const [key, value] of db.iterator()) {
      if (key === WHOLE) this.#whole = true
      else if (key.startsWith(PREFIX)) this.#known.set(key.slice(PREFIX.length), read(value))
      else throw new Error(`it holds ${key}`)
    }
  }

  /** Changes join a write until it begins. */
  #write(key: string, value: Uint8Array | null): Promise<void> {
    if (this.#changes.size === 0) {
      const before = this.#written
      this.#written = this.#store.inTurn(async () => {
        await before
        const batch = this.#store.db.batch()
        for (const [at, bytes] of this.#changes) {
          if (bytes === null) batch.del(at)
          else batch.put(at, bytes)
        }
        this.#changes.clear()
        try {
          await batch.write({ sync: true })
        } catch (error) {
          throw storageFailed(`the signaling server's memory could not be written: ${reasonOf(error)}`, error)
        }
      })
      // The write may fail while no caller waits for it; callers still get the rejection.
      this.#written.catch(() => undefined)
    }
    this.#changes.set(key, value)
    return this.#written
  }
}

function read(value: Uint8Array): Founded {
  const { ensemble, heard } = JSON.parse(fromUtf8(value)) as Partial<Founded>
  if (typeof ensemble !== 'string' || typeof heard !== 'number') throw new Error('a record cannot be read')
  return { ensemble, heard }
}
