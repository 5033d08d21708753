// Measures what small applications download. They use the built package in lib/, and run in
// Chromium until they are idle.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { gzipSync } from 'node:zlib'
import type { BrowserContext } from '@playwright/test'
import { build } from 'vite'
import { launchChromium } from '../test/browser/chromium.ts'
import { serveFolder } from '../test/integration/package/static-server.ts'

export interface Application {
  /** The option of `Keeper.open`. */
  readonly preload?: readonly string[]
  /** Statements that use `keeper`. */
  readonly code: string
  /** If true, the page imports lib/min/ through an import map. Otherwise Vite builds it. */
  readonly unbundled?: boolean
}

/** The gzipped bytes of each script that a page or its workers have requested, by its name. */
export type Downloads = ReadonlyMap<string, number>

/** A page is idle after this many milliseconds without a request. It prefetches within a second. */
const QUIET_MS = 2500
const IMPORT_MAP = JSON.stringify({ imports: { tabkeeper: './node_modules/tabkeeper/lib/min/index.js' } })

/** Writes and builds the application, and returns the folder to serve. */
async function install(top: string, root: string, { preload, code, unbundled }: Application): Promise<string> {
  mkdirSync(join(root, 'node_modules'), { recursive: true })
  symlinkSync(top, join(root, 'node_modules/tabkeeper'))
  const map = unbundled ? `<script type="importmap">${IMPORT_MAP}</script>` : ''
  writeFileSync(join(root, 'index.html'), `<!doctype html>${map}<script type="module" src="./main.js"></script>`)
  const open = `const keeper = await Keeper.open(${JSON.stringify({ ensemble: 'app', preload })})`
  writeFileSync(join(root, 'main.js'), `import { Keeper } from 'tabkeeper'\n${open}\n${code}\nwindow.done = true`)
  if (unbundled) return root
  await build({ root, configFile: false, logLevel: 'error', build: { target: 'es2022' } })
  return join(root, 'dist')
}

async function visit(browser: BrowserContext, folder: string): Promise<Downloads> {
  const site = await serveFolder(folder)
  try {
    const page = await browser.newPage()
    page.on('pageerror', console.error)
    await page.goto(site.url)
    await page.waitForFunction('window.done', undefined, { polling: 50 })
    for (let seen = 0; seen < site.served.size;) {
      seen = site.served.size
      await page.waitForTimeout(QUIET_MS)
    }
    const scripts = [...site.served].filter((path) => path.endsWith('.js'))
    const sizeOf = (path: string): number => gzipSync(readFileSync(join(folder, path)), { level: 9 }).length
    return new Map(scripts.map((path) => [basename(path, '.js'), sizeOf(path)]))
  } finally {
    await site.close()
  }
}

/** Runs each application on an origin of its own. `top` is the package's folder. */
export async function downloadsOf(top: string, applications: readonly Application[]): Promise<Downloads[]> {
  const temporary = mkdtempSync(join(tmpdir(), 'tabkeeper-weigh-'))
  const browser = await launchChromium(join(temporary, 'profile'))
  try {
    const folders: string[] = []
    for (const [i, one] of applications.entries()) folders.push(await install(top, join(temporary, `${i}`), one))
    return await Promise.all(folders.map((folder) => visit(browser, folder)))
  } finally {
    await browser.close()
    rmSync(temporary, { recursive: true, force: true, maxRetries: 5 })
  }
}
