// The logs that a signaling server stores.
//
// Only open logs are in memory. Opening one takes a read of the store, and one in use takes an
// extra write per day. With several processes, each recounts the usage hourly while logs are in
// use. Without pages or health requests, a process only looks for expired data once a day, which
// reads an estimated 40 MB a month for 2,000 logs.

import { fromUtf8 } from '../../base/bytes.ts'
import { KeeperError } from '../../base/errors.ts'
import { LIMITS } from '../../base/limits.ts'
import {
  ANSWER_BYTES,
  LOG_PROTOCOL,
  type LogSummary,
  type Refusal,
  TAG_BYTES,
  type UploadProgress,
} from '../../base/server-log-protocol.ts'
import type { Access } from '../access.ts'
import type { Peers } from '../peers.ts'
import { Refusals } from '../refusals.ts'
import { type Store, withPrefix } from '../store.ts'
import { LeaseHistory } from './lease-history.ts'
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

/** The storage quotas of a server, in bytes. */
export interface LogStoreLimits {
  /**
   * The quota of one ensemble. The old log stays during a snapshot upload, so usage may be twice
   * this.
   */
  readonly perEnsemble: number
  readonly inAll: number
  /**
   * By how much a page that casts the log's vote may exceed `perEnsemble`. Default:
   * `VOTER_RESERVE`.
   */
  readonly reserve?: number
}

export interface LogStoreParts {
  readonly notice: (message: string) => void
  readonly refusals?: Refusals
  /** Monotonic milliseconds. */
  readonly now?: () => number
  /** The store's random id, or null if it has none. */
  readonly id?: string | null
  /** The broadcast to other server processes that share the store, or null if there are none. */
  readonly peers?: Peers | null
  /** True if the store may have lost writes. All logs are then checked for missing blocks. */
  readonly wasDamaged?: boolean
  /** True if the service has no downtime, so that every calendar day counts for expiry. */
  readonly alwaysOn?: boolean
}

/**
 * A log as the server's operator sees it. The topic is omitted, because anyone who knows it can
 * overwrite the log.
 */
export interface LogListing {
  /** The ensemble's fingerprint. */
  readonly id: string
  /** The hash of the ensemble's name. Null if no page that has used the log has sent it. */
  readonly route: string | null
  readonly owner: string | null
  readonly bytes: number
  /** When the last block was written, in ISO 8601. */
  readonly written: string
}

/** Pages are warned that space is running out when this fraction of a quota is used. */
const FULL = 0.9
/**
 * Extra space for a full log that is a voter in its ensemble (see LogStore). The leader must still
 * be able to write the configuration record that moves the vote back to the devices. Two groups of
 * proposals may precede that record: those in flight when the log filled up, and those sent before
 * the leader learned of it. Each group is at most the in-flight limit plus one batch.
 */
const VOTER_RESERVE = 2 * (LIMITS.witnessInFlightBytesMax + LIMITS.batchBytesMax)
/**
 * When an uploaded snapshot replaces older blocks, the last of those are retained, so that devices
 * that are slightly behind need not fetch the snapshot. The retained size is this fraction of the
 * snapshot's, up to `RETAINED_MAX`.
 */
const RETAINED_SHARE = 1 / 8
const RETAINED_MAX = 2 * 1024 * 1024

/**
 * Processes that share a store report their writes to each other. A report can be lost, so a scan
 * corrects the totals: hourly while logs are in use, and after a minute if the totals are known to
 * be wrong or keep a page from writing. Scans take at most a hundredth of the time.
 */
const RECOUNT = { inUseMs: 3_600_000, urgentMs: 60_000, share: 1 / 100 } as const
/**
 * How many times `#force` attempts its edit. An attempt fails if a page writes to the log through
 * another process at the same moment.
 */
const FORCE_ATTEMPTS = 100

const ensembleOf = (id: string): string => id.slice(id.indexOf('/') + 1)

const listingOf = (id: string, log: StoredLog): LogListing => ({
  id: ensembleOf(id),
  route: log.route ?? null,
  owner: log.owner ?? null,
  bytes: footprint(log),
  written: new Date(log.heard).toISOString(),
})

/**
 * Returns the log's list of browsers with this one added, or null if the list needs no change. The
 * list stops at two, because it only has to show whether more than one browser uses the log.
 */
const withBrowser = ({ browsers = [] }: StoredLog, browser: string | null): readonly string[] | null =>
  browser === null || browsers.length > 1 || browsers.includes(browser) ? null : [...browsers, browser]

/**
 * Returns the log's route (the hash of the ensemble's name), owner and quota after this connection
 * has used it. `access` is what the server's `authorize` hook granted the connection. Only the
 * owner can change the quota.
 */
function termsOf(log: StoredLog, access: Access = {}): Pick<StoredLog, 'route' | 'owner' | 'quota'> {
  const owner = log.owner ?? access.owner
  return { route: log.route ?? access.route, owner, quota: owner === access.owner ? access.quota : log.quota }
}

/**
 * The ensemble logs that a signaling server stores. A log is a chain of numbered blocks, which
 * pages encrypt: a snapshot, followed by records of one or more blocks. Each block starts with the
 * tag (the last 16 bytes) of the previous one. A block is accepted only if it continues the chain,
 * so of two concurrent writers one is refused, with `moved`. A new snapshot is either appended like
 * a record, or uploaded beside the log while appends continue.
 *
 * A log's id is `topic/ensemble`: the signaling channel that is derived from the ensemble's secret,
 * and a hash of the ensemble's id. Its metadata is its *head*, and only the heads of logs in use
 * are in memory.
 *
 * A stored log can count as one voter in its ensemble's quorum. The page that casts this vote is
 * said to *vote*, and holds the log's write lease, which keeps other pages from writing. This class
 * enforces leases and quotas, stored-log.ts computes the changes, and OpenLog writes them.
 */
export class LogStore {
  /** A random id of the store, by which pages detect two different stores behind one address. */
  readonly id: string | null
  readonly #store: Store
  readonly #isShared: boolean
  readonly #limits: LogStoreLimits
  readonly #notice: (message: string) => void
  readonly #refusals: Refusals
  readonly #now: () => number
  readonly #open = new Map<string, OpenLog>()
  #usage = new Usage()
  readonly #peers: Peers | null
  /** When the last scan began, and how long it took. */
  #scan = { began: 0, took: 0 }
  #recountAt = Number.POSITIVE_INFINITY
  readonly #leases: WriteLeases
  /** Null if the store is shared, because another process may then serve a lease unnoticed. */
  readonly #history: LeaseHistory | null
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
    this.#history = this.#isShared ? null : new LeaseHistory(now)
    this.#peers = peers
    peers?.listen((message) => {
      if (message.type === 'recount') this.#planRecount(RECOUNT.urgentMs)
      if (message.type !== 'usage' || !Array.isArray(message.changes)) return
      for (const change of message.changes)
        if (Number.isFinite(change?.bytes + change?.logs)) this.#usage.add(change, change.logs)
      this.#planRecount(RECOUNT.inUseMs)
    })
  }

  /** Opens the logs in this store. */
  static async over(store: Store, limits: LogStoreLimits, parts: LogStoreParts): Promise<LogStore> {
    const logs = new LogStore(store, limits, parts)
    await logs.#days.look()
    await logs.#count()
    if (parts.wasDamaged) for await (const [id] of logs.#heads()) await logs.#with(id, (open) => logs.#findHole(open))
    return logs
  }

  /** The total size of all logs, in bytes. */
  get bytes(): number {
    return this.#usage.bytes
  }

  /** The number of ensembles. */
  get size(): number {
    return this.#usage.size
  }

  /** Resolves with the id of the topic's most recently written log, or with null. */
  async newest(topic: string): Promise<string | null> {
    let found: string | null = null
    let latest = -1
    for await (const [id, { heard }] of this.#heads(`${topic}/`)) if (heard > latest) [found, latest] = [id, heard]
    return found
  }

  /**
   * Opens the log for a connection, until `release`. `id` is `topic/ensemble`. All other methods
   * that take an `id` need an open log. Rejects if the store fails.
   */
  async use(id: string, by: LogUser): Promise<void> {
    const open = await this.#load(id, by, true)
    this.#planRecount(RECOUNT.inUseMs)
    if (open.log !== null) this.#note(open, { day: this.#days.today, ...termsOf(open.log, by.access) })
  }

  /**
   * Closes the log for a connection that has ended. Its upload stays, so that the page can resume
   * it.
   */
  release(id: string, by: LogUser): void {
    const open = this.#open.get(id)
    if (open === undefined) return
    if (open.unfinished?.by === by) open.discardUnfinished()
    open.users.delete(by)
    this.#leases.release(id, by, open.users.size === 0)
    // Keep the log in memory until its pending edits are stored, so that the next connection sees
    // them.
    const { written } = open
    void written.then(() => {
      if (open.users.size === 0 && open.written === written && this.#open.get(id) === open) this.#open.delete(id)
    })
  }

  /** Returns the log's head, or null if the log does not exist or is not in memory. */
  get(id: string): Readonly<StoredLog> | null {
    return this.#open.get(id)?.log ?? null
  }

  /**
   * Returns the summary that a page gets first: the range of blocks, their sizes, and in `room` the
   * size of the largest snapshot that fits now. `id` is null if the page named no ensemble and the
   * topic has none.
   */
  summary(id: string | null, by?: LogUser): Omit<LogSummary, 'ensemble'> {
    const log = (id === null ? null : this.get(id)) ?? emptyLog()
    const { first, next, snapshot, bytes, boundary = first } = log
    // JSON would turn Infinity into null.
    const quota = Math.min(this.#quotaOf(log, by), Number.MAX_SAFE_INTEGER)
    const room = Math.floor(Math.min(quota, this.#limits.inAll * FULL - this.bytes + footprint(log) - bytes))
    // If other logs leave little room, make sure that they have not been deleted meanwhile.
    const whole = Math.floor(
      Math.min(
        termsOf(log, by?.access).quota ?? this.#limits.perEnsemble,
        this.#limits.inAll * FULL,
        Number.MAX_SAFE_INTEGER,
      ),
    )
    if (room < whole && room < Math.max(whole * (1 - FULL), bytes / FULL)) this.#planRecount(RECOUNT.urgentMs)
    return { first, next, snapshot, bytes, version: LOG_PROTOCOL, boundary, oldest: oldestOf(log), quota, room }
  }

  /**
   * Takes or renews the connection's write lease. Resolves with null on success, which also
   * confirms that the log still ends with the block before `number`, whose tag is `tag`.
   */
  async hold(id: string, number: number, tag: Uint8Array, by: LogUser): Promise<Refusal | null> {
    const open = this.#writable(id, by, await this.#open.get(id)?.load())
    if (typeof open === 'string') return open
    if (open.log === null || !follows(open.log, number, tag) || open.discardUnfinished()) return 'moved'
    this.#leases.hold(id, by)
    this.#history?.used(id, by)
    // A leader takes this reply as proof that it still leads, and answers `sync` on that basis. So
    // check the store and not only the cache: another process may have written.
    return this.#counted(await open.verify())
  }

  /**
   * Returns for how many milliseconds the log's lease was unused before this connection took it, or
   * undefined if that is unknown.
   */
  idleBefore(id: string, by: LogUser): number | undefined {
    return this.#history?.idleBefore(id, by)
  }

  /**
   * Records that a page of this browser uses the log. Returns true if another browser has also
   * written or read it.
   */
  visited(id: string, browser: string | null): boolean {
    const open = this.#open.get(id)
    if (open?.log == null || browser === null) return false
    const browsers = withBrowser(open.log, browser)
    if (browsers !== null) this.#note(open, { browsers })
    return open.log.browsers?.some((one) => one !== browser) === true
  }

  /**
   * Returns which quota is almost used up: this log's (`one`), the server's (`all`), or neither
   * (null).
   */
  shortage(id: string): 'one' | 'all' | null {
    if (this.bytes > this.#limits.inAll * FULL) {
      this.#planRecount(RECOUNT.urgentMs)
      return 'all'
    }
    const log = this.get(id)
    return log !== null && log.bytes > this.#quotaOf(log) * FULL ? 'one' : null
  }

  /** Appends a block. Resolves with null when it is durable, or with the reason for refusing it. */
  async append(id: string, block: StoredBlock, by: LogUser): Promise<Refusal | null> {
    const open = this.#writable(id, by, await this.#open.get(id)?.load())
    if (typeof open === 'string') return open
    const { unfinished } = open
    const log = open.log ?? emptyLog()
    const { number, bytes, snapshot } = block
    if (!follows(log, number, bytes)) return 'moved'
    const isSnapshot = snapshot !== null
    // If this block does not continue the connection's own unfinished record or snapshot, any
    // unfinished one is discarded. The log then ends earlier than the page expects, so the block is
    // refused.
    const continues = unfinished?.by === by && unfinished.isSnapshot === isSnapshot && !snapshot?.begins
    if (!continues && open.discardUnfinished()) return 'moved'
    // A record needs a complete snapshot before it, and a later block of a snapshot needs the first
    // one.
    if (isSnapshot ? !snapshot.begins && !continues : log.snapshot === 0) return 'moved'
    // `heard` renews the write lease, and returns true if this connection holds it.
    const votes = this.#leases.heard(id, by)
    // A snapshot replaces the log, so only its own size must fit into the quota.
    const size = (isSnapshot ? (log.begun?.bytes ?? 0) : log.bytes) + bytes.length
    const quota = this.#quotaOf(log, by)
    if (!this.#fits(size, quota, bytes.length, votes, votes && !isSnapshot ? log : null)) return 'full'
    this.#history?.used(id, by)
    const written = open.edit((edit) => {
      const { log: head } = edit
      if (head.bytes === 0) Object.assign(head, termsOf(head, by.access))
      const browsers = withBrowser(head, by.browser)
      if (browsers !== null) head.browsers = browsers
      // Remember the log's size when it first exceeded the quota. The reserve is counted from
      // there, so it is granted only once.
      if (!isSnapshot) head.overdrawnAt = size > quota ? (head.overdrawnAt ?? head.bytes) : undefined
      head.heard = Date.now()
      head.day = this.#days.today
      addBlock(edit, block)
    })
    // `begun` is set while the record or snapshot lacks its last block. Remember who sends it, and
    // the tag to roll back to.
    if (open.log?.begun == null) open.unfinished = null
    else if (!continues) open.unfinished = { by, after: bytes.subarray(0, TAG_BYTES), isSnapshot }
    return this.#counted(await written)
  }

  /**
   * Starts the upload of a snapshot that will replace the blocks before `number`. The log must
   * currently end there, with `tag`. `upload` is the upload's id. If that upload has already
   * started, this returns its progress.
   */
  async upload(id: string, number: number, tag: Uint8Array, upload: string, by: LogUser): Promise<UploadProgress> {
    const open = this.#writable(id, by, await this.#open.get(id)?.load())
    if (typeof open === 'string') return { refused: open }
    const { log } = open
    if (log?.upload?.id === upload) {
      const { blocks } = log.upload
      return blocks === null ? {} : { next: blocks.next, tag: blocks.last }
    }
    // The log must end with a complete record, and must have grown since the last uploaded
    // snapshot.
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
    // Another request may have reloaded the head or replaced the upload during the waits above.
    if (log === null || open.log !== log || log.upload !== upload || !continuesUpload(log, number, bytes))
      return 'moved'
    const size = (upload?.bytes ?? 0) + bytes.length
    if (!this.#fits(size, this.#quotaOf(log), bytes.length, this.#leases.heard(id, by), null)) {
      void open.edit(dropUpload)
      return 'full'
    }
    return this.#counted(await open.edit((edit) => addUploadBlock(edit, number, bytes, retained)))
  }

  /**
   * Reads about `bytes` bytes of blocks, starting at `number` or, with `backward`, ending just
   * before it.
   */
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
    // `isStale` is set if blocks that this connection knows of were deleted or replaced.
    if (by.isStale) return 'moved'
    if (damaged === null) return blocks
    // A block also seems to be missing if another process has replaced it, or if its write failed.
    const refused = (await open.verify()) ?? (by.isStale ? 'moved' : null)
    if (refused === null) this.reportDamage(id, damaged, by)
    return blocks.length > 0 ? blocks : (refused ?? 'damaged')
  }

  /** Records that a block is missing or fails authentication, so that a page repairs the log. */
  reportDamage(id: string, number: number, by: LogUser): void {
    const open = this.#open.get(id)
    if (open?.log != null && !by.isStale && number < open.log.next) void this.#markDamaged(open, number)
  }

  async *list(): AsyncGenerator<LogListing> {
    for await (const [id, log] of this.#heads()) yield listingOf(id, log)
  }

  /**
   * Deletes the matching logs even if pages use them, and calls `deleted` after each one. Resolves
   * when they are purged from the disk.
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
   * Fences the logs of a topic whose secret has changed: once this resolves, no process appends to
   * them or renews their write leases. `next` is the id of the log that succeeds them. If that log
   * has a complete snapshot, the old logs are deleted instead, and the result is `replaced`.
   * Rejects if the store fails.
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
   * Deletes the logs that no page has used for `days` days of server uptime, and abandoned uploads
   * and incomplete records. Call it several times a day; it does its work once a day.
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
      // Finish a change of the secret whose page closed before it could request the deletion of the
      // old log.
      if (stored.successor !== undefined) await this.retire(id.slice(0, id.indexOf('/')), stored.successor)
      if (!isOld(stored) && !isAbandoned(stored)) continue
      await this.#with(id, async (open) => {
        // Check again, because a page may have connected since the scan read this head. The sweep
        // itself counts as one user.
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

  /** Resolves with the first day on which `deleteUnvisited` may have work, or with Infinity. */
  async nextSweepDay(days: number): Promise<number> {
    const { today } = this.#days
    let next = Number.POSITIVE_INFINITY
    for await (const [, { day = 0, upload, begun, successor }] of this.#heads()) {
      next = Math.min(next, day + 1 + ((upload ?? begun) ? 0 : Math.floor(days)))
      // The successor of a retired log may never arrive, so the intervals double.
      if (successor !== undefined) next = Math.min(next, today + (today - day))
    }
    return next
  }

  /** Reports this process's writes to the others, and rescans a shared store if that is due. */
  async recount(): Promise<void> {
    this.#report()
    if (this.#isShared && this.#now() >= this.#recountAt) await this.#count()
  }

  #report(): void {
    const changes = this.#usage.takeChanges()
    if (changes.length === 0) return
    this.#peers?.send({ type: 'usage', changes })
    this.#planRecount(RECOUNT.inUseMs)
  }

  /** Plans a scan for this many milliseconds after the last one, unless one is due earlier. */
  #planRecount(after: number): void {
    const { began, took } = this.#scan
    this.#recountAt = Math.min(this.#recountAt, began + Math.max(after, took / RECOUNT.share))
  }

  async #count(): Promise<void> {
    const [usage, began] = [new Usage(), this.#now()]
    for await (const [, log] of this.#heads()) usage.add(weightOf(log))
    this.#report()
    this.#usage = usage
    this.#scan = { began, took: this.#now() - began }
    this.#recountAt = Number.POSITIVE_INFINITY
  }

  async *#heads(prefix = ''): AsyncGenerator<readonly [id: string, log: StoredLog]> {
    for await (const [key, value] of this.#store.entries(withPrefix(headKey(prefix))))
      yield [key.slice(headKey('').length), JSON.parse(fromUtf8(value)) as StoredLog]
  }

  async #hasSnapshot(id: string): Promise<boolean> {
    for await (const [, { snapshot }] of this.#heads(id)) return snapshot > 0
    return false
  }

  /** Edits a log even while pages write it, retrying lost races. Rejects with StorageFailed. */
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

  /** Returns the log if this connection may write it now, and otherwise the reason for refusing. */
  #writable(id: string, by: LogUser, isLoaded: boolean | undefined): OpenLog | Refusal {
    if (isLoaded === false) return this.#counted('failed')
    if (this.get(id)?.successor !== undefined) return 'retired'
    if (this.#leases.isHeld(id, by)) return 'held'
    // If the connection has ended, the log may no longer be in memory.
    const open = this.#open.get(id)
    return open?.users.has(by) ? open : 'moved'
  }

  #counted<Outcome extends Refusal | null>(outcome: Outcome): Outcome {
    if (outcome === 'failed') this.#refusals.count('storeFailed')
    return outcome
  }

  /**
   * Returns the log's quota in bytes. An owner's quota covers all of that owner's logs, so the size
   * of the others is subtracted. For an empty log, the quota comes from the authorization of `by`.
   */
  #quotaOf(log: StoredLog, by?: LogUser): number {
    const { owner, quota } = log.bytes === 0 ? termsOf(log, by?.access) : log
    if (quota === undefined) return this.#limits.perEnsemble
    return owner === undefined ? quota : Math.max(0, quota - Math.max(0, this.#usage.of(owner) - footprint(log)))
  }

  /**
   * True if a log or snapshot may grow by `added` bytes, to `size`. Only a page that `votes` may
   * use the last tenth of the server's quota. `overdrawn` is the log if it may exceed its own quota
   * by VOTER_RESERVE, and null otherwise.
   */
  #fits(size: number, quota: number, added: number, votes: boolean, overdrawn: StoredLog | null): boolean {
    const { inAll, reserve = VOTER_RESERVE } = this.#limits
    if (this.bytes + added > inAll * (votes ? 1 : FULL)) {
      const what = `Storage is full: the logs have ${this.bytes} bytes, and this server's limit is ${inAll}`
      this.#refusals.atLimit('keepBytes', what)
      this.#planRecount(RECOUNT.urgentMs)
      return false
    }
    // The reserve starts at the quota, or at the log's size if the operator has lowered the quota
    // below that.
    const most = overdrawn === null ? quota : Math.max(quota, overdrawn.overdrawnAt ?? overdrawn.bytes) + reserve
    if (size > most) this.#refusals.count('quota')
    return size <= most
  }

  /** Chooses which blocks before `boundary` are retained with a new snapshot of this size. */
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
   * Updates non-urgent fields of the head. The update is skipped while a page holds the write lease
   * at another process, because any edit here would make that page's next write fail.
   */
  #note(open: OpenLog, fields: Partial<StoredLog>): void {
    const { log } = open
    if (log === null || this.#leases.isHeldElsewhere(open.id)) return
    if (Object.entries(fields).some(([name, value]) => log[name as keyof StoredLog] !== value))
      void open.edit((edit) => Object.assign(edit.log, fields))
  }

  /**
   * Registers `by` as a user of the log, and loads its head. With `asksPeers`, it first finds out
   * whether a page holds the write lease at another process.
   */
  async #load(id: string, by: LogUser, asksPeers: boolean): Promise<OpenLog> {
    const known = this.#open.get(id)
    const open = known ?? new OpenLog(id, this.#store, () => this.#usage, this.#isShared)
    this.#open.set(id, open)
    open.users.add(by)
    if (this.#isShared && asksPeers) await this.#leases.askPeers(id)
    if (this.#isShared && known !== undefined) await open.verify()
    if (!(await open.load())) {
      this.release(id, by)
      throw new KeeperError('StorageFailed', 'the store cannot be read')
    }
    // If no other process shares the store, nobody can complete a record that an earlier process
    // left unfinished.
    if (!this.#isShared && open.unfinished?.by === null) open.discardUnfinished()
    return open
  }

  /** Keeps the log open during `act`, for the server's own work and without a connection. */
  async #with<T>(id: string, act: (open: OpenLog) => Promise<T>): Promise<T> {
    const user: LogUser = { browser: null, isInternal: true }
    try {
      return await act(await this.#load(id, user, false))
    } finally {
      this.release(id, user)
    }
  }

  /** Reads the whole log, and marks the first missing block as damaged. */
  async #findHole(open: OpenLog): Promise<void> {
    const log = open.log ?? emptyLog()
    for (let from = log.first; from < log.next;) {
      const { blocks, damaged } = await readForward(this.#store, open.id, log, from, ANSWER_BYTES)
      if (damaged !== null) return this.#markDamaged(open, damaged)
      from += blocks.length
    }
  }
}
