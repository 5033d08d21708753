import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { KeeperError } from '../../base/errors.ts'
import { LIMITS } from '../../base/limits.ts'
import {
  ANSWER_BYTES,
  type LogSummary,
  type Refusal,
  TAG_BYTES,
  type UploadProgress,
} from '../../base/server-log-protocol.ts'
import { reasonOf, storageFailed } from '../leveldb/store.ts'
import { LogFolder } from './folder.ts'
import type { LogDisk } from './log-disk.ts'
import { type NumberedBlock, readBackward, readForward } from './read-blocks.ts'
import {
  addBlock,
  addUploadBlock,
  beginUpload,
  blockKey,
  continuesUpload,
  dropLog,
  dropUpload,
  emptyLog,
  follows,
  footprint,
  type LogEdit,
  markDamaged,
  oldestOf,
  type Retained,
  rollBack,
  type StoredBlock,
  type StoredLog,
} from './stored-log.ts'
import { UptimeDays } from './uptime-days.ts'
import { WriteLeases } from './write-leases.ts'

/** How much a server keeps, in bytes. */
export interface LogStoreLimits {
  /** Of one ensemble. While a new snapshot arrives, the old log stays, so it may be twice that. */
  readonly perEnsemble: number
  readonly inAll: number
  /** By how much a page that votes may exceed `perEnsemble`. Default: `VOTER_RESERVE`. */
  readonly reserve?: number
}

export interface LogStoreParts {
  readonly notice: (message: string) => void
  /** Monotonic milliseconds. */
  readonly now?: () => number
}

/** A connection that uses a log. */
export interface LogUser {
  /** The fingerprint of its browser, or null. */
  readonly browser: string | null
  /** The store sets this when it deletes or replaces blocks that the page was told of. */
  isStale?: boolean
}

/** Pages are told that there is little room when this part of a quota is reached. */
const FULL = 0.9
/**
 * A page that votes with a full log must be able to write that it takes the vote back. Before that
 * record come the proposals that were in flight when the log got full, and those that followed
 * until the leader knew it. Each of the two may exceed its limit by a batch.
 */
const VOTER_RESERVE = 2 * (LIMITS.witnessInFlightBytesMax + LIMITS.batchBytesMax)
/** Of the blocks that a snapshot replaces, this share of its size stays, up to `RETAINED_MAX`. */
const RETAINED_SHARE = 1 / 8
const RETAINED_MAX = 2 * 1024 * 1024

const LOG = 'log/'
const ALL_LOGS = { gte: LOG, lt: `${LOG}~` }
const readLog = (bytes: Uint8Array): StoredLog => JSON.parse(fromUtf8(bytes)) as StoredLog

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
 * memory. This class decides on leases and quotas, and stored-log.ts makes the changes.
 */
export class LogStore {
  readonly #disk: LogDisk
  readonly #limits: LogStoreLimits
  readonly #notice: (message: string) => void
  /** The connections that use a log, by its id. */
  readonly #users = new Map<string, Set<LogUser>>()
  /** The logs that are in use, as far as something is kept of them. */
  readonly #logs = new Map<string, StoredLog>()
  #bytes = 0
  #size = 0
  /** Was it reported that the limit for all is reached? */
  #reported = false
  readonly #leases: WriteLeases
  /** For each log with an unfinished record: who sends it, and the tag of the block before it. */
  readonly #unfinished = new Map<
    string,
    { readonly by: LogUser; readonly after: Uint8Array; readonly isSnapshot: boolean }
  >()
  readonly #days: UptimeDays
  /** The day on which the logs were last swept. */
  #sweptOn = 0

  private constructor(disk: LogDisk, days: UptimeDays, limits: LogStoreLimits, { notice, now }: LogStoreParts) {
    this.#disk = disk
    this.#days = days
    this.#limits = limits
    this.#notice = notice
    this.#leases = new WriteLeases(now)
    disk.onrestored = () => this.#scan()
  }

  /**
   * Opens the logs in a LevelDB folder. Rejects with StorageFailed or Unsupported. An empty folder
   * is refused unless `firstStart`: the disk may not be mounted, and pages would take what it held
   * for lost.
   */
  static async open(
    directory: string,
    limits: LogStoreLimits,
    parts: LogStoreParts & { readonly firstStart: boolean },
  ): Promise<LogStore> {
    const folder = await LogFolder.open(directory, parts)
    try {
      return await LogStore.over(folder, limits, parts)
    } catch (error) {
      await folder.close()
      if (error instanceof KeeperError) throw error
      throw storageFailed(`${directory} cannot be read: ${reasonOf(error)}`, error)
    }
  }

  /** Opens the logs on this disk. */
  static async over(disk: LogDisk, limits: LogStoreLimits, parts: LogStoreParts): Promise<LogStore> {
    const store = new LogStore(disk, await UptimeDays.read(disk), limits, parts)
    await store.#scan()
    return store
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
    for await (const [key, value] of this.#disk.entries({ gte: `${LOG}${topic}/`, lt: `${LOG}${topic}/~` })) {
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

  /** The connection is over. Its upload stays, so that the page can resume it. */
  release(id: string, by: LogUser): void {
    this.#leases.release(id, by)
    if (this.#unfinished.get(id)?.by === by) this.#discardUnfinished(id)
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

  /** What a page is told first. `id` is null if it has named no ensemble, and there is none. */
  summary(id: string | null): Omit<LogSummary, 'ensemble'> {
    const log = (id === null ? undefined : this.#logs.get(id)) ?? emptyLog()
    const { first, next, snapshot, bytes, boundary = first } = log
    const { perEnsemble: quota, inAll } = this.#limits
    const room = Math.floor(Math.min(quota, inAll * FULL - this.#bytes + footprint(log) - bytes))
    return { first, next, snapshot, bytes, version: 2, boundary, oldest: oldestOf(log), quota, room }
  }

  /**
   * The connection is to write this log alone, or to continue with that. Null: it does, and the last
   * block still is the one before `number`, which ends with `tag`.
   */
  async hold(id: string, number: number, tag: Uint8Array, by: LogUser): Promise<Refusal | null> {
    const refused = this.#mayWrite(await this.#disk.works(), id, by)
    if (refused !== null) return refused
    const log = this.#logs.get(id)
    if (log === undefined || !follows(log, number, tag) || this.#discardUnfinished(id)) return 'moved'
    this.#leases.hold(id, by)
    return null
  }

  /**
   * A page of this browser reads the log. Returns whether another browser has written or read it,
   * too.
   */
  visited(id: string, browser: string | null): boolean {
    const log = this.#logs.get(id)
    if (log === undefined || browser === null) return false
    if (addBrowser(log, browser)) this.#edit(id, log)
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
  async append(id: string, block: StoredBlock, by: LogUser): Promise<Refusal | null> {
    const refused = this.#mayWrite(await this.#disk.works(), id, by)
    if (refused !== null) return refused
    const log = this.#logs.get(id) ?? emptyLog()
    const { number, bytes, snapshot } = block
    if (!follows(log, number, bytes)) return 'moved'
    const isSnapshot = snapshot !== null
    const unfinished = this.#unfinished.get(id)
    const continues = unfinished?.by === by && unfinished.isSnapshot === isSnapshot && !snapshot?.begins
    if (!continues && this.#discardUnfinished(id)) return 'moved'
    // What follows a snapshot needs a whole one, and a part needs its beginning.
    if (isSnapshot ? !snapshot.begins && !continues : log.snapshot === 0) return 'moved'
    const votes = this.#leases.heard(id, by)
    const size = (isSnapshot ? (log.begun?.bytes ?? 0) : log.bytes) + bytes.length
    if (!this.#fits(size, bytes.length, votes, votes && !isSnapshot ? log : null)) return 'full'
    this.#edit(id, log, (edit) => {
      if (by.browser !== null) addBrowser(log, by.browser)
      if (!isSnapshot) log.overdrawnAt = size > this.#limits.perEnsemble ? (log.overdrawnAt ?? log.bytes) : undefined
      log.heard = Date.now()
      log.day = this.#days.today
      addBlock(edit, block)
    })
    if (log.begun === null) this.#unfinished.delete(id)
    else if (!continues) this.#unfinished.set(id, { by, after: bytes.subarray(0, TAG_BYTES), isSnapshot })
    return (await this.#disk.written) ? null : 'failed'
  }

  /**
   * Starts the upload of a snapshot that will replace the blocks before `number`, which must follow
   * the last one, with this `tag`. If the upload has begun before, this reports how far it has come.
   */
  async upload(id: string, number: number, tag: Uint8Array, upload: string, by: LogUser): Promise<UploadProgress> {
    const refused = this.#mayWrite(await this.#disk.works(), id, by)
    if (refused !== null) return { refused }
    const log = this.#logs.get(id)
    if (log?.upload?.id === upload) {
      const { blocks } = log.upload
      return blocks === null ? {} : { next: blocks.next, tag: blocks.last }
    }
    if (log === undefined || log.begun !== null || number === log.boundary || !follows(log, number, tag))
      return { refused: 'moved' }
    this.#edit(id, log, (edit) => beginUpload(edit, upload))
    return {}
  }

  /** Stores a block of the upload. The last one makes the snapshot current, in one atomic write. */
  async uploadBlock(id: string, number: number, bytes: Uint8Array, by: LogUser): Promise<Refusal | null> {
    const works = await this.#disk.works()
    const log = this.#logs.get(id)
    const upload = log?.upload
    const isLast = works && log !== undefined && upload?.at === number + 1
    const retained = isLast ? await this.#toRetain(id, log, upload.at, upload.bytes + bytes.length) : undefined
    const refused = this.#mayWrite(works, id, by)
    if (refused !== null) return refused
    if (log === undefined || this.#logs.get(id)?.upload !== upload || !continuesUpload(log, number, bytes))
      return 'moved'
    if (!this.#fits((upload?.bytes ?? 0) + bytes.length, bytes.length, this.#leases.heard(id, by), null)) {
      this.#edit(id, log, dropUpload)
      return 'full'
    }
    this.#edit(id, log, (edit) => addUploadBlock(edit, number, bytes, retained))
    return (await this.#disk.written) ? null : 'failed'
  }

  /** Reads about `bytes` from this block on, or just before it. See read-blocks.ts. */
  async read(
    id: string,
    { number, bytes, backward }: { readonly number: number; readonly bytes: number; readonly backward: boolean },
    by: LogUser,
  ): Promise<readonly NumberedBlock[] | Refusal> {
    const log = this.#logs.get(id)
    if (log === undefined || (!backward && number >= log.next)) return []
    const { blocks, damaged } = await (backward ? readBackward : readForward)(this.#disk, id, log, number, bytes)
    if (by.isStale) return 'moved'
    // After a failed write, the head in memory names blocks that the disk has not taken.
    if (damaged === null || !(await this.#disk.written)) return blocks
    this.reportDamage(id, damaged, by)
    return blocks.length > 0 ? blocks : 'damaged'
  }

  /** Records that a block is missing or its seal is broken, so that a page repairs the log. */
  reportDamage(id: string, number: number, by: LogUser): void {
    const log = this.#logs.get(id)
    if (log !== undefined && !by.isStale && number < log.next) this.#markDamaged(id, log, number)
  }

  /**
   * Once a day, deletes the logs that no page has used on the last `days` days on which this server
   * ran (null: none), and the uploads that no page is there to resume. To be called several times a
   * day.
   */
  async deleteUnvisited(days: number | null): Promise<void> {
    this.#days.look()
    for (const [id, log] of this.#logs) this.#noteDay(id, log)
    const { today } = this.#days
    if (this.#sweptOn === today || !(await this.#disk.works())) return
    this.#sweptOn = today
    const isOld = ({ day = 0 }: StoredLog): boolean => days !== null && today - day > days
    const isAbandoned = ({ day = 0, upload }: StoredLog): boolean => upload !== undefined && day < today
    const sweep: LogUser = { browser: null }
    let deleted = 0
    for await (const [key, value] of this.#disk.entries(ALL_LOGS)) {
      if (![isOld, isAbandoned].some((applies) => applies(readLog(value)))) continue
      const id = key.slice(LOG.length)
      // A page may have come since the disk was read.
      await this.#load(id, sweep)
      const log = this.#logs.get(id)
      if (log !== undefined && this.#users.get(id)?.size === 1) {
        if (isOld(log)) deleted += 1
        this.#edit(id, log, isOld(log) ? dropLog : dropUpload)
      }
      this.release(id, sweep)
    }
    if (deleted > 0) this.#notice(`Ensembles that no page has visited for ${days} days were deleted: ${deleted}.`)
  }

  /** Closes the disk after all writes. */
  close(): Promise<void> {
    return this.#disk.close()
  }

  #mayWrite(diskWorks: boolean, id: string, by: LogUser): Refusal | null {
    if (!diskWorks) return 'failed'
    if (this.#leases.isHeld(id, by)) return 'held'
    // If the connection is over, the log may not be in memory any more.
    return this.#users.get(id)?.has(by) === true ? null : 'moved'
  }

  /**
   * May a log or snapshot grow by `added` bytes, to `size`? Only a page that `votes` gets the last
   * tenth of the server's quota. `overdrawn`: the log, if it may also use the voter's reserve.
   */
  #fits(size: number, added: number, votes: boolean, overdrawn: StoredLog | null): boolean {
    const { perEnsemble, inAll, reserve = VOTER_RESERVE } = this.#limits
    if (this.#bytes + added > inAll * (votes ? 1 : FULL)) {
      if (!this.#reported)
        this.#notice(
          `No more is kept: the logs have ${this.#bytes} bytes, and the most of this server is ${inAll} (keepBytes).`,
        )
      this.#reported = true
      return false
    }
    if (overdrawn === null) return size <= perEnsemble
    // The operator may have lowered the quota below the log's size.
    return size <= Math.max(perEnsemble, overdrawn.overdrawnAt ?? overdrawn.bytes) + reserve
  }

  /** Chooses which blocks before `boundary` stay beside a new snapshot of this size. */
  async #toRetain(id: string, log: StoredLog, boundary: number, snapshot: number): Promise<Retained | undefined> {
    if (log.damaged !== undefined) return undefined
    const wanted = Math.min(RETAINED_MAX, snapshot * RETAINED_SHARE)
    const { blocks } = await readBackward(this.#disk, id, log, boundary, wanted)
    const bytes = blocks.reduce((sum, block) => sum + block.bytes.length, 0)
    return blocks.length === 0 || bytes > 2 * wanted ? undefined : { from: boundary - blocks.length, bytes }
  }

  #markDamaged(id: string, log: StoredLog, number: number): void {
    const wasKnown = log.damaged !== undefined
    this.#edit(id, log, (edit) => markDamaged(edit, number))
    // The notice omits the topic, because any client that knows it can overwrite the log.
    if (!wasKnown && log.damaged !== undefined)
      this.#notice(
        `StorageFailed: block ${number} of the log of the ensemble ${id.slice(id.indexOf('/') + 1)} is damaged. The next page that has its data repairs it.`,
      )
  }

  #noteDay(id: string, log: StoredLog): void {
    if (log.day === this.#days.today) return
    log.day = this.#days.today
    this.#edit(id, log)
  }

  async #load(id: string, by: LogUser): Promise<void> {
    const users = this.#users.get(id) ?? new Set()
    this.#users.set(id, users.add(by))
    if (this.#logs.has(id)) return
    const stored = await this.#disk.get(LOG + id).catch((error: unknown) => {
      this.release(id, by)
      throw error
    })
    // Another connection may have begun to use it meanwhile, and have written.
    if (stored !== undefined && !this.#logs.has(id) && users.has(by)) this.#logs.set(id, readLog(stored))
  }

  /** Discards the unfinished record of this log. Returns false if there is none. */
  #discardUnfinished(id: string): boolean {
    const [log, unfinished] = [this.#logs.get(id), this.#unfinished.get(id)]
    if (log === undefined || unfinished === undefined) return false
    this.#unfinished.delete(id)
    this.#edit(id, log, (edit) => rollBack(edit, unfinished.after))
    return true
  }

  /** Applies a rule of stored-log.ts, and writes its changes and the head in one atomic batch. */
  #edit(id: string, log: StoredLog, rule?: (edit: LogEdit) => void): void {
    const before = { bytes: footprint(log), next: log.next, layout: [log.first, log.boundary, oldestOf(log)].join() }
    rule?.({ id, log, change: (key, value) => this.#disk.change(key, value) })
    const exists = log.bytes > 0
    this.#bytes += footprint(log) - before.bytes
    this.#size += Number(exists) - Number(before.bytes > 0)
    this.#disk.change(LOG + id, exists ? utf8(JSON.stringify(log)) : null)
    if (!exists) this.#logs.delete(id)
    else if (this.#users.has(id)) this.#logs.set(id, log)
    if (log.next < before.next || [log.first, log.boundary, oldestOf(log)].join() !== before.layout)
      for (const user of this.#users.get(id) ?? []) user.isStale = true
  }

  /**
   * Counts what the disk has, and forgets what it has not taken. Unfinished records are discarded,
   * because no connection can continue them.
   */
  async #scan(): Promise<void> {
    this.#logs.clear()
    this.#unfinished.clear()
    this.#bytes = 0
    this.#size = 0
    for await (const [key, value] of this.#disk.entries(ALL_LOGS)) {
      const id = key.slice(LOG.length)
      const log = readLog(value)
      if (this.#users.has(id)) this.#logs.set(id, log)
      this.#bytes += footprint(log)
      this.#size += 1
      const first = log.begun === null ? undefined : await this.#disk.get(blockKey(id, log.begun.at))
      if (first !== undefined) this.#edit(id, log, (edit) => rollBack(edit, first.subarray(0, TAG_BYTES)))
      if (this.#disk.wasDamaged) await this.#findHoles(id, log)
    }
  }

  async #findHoles(id: string, log: StoredLog): Promise<void> {
    for (let from = log.first; from < log.next; ) {
      const { blocks, damaged } = await readForward(this.#disk, id, log, from, ANSWER_BYTES)
      if (damaged !== null) return this.#markDamaged(id, log, damaged)
      from += blocks.length
    }
  }
}
