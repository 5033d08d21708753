// One person's browser, with one tab and its own way to the signaling server.
import { setTimeout as sleep } from 'node:timers/promises'
import type { CDPSession, Page } from 'puppeteer-core'
import { type RunningBrowser, startBrowser } from '../../../browser/browser-processes.ts'
import { chromiumArgs, findWholeChromium } from '../../../browser/chromium.ts'
import { Relay } from '../../../browser/relay.ts'
import type { Site } from '../../package/static-server.ts'
import type { Entry } from '../page.ts'
import { TAKE_ENTRIES } from '../user.ts'
import { isWriteSince } from './history.ts'
import { serveBoard } from './site.ts'

/** The round trip to the signaling server and to every other browser, in milliseconds. */
const ROUND_TRIP_MS = 60
const POLL_MS = 200
/** A page that waits for no lock begins its next round within this many polls. */
const POLLS_PER_ROUND = 4

export interface Home {
  readonly name: string
  readonly folder: string
  readonly serverPort: number
  readonly sessionTimeout: number
  /** If true, the person's pages always hold a lock of their own, and run for leader. */
  readonly competes: boolean
  readonly log: (line: string, at?: number) => void
}

export class Person {
  readonly name: string
  readonly entries: Entry[] = []
  /** The entries are complete up to this time. */
  collectedAt = 0
  readonly #home: Home
  readonly #running: RunningBrowser
  readonly #relay: Relay
  readonly #site: Site
  #tab: { readonly page: Page; readonly session: CDPSession } | null = null

  private constructor(home: Home, running: RunningBrowser, relay: Relay, site: Site) {
    this.name = home.name
    this.#home = home
    this.#running = running
    this.#relay = relay
    this.#site = site
  }

  static async start(home: Home): Promise<Person> {
    const { folder, serverPort, sessionTimeout } = home
    const relay = await Relay.to(serverPort)
    relay.delay = ROUND_TRIP_MS / 2
    const options = { ensemble: 'board', sessionTimeout, signaling: [relay.url] }
    const site = await serveBoard(`${folder}/site`, { options, linksNeedMainThread: false })
    const { executablePath } = await findWholeChromium()
    const running = await startBrowser({ executablePath, args: chromiumArgs(), userDataDir: `${folder}/profile` })
    const person = new Person(home, running, relay, site)
    await person.#newTab()
    return person
  }

  get #current(): { readonly page: Page; readonly session: CDPSession } {
    if (this.#tab === null) throw new Error(`${this.name} has no tab.`)
    return this.#tab
  }

  run(script: string): Promise<unknown> {
    return this.#current.page.evaluate(script)
  }

  async collect(): Promise<void> {
    const began = Date.now()
    for (const [, text] of (await this.run(TAKE_ENTRIES)) as [string, string][]) {
      const entry: Entry = JSON.parse(text)
      const { page, at, ...rest } = entry
      this.#home.log(`${page} ${JSON.stringify(rest)}`, at)
      this.entries.push(entry)
    }
    this.collectedAt = began
  }

  /** Resolves when the page has written. If its own round is late, the person starts another. */
  async write(): Promise<void> {
    const since = Date.now()
    const known = this.entries.length
    for (let polls = 1; ; polls++) {
      await sleep(POLL_MS)
      await this.collect()
      const recent = this.entries.slice(known)
      if (recent.some((entry) => isWriteSince(entry, since))) return
      const begun = recent.filter((one) => one.kind === 'call' && one.name === 'count' && one.at >= since)
      const answered = recent.filter((one) => one.kind === 'answer' && one.name === 'count' && one.since >= since)
      if (polls % POLLS_PER_ROUND === 0 && begun.length === answered.length) await this.#click()
    }
  }

  /**
   * Writes, unless the page has several requests in the lock's queue, which would grow without
   * bound.
   */
  async work(): Promise<void> {
    await this.collect()
    const page = this.entries.findLast(({ kind }) => kind === 'call')?.page
    const count = (kind: 'call' | 'answer'): number =>
      this.entries.filter((one) => one.kind === kind && one.name === 'lock' && one.page === page).length
    if (count('call') - count('answer') < 2) await this.write()
  }

  /** Opens the board. `fragment` is that of an invitation link. */
  async visit(fragment = ''): Promise<void> {
    const lock = this.#home.competes ? '' : '&lock=no'
    await this.#current.page.goto(`${this.#site.url}index.html?page=${this.name}${lock}${fragment}`)
  }

  async reload(): Promise<void> {
    await this.#current.page.reload()
  }

  async closeTab(): Promise<void> {
    await this.#current.page.close()
  }

  /** Opens an empty tab after `closeTab`, and collects the closed page's last entries. */
  async lookElsewhere(): Promise<void> {
    await this.#newTab()
    await this.collect()
  }

  async clearSiteData(): Promise<void> {
    await this.collect()
    const { origin } = new URL(this.#site.url)
    await this.#current.session.send('Storage.clearDataForOrigin', { origin, storageTypes: 'all' })
  }

  /**
   * Stops all of the browser's processes. During a long sleep, the router forgets its connections.
   */
  closeLid(length: 'short' | 'long'): void {
    this.#signal('SIGSTOP')
    if (length === 'long') this.#relay.forget()
  }

  async openLid(): Promise<void> {
    this.#signal('SIGCONT')
    await this.#click()
  }

  async goOffline(): Promise<void> {
    this.#relay.mode = 'refuse'
    this.#relay.forget()
    await this.#setNetwork('offline')
  }

  async goOnline(): Promise<void> {
    this.#relay.mode = 'pass'
    await this.#setNetwork('online')
    await this.#click()
  }

  async end(): Promise<void> {
    await this.#running.kill()
    await Promise.all([this.#relay.close(), this.#site.close()])
  }

  /** Starts a round of calls. */
  async #click(): Promise<void> {
    await this.run('void day.use()')
  }

  /** The browser's main process leads a process group. */
  #signal(signal: NodeJS.Signals): void {
    const pid = this.#running.browser.process()?.pid
    if (pid === undefined) throw new Error(`${this.name}'s browser has no process.`)
    process.kill(-pid, signal)
  }

  async #newTab(): Promise<void> {
    const page = await this.#running.browser.newPage()
    page.on('console', (message) => this.#home.log(`${this.name} ${message.text()}`))
    this.#tab = { page, session: await page.createCDPSession() }
    await this.#tab.session.send('Network.enable')
    await this.#setNetwork('online')
    await page.goto(`${this.#site.url}elsewhere.html`)
  }

  /**
   * Delays or drops the packets of WebRTC, and sets `navigator.onLine`. Chromium applies the rule
   * without a pattern to WebRTC, but only to connections that were made while it had one.
   */
  async #setNetwork(state: 'online' | 'offline'): Promise<void> {
    const { session } = this.#current
    const offline = state === 'offline'
    const unlimited = { latency: 0, downloadThroughput: -1, uploadThroughput: -1 }
    const matchedNetworkConditions = [
      { ...unlimited, urlPattern: '*://127.0.0.1:*/*' },
      // In a round trip, each of the two browsers delays a packet when it sends and when it
      // receives.
      { ...unlimited, urlPattern: '', latency: ROUND_TRIP_MS / 4 },
    ]
    await session.send('Network.emulateNetworkConditionsByRule', { offline, matchedNetworkConditions })
    await session.send('Network.overrideNetworkState', { ...unlimited, offline })
  }
}
