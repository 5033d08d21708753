import type { KeeperError } from '../../../src/base/errors.ts'
import type { Keeper } from '../../../src/keeper/keeper.ts'
import type { Hold, LockLostError } from '../../../src/recipes/hold.ts'
import type { Answer, Entry, Observation } from '../../integration/day/page.ts'
import type { PageCode } from './page-code.ts'
import { PageWindow, type SharedStorage } from './page-window.ts'
import { type Answerers, PageWorker } from './page-worker.ts'
import type { Scene, Tab } from './scene.ts'

export const SESSION_TIMEOUT = 10_000

/** What the pages of one run share. */
export interface Site {
  readonly scene: Scene
  readonly code: PageCode
  readonly storage: SharedStorage
  readonly answerers: Answerers
  readonly entries: Entry[]
  /** While this is true, the pages make no regular calls, so that a lull begins. */
  isIdle: boolean
  /** Returns the virtual time, with a fraction that grows with each call. */
  now(): number
}

/**
 * A page with the product's `Keeper`. Its application records the same entries as that of the
 * ordinary day, so that the same checks judge both.
 */
export class Page {
  readonly name: string
  readonly tab: Tab
  /** Null until it has opened. */
  keeper: Keeper | null = null
  /** Since when the page has run with a connection and its current session. */
  servedSince = Number.POSITIVE_INFINITY
  /** When the page last had a write answered that it had begun since its last stop. */
  wroteAt = Number.NEGATIVE_INFINITY
  readonly #site: Site
  readonly #window: PageWindow
  #worker: PageWorker | null = null
  #wokeAt = 0
  /** The time since which the user no longer watches the page. Replaced when she does again. */
  #watch: { endedAt: number | null } = { endedAt: null }
  #competes = false

  constructor(site: Site, tab: Tab, name: string) {
    this.#site = site
    this.tab = tab
    this.name = name
    this.#window = new PageWindow(site.scene.world, tab, name)
    this.#window.post(() => this.#run().catch((cause: unknown) => site.scene.breaks(cause)))
  }

  /** The value of `Tab.isAlone`. */
  get isAlone(): boolean {
    return this.#worker?.hasSibling !== true
  }

  get #world(): Scene['world'] {
    return this.#site.scene.world
  }

  /** The page gets the event in a later task, or with `first` before the tasks that are waiting. */
  changeVisibility(isHidden: boolean, order: 'first' | 'last'): void {
    const change = (): void => {
      if (isHidden === this.#window.isHidden) return
      this.#window.changeVisibility(isHidden)
      if (isHidden) return this.#endWatch()
      this.#note('shown')
      this.#watch = { endedAt: null }
      void this.#round()
    }
    if (order === 'first' && this.#window.frozen) this.#window.backlog.unshift(change)
    else this.#window.post(change)
  }

  stop(isOnly: boolean): void {
    this.#note(isOnly ? 'stopped as the only page' : this.isAlone ? 'stopped alone' : 'stopped')
    this.#window.frozen = true
    this.servedSince = Number.POSITIVE_INFINITY
    this.#site.scene.stop(this.tab)
  }

  wake(): void {
    if (!this.tab.isStopped) return
    this.#note('continued')
    this.#wokeAt = this.#world.now
    this.wroteAt = Number.NEGATIVE_INFINITY
    this.#window.resume()
    this.#site.scene.wake(this.tab)
  }

  /** Blocks the main thread, while the worker continues. */
  block(ms: number): void {
    this.#note('busy while hidden')
    this.#window.frozen = true
    this.servedSince = Number.POSITIVE_INFINITY
    this.#world.after(ms, null, () => this.#window.resume())
  }

  /** Lets the page say goodbye, unless it is stopped. `destroy` must follow. */
  leave(): void {
    this.#note('left')
    this.#endWatch()
    this.servedSince = Number.POSITIVE_INFINITY
    this.#window.post(() => this.#window.leave())
  }

  destroy(): void {
    this.#window.destroy()
    this.#site.scene.close(this.tab)
  }

  /** Runs for leader, and always holds a lock of its own. Idempotent. */
  compete(): void {
    if (this.keeper === null || this.#competes) return
    this.#competes = true
    const { keeper } = this
    const holdOwnLock = async (): Promise<never> => {
      for (let n = 0; ; n++) {
        const hold = await this.#call('acquire', () => keeper.locks.acquire(`${this.name} ${n}`))
        if (hold === null) continue
        await this.#follow(hold.name, hold)
        await this.#call('release', () => hold.release())
      }
    }
    const lead = keeper.election('leader').lead((term) => this.#follow('leader', term), { rejoin: true })
    Promise.all([lead, holdOwnLock()]).catch((cause: unknown) => this.#complain(cause))
  }

  #record(what: Observation): void {
    this.#site.entries.push({ page: this.name, at: this.#site.now(), ...what })
    if (what.kind === 'call' || (what.kind === 'answer' && what.error === undefined)) return
    this.#site.scene.say(`${this.name} ${JSON.stringify(what)}`)
  }

  #note(text: string): void {
    this.#record({ kind: 'note', text })
  }

  readonly #complain = (cause: unknown): void => this.#record({ kind: 'error', text: String(cause) })

  #endWatch(): void {
    this.#watch.endedAt ??= this.#world.now
  }

  async #run(): Promise<void> {
    const { scene, code, storage, answerers } = this.#site
    const makeWorker = (): PageWorker => {
      this.#worker = new PageWorker(scene, this.tab, this.#window, answerers)
      return this.#worker
    }
    const { Keeper } = code(this.#window.globals(storage, makeWorker, this.#complain))
    const keeper = await this.#call('open', () =>
      Keeper.open({
        ensemble: 'takeover',
        sessionTimeout: SESSION_TIMEOUT,
        preload: [],
        onNotice: ({ code: kind, message }) => this.#note(`${kind}: ${message}`),
      }),
    )
    if (keeper === null) return
    this.keeper = keeper
    keeper.onState(({ state, reason }) => {
      this.#note(`${state}: ${reason}`)
      this.servedSince = Number.POSITIVE_INFINITY
      if (state === 'lost') this.#record({ kind: 'aborted', text: 'session' })
    })
    const random = this.#world.random('rounds')
    if (random.is(0.5)) this.compete()
    for (;;) {
      if (!this.#site.isIdle) await this.#round()
      const pause = random.int(500, this.#window.isHidden ? 4000 : 1000)
      await new Promise<void>((resolve) => this.#world.after(pause, this.#window, resolve))
    }
  }

  /** Makes one call of each kind, and resolves when all have settled. */
  async #round(): Promise<void> {
    const { keeper } = this
    if (keeper === null) return
    const lockMs = this.#world.random('rounds').pick([0, 0, 300])
    const inLock = async (hold: Hold): Promise<void> => {
      void this.#follow('shared', hold)
      await new Promise<void>((resolve) => this.#world.after(lockMs, this.#window, resolve))
    }
    await Promise.all([
      this.#call('read', () => keeper.cell('cell').get()),
      this.#call('count', () => keeper.counter('shared').add(1)),
      this.#call('lock', () => keeper.locks.request('shared', inLock)),
    ])
  }

  /** Records a call and its outcome. Resolves with null if it fails. */
  async #call<T>(name: string, act: () => Promise<T>): Promise<T | null> {
    const watch = this.#watch
    const since = this.#site.now()
    const answer = (outcome: Pick<Answer, 'value' | 'error' | 'outcome'>): void => {
      const watched = Math.max(0, (watch.endedAt ?? this.#world.now) - since)
      this.#record({
        kind: 'answer',
        name,
        input: 'shared',
        since,
        isTimed: watch.endedAt === null,
        watched,
        ...outcome,
      })
    }
    this.#record({ kind: 'call', name, input: 'shared' })
    try {
      const value = await act()
      answer({ value: typeof value === 'number' ? value : undefined })
      if (name === 'count' && since >= this.#wokeAt) {
        this.wroteAt = this.#world.now
        this.servedSince = Math.min(this.servedSince, this.wroteAt)
      }
      return value
    } catch (error) {
      const { code, outcome } = error as KeeperError
      answer({ error: `${code}: ${error}`, outcome })
      return null
    }
  }

  /** Records a hold or a term, and resolves when it has ended. */
  #follow(name: string, { signal, token: { zxid: token } }: Pick<Hold, 'signal' | 'token'>): Promise<void> {
    this.#record({ kind: 'granted', name, token })
    return new Promise((resolve) => {
      const end = (): void => {
        this.#record({ kind: 'ended', name, token })
        const { loss } = signal.reason as LockLostError
        if (loss !== 'released') this.#record({ kind: 'aborted', text: `${name}: ${loss}` })
        resolve()
      }
      if (signal.aborted) end()
      else signal.addEventListener('abort', end)
    })
  }
}
