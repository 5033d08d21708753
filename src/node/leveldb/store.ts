import { mkdir, realpath } from 'node:fs/promises'
import type { ClassicLevel } from 'classic-level'
import { KeeperError } from '../../base/errors.ts'
import type { Zxid } from '../../base/zxid.ts'
import { checkWriteAheadLogs } from './damage.ts'

/** A LevelDB database: bytes under ordered keys. */
export type Level = ClassicLevel<string, Uint8Array>

export const IDENTITY = 'identity'
export const STATE = 'state'
/**
 * Which replicas led the epochs of the log. A record of its own, because earlier builds could not
 * read a longer state; they leave this one as it is.
 */
export const LINEAGE = 'lineage'
/**
 * The tag of the secret with which the ensemble was founded or joined: see `secretTag`. Absent if
 * there was no secret, or if an earlier build wrote the directory.
 */
export const SECRET = 'secret'

const digits = (value: number): string => value.toString(16).padStart(14, '0')
/**
 * Numbers in keys have a fixed length, so that LevelDB's order of the keys is that of the numbers;
 * `~` sorts after them. `serial`: a snapshot's own number, which is never used again.
 */
export const logKey = (zxid: Zxid): string => `log/${digits(zxid)}`
export const LOG_END = 'log/~'
export const logZxid = (key: string): Zxid => Number.parseInt(key.slice(4), 16) as Zxid
export const chunkPrefix = (zxid: Zxid, serial: number): string => `snapshot/${digits(zxid)}/${digits(serial)}/`
export const chunkKey = (zxid: Zxid, serial: number, index: number): string => chunkPrefix(zxid, serial) + digits(index)
export const SNAPSHOTS = { gte: 'snapshot/', lt: 'snapshot/~' } as const

export const storageFailed = (what: string, cause?: unknown): KeeperError =>
  new KeeperError('StorageFailed', what, { cause })

/**
 * Directories that this process has open, or is opening. LevelDB also refuses to open a directory
 * twice, but only after it has opened and closed the lock file again. With that, POSIX drops the
 * process's lock on the file (fcntl(2)), and another process could open the directory as well.
 */
const openHere = new Set<string>()

/**
 * The database in one directory. LevelDB's lock keeps other processes out. Within this process,
 * `inTurn` runs one piece of work at a time. Only the newest claim may write: a log compares its
 * own incarnation with `incarnation` before it writes.
 */
export class LevelStore {
  readonly directory: string
  readonly db: Level
  /** The incarnation of the newest claim. */
  incarnation = 0
  #last: Promise<unknown> = Promise.resolve()
  /** Ranges of keys whose deleted values still take disk space. */
  #deleted: (readonly [string, string])[] = []
  #freeing: Promise<void> | null = null

  private constructor(directory: string, db: Level) {
    this.directory = directory
    this.db = db
  }

  /**
   * Makes the directory if it does not exist. Rejects with StorageFailed, also if its write-ahead
   * log is damaged or a process has it open, or with Unsupported if there is no LevelDB for this
   * platform. `maxOpenFiles`: the files that LevelDB keeps open, with their indexes in memory.
   * `check` replaces the check of the write-ahead log.
   */
  static async open(
    directory: string,
    maxOpenFiles = 1000,
    check: (directory: string) => Promise<void> = checkWriteAheadLogs,
  ): Promise<LevelStore> {
    const refused = (error: unknown): KeeperError =>
      storageFailed(`the directory ${directory} cannot be opened: ${reasonOf(error)}`, error)
    let real: string
    try {
      await mkdir(directory, { recursive: true })
      real = await realpath(directory)
      await check(real)
    } catch (error) {
      throw refused(error)
    }
    const { ClassicLevel } = await import('classic-level').catch((error: unknown) => {
      // The package brings classic-level for the usual platforms: see scripts/leveldb.ts.
      throw new KeeperError(
        'Unsupported',
        `This package has no LevelDB that works on ${process.platform}-${process.arch}, and a replica outside a ` +
          'browser keeps its log in it. `npm install classic-level` builds it.',
        { cause: error },
      )
    })
    if (openHere.has(real)) throw refused(new Error('it is open in this process already'))
    openHere.add(real)
    const options = { keyEncoding: 'utf8', valueEncoding: 'view', maxOpenFiles } as const
    const db: Level = new ClassicLevel<string, Uint8Array>(directory, options)
    try {
      await db.open()
    } catch (error) {
      openHere.delete(real)
      throw refused(error)
    }
    return new LevelStore(real, db)
  }

  /** Runs `work` after all work that was passed before. */
  inTurn<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#last.then(work)
    this.#last = done.catch(() => undefined)
    return done
  }

  /**
   * Gives back the disk space of the log up to `upTo`, and of the snapshots before this one, all of
   * which were deleted. LevelDB by itself keeps some 100 MB of what was deleted. Other work goes on
   * meanwhile, and only `close` waits for it.
   */
  freeSpace(upTo: Zxid, snapshot: Zxid, serial: number): void {
    this.#deleted = [
      [logKey(0 as Zxid), `${logKey(upTo)}~`],
      [SNAPSHOTS.gte, chunkPrefix(snapshot, serial)],
    ]
    this.#freeing ??= this.#free().finally(() => {
      this.#freeing = null
    })
  }

  async #free(): Promise<void> {
    while (this.#deleted.length > 0) {
      const ranges = this.#deleted
      this.#deleted = []
      // Nothing depends on it. If the disk has failed, the next write says so.
      for (const [from, to] of ranges) await this.db.compactRange(from, to).catch(() => undefined)
    }
  }

  close(): Promise<void> {
    return this.inTurn(async () => {
      await this.#freeing
      await this.db.close()
      openHere.delete(this.directory)
    })
  }
}

/** The message of an error, and of its cause, which holds LevelDB's actual reason. */
export function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  return error.cause instanceof Error ? `${error.message} (${error.cause.message})` : error.message
}
