import { hasCode, KeeperError } from '../../base/errors.ts'
import type { EnsembleId, ReplicaId } from '../../base/ids.ts'
import type { Clock } from '../../client/clock.ts'
import { type FramePipe, SessionEndedError } from '../../client/frame-pipe.ts'
import type { AskOffline } from '../../client/offline-reads.ts'
import type { FileKeeper } from '../../files/api.ts'
import type { SetAsideCopies } from '../admin/set-aside.ts'
import type { Backend, RelayPort } from '../backend.ts'
import type { Invitation } from '../joining/invitation-text.ts'
import { loadChunk } from '../lazy.ts'
import { wait } from '../page/clock.ts'
import type { Tab, TabListener } from './tab.ts'
import { noticeCode } from './worker-host.ts'

/**
 * If the browser has closed the storage of this page, its replica has noticed it after this number
 * of milliseconds.
 */
const NOTICED_MS = 1000

/**
 * A page's replica, which starts again in three cases. The client waits meanwhile, and continues
 * with its session if the ensemble still has it.
 *
 * - The page comes back from the back/forward cache. When it was left, its replica ended as that of
 *   any page. HTML 7.4.6.
 * - The browser has closed the replica's database, as Safari does with pages in the background, and
 *   has not deleted it. The replica ended as in a crash.
 * - The replica has taken over the server log, and ended in the same way.
 */
export class ReopeningTab implements Backend {
  readonly keptByHost = true
  readonly clock: Clock
  onrenewed: (() => void) | null = null
  readonly #open: (signal: AbortSignal, known: boolean) => Promise<Tab>
  readonly #notice: TabListener['notice']
  /** Aborts when the keeper closes. */
  readonly #over = new AbortController()
  #tab: Tab
  #session: string | null = null
  /** In milliseconds. */
  #sessionTimeout = Number.POSITIVE_INFINITY
  /**
   * Resolves when the session of a page that is left is over for certain. The client learns it
   * immediately, so that the first calls of a page that comes back wait for the next session.
   */
  #sessionEnded: Promise<void> | null = null
  /** Resolves when there is a replica again, or none could start. Null while there is one. */
  #away: Promise<void> | null = null
  #failure: KeeperError | null = null

  /**
   * `open` starts a replica of the same ensemble. It may wait for other tabs, until `signal`
   * aborts. With `known` it rejects with `NoNode` if this browser has no data of the ensemble any
   * more. `notice` is called if the replica has ended permanently.
   */
  constructor(
    tab: Tab,
    open: (signal: AbortSignal, known: boolean) => Promise<Tab>,
    notice: TabListener['notice'] = () => undefined,
  ) {
    this.#tab = tab
    this.clock = tab.clock
    this.#open = open
    this.#notice = notice
    this.#attend(tab)
  }

  get id(): string {
    return this.#tab.id
  }
  get holdsData(): boolean {
    return !this.#tab.started.empty
  }
  get lateNotice(): Backend['lateNotice'] {
    return this.#tab.lateNotice
  }
  get failure(): Backend['failure'] {
    return this.#failure ?? this.#tab.failure
  }

  join(): Promise<void> {
    return this.#tab.join()
  }

  readonly connect = async (): Promise<FramePipe> => {
    const ended = this.#sessionEnded?.then(() => true)
    if (ended !== undefined && (await Promise.race([ended, this.#back().then(() => false)]))) {
      this.#sessionEnded = null
      this.#session = null
      throw new SessionEndedError()
    }
    await this.#back()
    if (this.#failure !== null) throw new KeeperError('SessionExpired', this.#failure.message, { cause: this.#failure })
    return this.#tab.connect()
  }

  readonly connectRelay = (...given: Parameters<Tab['connectRelay']>): Promise<RelayPort> =>
    this.#now((tab) => tab.connectRelay(...given))
  readonly askOffline: AskOffline = async (packets) => {
    for (;;) {
      const tab = this.#tab
      const replies = await tab.askOffline(packets).catch(() => [])
      // A replica that has ended meanwhile answers nothing. The next one may.
      if (this.#away === null && tab === this.#tab) return replies
      await this.#back()
    }
  }
  readonly copies: SetAsideCopies = {
    copies: () => this.#now((tab) => tab.copies.copies()),
    answerFromCopy: (...read) => this.#now((tab) => tab.copies.answerFromCopy(...read)),
    removeCopy: (id) => this.#now((tab) => tab.copies.removeCopy(id)),
  }

  get files(): FileKeeper {
    const call = <T>(act: (files: FileKeeper) => Promise<T>): Promise<T> =>
      this.#lasting(async (tab) => act(await tab.openFiles()))
    return {
      browser: this.#tab.started.browser,
      store: (...given) => call((files) => files.store(...given)),
      copy: (...given) => call((files) => files.copy(...given)),
      drop: (id) => call((files) => files.drop(id)),
      has: (ref) => call((files) => files.has(ref)),
      open: (...given) => call((files) => files.open(...given)),
    }
  }

  holdSession(id: string, timeout: number): Promise<void> {
    this.#session = id
    this.#sessionTimeout = timeout
    return this.#tab.holdSession(id)
  }

  inspect(): ReturnType<Backend['inspect']> {
    return this.#now((tab) => tab.inspect())
  }

  reconfig(voters: readonly ReplicaId[]): Promise<unknown> {
    return this.#now((tab) => tab.reconfig(voters))
  }

  ensembleToFork(): Promise<EnsembleId> {
    return this.#lasting((tab) => tab.ensembleToFork())
  }

  invitation(role: 'member' | 'client'): Promise<Invitation> {
    return this.#now((tab) => tab.invitation(role))
  }

  stepDown(): Promise<void> {
    return this.#now((tab) => tab.stepDown())
  }

  close(): Promise<void> {
    this.#over.abort()
    return this.#now((tab) => tab.close())
  }

  async #now<T>(act: (tab: Tab) => Promise<T>): Promise<T> {
    await this.#back()
    return act(this.#tab)
  }

  /** Repeats `act` with the next replica if this one ends meanwhile, and the page continues. */
  async #lasting<T>(act: (tab: Tab) => Promise<T>): Promise<T> {
    for (;;) {
      await this.#back()
      const tab = this.#tab
      try {
        return await act(tab)
      } catch (error) {
        // The storage of files may fail some time before the replica notices that its own has.
        if (hasCode(error, 'StorageFailed')) await wait(NOTICED_MS)
        const isGone = tab !== this.#tab || this.#away !== null
        if (!isGone || !hasCode(error, 'StorageFailed', 'Closed') || this.#over.signal.aborted) throw error
      }
    }
  }

  /** Waits until there is a replica. The page may be left again meanwhile. */
  async #back(): Promise<void> {
    while (this.#away !== null) await this.#away
  }

  #attend(tab: Tab): void {
    tab.onleave = this.#left
    tab.onrestart = this.#interrupted
  }

  readonly #left = (endsSession: boolean): void => {
    const leftAt = Date.now()
    let end = (): void => {}
    this.#sessionEnded = new Promise<void>((resolve) => {
      end = resolve
    })
    if (endsSession) end()
    const shown = new Promise<void>((resolve) => {
      const show = (): void => {
        if (Date.now() - leftAt >= this.#sessionTimeout) end()
        resolve()
      }
      // By `capture` this runs before the application's listeners, which may make calls.
      addEventListener('pageshow', show, { once: true, capture: true })
    })
    this.#wait(
      shown.then(() => this.#start(false)),
      (error) => {
        const message = `The page was left, and its replica could not be opened again: ${error}`
        this.#failure = new KeeperError('SessionExpired', message, { cause: error })
      },
    )
  }

  readonly #interrupted = (why: KeeperError): void => {
    const former = this.#tab
    const starting = loadChunk('storage', import('./closed-storage.ts'))
      .then(({ startAgain }) => startAgain(() => this.#start(true), this.#over.signal, why))
      // The next tab asks for the lock before this one releases it. So other pages see all the time
      // that the session is alive.
      .finally(() => former.releaseSession())
    this.#wait(starting, (error) => {
      const failure = error instanceof KeeperError ? error : new KeeperError('StorageFailed', String(error))
      this.#failure = failure
      this.#notice({ code: noticeCode(failure), message: failure.message })
    })
  }

  /** The client waits until `started` settles. `failed` is called if it rejects. */
  #wait(started: Promise<void>, failed: (error: unknown) => void): void {
    const away = started
      .catch((error: unknown) => {
        if (this.#away === away && !this.#over.signal.aborted) failed(error)
      })
      .finally(() => {
        if (this.#away === away) this.#away = null
      })
    this.#away = away
  }

  async #start(known: boolean): Promise<void> {
    await this.#tab.left
    if (this.#over.signal.aborted) return
    const tab = await this.#open(this.#over.signal, known)
    this.#tab = tab
    this.#attend(tab)
    this.onrenewed?.()
    await tab.join()
    // This does not wait for the lock: a frozen tab may hold it until it is shown again.
    if (this.#session !== null) tab.holdSession(this.#session).catch(() => undefined)
  }
}
