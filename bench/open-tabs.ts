// The browser and the builds that `bench -- open` compares. A headless shell hides no tab, so the
// pages override their visibility, and the browser does not throttle them.
import { mkdtempSync, rmSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Page } from 'puppeteer-core'
import { startBrowser } from '../test/browser/browser-processes.ts'
import { chromiumArgs, findChromium } from '../test/browser/chromium.ts'
import { cpuOfBrowser } from '../test/browser/process-cost.ts'
import { libraries } from './builds.ts'

const BUILDS = ['today', 'baseline', 'Web Locks'] as const
export type Build = (typeof BUILDS)[number]

/** Each build has an origin of its own, and so its own storage. */
const hostOf = (build: Build): string => `build-${BUILDS.indexOf(build)}.localhost`

/** `start` opens a keeper, and takes a lock. With a name after `#`, the page starts by itself. */
const pageText = (build: Build): string => `<!doctype html><link rel="icon" href="data:,"><script>
const address = ${JSON.stringify(build === 'Web Locks' ? null : `/${build}/index.js`)}
window.notices = []
Object.defineProperty(document, 'hidden', { get: () => 'hidden' in sessionStorage })
Object.defineProperty(document, 'visibilityState', { get: () => (document.hidden ? 'hidden' : 'visible') })
if ('phone' in localStorage) Object.defineProperty(navigator, 'userAgent', { value: 'Android' })
window.hide = () => {
  sessionStorage.hidden = true
  document.dispatchEvent(new Event('visibilitychange'))
}
window.start = async (ensemble, lock) => {
  if (address === null) return navigator.locks.request(lock, () => {})
  const { Keeper } = await import(address)
  window.keeper = await Keeper.open({ ensemble, onNotice: ({ message }) => notices.push(message) })
  await keeper.locks.request(lock, () => {})
}
if (location.hash) window.started = start(location.hash.slice(1), 'first').then(() => performance.now())
</script>`

export interface Tabs {
  readonly version: string
  /** Loads a new visible tab. With `ensemble`, it also waits for the tab's first lock. */
  open(build: Build, ensemble?: string): Promise<Page>
  /** Runs `work`, and resolves with the whole browser's CPU time for it, in milliseconds. */
  cpuOf(work: () => Promise<unknown>): Promise<number>
  stop(): Promise<void>
}

export async function startTabs(): Promise<Tabs> {
  const folders: Readonly<Record<string, string>> = await libraries()
  const server = createServer(async (request, response) => {
    const { pathname, searchParams } = new URL(request.url ?? '/', 'http://here')
    const build = searchParams.get('build') as Build | null
    if (build !== null) return void response.writeHead(200, { 'content-type': 'text/html' }).end(pageText(build))
    const [, name = '', ...path] = pathname.split('/')
    const folder = folders[name]
    const script = folder === undefined ? null : await readFile(join(folder, ...path)).catch(() => null)
    const headers = { 'content-type': 'text/javascript', 'cache-control': 'max-age=86400, immutable' }
    response.writeHead(script === null ? 404 : 200, headers).end(script)
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as AddressInfo
  const profile = mkdtempSync(join(tmpdir(), 'tabkeeper-bench-'))
  const { executablePath, env } = await findChromium()
  const { browser, close } = await startBrowser({
    executablePath,
    env: { ...process.env, ...env },
    userDataDir: profile,
    args: chromiumArgs('SpareRendererForSitePerProcess'),
    // Reporting each request to this process would cost more than the request.
    networkEnabled: false,
  })
  const cpu = (): number => cpuOfBrowser(profile) ?? Number.NaN
  return {
    version: await browser.version(),
    async open(build, ensemble = '') {
      const page = await browser.newPage()
      await page.goto(`http://${hostOf(build)}:${port}/?build=${build}#${ensemble}`)
      await page.evaluate('window.started')
      return page
    },
    async cpuOf(work) {
      const before = cpu()
      await work()
      return cpu() - before
    },
    async stop() {
      await close()
      server.closeAllConnections()
      server.close()
      rmSync(profile, { recursive: true, force: true, maxRetries: 5 })
    },
  }
}
