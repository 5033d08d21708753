import { fromUtf8 } from '../../base/bytes.ts'
import { KeeperError } from '../../base/errors.ts'
import { LIMITS } from '../../base/limits.ts'
import {
  ANSWER_BYTES,
  type LogSummary,
  type Refusal,
  TAG_BYTES,
  type UploadProgress,
} from '../../base/server-log-protocol.ts'
import type { Access } from '../access.ts'
import type { Peers } from '../peers.ts'
import { Refusals } from '../refusals.ts'
import { type Store, withPrefix } from '../store.ts'
import { type LogUser, OpenLog } from './open-log.ts'
import { type NumberedBlock, readBackward, readForward } from './read-blocks.ts'
import {
  addBlock,
  addUploadBlock,
  beginUpload,
  continuesUpload,
  dropLog,
  dropUpload,
  emptyLog,
  follows,
  footprint,
  headKey,
  type LogEdit,
  markDamaged,
  oldestOf,
  prefixesOf,
  type Retained,
  type StoredBlock,
  type StoredLog,
} from './stored-log.ts'
import { UptimeDays } from './uptime-days.ts'
import { Usage, weightOf } from './usage.ts'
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
  readonly refusals?: Refusals
  /** Monotonic milliseconds. */
  readonly now?: () => number
  /** These are described in HubStores. */
  readonly id?: string | null
  readonly peers?: Peers | null
  readonly wasDamaged?: boolean
  readonly alwaysOn?: boolean
}

/** A log as its operator sees it. The topic is left out, because it allows overwriting the log. */
export interface LogListing {
  /** The ensemble's fingerprint. */
  readonly id: string
  /** Null: only pages of an older release have used the log. */
  readonly route: string | null
  readonly owner: string | null
  readonly bytes: number
  /** When the last block came, in ISO 8601. */
  readonly written: string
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

/**
 * A process sees the writes of others in its totals only after a scan. One is made at most every
 * minute, and takes at most a hundredth of the time.
 */
const RECOUNT = { everyMs: 60_000, share: 1 / 100 } as const
/** How often a deletion or a fence may lose the race against a page at another process. */
const FORCE_ATTEMPTS = 100

const ensembleOf = (id: string): string => id.slice(id.indexOf('/') + 1)

const listingOf = (id: string, log: StoredLog): LogListing => ({
  id: ensembleOf(id),
  route: log.route ?? null,
  owner: log.owner ?? null,
  bytes: footprint(log),
  written: new Date(log.heard).toISOString(),
})

/** The log's browsers with this one, or null if nothing is to be noted. */
const withBrowser = ({ browsers = [] }: StoredLog, browser: string | null): readonly string[] | null =>
  browser === null || browsers.length > 1 || browsers.includes(browser) ? null : [...browsers, browser]

/** The route, owner and quota of a log that this connection uses. Only its owner changes the quota. */
function termsOf(log: StoredLog, access: Access = {}): Pick<StoredLog, 'route' | 'owner' | 'quota'> {
  const owner = log.owner ?? access.owner
  return { route: log.route ?? access.route, owner, quota: owner === access.owner ? access.quota : log.quota }
}

/**
 * The logs of ensembles that a server keeps. It takes a block only if that names the last one, so
 * of two pages that write at the same time one is refused. Only logs that a connection uses are in
 * memory. This class decides on leases and quotas, stored-log.ts makes the changes, and OpenLog
 * writes them.
 */
export class LogStore {
  /** See HubStores. */
  readonly id: string | null
  readonly #store: Store
  readonly #isShared: boolean
  readonly #limits: LogStoreLimits
  readonly #notice: (message: string) => void
  readonly #refusals: Refusals
  readonly #now: () => number
  readonly #open = new Map<string, OpenLog>()
  #usage = new Usage()
  #recountAt = 0
  readonly #leases: WriteLeases
  readonly #days: UptimeDays
  /** The day on which the logs were last swept. */
  #sweptOn = 0

  private constructor(store: Store, limits: LogStoreLimits, parts: LogStoreParts) {
    const { notice, refusals = new Refusals(notice), now = () => performance.now(), peers = null } = parts
    this.id = parts.id ?? null
    this.#store = store
    this.#isShared = peers !== null
    this.#limits = limits
    this.#notice = notice
    this.#refusals = refusals
    this.#now = now
    this.#days = new UptimeDays(parts.alwaysOn ? null : store)
    this.#leases = new WriteLeases(now, peers)
  }

  /** Opens the logs in this store. */
  static async over(store: Store, limits: LogStoreLimits, parts: LogStoreParts): Promise<LogStore> {
    const logs = new LogStore(store, limits, parts)
    await logs.#days.look()
    await logs.#count()
    if (parts.wasDamaged) for await (const [id] of logs.#heads()) await logs.#with(id, (open) => logs.#findHole(open))
    return logs
  }

  /** The size of everything that is kept. */
  get bytes(): number {
    return this.#usage.bytes
  }

  /** The number of ensembles. */
  get size(): number {
    return this.#usage.size
  }

  /** The id of the ensemble of this topic that was written last, or null. */
  async newest(topic: string): Promise<string | null> {
    let found: string | null = null
    let latest = -1
    for await (const [id, { heard }] of this.#heads(`${topic}/`)) if (heard > latest) [found, latest] = [id, heard]
    return found
  }

  /**
   * The connection uses this log from now on, until `release`. All other calls with an `id` are for
   * logs in use. `id`: topic and ensemble. Rejects if the store fails.
   */
  async use(id: string, by: LogUser): Promise<void> {
    const open = await this.#load(id, by, true)
    if (open.log !== null) this.#note(open, { day: this.#days.today, ...termsOf(open.log, by.access) })
  }

  /** The connection is over. Its upload stays, so that the page can resume it. */
  release(id: string, by: LogUser): void {
    const open = this.#open.get(id)
    if (open === undefined) return
    if (open.unfinished?.by === by) open.discardUnfinished()
    open.users.delete(by)
    this.#leases.release(id, by, open.users.size === 0)
    // The next connection must find the edits that are still on their way to the store.
    const { written } = open
    void written.then(() => {
      if (open.users.size === 0 && open.written === written && this.#open.get(id) === open) this.#open.delete(id)
    })
  }

  /** Null: nothing is kept under this id, or it is not in memory. */
  get(id: string): Readonly<StoredLog> | null {
    return this.#open.get(id)?.log ?? null
  }

  /** What a page is told first. `id` is null if it has named no ensemble, and there is none. */
  summary(id: string | null, by?: LogUser): Omit<LogSummary, 'ensemble'> {
    const log = (id === null ? null : this.get(id)) ?? emptyLog()
    const { first, next, snapshot, bytes, boundary = first } = log
    const quota = this.#quotaOf(log, by)
    const room = Math.floor(Math.min(quota, this.#limits.inAll * FULL - this.bytes + footprint(log) - bytes))
    return { first, next, snapshot, bytes, version: 2, boundary, oldest: oldestOf(log), quota, room }
  }

  /**
   * The connection is to write this log alone, or to continue with that. Null: it does, and the last
   * block still is the one before `number`, which ends with `tag`.
   */
  async hold(id: string, number: number, tag: Uint8Array, by: LogUser): Promise<Refusal | null> {
    const open = this.#writable(id, by, await this.#open.get(id)?.load())
    if (typeof open === 'string') return open
    if (open.log === null || !follows(open.log, number, tag) || open.discardUnfinished()) return 'moved'
    this.#leases.hold(id, by)
    // A leader answers `sync` by this, so the cache is not enough: another process may have written.
    return this.#counted(await open.verify())
  }

  /**
   * A page of this browser reads the log. Returns whether another browser has written or read it,
   * too.
   */
  visited(id: string, browser: string | null): boolean {
    const open = this.#open.get(id)
    if (open?.log == null || browser === null) return false
    const browsers = withBrowser(open.log, browser)
    if (browsers !== null) this.#note(open, { browsers })
    return open.log.browsers?.some((one) => one !== browser) === true
  }

  /**
   * Is a limit almost reached: the one for this log (`one`), or that for all? Null: there is room.
   */
  shortage(id: string): 'one' | 'all' | null {
    if (this.bytes > this.#limits.inAll * FULL) return 'all'
    const log = this.get(id)
    return log !== null && log.bytes > this.#quotaOf(log) * FULL ? 'one' : null
  }

  /** Resolves when the block is durable (null), or with the reason why it is not. */
  async append(id: string, block: StoredBlock, by: LogUser): Promise<Refusal | null> {
    const open = this.#writable(id, by, await this.#open.get(id)?.load())
    if (typeof open === 'string') return open
    const { unfinished } = open
    const log = open.log ?? emptyLog()
    const { number, bytes, snapshot } = block
    if (!follows(log, number, bytes)) return 'moved'
    const isSnapshot = snapshot !== null
    const continues = unfinished?.by === by && unfinished.isSnapshot === isSnapshot && !snapshot?.begins
    if (!continues && open.discardUnfinished()) return 'moved'
    // What follows a snapshot needs a whole one, and a part needs its beginning.
    if (isSnapshot ? !snapshot.begins && !continues : log.snapshot === 0) return 'moved'
    const votes = this.#leases.heard(id, by)
    const size = (isSnapshot ? (log.begun?.bytes ?? 0) : log.bytes) + bytes.length
    const quota = this.#quotaOf(log, by)
    if (!this.#fits(size, quota, bytes.length, votes, votes && !isSnapshot ? log : null)) return 'full'
    const written = open.edit((edit) => {
      const { log: head } = edit
      if (head.bytes === 0) Object.assign(head, termsOf(head, by.access))
      const browsers = withBrowser(head, by.browser)
      if (browsers !== null) head.browsers = browsers
      if (!isSnapshot) head.overdrawnAt = size > quota ? (head.overdrawnAt ?? head.bytes) : undefined
      head.heard = Date.now()
      head.day = this.#days.today
      addBlock(edit, block)
    })
    if (open.log?.begun == null) open.unfinished = null
    else if (!continues) open.unfinished = { by, after: bytes.subarray(0, TAG_BYTES), isSnapshot }
    return this.#counted(await written)
  }

  /**
   * Starts the upload of a snapshot that will replace the blocks before `number`, which must follow
   * the last one, with this `tag`. If the upload has begun before, this reports how far it has come.
   */
  async upload(id: string, number: number, tag: Uint8Array, upload: string, by: LogUser): Promise<UploadProgress> {
    const open = this.#writable(id, by, await this.#open.get(id)?.load())
    if (typeof open === 'string') return { refused: open }
    const { log } = open
    if (log?.upload?.id === upload) {
      const { blocks } = log.upload
      return blocks === null ? {} : { next: blocks.next, tag: blocks.last }
    }
    if (log === null || log.begun !== null || number === log.boundary || !follows(log, number, tag))
      return { refused: 'moved' }
    // If this write fails, the upload's first block is refused.
    void open.edit((edit) => beginUpload(edit, upload))
    return {}
  }

  /** Stores a block of the upload. The last one makes the snapshot current, in one atomic write. */
  async uploadBlock(id: string, number: number, bytes: Uint8Array, by: LogUser): Promise<Refusal | null> {
    const isLoaded = await this.#open.get(id)?.load()
    const log = this.get(id)
    const upload = log?.upload
    const isLast = isLoaded && log !== null && upload?.at === number + 1
    const retained = isLast ? await this.#toRetain(id, log, upload.at, upload.bytes + bytes.length) : undefined
    const open = this.#writable(id, by, isLoaded)
    if (typeof open === 'string') return open
    if (log === null || open.log !== log || log.upload !== upload || !continuesUpload(log, number, bytes))
      return 'moved'
    const size = (upload?.bytes ?? 0) + bytes.length
    if (!this.#fits(size, this.#quotaOf(log), bytes.length, this.#leases.heard(id, by), null)) {
      void open.edit(dropUpload)
      return 'full'
    }
    return this.#counted(await open.edit((edit) => addUploadBlock(edit, number, bytes, retained)))
  }

  /** Reads about `bytes` from this block on, or just before it. See read-blocks.ts. */
  async read(
    id: string,
    { number, bytes, backward }: { readonly number: number; readonly bytes: number; readonly backward: boolean },
    by: LogUser,
  ): Promise<readonly NumberedBlock[] | Refusal> {
    const open = this.#open.get(id)
    if (open !== undefined && !(await open.load())) return 'failed'
    if (open?.log == null || (!backward && number >= open.log.next)) return []
    const log = { ...open.log }
    await open.written
    const { blocks, damaged } = await (backward ? readBackward : readForward)(this.#store, id, log, number, bytes)
    if (by.isStale) return 'moved'
    if (damaged === null) return blocks
    // A block also seems to be missing if another process has replaced it, or if its write failed.
    const refused = (await open.verify()) ?? (by.isStale ? 'moved' : null)
    if (refused === null) this.reportDamage(id, damaged, by)
    return blocks.length > 0 ? blocks : (refused ?? 'damaged')
  }

  /** Records that a block is missing or its seal is broken, so that a page repairs the log. */
  reportDamage(id: string, number: number, by: LogUser): void {
    const open = this.#open.get(id)
    if (open?.log != null && !by.isStale && number < open.log.next) void this.#markDamaged(open, number)
  }

  async *list(): AsyncGenerator<LogListing> {
    for await (const [id, log] of this.#heads()) yield listingOf(id, log)
  }

  /**
   * Deletes these logs even if pages use them, and calls `deleted` after each one. Resolves when
   * they have left the disk.
   */
  async delete(
    applies: (log: LogListing) => boolean,
    deleted: (topic: string, ensemble: string) => Promise<void>,
  ): Promise<readonly LogListing[]> {
    const found: (readonly [string, LogListing])[] = []
    for await (const [id, log] of this.#heads()) if (applies(listingOf(id, log))) found.push([id, listingOf(id, log)])
    for (const [id, { id: ensemble }] of found) {
      await this.#force(id, dropLog)
      await deleted(id.slice(0, -ensemble.length - 1), ensemble)
    }
    await this.#purge(found.map(([id]) => id))
    return found.map(([, listing]) => listing)
  }

  /**
   * Fences the logs of a topic: when this resolves, no process appends to them or confirms a leader
   * any more. If the log `next` has a whole snapshot, they are deleted. Rejects if the store fails.
   */
  async retire(topic: string, next: string): Promise<'retired' | 'replaced'> {
    const ids = new Set([...this.#open.keys()].filter((id) => id.startsWith(`${topic}/`)))
    for await (const [id] of this.#heads(`${topic}/`)) ids.add(id)
    const isReplaced = await this.#hasSnapshot(next)
    const fence = ({ log }: LogEdit): void => {
      log.successor = next
    }
    for (const id of ids) await this.#force(id, isReplaced ? dropLog : fence)
    if (isReplaced) await this.#purge([...ids])
    return isReplaced ? 'replaced' : 'retired'
  }

  /**
   * Once a day, deletes the logs that no page has used on the last `days` days on which this server
   * ran, and the uploads and half records that no page is there to resume. To be called several
   * times a day.
   */
  async deleteUnvisited(days: number): Promise<void> {
    await this.#days.look()
    const { today } = this.#days
    if (this.#sweptOn === today) return
    for (const open of this.#open.values()) if (open.users.size > 0) this.#note(open, { day: today })
    const isOld = ({ day = 0 }: StoredLog): boolean => today - day > days
    const isAbandoned = ({ day = 0, upload, begun }: StoredLog): boolean => Boolean(upload ?? begun) && day < today
    const deleted: string[] = []
    for await (const [id, stored] of this.#heads()) {
      // The page that has changed the secret was closed before it could ask for this.
      if (stored.successor !== undefined) await this.retire(id.slice(0, id.indexOf('/')), stored.successor)
      if (!isOld(stored) && !isAbandoned(stored)) continue
      await this.#with(id, async (open) => {
        // A page may have come since the store was read.
        const { log, users } = open
        if (log === null || users.size > 1 || !(isOld(log) || isAbandoned(log))) return
        const rule: (edit: LogEdit) => void = isOld(log) ? dropLog : dropUpload
        open.discardUnfinished()
        if ((await open.edit(rule)) === null && rule === dropLog) deleted.push(id)
      })
    }
    this.#sweptOn = today
    if (deleted.length === 0) return
    await this.#purge(deleted)
    this.#notice(`Ensembles that no page has visited for ${days} days were deleted: ${deleted.length}.`)
  }

  /** Takes the writes of other processes into the totals, if that is due. */
  async recount(): Promise<void> {
    if (this.#isShared && this.#now() >= this.#recountAt) await this.#count()
  }

  async #count(): Promise<void> {
    const [usage, began] = [new Usage(), this.#now()]
    for await (const [, log] of this.#heads()) usage.add(weightOf(log))
    this.#usage = usage
    this.#recountAt = began + Math.max(RECOUNT.everyMs, (this.#now() - began) / RECOUNT.share)
  }

  async *#heads(prefix = ''): AsyncGenerator<readonly [id: string, log: StoredLog]> {
    for await (const [key, value] of this.#store.entries(withPrefix(headKey(prefix))))
      yield [key.slice(headKey('').length), JSON.parse(fromUtf8(value)) as StoredLog]
  }

  async #hasSnapshot(id: string): Promise<boolean> {
    for await (const [, { snapshot }] of this.#heads(id)) return snapshot > 0
    return false
  }

  /** Changes a log even if pages write it. Rejects with StorageFailed. */
  async #force(id: string, rule: (edit: LogEdit) => void): Promise<void> {
    let refused: Refusal | null = 'moved'
    for (let attempt = 0; refused === 'moved' && attempt < FORCE_ATTEMPTS; attempt++)
      refused = await this.#with(id, (open) => {
        open.discardUnfinished()
        return open.edit(rule)
      })
    if (refused !== null) throw new KeeperError('StorageFailed', `the log ${ensembleOf(id)} was not changed: try again`)
  }

  async #purge(ids: readonly string[]): Promise<void> {
    if (ids.length > 0) await this.#store.purge(ids.flatMap(prefixesOf).map(withPrefix))
  }

  /** Returns the log if this connection may write it now. */
  #writable(id: string, by: LogUser, isLoaded: boolean | undefined): OpenLog | Refusal {
    if (isLoaded === false) return this.#counted('failed')
    if (this.get(id)?.successor !== undefined) return 'retired'
    if (this.#leases.isHeld(id, by)) return 'held'
    // If the connection is over, the log may not be in memory any more.
    const open = this.#open.get(id)
    return open?.users.has(by) ? open : 'moved'
  }

  #counted<Outcome extends Refusal | null>(outcome: Outcome): Outcome {
    if (outcome === 'failed') this.#refusals.count('storeFailed')
    return outcome
  }

  /** The most bytes that this log may have. `by` decides if nothing is stored yet. */
  #quotaOf(log: StoredLog, by?: LogUser): number {
    const { owner, quota } = log.bytes === 0 ? termsOf(log, by?.access) : log
    if (quota === undefined) return this.#limits.perEnsemble
    return owner === undefined ? quota : Math.max(0, quota - Math.max(0, this.#usage.of(owner) - footprint(log)))
  }

  /**
   * May a log or snapshot grow by `added` bytes, to `size`? Only a page that `votes` gets the last
   * tenth of the server's quota. `overdrawn`: the log, if it may also use the voter's reserve.
   */
  #fits(size: number, quota: number, added: number, votes: boolean, overdrawn: StoredLog | null): boolean {
    const { inAll, reserve = VOTER_RESERVE } = this.#limits
    if (this.bytes + added > inAll * (votes ? 1 : FULL)) {
      const what = `No more is kept: the logs have ${this.bytes} bytes, and the most of this server is ${inAll}`
      this.#refusals.atLimit('keepBytes', what)
      return false
    }
    // The operator may have lowered the quota below the log's size.
    const most = overdrawn === null ? quota : Math.max(quota, overdrawn.overdrawnAt ?? overdrawn.bytes) + reserve
    if (size > most) this.#refusals.count('quota')
    return size <= most
  }

  /** Chooses which blocks before `boundary` stay beside a new snapshot of this size. */
  async #toRetain(id: string, log: StoredLog, boundary: number, snapshot: number): Promise<Retained | undefined> {
    if (log.damaged !== undefined) return undefined
    const wanted = Math.min(RETAINED_MAX, snapshot * RETAINED_SHARE)
    await this.#open.get(id)?.written
    const { blocks } = await readBackward(this.#store, id, log, boundary, wanted)
    const bytes = blocks.reduce((sum, block) => sum + block.bytes.length, 0)
    return blocks.length === 0 || bytes > 2 * wanted ? undefined : { from: boundary - blocks.length, bytes }
  }

  async #markDamaged(open: OpenLog, number: number): Promise<void> {
    const wasKnown = open.log?.damaged !== undefined
    const written = open.edit((edit) => markDamaged(edit, number))
    // The notice omits the topic, because any client that knows it can overwrite the log.
    if (!wasKnown && open.log?.damaged !== undefined && (await written) === null)
      this.#notice(
        `StorageFailed: block ${number} of the log of the ensemble ${ensembleOf(open.id)} is damaged. The next page that has its data repairs it.`,
      )
  }

  /**
   * Updates fields of the head that can wait. They do wait while a page votes at another process,
   * because any edit here would make its next write fail.
   */
  #note(open: OpenLog, fields: Partial<StoredLog>): void {
    const { log } = open
    if (log === null || this.#leases.isHeldElsewhere(open.id)) return
    if (Object.entries(fields).some(([name, value]) => log[name as keyof StoredLog] !== value))
      void open.edit((edit) => Object.assign(edit.log, fields))
  }

  async #load(id: string, by: LogUser, asksPeers: boolean): Promise<OpenLog> {
    const known = this.#open.get(id)
    const open = known ?? new OpenLog(id, this.#store, () => this.#usage)
    this.#open.set(id, open)
    open.users.add(by)
    if (this.#isShared && asksPeers) await this.#leases.askPeers(id)
    if (this.#isShared && known !== undefined) await open.verify()
    if (!(await open.load())) {
      this.release(id, by)
      throw new KeeperError('StorageFailed', 'the store cannot be read')
    }
    // In a store of its own, no other process can continue the record.
    if (!this.#isShared && open.unfinished?.by === null) open.discardUnfinished()
    return open
  }

  async #with<T>(id: string, act: (open: OpenLog) => Promise<T>): Promise<T> {
    const user: LogUser = { browser: null }
    try {
      return await act(await this.#load(id, user, false))
    } finally {
      this.release(id, user)
    }
  }

  async #findHole(open: OpenLog): Promise<void> {
    const log = open.log ?? emptyLog()
    for (let from = log.first; from < log.next; ) {
      const { blocks, damaged } = await readForward(this.#store, open.id, log, from, ANSWER_BYTES)
      if (damaged !== null) return this.#markDamaged(open, damaged)
      from += blocks.length
    }
  }
}
