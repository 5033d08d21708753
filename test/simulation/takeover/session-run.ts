// A user switches between the tabs of a phone, whose pages have sessions and locks.
//
// - O6: no running page has a live signal after its successor was granted the lock.
// - O7: a stopped page's session ends on time, however many leaders come and go.
// - O8: a page that runs, is merely blocked, or is the only one keeps its session and its holds.
// - O9: calls after waking succeed promptly, except the writes of a page that has lost a hold.
//
// All but O7 are the checks of the ordinary day.
//
// Every ninth seed of the profile runs this instead of random faults. The user has up to four tabs,
// follows links, blocks a hidden page, and puts the phone away. Each page runs its own instance of
// the product's `Keeper`, with virtual clocks, events and ports, and a `localStorage` that a
// stopped page reads late. The mesh and the worker's RPC service are modelled, and there are no
// task queues. O2 and O3 hold too.
//
// For O7, the session must have ended once it has timed out and another page has been served for
// 4 s. A session that was under a second old at the stop is exempt. Under O8, a page's holds may
// abort if two pages, of which it may be the first, were stopped or left within one timeout, if it
// woke during its eviction, or if it was stopped while it followed the adopted replica of a closed
// tab. The day's exemptions apply too, and the profile prints how often each was used.
import type { SessionId } from '../../../src/base/ids.ts'
import { checkPages, checkTotals, countExemptions, PROMISES, type Rules } from '../../integration/day/checks.ts'
import type { Entry } from '../../integration/day/page.ts'
import { Random } from '../random.ts'
import { Violation } from '../violation.ts'
import type { WitnessReport } from '../witness/scene.ts'
import { Page, SESSION_TIMEOUT, type Site } from './page.ts'
import { pageCode } from './page-code.ts'
import { SharedStorage } from './page-window.ts'
import { Scene, type Tab } from './scene.ts'

const RULES: Rules = { sessionTimeout: SESSION_TIMEOUT, stopsTabs: true, blocksVoters: false }
const ACTIONS = ['switch', 'switch', 'switch', 'open', 'browse', 'block', 'put away', 'visit', 'idle', 'idle'] as const
const ACTIONS_IN_A_RUN = 5
const TABS_MAX = 4
/** A tab needs a second each to run, to read the records and to probe. In milliseconds. */
const ENDS_WITHIN = 4000
/** A hidden page records a new session with its next tick, within this many milliseconds. */
const RECORDS_WITHIN = 1000
/** An evicted worker ends within this many milliseconds if it is in use. */
const EVICTION_MS = 1000
const WRITES_WITHIN = 60_000
const LOOK_MS = 250

const RULE_OF: Readonly<Record<string, string>> = { [PROMISES.oneHolder]: 'O6', [PROMISES.keepsHolds]: 'O8' }

export class SessionRun {
  readonly #scene: Scene
  readonly #only: readonly string[] | null
  readonly #taken: string[] = []
  #site!: Site
  /** The last one is visible, unless the phone is put away. */
  #pages: Page[] = []
  /** When the session of each stopped page times out. */
  readonly #due = new Map<Page, { readonly session: SessionId; readonly at: number }>()
  /** When each session was first seen. */
  readonly #seenAt = new Map<SessionId, number>()
  /** The latest order to stop each page. An older one is cancelled. */
  readonly #stops = new Map<Page, object>()
  #opened = 0

  constructor(seed: number, only: readonly string[] | null) {
    this.#scene = new Scene(seed, 'sessions')
    this.#only = only
  }

  async live(): Promise<WitnessReport> {
    const scene = this.#scene
    const { world, marks, lines: log } = scene
    let latest = 0
    const now = (): number => {
      latest = Math.max(world.now, latest + 1 / 1024)
      return latest
    }
    this.#site = {
      scene,
      code: await pageCode(),
      storage: new SharedStorage(),
      answerers: new Map(),
      entries: [],
      isIdle: false,
      now,
    }
    scene.evictedWhileRunning = (id) => {
      const page = this.#pages.find(({ tab }) => tab.worker?.id === id)
      if (page !== undefined) this.#site.entries.push({ page: page.name, at: now(), kind: 'note', text: 'evicted' })
    }
    let failure: string | null = null
    try {
      await this.#play()
    } catch (error) {
      failure = error instanceof Violation ? error.message : String((error as Error)?.stack ?? error)
    }
    for (const [name, count] of countExemptions(this.#judged, RULES)) marks.set(`excused: ${name}`, count)
    for (const name of this.#site.entries.flatMap((one) => this.#exemptionOf(one) ?? []))
      scene.count(`excused: ${name}`)
    for (const end of world.atEnd) end()
    const { seed, now: virtualMs, events } = world
    return { seed, failure, virtualMs, events, committed: scene.committed, marks, log, faults: this.#taken }
  }

  get #visible(): Page {
    return this.#pages.at(-1) as Page
  }

  /** The entries, except for the lost holds that have an exemption here, but none in the day. */
  get #judged(): Entry[] {
    return this.#site.entries.filter((entry) => this.#exemptionOf(entry) === null)
  }

  #exemptionOf(loss: Entry): string | null {
    if (loss.kind !== 'aborted' || !loss.text.endsWith('suspended')) return null
    const within = (ms: number, pattern: RegExp): string[] =>
      this.#site.entries
        .filter((one) => one.kind === 'note' && loss.at - ms < one.at && one.at < loss.at && pattern.test(one.text))
        .map(({ page }) => page)
    if (within(EVICTION_MS, /^evicted$/).includes(loss.page)) return 'holds of a page that woke during its eviction'
    // Two takeovers, or one right after the page's own stop, can outlast a hold's last confirmation.
    const gone = within(SESSION_TIMEOUT, /^(stopped|left)/)
    return gone.at(-1) !== loss.page && new Set(gone).size >= 2 ? 'holds lost by two stops in a row' : null
  }

  async #play(): Promise<void> {
    const { world } = this.#scene
    const shape = world.random('shape')
    this.#look()
    for (let n = shape.int(1, 3); n > 0; n--) {
      this.#open(shape)
      await this.#untilWritten(this.#visible)
      await this.#scene.until(shape.pick([0, 1500, 1500]))
    }
    for (let n = 1; n <= ACTIONS_IN_A_RUN; n++) {
      const action = shape.pick(ACTIONS)
      const id = `${action.replace(' ', '-')}#${n}`
      if (this.#only !== null && !this.#only.includes(id)) continue
      this.#taken.push(id)
      this.#scene.say(id)
      this.#scene.count(`user: ${action}`)
      await this.#actions[action](new Random(world.seed, id))
      this.#judge()
    }
    for (const page of [...this.#pages]) {
      if (!this.#pages.includes(page)) continue
      this.#show(page, shape)
      await this.#untilWritten(page)
    }
    this.#judge()
    await this.#checkCounter()
  }

  readonly #actions: Readonly<Record<(typeof ACTIONS)[number], (random: Random) => Promise<unknown>>> = {
    // The user returns early, just when the session times out, or late.
    switch: async (random) => {
      const left = this.#visible
      this.#showOther(random)
      const around = random.int(SESSION_TIMEOUT - 1500, SESSION_TIMEOUT + 4000)
      await this.#scene.until(random.pick([random.int(100, 4000), around, around, 2 * SESSION_TIMEOUT]))
      if (!this.#pages.includes(left)) return
      this.#show(left, random)
      await this.#scene.until(random.int(100, 4000))
    },
    open: async (random) => {
      if (this.#pages.length < TABS_MAX) this.#open(random)
      await this.#scene.until(random.int(100, 4000))
    },
    // Each new page may be a new leader, which grants every session a full timeout.
    browse: async (random) => {
      this.#showOther(random)
      for (let n = 0; n < 3; n++) {
        await this.#scene.until(random.int(3000, 8000))
        const { tab } = this.#visible
        await this.#close(this.#visible)
        await this.#scene.until(random.int(20, 300))
        this.#load(tab)
      }
      await this.#untilWritten(this.#visible)
    },
    block: async (random) => {
      const busy = this.#visible
      await this.#untilWritten(busy)
      busy.compete()
      this.#showOther(random)
      this.#stops.delete(busy)
      // A blocked page can start no worker, so the takeovers must be over.
      await this.#untilWritten(this.#visible)
      await this.#untilWritten(busy)
      // The page may have the lock meanwhile, for which the visible one must not wait too long.
      const ms = random.int(SESSION_TIMEOUT, SESSION_TIMEOUT + 6000)
      busy.block(ms)
      await this.#scene.until(ms)
      await this.#untilWritten(busy)
      this.#stopSoon(busy, random)
    },
    // Nothing happens, while a hidden page that still runs is stopped or blocked in a lull.
    idle: async (random) => {
      const hidden = this.#visible
      await this.#untilWritten(hidden)
      hidden.compete()
      this.#showOther(random)
      this.#stops.delete(hidden)
      await this.#untilWritten(this.#visible)
      await this.#untilWritten(hidden)
      this.#site.isIdle = true
      await this.#scene.until(random.int(3000, 9000))
      const ms = random.int(SESSION_TIMEOUT - 3000, SESSION_TIMEOUT + 8000)
      const isBlocked = random.is(0.4)
      if (isBlocked && hidden.tab.worker?.node?.lull) this.#scene.count('blocked-in-a-lull')
      if (isBlocked) hidden.block(ms)
      else this.#stop(hidden, false)
      await this.#scene.until(isBlocked ? ms + 100 : random.pick([ms, random.int(100, 4000)]))
      this.#site.isIdle = false
      if (this.#pages.includes(hidden)) this.#show(hidden, random)
      await this.#untilWritten(this.#visible)
    },
    'put away': async (random) => {
      const page = await this.#putAway(random, { isOnly: true })
      this.#show(page, random)
      await this.#untilWritten(page)
    },
    // A page that was alone must learn that another one has run.
    visit: async (random) => {
      const page = await this.#putAway(random, { isOnly: false })
      this.#open(random)
      await this.#untilWritten(this.#visible)
      this.#visible.compete()
      await this.#scene.until(random.pick([500, 3000, SESSION_TIMEOUT + 2000]))
      if (random.is(0.5)) await this.#close(this.#visible)
      if (this.#pages.includes(page)) this.#show(page, random)
      else if (this.#pages.length === 0) this.#open(random)
      await this.#untilWritten(this.#visible)
    },
  }

  /** Closes all other tabs, and stops the last one for a long time. */
  async #putAway(random: Random, { isOnly }: { readonly isOnly: boolean }): Promise<Page> {
    const page = this.#visible
    for (const other of this.#pages.slice(0, -1)) await this.#close(other)
    await this.#untilWritten(page)
    page.compete()
    await this.#scene.until(WRITES_WITHIN, () => page.isAlone)
    await this.#untilWritten(page)
    this.#hide(page)
    await this.#scene.until(random.pick([1, 100, 2000]))
    // A replica that still follows a closed tab's adopted one gives up its role on waking.
    const leads = page.tab.worker?.node?.replica?.peer.role.kind === 'leading'
    if (isOnly && !leads) this.#scene.count('excused: the only page stopped during an adoption')
    this.#stop(page, isOnly && leads)
    await this.#scene.until(random.int(SESSION_TIMEOUT, 100 * SESSION_TIMEOUT) / random.pick([1, 1, 50]))
    return page
  }

  #open(random: Random): void {
    const covered = this.#pages.at(-1)
    this.#load(this.#scene.addTab('phone', false))
    if (covered !== undefined) this.#cover(covered, random)
  }

  #load(tab: Tab): void {
    this.#pages.push(new Page(this.#site, tab, `${tab.name}p${++this.#opened}`))
  }

  async #close(page: Page): Promise<void> {
    this.#pages = this.#pages.filter((one) => one !== page)
    this.#stops.delete(page)
    this.#due.delete(page)
    page.leave()
    await this.#scene.until(20)
    page.destroy()
  }

  #showOther(random: Random): void {
    if (this.#pages.length === 1) this.#open(random)
    else this.#show(random.pick(this.#pages.slice(0, -1)), random)
  }

  #show(page: Page, random: Random): void {
    const covered = this.#visible
    this.#pages = [...this.#pages.filter((one) => one !== page), page]
    this.#stops.delete(page)
    this.#due.delete(page)
    page.tab.isHidden = false
    page.changeVisibility(false, random.pick(['first', 'last'] as const))
    page.wake()
    if (covered !== page) this.#cover(covered, random)
  }

  #hide(page: Page): void {
    if (page.tab.isHidden) return
    page.tab.isHidden = true
    page.changeVisibility(true, 'last')
  }

  #cover(page: Page, random: Random): void {
    this.#hide(page)
    if (random.is(0.85)) this.#stopSoon(page, random)
  }

  #stopSoon(page: Page, random: Random): void {
    const order = {}
    this.#stops.set(page, order)
    this.#scene.world.after(random.pick([1, 100, 2000]), null, () => {
      if (this.#stops.get(page) === order && !page.tab.isStopped) this.#stop(page, false)
    })
  }

  #stop(page: Page, isOnly: boolean): void {
    const { now } = this.#scene.world
    const session = page.keeper?.sessionId as SessionId
    const isRecorded = now - (this.#seenAt.get(session) ?? now) > RECORDS_WITHIN
    if (isRecorded) this.#due.set(page, { session, at: now + SESSION_TIMEOUT })
    else this.#scene.count('stopped with a new session')
    page.stop(isOnly)
  }

  /** Waits for a write of this page that is answered from now on. */
  async #untilWritten(page: Page): Promise<void> {
    const { now } = this.#scene.world
    if (await this.#scene.until(WRITES_WITHIN, () => page.wroteAt > now)) return
    this.#judge()
    throw new Violation('O9', `${page.name} has not written since ${now}`)
  }

  /** Checks O7, and closes the stopped tabs for which a notice would ask. */
  #look(): void {
    const scene = this.#scene
    const { now } = scene.world
    for (const page of this.#pages) {
      const { keeper, tab, servedSince } = page
      if (keeper?.state === 'connected' && !this.#seenAt.has(keeper.sessionId)) this.#seenAt.set(keeper.sessionId, now)
      if (tab.isStopped && this.#pages.length > 1 && scene.makesOthersWait(tab)) this.#kill(page)
      for (const [stopped, { session, at }] of this.#due) {
        if (now < Math.max(at, servedSince) + ENDS_WITHIN) continue
        this.#due.delete(stopped)
        scene.count('ended on time')
        if (tab.worker?.node?.server?.status().sessions.some(({ id }) => id === session))
          scene.breaks(new Violation('O7', `the session of ${stopped.name} timed out at ${at}, and exists at ${now}`))
      }
    }
    scene.world.after(LOOK_MS, null, () => this.#look())
  }

  #kill(page: Page): void {
    this.#scene.count('closed-by-the-user')
    this.#pages = this.#pages.filter((one) => one !== page)
    this.#due.delete(page)
    page.destroy()
  }

  #judge(): void {
    for (const [promise, [first]] of Object.entries(checkPages(this.#judged, RULES)))
      if (first !== undefined) throw new Violation(RULE_OF[promise] ?? 'O9', `not true: ${promise}: ${first}`)
  }

  async #checkCounter(): Promise<void> {
    const { entries } = this.#site
    const keeper = this.#visible.keeper
    const answered = entries.filter(({ kind }) => kind === 'answer')
    let shared: number | undefined
    const read = keeper?.sync().then(async () => {
      shared = await keeper.counter('shared').get()
    })
    read?.catch((cause: unknown) => this.#scene.breaks(cause))
    await this.#scene.until(WRITES_WITHIN, () => shared !== undefined)
    const calls = entries.filter(({ kind }) => kind === 'call')
    const totals = { counters: { shared: shared ?? 0 }, completions: [] }
    const [first] = Object.values(checkTotals([...calls, ...answered], totals)).flat()
    if (first !== undefined) throw new Violation('O9', first)
  }
}
