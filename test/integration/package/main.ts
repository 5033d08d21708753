// What a user gets: packs the library, installs the tarball in applications outside the project,
// and runs the README's first example there in two tabs of Chromium at once. `npm run test:package`
// tries the quick set-ups, `-- --all` all of them, `-- NAME…` those whose names hold one of the
// words, `-- commands` the commands of README and guides, and `-- testing` the examples of the
// testing guide. `-- tutorial` follows the tutorial, and `-- clone` runs the developers' commands.
// `-- node-device` follows the guide to Node as a device, and `-- node-soak` looks for leaks in
// `tabkeeper work`.
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { BrowserContext, Page } from '@playwright/test'
import { launchChromium } from '../../browser/chromium.ts'
import { buildPackage } from '../../fixtures/prebuilt.ts'
import { program } from './app.ts'
import { checkBrowserNames } from './browser-names.ts'
import { checkClone, checkCommands } from './commands.ts'
import { checkDeclarations } from './declarations.ts'
import { checkNodeDevice } from './node-device.ts'
import { soakWorker } from './node-soak.ts'
import { checkOtherPlatforms } from './other-platforms.ts'
import { npmInstall, run } from './run.ts'
import { checkServiceWorker } from './service-worker.ts'
import type { Setup } from './setup.ts'
import { install, SETUPS } from './setups.ts'
import { checkTesting } from './testing/check.ts'
import { checkTutorial } from './tutorial.ts'
import { checkWithoutDispose } from './without-dispose.ts'

interface Packed {
  readonly filename: string
  readonly size: number
  readonly unpackedSize: number
  readonly files: readonly { readonly path: string }[]
}

declare global {
  interface Window {
    readonly app: {
      write(path: string, text: string): Promise<void>
      read(path: string): Promise<string>
    }
  }
}

const top = join(dirname(fileURLToPath(import.meta.url)), '../../..')
const bin = (name: string) => join(top, 'node_modules/.bin', name)
const say = (line: string) => console.log(`package: ${line}`)
const kib = (bytes: number) => `${Math.round(bytes / 1024)} KiB`

/** Without the documents: there is one for each decision. */
const MOST_FILES = 142
const NEEDED = ['lib/index.js', 'lib/index.d.ts', 'lib/worker.js', 'lib/node.js', 'lib/cli.js', 'LICENSE', 'README.md']

async function pack(into: string): Promise<string> {
  await buildPackage()
  const args = ['pack', '--json', '--ignore-scripts', '--pack-destination', into]
  const [packed] = JSON.parse(await run('npm', args, top)) as [Packed]
  const paths = packed.files.map(({ path }) => path)
  for (const path of NEEDED) if (!paths.includes(path)) throw new Error(`The package lacks ${path}.`)
  const others = paths.filter((path) => !path.startsWith('docs/')).length
  if (others > MOST_FILES) throw new Error(`The package has ${others} files besides its documents.`)
  say(`${paths.length} files, ${kib(packed.size)} packed, ${kib(packed.unpackedSize)} unpacked`)
  return join(into, packed.filename)
}

/** A keeper has fetched the copy of its worker's script after this many milliseconds. */
const COPIED_AFTER_MS = 3000

/** Playwright's pages cannot freeze, but these events make the keepers restart their workers. */
async function writeAfterFreeze(page: Page): Promise<void> {
  await page.waitForTimeout(COPIED_AFTER_MS)
  for (const type of ['freeze', 'resume']) await page.evaluate((name) => document.dispatchEvent(new Event(name)), type)
  await page.evaluate(() => window.app.write('/resumed', 'after a freeze'))
}

/** One tab writes, the other reads, after both have run the example at the same time. */
async function twoTabs(context: BrowserContext, url: string): Promise<void> {
  const errors: string[] = []
  const failed = (error: { error(): Error }): number => errors.push(String(error.error().stack))
  context.on('weberror', failed)
  const open = async (): Promise<Page> => {
    const page = await context.newPage()
    await page.goto(url)
    await page
      .waitForFunction(() => 'app' in window, undefined, { polling: 50 })
      .catch((error: Error) => {
        throw new Error(`The application did not start: ${[...errors, error.message].join('\n')}`)
      })
    return page
  }
  try {
    const [one, two] = await Promise.all([open(), open()])
    await one.evaluate(() => window.app.write('/greeting', 'from the other tab'))
    const read = await two.evaluate(() => window.app.read('/greeting'))
    if (read !== 'from the other tab') throw new Error(`The second tab read ${JSON.stringify(read)}.`)
    await writeAfterFreeze(two)
    if (errors.length > 0) throw new Error(errors.join('\n'))
  } finally {
    context.off('weberror', failed)
    await Promise.all(context.pages().map((page) => page.close()))
  }
}

/** The page, both copies of the worker, and the code for Node must all carry one hash. */
function checkBuildName(lib: string): void {
  const ids = readdirSync(lib)
    .filter((name) => name.endsWith('.js'))
    .flatMap((name) => /\+(source|[0-9a-f]{8})\\?[`"']/.exec(readFileSync(join(lib, name), 'utf8'))?.[1] ?? [])
  if (ids.length < 4 || new Set(ids).size > 1 || ids[0] === 'source') throw new Error(`The builds are named ${ids}.`)
}

async function check(tarball: string, temporary: string): Promise<void> {
  await run(bin('publint'), ['run', tarball, '--strict'], temporary)
  say('publint has nothing to say')
  await run(bin('attw'), [tarball, '--profile', 'esm-only'], temporary)
  say('types resolve as attw wants them')

  const folder = join(temporary, 'installed')
  mkdirSync(folder)
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ name: 'app', private: true, type: 'module' }))
  await npmInstall([tarball, 'react', '@types/react'], folder)
  const version = await run(join(folder, 'node_modules/.bin/tabkeeper'), ['--version'], folder)
  if (!/^tabkeeper \d/.test(version)) throw new Error(`Its command said ${JSON.stringify(version)}.`)
  say('its command runs')
  await checkWithoutDispose(folder)
  say('recipes and tasks wait in a realm without Symbol.dispose')
  checkBrowserNames(join(folder, 'node_modules/tabkeeper/lib'), readFileSync(join(top, 'README.md'), 'utf8'))
  say('the oldest browsers of the README have what it uses')

  const declarations = join(folder, 'node_modules/tabkeeper/lib/index.d.ts')
  await run(process.execPath, [join(top, 'test/integration/package/undocumented.mjs'), declarations], folder)
  say('an editor shows documentation for every public method')

  await checkDeclarations(folder, bin('tsc'))
  say('its declarations match its code, and a strict program compiles without a `lib` of its own')
  await run(process.execPath, ['scripts/api-report.ts', '--check'], top)
  say('its API is that of the report')
  checkBuildName(join(folder, 'node_modules/tabkeeper/lib'))
  say('page, workers and servers have the same name of the build')
  await checkServiceWorker(folder, bin('esbuild'))
  say('Vite and esbuild build a service worker that needs no import()')
  await checkOtherPlatforms(folder)
  say('where it brings no LevelDB, its servers use the one that the application installs')
}

/** npm builds what it takes from a repository. */
async function checkGit(temporary: string): Promise<void> {
  const folder = join(temporary, 'from-git')
  mkdirSync(folder)
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ name: 'app', private: true, type: 'module' }))
  await npmInstall([`git+file://${top}`], folder)
  if (!existsSync(join(folder, 'node_modules/tabkeeper/lib/index.js'))) throw new Error('From git it came unbuilt.')
  say('installed from a git URL it is built')
}

async function trySetup(setup: Setup, tarball: string, temporary: string): Promise<void> {
  const began = performance.now()
  const folder = join(temporary, setup.name.replace(/\W+/g, '-'))
  const app = await install(setup, folder, tarball, program(top))
  const site = await setup.serve(app)
  const context = await launchChromium(join(folder, 'profile'))
  try {
    await twoTabs(context, site.url)
  } finally {
    await context.close()
    await site.close()
  }
  say(`two tabs agree: ${setup.name} (${Math.round((performance.now() - began) / 1000)} s)`)
}

const words = process.argv.slice(2)
const all = words.includes('--all')
const chosen = SETUPS.filter(({ name, quick }) => {
  if (all || words.length === 0) return all || quick === true
  return words.some((word) => name.toLowerCase().includes(word.toLowerCase()))
})
const temporary = mkdtempSync(join(tmpdir(), 'tabkeeper-package-'))
try {
  const tarball = await pack(temporary)
  if (all || words.length === 0) await check(tarball, temporary)
  if (all) await checkGit(temporary)
  if (all || words.includes('testing')) await checkTesting(tarball, temporary)
  if (all || words.includes('tutorial')) await checkTutorial(tarball, join(temporary, 'tutorial'))
  if (words.includes('node-soak')) {
    await soakWorker(join(temporary, 'node-soak'))
    say("a worker's heaps, descriptors and folders stay level")
  }
  if (all || words.includes('node-device')) {
    await checkNodeDevice(tarball, join(temporary, 'node-device'))
    say('a Node process converts the photos of a phone for a laptop, across kill -9')
  }
  if (all || words.includes('commands')) {
    await checkCommands(tarball, temporary)
    say('the commands of README and guides do what they say')
  }
  if (all || words.includes('clone')) {
    await checkClone(temporary)
    say('the commands for developers work in a clone')
  }
  for (const setup of chosen) {
    try {
      await trySetup(setup, tarball, temporary)
    } catch (error) {
      console.error(`package: FAILED ${setup.name}: ${error instanceof Error ? error.message : error}`)
      process.exitCode = 1
    }
  }
} catch (error) {
  console.error(error instanceof Error ? error.message : error)
  process.exitCode = 1
} finally {
  rmSync(temporary, { recursive: true, force: true, maxRetries: 5 })
}
