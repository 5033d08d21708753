// The user of the ordinary day. A seed determines the actions, but not their timing.
import { setTimeout as sleep } from 'node:timers/promises'
import { Random } from '../../simulation/random.ts'
import type { Browser, Tab } from '../engines/browser.ts'
import type { Entry } from './page.ts'
import { Suspension } from './suspension.ts'

const TABS_MAX = 6
/** Longer than the default session timeout, and than a hidden leader keeps its role. */
const LONG_MS = 12_000

/** When a hidden tab's process is stopped, in milliseconds. */
const STOP_AFTER_MS = [0, 100, 2000]

/** After this many milliseconds, a hidden page knows that it has a link to the visible one. */
const LINKED_MS = 1500
/** The visible page starts a round of writes about this often, in milliseconds. */
const ROUND_MS = 750

/**
 * The shortest and the longest idle stretch, in milliseconds. An ensemble slows its heartbeat after
 * about two idle seconds, and the range covers every phase of the slow heartbeat.
 */
const IDLE_MS = [3000, 5500] as const
/**
 * When the log is checked during an idle stretch, in milliseconds from its start. Late writes of
 * the last calls are noticed quickly. After that, only the end is checked, so that no probe wakes
 * a replica during the slow heartbeat.
 */
const IDLE_CHECKS_MS = [200, 500, 900, 1300, 1700]

/** What the browser does to hidden tabs. */
export type HiddenTabs = 'frozen' | 'stopped'

export interface Habits {
  readonly hiddenTabs: HiddenTabs
  /** In milliseconds. */
  readonly sessionTimeout: number
  /** The share of the actions that are idle stretches, from 0 to 1, if hidden tabs are stopped. */
  readonly idleShare: number
}

/** Each action is drawn from a deck of these cards, so that a short day has all of them too. */
const DECK = {
  open: 3,
  duplicate: 1,
  switch: 4,
  close: 1,
  closeOther: 1,
  reload: 2,
  follow: 3,
  back: 3,
  block: 1,
  read: 1,
}
/**
 * A day with stopped tabs begins with these scenes, in which a page is away for longer than its
 * session timeout. They take long, so only one of them is added to each later deck.
 */
const SCENES = ['putAway', 'returnLate', 'blockHidden'] as const
/** The scenes in which tabs are stopped after an idle stretch. They take turns. */
const IDLE_SCENES = ['idleElsewhere', 'idleThenSwitch', 'idleThenWrite', 'idleBesideStopped'] as const
type Action = keyof typeof DECK | (typeof SCENES)[number] | (typeof IDLE_SCENES)[number]

export const TAKE_ENTRIES = `Object.entries(localStorage).filter(([key]) => key.startsWith('day '))
  .map((entry) => (localStorage.removeItem(entry[0]), entry))`

interface OpenTab {
  readonly name: string
  readonly tab: Tab
  /** The file of each page in its history, up to the current one. */
  readonly history: ('index' | 'elsewhere')[]
  /** The number of actions after which the tab freezes, if it stays hidden. */
  freezesIn: number | 'frozen'
  /** Null unless hidden tabs are stopped. */
  readonly suspension: Suspension | null
}

export class User {
  /** What the pages have recorded, by its key in localStorage. */
  readonly entries = new Map<string, Entry>()
  /** How often the visible tab has changed. */
  switches = 0
  /** When each idle stretch has ended. */
  readonly idleEnds: number[] = []
  readonly #habits: Habits
  readonly #browser: Browser
  readonly #url: string
  readonly #random: Random
  readonly #log: (line: string) => void
  /** The last one is visible. */
  #tabs: OpenTab[] = []
  #cards: Action[] = []
  readonly #firstActions: Action[]
  /** The tabs that are not stopped when they are hidden. */
  #keptRunning: readonly OpenTab[] = []
  #decks = 0
  #pages = 0

  constructor(browser: Browser, url: string, seed: number, habits: Habits, log: (line: string) => void) {
    this.#habits = habits
    this.#firstActions = this.#stopsTabs ? [...SCENES, IDLE_SCENES[0]] : []
    this.#browser = browser
    this.#url = url
    this.#random = new Random(seed, 'day')
    this.#log = log
  }

  get #stopsTabs(): boolean {
    return this.#habits.hiddenTabs === 'stopped'
  }

  /** A time after which the session of a page that does not run has expired, in milliseconds. */
  get #longAway(): number {
    return this.#habits.sessionTimeout + 2000
  }

  get #visible(): OpenTab {
    return this.#tabs.at(-1) as OpenTab
  }

  get #hidden(): OpenTab[] {
    return this.#tabs.slice(0, -1)
  }

  /** Runs a script in the visible page. */
  run(script: string): Promise<unknown> {
    return this.#visible.tab.run(script)
  }

  async collect(): Promise<void> {
    for (const [key, text] of (await this.run(TAKE_ENTRIES)) as [string, string][])
      this.entries.set(key, JSON.parse(text))
  }

  /** Takes the next action, and usually waits for the visible page's calls. */
  async act(): Promise<void> {
    const action = this.#firstActions.shift() ?? this.#draw()
    this.#log(`${action} in ${this.#visible.name}, of ${this.#tabs.length} tabs`)
    await this.#actions[action]()
    if (!this.#stopsTabs) for (const hidden of this.#hidden) await this.#freezeIfDue(hidden)
    if (!this.#random.is(0.8)) await this.run('window.day?.loaded()')
    // A lock or a result may need the end of a stopped page's session, which is rarely worth a wait.
    else await (this.#stopsTabs && this.#random.is(0.85) ? this.#write() : this.#use())
    await sleep(this.#random.int(0, 500))
    await this.collect()
  }

  /** Waits for the visible page's calls. */
  async #use(): Promise<void> {
    if ((await this.run('window.day?.useUntilAdvised()')) === 'advised') await this.#followNotice()
  }

  async #write(): Promise<void> {
    if ((await this.run('window.day?.writeUntilAdvised()')) === 'advised') await this.#followNotice()
  }

  /** The user keeps reading meanwhile, because the write may wait until she follows a notice. */
  async #writeInHidden({ tab }: OpenTab): Promise<void> {
    let isPending = true
    const written = tab.run('day.write()').finally(() => {
      isPending = false
    })
    const read = async (): Promise<void> => {
      while (isPending) await this.#read(50)
    }
    await Promise.all([written, read()])
  }

  async #read(ms: number): Promise<void> {
    const time = sleep(ms)
    if ((await this.run(`window.day?.readUntilAdvised(${ms})`)) === 'advised') await this.#followNotice()
    await time
  }

  /** Looks at each other tab. They keep running until the visible page's calls are answered. */
  async #followNotice(): Promise<void> {
    this.#log('follows the notice')
    for (const tab of this.#tabs) await this.#bringToFront(tab)
    await this.run('day.use()')
    for (const hidden of this.#hidden) this.#stopSoon(hidden)
  }

  async open(hash = ''): Promise<void> {
    await this.#tabs.at(-1)?.suspension?.prepare()
    const tab = await this.#browser.tab()
    const suspension = this.#stopsTabs ? new Suspension(tab) : null
    const opened: OpenTab = { name: `t${this.#pages}`, tab, history: [], freezesIn: 0, suspension }
    await this.#show(opened)
    await this.#goto('index', hash)
  }

  /** Looks at each tab once more, so that a call that hangs is noticed, and leaves only a new one open. */
  async tidyUp(): Promise<void> {
    this.#keptRunning = this.#tabs
    for (const tab of [...this.#tabs]) {
      await this.#show(tab)
      await this.#use()
    }
    for (const tab of this.#hidden) await this.#close(tab)
    // A page that has been through the day must still be a candidate.
    await this.run('window.day?.finish()')
    await this.#goto('index')
  }

  readonly #actions: Readonly<Record<Action, () => Promise<unknown>>> = {
    open: () => this.open(),
    duplicate: async () => this.open(`#${await this.run('encodeURIComponent(JSON.stringify(sessionStorage))')}`),
    switch: () => this.#show(this.#random.pick(this.#hidden)),
    close: async () => {
      await this.#close(this.#visible)
      await (this.#tabs.length === 0 ? this.open() : this.#show(this.#visible))
    },
    closeOther: () => this.#close(this.#random.pick(this.#hidden)),
    reload: () => this.#visible.tab.reload(),
    follow: () => this.#goto(this.#random.is(0.75) ? 'index' : 'elsewhere'),
    back: () => {
      this.#visible.history.pop()
      return this.#visible.tab.back()
    },
    // As with a print dialog, during which another tab may close.
    block: async () => {
      // The user could not follow a notice during the block.
      if (this.#stopsTabs) await this.#write()
      const ms = this.#duration()
      const other = this.#random.is(0.7) ? this.#random.pick(this.#hidden) : undefined
      await Promise.all([this.run(`day.block(${ms})`), other && sleep(300).then(() => this.#close(other))])
    },
    read: () => this.#read(this.#duration()),
    putAway: () => this.#putAway(),
    returnLate: () => this.#returnLate(),
    blockHidden: () => this.#blockHidden(),
    idleElsewhere: () => this.#idleElsewhere(),
    idleThenSwitch: () => this.#idleThenSwitch(),
    idleThenWrite: () => this.#idleThenWrite(),
    idleBesideStopped: () => this.#idleBesideStopped(),
  }

  /** Closes all other tabs, and spends a long time on another site. */
  async #putAway(): Promise<void> {
    for (const hidden of this.#hidden) await this.#close(hidden)
    const { suspension } = this.#visible
    await this.run('day.compete()')
    await this.run('day.use()')
    await this.run('day.untilUnlinked()')
    await suspension?.prepare()
    const otherSite = await this.#browser.tab()
    await otherSite.show?.()
    const delay = this.#random.pick(STOP_AFTER_MS)
    suspension?.stopAfter(delay, { isOnly: true })
    await sleep(delay + this.#longAway)
    await suspension?.show()
    await otherSite.close()
  }

  /** Returns to a page that was stopped beside a running one, after its session has timed out. */
  async #returnLate(): Promise<void> {
    const left = await this.#switchWithoutStop()
    // A fixed delay would meet the same phase of the rounds in every run, and so distort the rate
    // of stops inside a transaction.
    const delay = LINKED_MS + Math.random() * ROUND_MS
    left.suspension?.stopAfter(delay)
    await this.#read(delay + this.#longAway + 1500)
    await this.#show(left)
  }

  /** Blocks the main thread of a hidden page that has holds, beside a visible page that runs. */
  async #blockHidden(): Promise<void> {
    await this.run('day.compete()')
    const busy = await this.#switchWithoutStop()
    // The user may follow a notice meanwhile, after which the other hidden tabs are stopped.
    this.#keptRunning = [busy]
    await Promise.all([busy.tab.run(`day.block(${this.#longAway})`), this.#read(this.#longAway)])
    await this.#writeInHidden(busy)
    this.#keptRunning = []
    this.#stopSoon(busy)
  }

  /**
   * Reads another site while all tabs are idle, and then shows a tab other than the last one. No
   * page was visible that could take over, so the leader is usually stopped without any warning.
   */
  async #idleElsewhere(): Promise<void> {
    const next = await this.#runAllTabs()
    await this.#visible.suspension?.prepare()
    const otherSite = await this.#browser.tab()
    await otherSite.show?.()
    await this.#idle(sleep)
    const isNextStopped = this.#random.is(0.5)
    await this.#stopNow(this.#tabs.filter((tab) => tab !== next || isNextStopped))
    await this.#switchAfterIdle(next)
    await otherSite.close()
    await this.#write()
  }

  /** Switches tabs while all of them are idle. The hidden ones are stopped immediately. */
  async #idleThenSwitch(): Promise<void> {
    const next = await this.#runAllTabs()
    await this.#visible.suspension?.prepare()
    await this.#idle((ms) => this.#read(ms))
    await this.#switchAfterIdle(next)
    await this.#stopNow(this.#hidden)
    await this.#write()
  }

  /** Writes in the visible page after the hidden ones were stopped while all were idle. */
  async #idleThenWrite(): Promise<void> {
    await this.#runAllTabs()
    await this.#idle((ms) => this.#read(ms))
    await this.#stopNow(this.#hidden)
    await this.#write()
  }

  /** Leaves the only running page idle, and returns to a stopped one. */
  async #idleBesideStopped(): Promise<void> {
    const next = await this.#switchWithoutStop()
    const idle = this.#visible
    await this.#stopNow([next])
    await this.#write()
    await idle.suspension?.prepare()
    await this.#idle((ms) => this.#read(ms))
    await this.#switchAfterIdle(next)
    await this.#stopNow([idle])
    await this.#write()
  }

  /** Looks at each tab, and keeps all running. Resolves with a hidden one that has a keeper. */
  async #runAllTabs(): Promise<OpenTab> {
    const covered = await this.#switchWithoutStop()
    this.#keptRunning = this.#tabs
    if (this.#tabs.length > 2) for (const tab of this.#tabs) await this.#bringToFront(tab)
    await this.#write()
    return covered
  }

  /** Resolves when the log has not grown for an idle stretch, which each write restarts. */
  async #idle(wait: (ms: number) => Promise<unknown>): Promise<void> {
    const ms = this.#random.int(...IDLE_MS)
    const isIdle = async (): Promise<boolean> => {
      for (const { tab } of new Set([...this.#keptRunning, this.#visible])) await tab.run('window.day?.rest()')
      const zxid = await this.run('day.lastZxid()')
      const began = Date.now()
      for (const after of [...IDLE_CHECKS_MS, ms]) {
        await wait(Math.max(0, began + after - Date.now()))
        if ((await this.run('day.lastZxid()')) !== zxid) return false
      }
      return true
    }
    while (!(await isIdle())) this.#log('is not idle yet')
    this.#log(`was idle for ${ms} ms`)
    this.idleEnds.push(Date.now())
    this.#keptRunning = []
  }

  /** Unlike `#show`, this leaves the covered page alone, which may be stopped already. */
  async #switchAfterIdle(shown: OpenTab): Promise<void> {
    this.#putLast(shown)
    await this.#bringToFront(shown)
  }

  async #stopNow(tabs: readonly OpenTab[]): Promise<void> {
    await Promise.all(tabs.map(({ suspension }) => suspension?.stop()))
  }

  /** Shows another page, and resolves with the covered tab, still running, once both have written. */
  async #switchWithoutStop(): Promise<OpenTab> {
    const covered = this.#visible
    await this.#write()
    this.#keptRunning = [covered]
    await (this.#tabs.length === 1 ? this.open() : this.#show(this.#random.pick(this.#hidden)))
    if (this.#visible.history.at(-1) !== 'index') await this.#goto('index')
    await this.#write()
    await this.#writeInHidden(covered)
    this.#keptRunning = []
    return covered
  }

  #duration(): number {
    return this.#random.is(0.3) ? LONG_MS : this.#random.int(500, 3000)
  }

  #draw(): Action {
    const idleScene = IDLE_SCENES[this.idleEnds.length % IDLE_SCENES.length] as Action
    if (this.#stopsTabs && this.#isPossible(idleScene) && this.#random.is(this.#habits.idleShare)) return idleScene
    if (!this.#cards.some(this.#isPossible)) {
      this.#cards = Object.entries(DECK).flatMap(([action, count]) => Array(count).fill(action))
      // Without these, the number of tabs would stay near its maximum.
      if (this.#tabs.length > 3) this.#cards.push('close', 'close', 'closeOther', 'closeOther')
      if (this.#stopsTabs) this.#cards.push(SCENES[this.#decks++ % SCENES.length] as Action)
    }
    const action = this.#random.pick(this.#cards.filter(this.#isPossible))
    this.#cards.splice(this.#cards.indexOf(action), 1)
    return action
  }

  readonly #isPossible = (action: Action): boolean => {
    const { history } = this.#visible
    if (action === 'open' || action === 'duplicate') return this.#tabs.length < TABS_MAX
    if (action === 'switch' || action === 'closeOther') return this.#tabs.length > 1
    if (action === 'back') return history.length > 1
    return !['block', ...SCENES, ...IDLE_SCENES].includes(action) || history.at(-1) === 'index'
  }

  async #goto(file: OpenTab['history'][number], hash = ''): Promise<void> {
    const { name, tab, history } = this.#visible
    history.push(file)
    const number = this.#pages++
    // Only the writes of a page without holds must all succeed after a stop.
    const lock = this.#stopsTabs && number % 4 >= 2 ? '&lock=no' : ''
    await tab.goto(`${this.#url}${file}.html?page=${name}p${number}${lock}${hash}`)
  }

  async #show(shown: OpenTab): Promise<void> {
    const covered = this.#tabs.at(-1) === shown ? undefined : this.#tabs.at(-1)
    if (this.#tabs.includes(shown)) await covered?.suspension?.prepare()
    this.#putLast(shown)
    if (shown.freezesIn === 'frozen') await shown.tab.setLifecycle?.('active')
    // Some tabs never freeze, like one that plays music.
    shown.freezesIn = this.#random.pick([0, 0, 1, 3, Number.POSITIVE_INFINITY])
    await this.#bringToFront(shown)
    if (covered !== undefined) this.#stopSoon(covered)
  }

  #putLast(shown: OpenTab): void {
    this.#log(`shows ${shown.name}`)
    this.#tabs = [...this.#tabs.filter((tab) => tab !== shown), shown]
    this.switches += 1
  }

  async #bringToFront({ tab, suspension }: OpenTab): Promise<void> {
    await (suspension ?? tab).show?.()
  }

  #stopSoon(hidden: OpenTab): void {
    if (!this.#keptRunning.includes(hidden)) hidden.suspension?.stopAfter(this.#random.pick(STOP_AFTER_MS))
  }

  async #freezeIfDue(hidden: OpenTab): Promise<void> {
    if (hidden.freezesIn === 'frozen' || hidden.freezesIn-- > 0) return
    hidden.freezesIn = 'frozen'
    await hidden.tab.setLifecycle?.('frozen')
  }

  async #close(closed: OpenTab): Promise<void> {
    this.#log(`closes ${closed.name}`)
    this.#tabs = this.#tabs.filter((tab) => tab !== closed)
    await closed.suspension?.end()
    await closed.tab.close()
  }
}
