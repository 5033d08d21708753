import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { CDPSession, LaunchOptions } from 'puppeteer-core'
import { startBrowser } from '../../browser/browser-processes.ts'
import { type Chromium, chromiumArgs, unpackChromium } from '../../browser/chromium.ts'
import { run } from '../package/run.ts'
import type { Browser } from './browser.ts'
import { launchWebKit, PYTHON } from './webkit.ts'

export interface Engine {
  readonly name: string
  /** What the browser's version must begin with, so that no other one is tested by mistake. */
  readonly version: string
  /** A sentence for what is missing, or null. */
  lacks(): string | null
  /** Starts it over the profile in a folder. */
  start(profile: string): Promise<Browser>
}

export const ENGINES: readonly Engine[] = [
  oldChromium('116.0.0'),
  oldChromium('130.0.0'),
  {
    name: 'Firefox ESR',
    version: 'firefox/',
    lacks: () => lacksTool('Firefox', 'firefox-esr', 'firefox-esr', '--version'),
    async start(userDataDir) {
      const executablePath = (await run('sh', ['-c', 'command -v firefox-esr'], '.')).trim()
      return await launch({ browser: 'firefox', executablePath, userDataDir })
    },
  },
  {
    name: 'WebKitGTK 2.50',
    version: 'WebKitGTK/2.50.',
    lacks: () =>
      lacksTool('A display', 'xvfb', 'Xvfb', '-help') ??
      lacksTool(
        'WebKitGTK',
        'gir1.2-webkit2-4.1 python3-gi',
        PYTHON,
        '-c',
        'import gi; gi.require_version("WebKit2", "4.1")',
      ),
    start: launchWebKit,
  },
]

function lacksTool(what: string, packages: string, command: string, ...args: string[]): string | null {
  const { status } = spawnSync(command, args, { stdio: 'ignore', timeout: 60_000 })
  return status === 0 ? null : `${what} is missing (Debian: apt-get install ${packages}).`
}

/** A version of the npm package `@sparticuz/chromium`, which has the Chromium of that version. */
function oldChromium(version: string): Engine {
  const [major] = version.split('.')
  return {
    name: `Chromium ${major}`,
    version: `HeadlessChrome/${major}.`,
    lacks: () => null,
    async start(userDataDir) {
      const { executablePath, env } = await fetchChromium(version)
      return await launch({ executablePath, env: { ...process.env, ...env }, args: chromiumArgs(), userDataDir })
    },
  }
}

async function fetchChromium(version: string): Promise<Chromium> {
  const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-chromium-'))
  try {
    const found = await unpackChromium(version, async () => {
      await run('npm', ['pack', '--silent', `@sparticuz/chromium@${version}`], folder)
      await run('tar', ['-xzf', `sparticuz-chromium-${version}.tgz`], folder)
      return join(folder, 'package')
    })
    if (found === null) throw new Error('npm has old Chromiums only for Linux on x64.')
    return found
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

/** Starts Chromium or Firefox. */
export async function launch(options: LaunchOptions): Promise<Browser> {
  const { browser, close, kill } = await startBrowser(options)
  const launched: Browser = {
    pid: browser.process()?.pid as number,
    onlog: () => undefined,
    kill,
    version: await browser.version(),
    async tab() {
      const page = await browser.newPage()
      page.on('console', (message) => launched.onlog(message.text()))
      // A call to a crashed page would wait for minutes.
      const crashed = new Promise<never>((_, reject) => page.once('error', reject))
      crashed.catch((error: unknown) => launched.onlog(String(error)))
      let session: CDPSession | undefined
      const setLifecycle = async (state: 'frozen' | 'active'): Promise<void> => {
        session ??= await page.createCDPSession()
        await session.send('Page.setWebLifecycleState', { state })
      }
      return {
        show: () => page.bringToFront(),
        setLifecycle: options.browser === 'firefox' ? undefined : setLifecycle,
        goto: async (url) => void (await page.goto(url)),
        reload: async () => void (await page.reload()),
        back: async () => void (await page.goBack()),
        run: (script) => Promise.race([page.evaluate(script), crashed]),
        close: () => page.close(),
      }
    },
    close,
  }
  return launched
}
