import { execFileSync, spawnSync } from 'node:child_process'
import {
  accessSync,
  constants,
  createReadStream,
  createWriteStream,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { createRequire } from 'node:module'
import { basename, delimiter, dirname, join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { fileURLToPath } from 'node:url'
import { brotliDecompressSync, createBrotliDecompress } from 'node:zlib'
import { type BrowserContext, chromium } from '@playwright/test'
import { browserPaths } from './installed-browsers.ts'
import { launchWithRetry } from './launch.ts'

/** A Chromium that can be started here, and what its process needs in its environment. */
export interface Chromium {
  readonly executablePath: string
  readonly env: Readonly<Record<string, string>>
  readonly source: 'path' | 'system' | 'npm' | 'playwright'
}

const top = join(dirname(fileURLToPath(import.meta.url)), '../..')
/** Where unpacked browsers stay. */
const CACHE = join(top, 'node_modules/.cache/tabkeeper')
/** Libraries and fonts in the npm package. Its old versions have both in `aws`. */
const ARCHIVES = ['al2023.tar.br', 'fonts.tar.br', 'aws.tar.br']

export const NO_CHROMIUM =
  'No browser was found: install Chrome, Chromium or Edge, set CHROMIUM_PATH to one, or run npx playwright install chromium.'

/**
 * Returns the first browser that exists: CHROMIUM_PATH, an installed Chrome, Chromium or Edge, the
 * one in the npm package `@sparticuz/chromium` (x64 Linux), or Playwright's own.
 * `TABKEEPER_CHROMIUM=npm` (or `system`, `playwright`) chooses one kind.
 */
export async function chromiumIfAny(): Promise<Chromium | null> {
  const wanted = process.env['TABKEEPER_CHROMIUM']
  const path = process.env['CHROMIUM_PATH']
  if (path && wanted === undefined) {
    if (!existsSync(path)) throw new Error(`CHROMIUM_PATH names ${path}, where there is no file.`)
    return { executablePath: path, env: {}, source: 'path' }
  }
  return (
    (wanted === undefined || wanted === 'system' ? systemChromium() : null) ??
    (wanted === undefined || wanted === 'npm' ? await npmChromium() : null) ??
    (wanted === undefined || wanted === 'playwright' ? playwrightChromium() : null)
  )
}

/** The same, but throws an Error that names what to install if there is none. */
export async function findChromium(): Promise<Chromium> {
  const found = await chromiumIfAny()
  if (found === null) throw new Error(NO_CHROMIUM)
  return found
}

/**
 * The same without headless shells, such as the one from npm, which hide no page and keep none for
 * the back button. Throws an Error whose message is one sentence that names what to install.
 */
export async function findWholeChromium(): Promise<Chromium> {
  const found = await findChromium()
  if (found.source === 'npm' || /headless[-_]shell/.test(basename(found.executablePath))) {
    throw new Error(
      `A whole Chromium or Chrome is needed, and ${found.executablePath} is a headless shell: install the package chromium, or set CHROMIUM_PATH to a browser.`,
    )
  }
  return found
}

/**
 * The arguments of every launch. `without` has more features to turn off. Host candidates keep
 * their addresses, so that no test waits for multicast DNS.
 */
export function chromiumArgs(...without: readonly string[]): string[] {
  const root = process.getuid?.() === 0
  return [
    ...(root ? ['--no-sandbox'] : []),
    '--disable-quic',
    '--disable-background-networking',
    '--disable-component-update',
    '--disable-default-apps',
    '--disable-sync',
    '--disable-gpu',
    '--disable-dev-shm-usage',
    `--disable-features=${['WebRtcHideLocalIpsWithMdns', ...without].join(',')}`,
  ]
}

/** Starts the Chromium that `findChromium` gives, headless, over a profile in a directory. */
export async function launchChromium(profile: string, found?: Chromium, baseURL?: string): Promise<BrowserContext> {
  const { executablePath, env } = found ?? (await findChromium())
  return await launchWithRetry(() =>
    chromium.launchPersistentContext(profile, {
      executablePath,
      env: { ...process.env, ...env },
      args: chromiumArgs(),
      headless: true,
      ...(baseURL === undefined ? {} : { baseURL }),
    }),
  )
}

function systemChromium(): Chromium | null {
  const file = browserPaths(process.platform, process.env).find((one) => isExecutable(one) && isBrowser(one))
  return file === undefined ? null : { executablePath: file, env: {}, source: 'system' }
}

/** Some distributions install a launcher script that only asks to install the browser. */
function isBrowser(file: string): boolean {
  // On Windows, `--version` opens a window instead of printing the version.
  if (process.platform === 'win32') return true
  return spawnSync(file, ['--version'], { timeout: 20_000, stdio: 'ignore' }).status === 0
}

function playwrightChromium(): Chromium | null {
  const file = chromium.executablePath()
  return file && isExecutable(file) ? { executablePath: file, env: {}, source: 'playwright' } : null
}

async function npmChromium(): Promise<Chromium | null> {
  let folder: string
  try {
    folder = join(dirname(createRequire(import.meta.url).resolve('@sparticuz/chromium')), '..')
  } catch {
    return null
  }
  const { version } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as { version: string }
  return await unpackChromium(version, () => folder)
}

/**
 * The browser in some version of the npm package `@sparticuz/chromium`. Null if it cannot run on
 * this platform. Each version is unpacked once: only then `find` is called, for the folder of the
 * package. The browser's directory appears as a whole or not at all, so a run that was killed
 * leaves nothing half done.
 */
export async function unpackChromium(version: string, find: () => string | Promise<string>): Promise<Chromium | null> {
  if (process.platform !== 'linux' || process.arch !== 'x64') return null
  const home = join(CACHE, `chromium-${version}`)
  if (!existsSync(home)) {
    mkdirSync(CACHE, { recursive: true })
    const fresh = mkdtempSync(`${home}-`)
    try {
      const folder = await find()
      await pipeline(
        createReadStream(join(folder, 'bin/chromium.br')),
        createBrotliDecompress(),
        createWriteStream(join(fresh, 'chromium'), { mode: 0o755 }),
      )
      for (const archive of ARCHIVES.map((name) => join(folder, 'bin', name)))
        if (existsSync(archive)) unpack(archive, fresh)
      writeFileSync(join(fresh, 'fonts.conf'), fontsConf(home))
      if (!existsSync(home)) renameSync(fresh, home)
    } finally {
      rmSync(fresh, { recursive: true, force: true })
    }
  }
  const executablePath = join(home, 'chromium')
  const env: Record<string, string> = {}
  if (lacksLibraries(executablePath)) {
    env['LD_LIBRARY_PATH'] = [join(home, 'lib'), process.env['LD_LIBRARY_PATH']].filter(Boolean).join(delimiter)
  }
  if (!existsSync('/etc/fonts/fonts.conf')) env['FONTCONFIG_PATH'] = home
  return { executablePath, env, source: 'npm' }
}

function unpack(archive: string, into: string): void {
  execFileSync('tar', ['-x', '-C', into], { input: brotliDecompressSync(readFileSync(archive)), maxBuffer: 1 << 20 })
}

/** The package's own environment names directories of the cloud for which it was made. */
const fontsConf = (home: string): string =>
  `<?xml version="1.0"?>\n<fontconfig><dir>${home}/fonts</dir><dir>${home}/.fonts</dir><cachedir>${home}/fonts-cache</cachedir></fontconfig>\n`

function lacksLibraries(file: string): boolean {
  const { status, stdout } = spawnSync('ldd', [file], { encoding: 'utf8' })
  return status !== 0 || stdout.includes('not found')
}

function isExecutable(file: string): boolean {
  try {
    accessSync(file, constants.X_OK)
    return true
  } catch {
    return false
  }
}
