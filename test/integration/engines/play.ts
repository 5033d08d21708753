import type { Keeper } from '../../../src/index.ts'
import type { Browser, Tab } from './browser.ts'
import { processOf } from './process.ts'

export const LONGER_THAN_A_SESSION_MS = 12_000

/** Throws if the browser breaks the promise. It may return the text for its cell of the table. */
export type Story = (play: Play) => Promise<string | undefined>

/** A tab with the application. */
export interface Page {
  /** Runs a function in the page. Its arguments and its result are JSON. */
  do<A extends readonly unknown[], R>(run: (keeper: Keeper, ...args: A) => R, ...args: A): Promise<Awaited<R>>
  /** Opens the keeper of an unopened page. Resolves with `opened`, or with the error's code. */
  open(): Promise<string>
  reload(): Promise<void>
  /** Goes to another page of the site. */
  leave(): Promise<void>
  /** Goes back from there. */
  back(): Promise<void>
  /**
   * Stops the tab's process for so many milliseconds, as systems do with apps that nobody looks at.
   */
  sleep(ms: number): Promise<void>
  /** Does the same while `act` runs. */
  sleepDuring<R>(act: () => Promise<R>): Promise<R>
  /** Only Chromium freezes pages. */
  readonly canFreeze: boolean
  /** Freezes the page while `act` runs. In other browsers, the page only gets the events. */
  freezeDuring<R>(act: () => Promise<R>): Promise<R>
  /** Runs a function in the page like `do`, and kills the tab's process as soon as it has ended. */
  crashAfter<R>(run: (keeper: Keeper) => R): Promise<Awaited<R>>
  /** Resolves with a function that kills the tab's process immediately. */
  prepareCrash(): Promise<() => Promise<void>>
  close(): Promise<void>
}

/** One story in one browser. */
export class Play {
  readonly #start: (profile: string) => Promise<Browser>
  #address: string
  readonly #pages = new Set<Tab>()
  #browser: Browser
  #opened = 0

  /**
   * `address`: the application's, with the ensemble. `start` starts the browser over the profile of
   * this name.
   */
  constructor(browser: Browser, start: (profile: string) => Promise<Browser>, address: string) {
    this.#browser = browser
    this.#start = start
    this.#address = address
  }

  get browser(): Browser {
    return this.#browser
  }

  /**
   * Another ensemble, which two browsers share by a signaling server: this one, and a second one
   * with a profile of its own, by default of the same engine.
   */
  async withOtherBrowser(
    signaling: string,
    story: (here: Play, there: Play) => Promise<void>,
    startOther = (): Promise<Browser> => this.#start('other'),
  ): Promise<void> {
    const address = `${this.#address}-shared&signaling=${signaling}`
    const browser = await startOther()
    const plays = [new Play(this.#browser, this.#start, address), new Play(browser, this.#start, address)] as const
    try {
      await story(...plays)
      for (const play of plays) await play.end()
    } finally {
      await browser.close()
    }
  }

  /** Sets the session timeout of the pages that are opened from now on, in milliseconds. */
  setSessionTimeout(ms: number): void {
    this.#address += `&sessionTimeout=${ms}`
  }

  /** Opens the application in new tabs, side by side. Resolves when each has its keeper. */
  pages<const N extends number>(
    count: N,
  ): Promise<N extends 1 ? [Page] : N extends 2 ? [Page, Page] : N extends 3 ? [Page, Page, Page] : Page[]> {
    return Promise.all(Array.from({ length: count }, () => this.#open())) as never
  }

  /** Loads the application with today's library or that of the next version, without its keeper. */
  unopened(version: 'today' | 'next'): Promise<Page> {
    const address = new URL(`${this.#address}&unopened=1`)
    if (version === 'next') address.pathname = '/next.html'
    return this.#open(address.href)
  }

  async #open(address = this.#address): Promise<Page> {
    const number = ++this.#opened
    const tab = await this.#browser.tab()
    this.#pages.add(tab)
    await tab.goto(address)
    const page: Page = {
      do: (run, ...args) =>
        tab.run(inPage(run, args)).catch((cause) => {
          throw new Error(`Page ${number}: ${cause.message}`, { cause })
        }) as never,
      open: () => tab.run(`openKeeper().then(() => 'opened', (error) => error.code ?? String(error))`) as never,
      async reload() {
        await tab.reload()
        await tab.run('opened')
      },
      leave: () => tab.goto(new URL('elsewhere.html', this.#address).href),
      async back() {
        await tab.back()
        await tab.run('opened')
      },
      sleep: (ms) => page.sleepDuring(() => new Promise((resolve) => setTimeout(resolve, ms))),
      async sleepDuring(act) {
        const pid = await processOf(tab)
        process.kill(pid, 'SIGSTOP')
        return act().finally(() => process.kill(pid, 'SIGCONT'))
      },
      canFreeze: tab.setLifecycle !== undefined,
      async freezeDuring(act) {
        const dispatch = (type: string) => tab.run(`document.dispatchEvent(new Event('${type}'))`)
        await (tab.setLifecycle?.('frozen') ?? dispatch('freeze'))
        return act().finally(() => tab.setLifecycle?.('active') ?? dispatch('resume'))
      },
      async crashAfter(run) {
        const crash = await page.prepareCrash()
        const result = await page.do(run)
        await crash()
        return result as never
      },
      prepareCrash: async () => {
        const pid = await processOf(tab)
        return async () => {
          process.kill(pid, 'SIGKILL')
          this.#pages.delete(tab)
          await tab.close().catch(() => undefined)
        }
      },
      close: () => this.#close(tab),
    }
    await tab.run('opened')
    return page
  }

  /** Closes all tabs and the browser, and starts it again. */
  async restart(): Promise<void> {
    await this.end()
    await this.#browser.close()
    this.#browser = await this.#start('own')
  }

  /** Closes what is open. Throws if a page had an error that it did not catch. */
  async end(): Promise<void> {
    await Promise.all([...this.#pages].map((tab) => this.#close(tab)))
  }

  async #close(tab: Tab): Promise<void> {
    this.#pages.delete(tab)
    const troubles = (await tab.run('window.troubles ?? []')) as readonly string[]
    await tab.close()
    if (troubles.length > 0) throw new Error(`A page had errors:\n${troubles.join('\n')}`)
  }
}

const inPage = (run: unknown, args: readonly unknown[]): string => `(${run})(window.keeper, ...${JSON.stringify(args)})`
