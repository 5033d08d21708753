import { setTimeout as sleep } from 'node:timers/promises'
import { swallow } from '../../base/debug.ts'
import { KeeperError } from '../../base/errors.ts'
import type { Hub } from '../../server/hub.ts'
import { reasonOf, storageFailed } from '../leveldb/store.ts'
import { isPostgresUrl } from '../stores/node-store.ts'
import { isTransient, ServerStores } from '../stores/server-stores.ts'
import { localAdmin } from './admin.ts'
import { serveAdmin } from './admin-port.ts'
import type { SignalOptions } from './options.ts'

// Times are in milliseconds.
const RETRY_EVERY = 1000
const CHECK_EVERY = 2000

/**
 * Manages the stores of a signaling server: opens them for the hub (the server's logic), retries if
 * that fails, and then runs health checks and maintenance until `close`.
 */
export class SignalStorage {
  readonly #hub: Hub
  readonly #options: SignalOptions
  readonly #notice: (message: string) => void
  readonly #ended = new AbortController()
  #stores: ServerStores | null = null
  /** Resolves when the first attempt to open the stores has finished, whatever its outcome. */
  readonly attempted: Promise<unknown>
  /**
   * Resolves once the stores are open. Transient errors are retried until `openTimeout`; after
   * that, or on any other error, it rejects.
   */
  readonly ready: Promise<void>
  /** Resolves after `close`, once the stores are closed. */
  readonly closed: Promise<void>

  /** If `keepsTrying` is true, attempts to open the stores continue after `ready` has rejected. */
  constructor(hub: Hub, options: SignalOptions, notice: (message: string) => void, keepsTrying: boolean) {
    this.#hub = hub
    this.#options = options
    this.#notice = notice
    const first = this.#open()
    const deadline = performance.now() + Number(options.openTimeout ?? 0)
    this.attempted = first.catch(swallow())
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

  close(): void {
    this.#ended.abort()
  }

  async #open(): Promise<void> {
    // `firstStart` is the operator's statement that the store is new, so an empty one is
    // initialized.
    const { firstStart } = this.#options
    const stores = await ServerStores.open(this.#options, firstStart ? 'create' : 'serve', this.#notice)
    try {
      await this.#hub.open(stores)
    } catch (error) {
      await stores.close()
      throw error instanceof KeeperError ? error : storageFailed(`the store cannot be read: ${reasonOf(error)}`, error)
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
    const { keep } = this.#options
    const hub = this.#hub
    const stores = this.#stores as ServerStores
    const isFolder = keep !== undefined && !isPostgresUrl(keep)
    // A folder can be open in only one process. So the commands `list`, `delete` and `backup`
    // cannot open it now, and this process serves them on a local port.
    const stopAdmin = isFolder ? await serveAdmin(keep, localAdmin(hub, stores), this.#notice) : null
    // Errors are ignored here: a store reports its own failure, and the work is repeated.
    const repeat = async (work: () => Promise<unknown>): Promise<void> => {
      while (!this.#ended.signal.aborted) {
        await work().catch(swallow())
        await this.#pause(CHECK_EVERY)
      }
    }
    // Maintenance may take minutes. It must delay neither the health check nor the shutdown.
    void repeat(async () => stores.works && hub.maintain())
    await repeat(() => stores.check().then(() => hub.bootstrap.flush()))
    await hub.bootstrap.flush().catch(swallow())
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
