import { setTimeout as sleep } from 'node:timers/promises'
import { swallow } from '../../base/debug.ts'
import { KeeperError } from '../../base/errors.ts'
import type { Hub } from '../../server/hub.ts'
import { within } from '../../server/within.ts'
import { storageFailed } from '../leveldb/store.ts'
import { explain, isTransient } from '../stores/failures.ts'
import { ServerStores } from '../stores/server-stores.ts'
import { localAdmin } from './admin.ts'
import { serveAdmin } from './admin-port.ts'
import type { SignalOptions } from './options.ts'

// Times are in milliseconds.
const RETRY_EVERY = 1000
const CHECK_EVERY = 2000
/** How long a request waits for a check. After that, it gets the last known state. */
const CHECK_WAIT = 500
const FLUSH_WITHIN = 3000

/** The pages of this process. */
export interface Pages {
  /** The number of open connections. */
  count(): number
  /** Closes them, so that the pages connect to another process. */
  release(): void
}

/** Returns a function that runs `check`, unless it is running or has just finished. */
function throttled(check: () => Promise<unknown>): () => Promise<unknown> {
  let last: Promise<unknown> = Promise.resolve()
  let dueAt = 0
  return () => {
    if (performance.now() < dueAt) return last
    dueAt = Number.POSITIVE_INFINITY
    last = check().finally(() => {
      dueAt = performance.now() + CHECK_EVERY / 2
    })
    return last
  }
}

/**
 * Manages the stores of a signaling server: opens them for the hub (the server's logic), retries if
 * that fails, and then runs health checks and maintenance until `close`. Without pages, a healthy
 * store is checked only on request, so that an idle database can suspend itself.
 */
export class SignalStorage {
  readonly #hub: Hub
  readonly #options: SignalOptions
  readonly #notice: (message: string) => void
  readonly #ended = new AbortController()
  #stores: ServerStores | null = null
  /** Resolves when the first attempt to open the stores has finished, whatever its outcome. */
  readonly #attempted: Promise<unknown>
  readonly #pages: Pages
  readonly #checkWrites = throttled(async () => this.#stores?.check())
  readonly #checkPeers = throttled(async () => this.#stores?.peers?.flush())
  readonly #checkReach = throttled(async () => {
    const wasCutOff = this.#isCutOff
    await this.#stores?.ping()
    if (!this.#isCutOff || this.#ended.signal.aborted) return
    if (!wasCutOff)
      this.#notice(
        `The database cannot be reached, so pages are left to the other processes: ${explain(this.#stores?.outage)}`,
      )
    this.#pages.release()
  })
  /**
   * Resolves once the stores are open. Transient errors are retried until `openTimeout`; after
   * that, or on any other error, it rejects.
   */
  readonly ready: Promise<void>
  /** Resolves after `close`, once the stores are closed. */
  readonly closed: Promise<void>

  /** If `keepsTrying` is true, attempts to open the stores continue after `ready` has rejected. */
  constructor(hub: Hub, pages: Pages, options: SignalOptions, notice: (message: string) => void, keepsTrying: boolean) {
    this.#hub = hub
    this.#pages = pages
    this.#options = options
    this.#notice = notice
    const first = this.#open()
    const deadline = performance.now() + Number(options.openTimeout ?? 0)
    this.#attempted = first.catch(swallow())
    this.ready = this.#retry(first, (error) => isTransient(error) && performance.now() < deadline, true)
    const opened = keepsTrying ? this.#retry(this.ready, () => true, false) : this.ready
    this.closed = opened.then(
      () => this.#run(),
      // `ready` has reported the failure. Just wait for `close`.
      () => this.#pause(null),
    )
  }

  get works(): boolean {
    return this.#stores?.works === true
  }

  /** Brings `works` up to date. Never rejects. */
  async check(): Promise<void> {
    if (this.#ended.signal.aborted) return
    await within(CHECK_WAIT, Promise.all([this.#checkReach(), this.#checkPeers(), this.#checkWrites()])).catch(
      swallow(),
    )
  }

  /**
   * Resolves with whether this process should accept a page. It waits for the first attempt to open
   * the stores, so that the first pages do not find them still closed.
   */
  async acceptsPages(): Promise<boolean> {
    await this.#attempted
    if (this.#stores?.peers && this.#pages.count() === 0) await this.check()
    return !this.#isCutOff
  }

  /** True if another process may serve the pages better. A single one can still pass signals. */
  get #isCutOff(): boolean {
    return this.#stores?.peers?.hasSeenOthers === true && this.#stores.outage !== null
  }

  close(): void {
    this.#ended.abort()
  }

  async #open(): Promise<void> {
    // `firstStart` is the operator's statement that the store is new, so an empty one is
    // initialized.
    const { firstStart } = this.#options
    const stores = await ServerStores.open(this.#options, firstStart ? 'create' : 'serve', this.#notice)
    try {
      await stores.peers?.connect()
      await this.#hub.open(stores)
    } catch (error) {
      await stores.close()
      throw error instanceof KeeperError ? error : storageFailed(`the store cannot be used: ${explain(error)}`, error)
    }
    this.#stores = stores
    // Members report which ensembles exist, so that no ensemble is created twice. Write the reports
    // that arrived before the store was open. If that fails, the loop in `#run` retries.
    await this.#hub.bootstrap.flush().catch(swallow())
    if (firstStart && stores.logs !== null && !stores.isNew)
      this.#notice(
        'Remove --first-start (firstStart): the store is initialized. With it, a missing disk would be taken for a new, empty store.',
      )
  }

  /**
   * Awaits the attempt `first`, and retries as long as `continues` accepts the error. `isAwaited`
   * is true if a caller waits for the outcome, so that the retry timer must keep the process alive.
   */
  async #retry(first: Promise<void>, continues: (error: unknown) => boolean, isAwaited: boolean): Promise<void> {
    let reported = ''
    for (let attempt = first; ; attempt = this.#open()) {
      try {
        await attempt
        if (reported !== '') this.#notice('The store is open.')
        return
      } catch (error) {
        if (this.#ended.signal.aborted || !continues(error)) throw error
        if (reported !== String(error))
          this.#notice(`${String(error)}. This is tried again; until then no page may create an ensemble.`)
        reported = String(error)
        await this.#pause(RETRY_EVERY, isAwaited)
        if (this.#ended.signal.aborted) throw error
      }
    }
  }

  /** Runs from the opening of the stores until `close`, and then closes them. */
  async #run(): Promise<void> {
    const hub = this.#hub
    const stores = this.#stores as ServerStores
    const { folder } = stores
    // A folder can be open in only one process. So the commands `list`, `delete` and `backup`
    // cannot open it now, and this process serves them on a local port.
    const stopAdmin = folder === null ? null : await serveAdmin(folder, localAdmin(hub, stores), this.#notice)
    // Errors are ignored here: a store reports its own failure, and the work is repeated.
    const repeat = async (work: () => Promise<unknown>): Promise<void> => {
      while (!this.#ended.signal.aborted) {
        await work().catch(swallow())
        await this.#pause(CHECK_EVERY)
      }
    }
    // Maintenance may take minutes. It must delay neither the health check nor the shutdown.
    void repeat(async () => stores.isWritable && hub.maintain())
    void repeat(() => hub.bootstrap.flush())
    void repeat(async () => (this.#pages.count() > 0 || !stores.isWritable) && this.check())
    await this.#pause(null)
    await within(FLUSH_WITHIN, hub.bootstrap.flush()).catch(swallow())
    await stopAdmin?.()
    await stores.close()
  }

  /**
   * Sleeps for `ms` milliseconds (indefinitely if null), or until `close`. With `ref`, the timer
   * keeps the process alive.
   */
  async #pause(ms: number | null, ref = false): Promise<void> {
    const { signal } = this.#ended
    if (ms !== null) await sleep(ms, undefined, { signal, ref }).catch(swallow())
    else if (!signal.aborted) await new Promise((resolve) => signal.addEventListener('abort', resolve))
  }
}
