import { type Refusal, TAG_BYTES } from '../../base/server-log-protocol.ts'
import type { Access } from '../access.ts'
import { type Store, textOf } from '../store.ts'
import { blockKey, emptyLog, headKey, type LogEdit, oldestOf, rollBack, type StoredLog } from './stored-log.ts'
import { type Usage, weightOf } from './usage.ts'

/** A connection that uses a log. */
export interface LogUser {
  /** The fingerprint of its browser, or null. */
  readonly browser: string | null
  readonly access?: Access
  /** True for the server's own work, which has no page. */
  readonly isInternal?: true
  /**
   * Set when blocks of the log are deleted or replaced, which makes the page's view of the log
   * outdated. The reads of this connection are then refused.
   */
  isStale?: boolean
}

/** A record of which only some blocks are stored. */
interface Unfinished {
  /**
   * The connection that is sending the record. Null if the record was begun through another server
   * process, or before a restart.
   */
  readonly by: LogUser | null
  /**
   * The tag (the last 16 bytes) of the block before the record. If the record is discarded, this
   * becomes the tag of the log's end again.
   */
  readonly after: Uint8Array
  readonly isSnapshot: boolean
}

/**
 * Summarizes where the log's snapshot and its oldest block lie. If this changes, blocks were
 * replaced or deleted.
 */
const layoutOf = (log: StoredLog): string => [log.first, log.boundary, oldestOf(log)].join()

/**
 * A log that a signaling server stores for an ensemble, while connections of this process use it. A
 * log is a chain of numbered blocks: a snapshot, followed by records of one or more blocks. This
 * class caches the log's *head*, its metadata.
 *
 * Every edit is a compare-and-swap on the stored head, so a stale cache does no harm. An edit
 * updates the cache immediately, and the next edit need not wait for the store. If one edit fails,
 * all later ones fail too, and the head is reloaded. An edit resolves with null when it is durable,
 * with `moved` if the stored head was different, or with `failed` if the store has failed.
 */
export class OpenLog {
  readonly id: string
  readonly users = new Set<LogUser>()
  readonly #store: Store
  readonly #isShared: boolean
  /** Returns the server's totals of stored bytes, against which quotas are checked. */
  readonly #usage: () => Usage
  /**
   * The head's JSON as it will be once all pending swaps succeed. Null if the log does not exist.
   */
  #head: string | null = null
  #log: StoredLog | null = null
  #isCurrent = false
  #loading: Promise<boolean> | null = null
  unfinished: Unfinished | null = null
  /**
   * The outcome of the last swap. It resolves with null once that swap and all earlier ones are
   * durable.
   */
  written: Promise<Refusal | null> = Promise.resolve(null)

  constructor(id: string, store: Store, usage: () => Usage, isShared: boolean) {
    this.#isShared = isShared
    this.id = id
    this.#store = store
    this.#usage = usage
  }

  get log(): Readonly<StoredLog> | null {
    return this.#log
  }

  /**
   * Loads the head unless it is cached. Resolves with false if the store fails. Concurrent calls
   * share one read, and resolve in the order in which they were made.
   */
  async load(): Promise<boolean> {
    if (!this.#isCurrent) this.#loading ??= this.#read()
    return (await this.#loading) ?? true
  }

  /**
   * Checks the cached head against the store. Resolves with null if no other process has changed
   * the log.
   */
  verify(): Promise<Refusal | null> {
    return this.#swap(this.#head)
  }

  /**
   * Lets `rule` modify the head and name the blocks to write or delete. Then writes those changes
   * and the head in one transaction.
   */
  edit(rule: (edit: LogEdit) => void): Promise<Refusal | null> {
    const log = this.#log ?? emptyLog()
    const [before, next, layout] = [weightOf(log), log.next, layoutOf(log)]
    const changes = new Map<string, Uint8Array | null>()
    rule({ id: this.id, log, change: (key, value) => changes.set(key, value) })
    this.#log = log.bytes > 0 ? log : null
    if (log.next < next || layoutOf(log) !== layout) this.#markUsersStale()
    // Count the log's new size towards the quotas now, and undo that if the write is refused.
    const [usage, after] = [this.#usage(), weightOf(log)]
    usage.replace(before, after)
    const written = this.#swap(this.#log && JSON.stringify(log), changes)
    void written.then((refused) => refused === null || usage.replace(after, before))
    return written
  }

  /** Discards the unfinished record. Returns false if there is none. */
  discardUnfinished(): boolean {
    const { unfinished } = this
    if (unfinished === null) return false
    this.unfinished = null
    void this.edit((edit) => rollBack(edit, unfinished.after))
    return true
  }

  #swap(value: string | null, changes: ReadonlyMap<string, Uint8Array | null> = new Map()): Promise<Refusal | null> {
    const swapping = this.#store.swap({ key: headKey(this.id), expected: this.#head, value, changes })
    const refuse = (reason: Refusal): Refusal => {
      this.#isCurrent = false
      return reason
    }
    this.#head = value
    this.written = swapping.then(
      (swapped) => (swapped ? null : refuse('moved')),
      () => refuse('failed'),
    )
    return this.written
  }

  async #read(): Promise<boolean> {
    try {
      await this.written
      const head = textOf(await this.#store.get(headKey(this.id)))
      const log = head === null ? null : (JSON.parse(head) as StoredLog)
      // `begun` marks an unfinished record. Its first block starts with the tag of the block before
      // it, which is needed to discard the record.
      const first = log?.begun && (await this.#store.get(blockKey(this.id, log.begun.at)))
      // A page takes the head as proof that its blocks are stored. A database can show a commit
      // that its standby lacks, so no page gets the head before a swap has made it durable.
      if (this.#isShared && head !== null && [...this.users].some(({ isInternal }) => !isInternal))
        await this.#store.swap({ key: headKey(this.id), expected: head, value: head })
      const [was, is] = [this.#log ?? emptyLog(), log ?? emptyLog()]
      // Mark the connections as stale if blocks that they know may be gone: an unfinished record
      // may have been discarded, the log truncated, or old blocks replaced by a snapshot.
      if (was.begun !== null || is.next < was.next || layoutOf(is) !== layoutOf(was)) this.#markUsersStale()
      this.unfinished = first ? { by: null, after: first.subarray(0, TAG_BYTES), isSnapshot: false } : null
      this.#head = head
      this.#log = log
      this.#isCurrent = true
      return true
    } catch {
      // The callers refuse their requests, and the next caller tries to load again.
      return false
    } finally {
      this.#loading = null
    }
  }

  #markUsersStale(): void {
    for (const user of this.users) user.isStale = true
  }
}
