// What the workload needs of a browser, for Chromium and for the engines of test:engines.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SWITCH_ON } from '../../../browser/debug-log.ts'
import { AWAKE, Puppets } from '../../../browser/puppets.ts'
import { openBlank, untilLoaded } from '../../engines/blank-page.ts'
import type { Browser, Tab } from '../../engines/browser.ts'
import type { Engine } from '../../engines/engines.ts'
import { processOf } from '../../engines/process.ts'
import { within } from '../../engines/trail.ts'

/** A loaded blank page of the test server. */
export interface JobPage extends Pick<Tab, 'run' | 'reload' | 'close'> {
  pid(): Promise<number>
  /** Only Chromium can. */
  stopServiceWorkers?(): Promise<void>
  /** Is called with uncaught errors that the page itself cannot see, such as those of its workers. */
  onerror?: (error: unknown) => void
}

/** A browser whose profile outlives its processes. */
export interface JobBrowser {
  /** The id of its main process, or 0 if it is not running. */
  readonly pid: number
  /** Opens a page, after starting the browser if necessary. */
  open(): Promise<JobPage>
  kill(): Promise<void>
  /** Deletes the profile, after `kill`. */
  end(): Promise<void>
}

export function chromiumBrowser(origin: string, onlog: Browser['onlog']): JobBrowser {
  const puppets = new Puppets(origin, AWAKE)
  return {
    get pid() {
      return puppets.pid
    },
    async open() {
      if (puppets.pid === 0) await puppets.start()
      const { page, pid } = await puppets.open()
      page.on('console', (message) => onlog(message.text()))
      page.on('pageerror', (error) => opened.onerror?.(error))
      const opened: JobPage = {
        pid: async () => pid,
        run: (script) => page.evaluate(script),
        async reload() {
          await page.reload()
          await page.waitForFunction('"tabkeeper" in window', { polling: 50 })
        },
        close: () => page.close(),
        async stopServiceWorkers() {
          const session = await page.createCDPSession()
          await session.send('ServiceWorker.enable')
          await session.send('ServiceWorker.stopAllWorkers')
          await session.detach()
        },
      }
      return opened
    },
    kill: () => puppets.kill(),
    end: () => puppets.end(),
  }
}

export function engineBrowser(engine: Engine, origin: string, onlog: Browser['onlog']): JobBrowser {
  const profile = mkdtempSync(join(tmpdir(), 'tabkeeper-nemesis-'))
  let browser: Browser | null = null
  return {
    get pid() {
      return browser?.pid ?? 0
    },
    async open() {
      browser ??= await within(engine.start(profile))
      browser.onlog = onlog
      const tab = await within(openBlank(browser, origin))
      await tab.run(`(() => { ${SWITCH_ON} })()`)
      return {
        ...tab,
        pid: () => processOf(tab),
        reload: () => within(tab.reload().then(async () => void (await untilLoaded(tab)))),
      }
    },
    async kill() {
      await browser?.kill()
      browser = null
    },
    end: async () => rmSync(profile, { recursive: true, force: true, maxRetries: 5 }),
  }
}
