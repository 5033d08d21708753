import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Browser, LaunchOptions, Page } from 'puppeteer-core'
import { startBrowser } from '../../browser/browser-processes.ts'
import { chromiumArgs, findChromium } from '../../browser/chromium.ts'
import type { Network } from './network.ts'

/** A tab in which functions can run. Their arguments and results are plain data. */
export interface Tab {
  /** The device to which the tab belongs. */
  readonly device: string
  evaluate<A extends readonly unknown[], R>(run: (...args: A) => R, ...args: A): Promise<Awaited<R>>
  close(): Promise<void>
}

export interface ChromiumTab extends Tab {
  readonly page: Page
}

/** A browser on a device. */
export interface Device<T extends Tab = Tab> {
  /** Opens a new page with the library. Chromium can open an application's address instead. */
  open(url?: string): Promise<T>
  /** Ends the whole browser at once. */
  kill(): void
  close(): Promise<void>
}

export const PAGE = 'devices.html'

/** Arguments and results are JSON. */
export const callOf = (run: unknown, args: readonly unknown[]): string => `(${String(run)})(...${JSON.stringify(args)})`

/**
 * Starts Chromium, which is controlled over a pipe, so that the controlling process needs no access
 * to the device's network.
 */
export async function startChromium(
  network: Network,
  device: string,
  origin: string,
  options: Pick<LaunchOptions, 'protocolTimeout'> = {},
): Promise<Device<ChromiumTab>> {
  const { executablePath, env } = await findChromium()
  const home = mkdtempSync(join(tmpdir(), 'tabkeeper-device-'))
  const wrapper = join(home, 'start')
  const [command, args] = network.on(device, executablePath)
  writeFileSync(wrapper, `#!/bin/sh\nexec ${command} ${args.join(' ')} "$@"\n`)
  chmodSync(wrapper, 0o755)
  const { browser, kill, close } = await startBrowser({
    ...options,
    executablePath: wrapper,
    env: { ...process.env, ...env },
    userDataDir: join(home, 'profile'),
    pipe: true,
    args: [...chromiumArgs(), `--unsafely-treat-insecure-origin-as-secure=${origin}`],
  })
  return {
    open: (url = `${origin}/${PAGE}`) => openTab(browser, device, url),
    kill: () => void kill(),
    async close() {
      await close().catch(() => undefined)
      rmSync(home, { recursive: true, force: true, maxRetries: 5 })
    },
  }
}

async function openTab(browser: Browser, device: string, url: string): Promise<ChromiumTab> {
  const page = await browser.newPage()
  await page.goto(url)
  if (url.endsWith(PAGE)) await page.waitForFunction(() => 'tabkeeper' in window, { polling: 50 })
  page.on('pageerror', (error) => console.error(`${device}: uncaught ${String(error)}`))
  return {
    device,
    page,
    evaluate: (run, ...args) => page.evaluate(callOf(run, args)) as never,
    close: () => page.close(),
  }
}
