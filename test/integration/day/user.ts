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

/** What the browser does to hidden tabs. */
export type HiddenTabs = 'frozen' | 'stopped'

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
type Action = keyof typeof DECK

const TAKE_ENTRIES = `Object.entries(localStorage).filter(([key]) => key.startsWith('day '))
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
  readonly #hiddenTabs: HiddenTabs
  readonly #browser: Browser
  readonly #url: string
  readonly #random: Random
  readonly #log: (line: string) => void
  /** The last one is visible. */
  #tabs: OpenTab[] = []
  #cards: Action[] = []
  #pages = 0

  constructor(browser: Browser, url: string, seed: number, hiddenTabs: HiddenTabs, log: (line: string) => void) {
    this.#hiddenTabs = hiddenTabs
    this.#browser = browser
    this.#url = url
    this.#random = new Random(seed, 'day')
    this.#log = log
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
    const action = this.#draw()
    this.#log(`${action} in ${this.#visible.name}, of ${this.#tabs.length} tabs`)
    await this.#actions[action]()
    if (this.#hiddenTabs === 'frozen') for (const hidden of this.#hidden) await this.#freezeIfDue(hidden)
    await (this.#random.is(0.8) ? this.#use() : this.run('window.day?.loaded()'))
    await sleep(this.#random.int(0, 500))
    await this.collect()
  }

  /**
   * Waits for the visible page's calls. If a notice asks for the other tabs, they run meanwhile.
   */
  async #use(): Promise<void> {
    if ((await this.run('window.day?.useUntilAdvised()')) !== 'advised') return
    this.#log('follows the notice')
    for (const hidden of this.#hidden) await this.#continue(hidden)
    await this.run('day.use()')
    for (const { suspension } of this.#hidden) suspension?.stopAfter(this.#random.pick(STOP_AFTER_MS))
  }

  async open(hash = ''): Promise<void> {
    await this.#tabs.at(-1)?.suspension?.prepare()
    const tab = await this.#browser.tab()
    const suspension = this.#hiddenTabs === 'stopped' ? new Suspension(tab) : null
    const opened: OpenTab = { name: `t${this.#pages}`, tab, history: [], freezesIn: 0, suspension }
    await this.#show(opened)
    await this.#goto('index', hash)
  }

  /** Looks at each tab once more, so that a call that hangs is noticed, and leaves only a new one open. */
  async tidyUp(): Promise<void> {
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
      const ms = this.#duration()
      const other = this.#random.is(0.7) ? this.#random.pick(this.#hidden) : undefined
      await Promise.all([this.run(`day.block(${ms})`), other && sleep(300).then(() => this.#close(other))])
    },
    read: () => sleep(this.#duration()),
  }

  #duration(): number {
    return this.#random.is(0.3) ? LONG_MS : this.#random.int(500, 3000)
  }

  #draw(): Action {
    if (!this.#cards.some(this.#isPossible)) {
      this.#cards = Object.entries(DECK).flatMap(([action, count]) => Array(count).fill(action))
      // Without these, the number of tabs would stay near its maximum.
      if (this.#tabs.length > 3) this.#cards.push('close', 'close', 'closeOther', 'closeOther')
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
    return action !== 'block' || history.at(-1) === 'index'
  }

  async #goto(file: OpenTab['history'][number], hash = ''): Promise<void> {
    const { name, tab, history } = this.#visible
    history.push(file)
    await tab.goto(`${this.#url}${file}.html?page=${name}p${this.#pages++}${hash}`)
  }

  async #show(shown: OpenTab): Promise<void> {
    this.#log(`shows ${shown.name}`)
    const covered = this.#tabs.at(-1) === shown ? undefined : this.#tabs.at(-1)
    if (this.#tabs.includes(shown)) await covered?.suspension?.prepare()
    this.#tabs = [...this.#tabs.filter((tab) => tab !== shown), shown]
    this.switches += 1
    await this.#continue(shown)
    if (shown.freezesIn === 'frozen') await shown.tab.setLifecycle?.('active')
    // Some tabs never freeze, like one that plays music.
    shown.freezesIn = this.#random.pick([0, 0, 1, 3, Number.POSITIVE_INFINITY])
    await shown.tab.show?.()
    covered?.suspension?.stopAfter(this.#random.pick(STOP_AFTER_MS))
  }

  async #continue({ tab, suspension }: OpenTab): Promise<void> {
    if (await suspension?.end()) await tab.run('window.day?.wasStopped()')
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
