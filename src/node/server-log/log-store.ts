import { fromUtf8, toHex, utf8 } from '../../base/bytes.ts'
import { KeeperError } from '../../base/errors.ts'
import { reasonOf, storageFailed } from '../leveldb/store.ts'
import { LogFolder } from './folder.ts'
import { UptimeDays } from './uptime-days.ts'
import { WriteLeases } from './write-leases.ts'

/** How much a server keeps, in bytes. */
export interface LogStoreLimits {
  /** Of one ensemble. While a new snapshot arrives, the old log stays, so it may be twice that. */
  readonly perEnsemble: number
  readonly inAll: number
}

/** What the server knows of one ensemble's log. Its blocks are sealed by pages. */
export interface StoredLog {
  /** The first block that is kept. A whole snapshot begins with it, unless `snapshot` is 0. */
  first: number
  /** The number of the next block. Only those of a discarded snapshot are used again. */
  next: number
  /** The last bytes of the last block, as hexadecimal digits. The next block repeats them. */
  last: string
  /** The size of all blocks. */
  bytes: number
  /** That of the snapshot alone. */
  snapshot: number
  /** The first block of a snapshot that is not whole yet, and what has come of it. */
  begun: { readonly at: number; readonly bytes: number } | null
  /** When the last block came, in milliseconds since 1970. */
  heard: number
  /**
   * Fingerprints of browsers that have written or read the log: two at most, because that tells
   * each of them that there is another one.
   */
  browsers?: readonly string[]
  /** On which day of the server (see UptimeDays) a page last used the log. Left out: on none. */
  day?: number
}

/** A connection that uses a log. */
export interface LogUser {
  /** The fingerprint of its browser, or null. */
  readonly browser: string | null
}

export interface StoredBlock {
  readonly number: number
  readonly bytes: Uint8Array
  /** Part of a snapshot: it `begins` or `ends` with this block. Null: what follows the snapshot. */
  readonly snapshot: { readonly begins: boolean; readonly ends: boolean } | null
}

/**
 * Why a block was not taken. `moved`: the log does not end where the page thinks. `held`: another
 * page votes with the log now. `full`: it exceeds a limit. `failed`: the disk does not take it.
 */
export type Refused = 'moved' | 'held' | 'full' | 'failed'

/** A block begins with as many bytes of the end of the block before it. */
export const TAG_BYTES = 16
/**
 * A page that votes with a log must be able to write that it gives the vote away. So it is told
 * that there is no room when this part of a limit is reached, and may use the rest; others may not.
 */
const FULL = 0.9

const LOG = 'log/'
const digits = (value: number): string => value.toString(16).padStart(14, '0')
const blockKey = (id: string, number: number): string => `block/${id}/${digits(number)}`
const readLog = (bytes: Uint8Array): StoredLog => JSON.parse(fromUtf8(bytes)) as StoredLog

/** Is this the number of the next block, and does `bytes` begin with the end of the last one? */
const follows = (log: StoredLog, number: number, bytes: Uint8Array): boolean =>
  number === log.next && toHex(bytes.subarray(0, TAG_BYTES)) === (log.last || '0'.repeat(2 * TAG_BYTES))

/** Returns whether the log did not know this browser, and can note it. */
function addBrowser(log: StoredLog, browser: string): boolean {
  const { browsers = [] } = log
  if (browsers.length > 1 || browsers.includes(browser)) return false
  log.browsers = [...browsers, browser]
  return true
}

/**
 * The logs of ensembles that a server keeps. It takes a block only if that names the last one, so
 * of two pages that write at the same time one is refused. Only logs that a connection uses are in
 * memory.
 */
export class LogStore {
  readonly #folder: LogFolder
  readonly #limits: LogStoreLimits
  readonly #notice: (message: string) => void
  /** The connections that use a log, by its id. */
  readonly #users = new Map<string, Set<LogUser>>()
  /** The logs that are in use, as far as something is kept of them. */
  readonly #logs = new Map<string, StoredLog>()
  #bytes = 0
  #size = 0
  /** Was it said that the limit for all is reached? */
  #reported = false
  readonly #holds = new WriteLeases()
  /**
   * For each log with an unfinished snapshot: the connection that sends it, and the tag of the block
   * before it.
   */
  readonly #uploads = new Map<string, { readonly by: LogUser; readonly after: Uint8Array }>()
  readonly #days: UptimeDays
  /** The day on which unvisited logs were last deleted. */
  #sweptOn = 0

  private constructor(folder: LogFolder, days: UptimeDays, limits: LogStoreLimits, notice: (message: string) => void) {
    this.#folder = folder
    this.#days = days
    this.#limits = limits
    this.#notice = notice
    folder.onrestored = () => this.#read()
  }

  /**
   * Rejects with StorageFailed or Unsupported. An empty folder is refused unless `firstStart`: the
   * disk may not be mounted, and pages would take what it held for lost.
   */
  static async open(
    directory: string,
    limits: LogStoreLimits,
    terms: { readonly firstStart: boolean; readonly notice: (message: string) => void },
  ): Promise<LogStore> {
    const folder = await LogFolder.open(directory, terms)
    try {
      const kept = new LogStore(folder, await UptimeDays.read(folder), limits, terms.notice)
      await kept.#read()
      return kept
    } catch (error) {
      await folder.close()
      if (error instanceof KeeperError) throw error
      throw storageFailed(`${directory} cannot be read: ${reasonOf(error)}`, error)
    }
  }

  /** The size of everything that is kept. */
  get bytes(): number {
    return this.#bytes
  }

  /** The number of ensembles. */
  get size(): number {
    return this.#size
  }

  /** The id of the ensemble of this topic that was written last, or null. */
  async newest(topic: string): Promise<string | null> {
    let found: string | null = null
    let latest = -1
    for await (const [key, value] of this.#folder.entries(`${LOG}${topic}/`, `${LOG}${topic}/~`)) {
      const { heard } = readLog(value)
      if (heard <= latest) continue
      found = key.slice(LOG.length)
      latest = heard
    }
    return found
  }

  /**
   * The connection uses this log from now on, until `release`. All other calls with an `id` are for
   * logs in use. `id`: topic and ensemble.
   */
  async use(id: string, by: LogUser): Promise<void> {
    await this.#load(id, by)
    const log = this.#logs.get(id)
    if (log !== undefined) this.#noteDay(id, log)
  }

  /** The connection is over. */
  release(id: string, by: LogUser): void {
    this.#holds.release(id, by)
    if (this.#uploads.get(id)?.by === by) this.#abandonUpload(id)
    const users = this.#users.get(id)
    users?.delete(by)
    if (users?.size !== 0) return
    this.#users.delete(id)
    this.#logs.delete(id)
  }

  /** Null: nothing is kept under this id. */
  get(id: string): Readonly<StoredLog> | null {
    return this.#logs.get(id) ?? null
  }

  /**
   * The connection is to write this log alone, or to go on with that. Null: it does, and the last
   * block still is the one before `number`, which ends with `tag`.
   */
  async hold(id: string, number: number, tag: Uint8Array, by: LogUser): Promise<Refused | null> {
    if (!(await this.#folder.works())) return 'failed'
    if (this.#holds.isHeld(id, by)) return 'held'
    const log = this.#logs.get(id)
    if (log === undefined || !follows(log, number, tag) || this.#abandonUpload(id)) return 'moved'
    this.#holds.hold(id, by)
    return null
  }

  /**
   * A page of this browser reads the log. Returns whether another browser has written or read it,
   * too.
   */
  visited(id: string, browser: string | null): boolean {
    const log = this.#logs.get(id)
    if (log === undefined || browser === null) return false
    if (addBrowser(log, browser)) this.#store(id, log)
    return log.browsers?.some((one) => one !== browser) === true
  }

  /**
   * Is a limit almost reached: the one for this log (`one`), or that for all? Null: there is room.
   */
  shortage(id: string): 'one' | 'all' | null {
    const { perEnsemble, inAll } = this.#limits
    if (this.#bytes > inAll * FULL) return 'all'
    return (this.#logs.get(id)?.bytes ?? 0) > perEnsemble * FULL ? 'one' : null
  }

  /** Resolves when the block is on the disk (null), or with the reason why it is not. */
  async append(id: string, block: StoredBlock, by: LogUser): Promise<Refused | null> {
    if (!(await this.#folder.works())) return 'failed'
    if (this.#holds.isHeld(id, by)) return 'held'
    // The connection is over, so this does not know any more what there is.
    if (this.#users.get(id)?.has(by) !== true) return 'moved'
    const before = this.#logs.get(id)
    const log = before ?? { first: 0, next: 0, last: '', bytes: 0, snapshot: 0, begun: null, heard: 0 }
    const { number, bytes, snapshot } = block
    if (!follows(log, number, bytes)) return 'moved'
    const continuesUpload = snapshot?.begins === false && this.#uploads.get(id)?.by === by
    if (!continuesUpload && this.#abandonUpload(id)) return 'moved'
    const refused = this.#refusal(log, block, this.#holds.heard(id, by))
    if (refused !== null) return refused
    const { length } = bytes
    if (by.browser !== null) addBrowser(log, by.browser)
    if (snapshot?.begins) {
      log.begun = { at: number, bytes: 0 }
      this.#uploads.set(id, { by, after: bytes.subarray(0, TAG_BYTES) })
    }
    if (log.begun !== null) log.begun = { ...log.begun, bytes: log.begun.bytes + length }
    log.next = number + 1
    log.last = toHex(bytes.subarray(-TAG_BYTES))
    log.bytes += length
    log.heard = Date.now()
    log.day = this.#days.today
    this.#bytes += length
    if (before === undefined) this.#size += 1
    this.#logs.set(id, log)
    this.#folder.change(blockKey(id, number), bytes)
    if (snapshot?.ends && log.begun !== null) {
      // Everything before a whole snapshot is in it.
      for (let old = log.first; old < log.begun.at; old++) this.#folder.change(blockKey(id, old), null)
      this.#bytes -= log.bytes - log.begun.bytes
      log.first = log.begun.at
      log.bytes = log.begun.bytes
      log.snapshot = log.begun.bytes
      log.begun = null
      this.#uploads.delete(id)
    }
    this.#store(id, log)
    return (await this.#folder.written) ? null : 'failed'
  }

  /**
   * Once a day, deletes the logs that no page has used on the last `days` days on which this server
   * ran; null: none. To be called several times a day.
   */
  async deleteUnvisited(days: number | null): Promise<void> {
    this.#days.look()
    for (const [id, log] of this.#logs) this.#noteDay(id, log)
    const { today } = this.#days
    if (days === null || this.#sweptOn === today || !(await this.#folder.works())) return
    this.#sweptOn = today
    const isOld = ({ day = 0 }: StoredLog): boolean => today - day > days
    const sweep: LogUser = { browser: null }
    let deleted = 0
    for await (const [key, value] of this.#folder.entries(LOG, `${LOG}~`)) {
      if (!isOld(readLog(value))) continue
      const id = key.slice(LOG.length)
      // A page may have come since the disk was read.
      await this.#load(id, sweep)
      const log = this.#logs.get(id)
      if (log !== undefined && isOld(log) && this.#users.get(id)?.size === 1) {
        this.#drop(id, log)
        deleted += 1
      }
      this.release(id, sweep)
    }
    if (deleted > 0) this.#notice(`Ensembles that no page has visited for ${days} days were deleted: ${deleted}.`)
  }

  /** Some blocks from this number on, in order: about `bytes` together, and at least one. */
  async read(id: string, from: number, bytes: number): Promise<readonly { number: number; bytes: Uint8Array }[]> {
    const found: { number: number; bytes: Uint8Array }[] = []
    let length = 0
    for await (const [key, block] of this.#folder.entries(blockKey(id, from), `block/${id}/~`)) {
      found.push({ number: Number.parseInt(key.slice(key.lastIndexOf('/') + 1), 16), bytes: block })
      length += block.length
      if (length >= bytes) break
    }
    return found
  }

  /** Closes the folder after all writes. */
  close(): Promise<void> {
    return this.#folder.close()
  }

  #refusal(log: StoredLog, { bytes, snapshot }: StoredBlock, votes: boolean): Refused | null {
    // What follows a snapshot needs a whole one, and a part needs its beginning.
    const fits = snapshot === null ? log.snapshot > 0 : snapshot.begins || log.begun !== null
    if (!fits) return 'moved'
    const before = snapshot === null ? log.bytes : snapshot.begins ? 0 : (log.begun?.bytes ?? 0)
    const { perEnsemble, inAll } = this.#limits
    if (this.#bytes + bytes.length > inAll * (votes ? 1 : FULL)) this.#reportFull()
    else if (before + bytes.length <= perEnsemble) return null
    return 'full'
  }

  #reportFull(): void {
    if (!this.#reported)
      this.#notice(
        `No more is kept: the logs have ${this.#bytes} bytes, and the most of this server is ${this.#limits.inAll} (keepBytes).`,
      )
    this.#reported = true
  }

  #noteDay(id: string, log: StoredLog): void {
    if (log.day === this.#days.today) return
    log.day = this.#days.today
    this.#store(id, log)
  }

  async #load(id: string, by: LogUser): Promise<void> {
    const users = this.#users.get(id) ?? new Set()
    this.#users.set(id, users.add(by))
    if (this.#logs.has(id)) return
    const stored = await this.#folder.get(LOG + id).catch((error: unknown) => {
      this.release(id, by)
      throw error
    })
    // Another connection may have begun to use it meanwhile, and have written.
    if (stored !== undefined && !this.#logs.has(id) && users.has(by)) this.#logs.set(id, readLog(stored))
  }

  /** Discards the unfinished snapshot of this log. Returns false if there is none. */
  #abandonUpload(id: string): boolean {
    const [log, upload] = [this.#logs.get(id), this.#uploads.get(id)]
    if (log === undefined || upload === undefined) return false
    this.#uploads.delete(id)
    this.#rollBack(id, log, upload.after)
    return true
  }

  /**
   * Makes the log end where its unfinished snapshot began, at the block with the tag `after`. No
   * page depends on these blocks, and they would otherwise count against the quota permanently.
   */
  #rollBack(id: string, log: StoredLog, after: Uint8Array): void {
    if (log.snapshot === 0) this.#drop(id, log)
    else if (log.begun !== null) {
      for (let number = log.begun.at; number < log.next; number++) this.#folder.change(blockKey(id, number), null)
      this.#bytes -= log.begun.bytes
      log.bytes -= log.begun.bytes
      log.next = log.begun.at
      log.last = toHex(after)
      log.begun = null
      this.#store(id, log)
    }
  }

  #drop(id: string, log: StoredLog): void {
    for (let number = log.first; number < log.next; number++) this.#folder.change(blockKey(id, number), null)
    this.#folder.change(LOG + id, null)
    this.#logs.delete(id)
    this.#bytes -= log.bytes
    this.#size -= 1
  }

  #store(id: string, log: StoredLog): void {
    this.#folder.change(LOG + id, utf8(JSON.stringify(log)))
  }

  /**
   * Counts what the disk has, and forgets what it has not taken. Unfinished snapshots are discarded,
   * because no connection can continue them.
   */
  async #read(): Promise<void> {
    this.#logs.clear()
    this.#uploads.clear()
    this.#bytes = 0
    this.#size = 0
    for await (const [key, value] of this.#folder.entries(LOG, `${LOG}~`)) {
      const id = key.slice(LOG.length)
      const log = readLog(value)
      if (this.#users.has(id)) this.#logs.set(id, log)
      this.#bytes += log.bytes
      this.#size += 1
      const first = log.begun === null ? undefined : await this.#folder.get(blockKey(id, log.begun.at))
      if (first !== undefined) this.#rollBack(id, log, first.subarray(0, TAG_BYTES))
    }
  }
}
