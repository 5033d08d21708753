import { cpSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Browser, Page } from 'puppeteer-core'
import type { Keeper, KeeperOpenOptions } from '../../src/index.ts'
import { type RunningBrowser, startBrowser } from './browser-processes.ts'
import { chromiumArgs, findChromium } from './chromium.ts'
import { collect, isCollecting, SWITCH_ON } from './debug-log.ts'

export type { Page } from 'puppeteer-core'

/** The limit of every wait in milliseconds, as for the assertions of playwright.config.ts. */
const WAIT_MS = 60_000

/** Runs before the page's scripts, so that its listener is the first one. */
const HIDE_FREEZE = `addEventListener('freeze', (event) => {
  if (window.hidesFreeze) event.stopImmediatePropagation()
  window.hidesFreeze = false
}, true)`

declare global {
  interface Window {
    keeper: Keeper
    /** States and notices. */
    told: string[]
    /** When requests were sent and answered, `Date.now()`. */
    writes: { readonly sent: number; readonly acked: number }[]
    /** The timer of a page that writes at a fixed rate. */
    pace: ReturnType<typeof setInterval>
  }
}

/**
 * A tab in a process of its own. Playwright keeps all pages focused, so none of its pages can
 * freeze; these can.
 */
export interface Puppet {
  readonly page: Page
  /** Its renderer's process. */
  readonly pid: number
  freeze(): Promise<void>
  /** Freezes the page without the event `freeze`, as Safari does, so that it keeps its replica. */
  freezeSilently(): Promise<void>
  thaw(): Promise<void>
  crash(): Promise<void>
}

/** With these arguments hidden pages have the timers and the priority of visible ones. */
export const AWAKE: readonly string[] = [
  '--disable-background-timer-throttling',
  '--disable-backgrounding-occluded-windows',
  '--disable-renderer-backgrounding',
]

/** A browser with one profile. Its hidden pages are slowed down, unless it is given AWAKE. */
export class Puppets {
  /** The test server's. */
  readonly origin: string
  readonly #profile = mkdtempSync(join(tmpdir(), 'tabkeeper-puppets-'))
  readonly #args: readonly string[]
  readonly #find: typeof findChromium
  #running: RunningBrowser | null = null

  /** `args` are more arguments for Chromium, and `find` chooses the browser. */
  constructor(origin: string, args: readonly string[] = [], find = findChromium) {
    this.origin = origin
    this.#args = args
    this.#find = find
  }

  /** The browser's own process. */
  get pid(): number {
    return this.#running?.browser.process()?.pid ?? 0
  }

  async start(): Promise<void> {
    const { executablePath, env } = await this.#find()
    this.#running = await startBrowser({
      executablePath,
      env: { ...process.env, ...env },
      userDataDir: this.#profile,
      // There is no spare renderer, so a new renderer belongs to the new tab.
      args: [...chromiumArgs('SpareRendererForSitePerProcess'), ...this.#args],
      // Puppeteer takes these out of `args`, too.
      ignoreDefaultArgs: AWAKE.filter((flag) => !this.#args.includes(flag)),
    })
  }

  /** A blank page of the test server, loaded, in a renderer of its own. */
  async open(): Promise<Puppet> {
    const before = await this.#renderers()
    const page = await this.#started().newPage()
    page.setDefaultTimeout(WAIT_MS)
    await page.evaluateOnNewDocument(HIDE_FREEZE)
    if (isCollecting()) {
      await page.evaluateOnNewDocument(SWITCH_ON)
      page.on('console', (message) => collect(page, message.text()))
    }
    await page.goto(`${this.origin}/test/browser/pages/blank.html`)
    await page.waitForFunction(() => 'tabkeeper' in window, { polling: 50 })
    const [pid] = (await this.#renderers()).filter((one) => !before.includes(one))
    if (pid === undefined) throw new Error('The new tab has no renderer of its own.')
    return this.#puppet(page, pid)
  }

  /**
   * The same by `window.open` from another tab. Both share a renderer, and the new tab has a copy
   * of the session storage.
   */
  async openFrom(opener: Puppet): Promise<Puppet> {
    const opened = new Promise<Page>((resolve) => {
      opener.page.once('popup', (page) => resolve(page as Page))
    })
    await opener.page.evaluate((url) => {
      window.open(url)
    }, `${this.origin}/test/browser/pages/blank.html`)
    const page = await opened
    page.setDefaultTimeout(WAIT_MS)
    await page.waitForFunction(() => 'tabkeeper' in window, { polling: 50 })
    return this.#puppet(page, opener.pid)
  }

  /** Ends the whole browser at once, as a power cut does. What it stored stays. */
  async kill(): Promise<void> {
    await this.#running?.kill()
    this.#running = null
  }

  /** Closes the browser with all its pages. What it stored stays. */
  async quit(): Promise<void> {
    await this.#running?.close()
    this.#running = null
  }

  /** Copies what the browser has stored. The browser must not run. */
  keepCopy(): string {
    const copy = `${this.#profile}-copy`
    cpSync(this.#profile, copy, { recursive: true })
    return copy
  }

  /** Restores that copy, as from a backup. The browser must not run. The copy is used up. */
  putBack(copy: string): void {
    rmSync(this.#profile, { recursive: true, force: true, maxRetries: 5 })
    renameSync(copy, this.#profile)
  }

  async end(): Promise<void> {
    await this.quit()
    rmSync(`${this.#profile}-copy`, { recursive: true, force: true })
    rmSync(this.#profile, { recursive: true, force: true, maxRetries: 5 })
  }

  #started(): Browser {
    if (this.#running === null) throw new Error('The browser is not running.')
    return this.#running.browser
  }

  async #puppet(page: Page, pid: number): Promise<Puppet> {
    // Calls to a page that has crashed never return, and the test's timeout would not say why.
    const report = (): void => console.log(`The renderer of ${page.url()} has ended.`)
    page.once('error', report)
    const session = await page.createCDPSession()
    const state = (to: 'frozen' | 'active'): Promise<void> =>
      session.send('Page.setWebLifecycleState', { state: to }).then(() => undefined)
    return {
      page,
      pid,
      freeze: () => state('frozen'),
      freezeSilently: () => page.evaluate('window.hidesFreeze = true').then(() => state('frozen')),
      thaw: () => state('active'),
      async crash() {
        // The renderer that should answer is the one that dies, so an error is expected.
        page.off('error', report)
        const crashed = new Promise((resolve) => page.once('error', resolve))
        session.send('Page.crash' as never).catch(() => undefined)
        await crashed
      },
    }
  }

  async #renderers(): Promise<number[]> {
    const session = await this.#started().target().createCDPSession()
    const { processInfo } = await session.send('SystemInfo.getProcessInfo')
    await session.detach()
    return processInfo.filter(({ type }) => type === 'renderer').map(({ id }) => id)
  }
}

/**
 * With this option a leader goes on although its page is hidden, as all pages but one are here. For
 * tests in which something else deposes it.
 */
export const NO_GIVING_WAY = { handoverAfterHidden: 86_400_000 } as const

export const openKeeper = (
  puppet: Puppet,
  ensemble: string,
  sessionTimeout = 4000,
  options: Partial<Omit<KeeperOpenOptions, 'ensemble'>> = {},
): Promise<void> =>
  puppet.page.evaluate(
    async (name, timeout, rest) => {
      window.told = []
      window.keeper = await window.tabkeeper.Keeper.open({
        ...rest,
        ensemble: name,
        sessionTimeout: timeout,
        onNotice: ({ code, message }) => window.told.push(`${code}: ${message}`),
      })
      window.keeper.addEventListener('state', ({ detail }) => window.told.push(`${detail.state}: ${detail.reason}`))
    },
    ensemble,
    sessionTimeout,
    options,
  )

export const inspectPuppet = (puppet: Puppet) =>
  puppet.page.evaluate(async () => {
    const { role, leader, replica, voters, zxid, incarnation } = await window.keeper.inspect()
    return { role, leader, replica, voters, zxid, incarnation }
  })

/** Writes without end, one request at a time. `window.writes` has the times. */
export const keepWriting = (puppet: Puppet, path: string): Promise<void> =>
  puppet.page.evaluate(async (at) => {
    window.writes = []
    if ((await window.keeper.exists(at)) === null) await window.keeper.create(at)
    const write = async (): Promise<void> => {
      while (window.keeper.state !== 'closed' && window.keeper.state !== 'lost') {
        const sent = Date.now()
        await window.keeper.setData(at, String(sent)).then(
          () => window.writes.push({ sent, acked: Date.now() }),
          () => undefined,
        )
      }
    }
    void write()
  }, path)

/**
 * The longest time, in milliseconds, for which this page's writes had no answer: from the last
 * answer before `since` until the answers to writes that were sent within `watched` milliseconds
 * after it. So it shows what the page noticed of a death, whenever that took effect.
 */
export async function longestPause(puppet: Puppet, since: number, watched: number): Promise<number> {
  const pause = await puppet.page.waitForFunction(
    (from, until) => {
      if (!window.writes.some(({ sent }) => sent >= until)) return null
      const answers = window.writes.map(({ acked }) => acked)
      const first = Math.max(
        0,
        answers.findLastIndex((at) => at <= from),
      )
      const pauses = answers.slice(first + 1).map((at, i) => at - (answers[first + i] ?? at))
      return { longest: Math.max(...pauses) }
    },
    { polling: 50 },
    since,
    since + watched,
  )
  return ((await pause.jsonValue()) as { readonly longest: number }).longest
}

/** Milliseconds from `since` until the node is gone as this page sees it. */
export async function untilGoneFor(puppet: Puppet, path: string, since: number): Promise<number> {
  const at = await puppet.page.evaluate(
    (watched) =>
      new Promise<number>((resolve, reject) => {
        const look = async (): Promise<void> => {
          const there = await window.keeper.exists(watched, { watch: () => void look().catch(reject) })
          if (there === null) resolve(Date.now())
        }
        look().catch(reject)
      }),
    path,
  )
  return at - since
}
