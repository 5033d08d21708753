import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { BrowserContext, Page } from '@playwright/test'
import { SignalServer } from '../src/node/signal/server.ts'
import { launchChromium } from '../test/browser/chromium.ts'
import { cpuOfBrowser } from '../test/browser/process-cost.ts'
import { serveFolder } from '../test/integration/package/static-server.ts'
import { KEEPER_BUILDS, type KeeperBuild, libraries } from './builds.ts'
import { HANDLERS, type Kind, measure, offer, type Round } from './map-page.ts'
import { machine, median } from './report.ts'
import { chooseFiles, INDEXERS, indexFiles, readResults, statFiles } from './reuse-page.ts'
import { SETTLED_AFTER } from './workload.ts'

const ITEMS = 100_000
const ROUNDS = 9
const KINDS: readonly Kind[] = ['read', 'copy', 'negate']
const WARM_UP = 40

const PAGE = `<!doctype html><link rel="icon" href="data:,">
<script type="module">window.tabkeeper = await import('./index.js')</script>`

const HAS_BASELINE = KEEPER_BUILDS.includes('baseline')

/** New browsers with one build of the library. */
class Stage implements AsyncDisposable {
  /** The source of a Web Worker with the handlers. */
  readonly source: string
  readonly #url: string
  readonly #folder = mkdtempSync(join(tmpdir(), 'tabkeeper-bench-'))
  readonly #browsers: BrowserContext[] = []

  constructor(site: string, build: KeeperBuild = 'today') {
    this.#url = `${site}${build}/index.html`
    this.source = `import { serveTasks } from '${site}${build}/index.js'; serveTasks(${HANDLERS})`
  }

  async page(browser = 0): Promise<Page> {
    this.#browsers[browser] ??= await launchChromium(join(this.#folder, String(browser)))
    const page = await this.#browsers[browser].newPage()
    await page.goto(this.#url)
    await page.waitForFunction(() => 'tabkeeper' in window)
    return page
  }

  async member(browser = 0, options = {}): Promise<Page> {
    const page = await this.page(browser)
    await page.evaluate(async (more) => {
      window.keeper = await window.tabkeeper.Keeper.open({ ensemble: 'map', ...more })
    }, options)
    return page
  }

  /** Returns the CPU time that all processes of the first browser have used, in milliseconds. */
  cpu(): number {
    const cpu = cpuOfBrowser(join(this.#folder, '0'))
    if (cpu === null) throw new Error('The CPU time of a browser can only be read on Linux.')
    return cpu
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const browser of this.#browsers) await browser.close()
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 5 })
  }
}

/** Resolves with the milliseconds from `map` until all results are there. */
async function mapNumbers(count: number): Promise<number> {
  const began = performance.now()
  const job = await window.keeper.queue('q').map(
    'double',
    Array.from({ length: count }, (_, at) => at),
  )
  const results = await job.result()
  const took = performance.now() - began
  if (results.length !== count || results.some((result, at) => result !== 2 * at))
    throw new Error('The results are wrong.')
  await job.delete()
  return took
}

/** Opens three tabs with a worker each, and returns the last one. */
async function threeWorkers(stage: Stage): Promise<Page> {
  const pages = [await stage.member(), await stage.member(), await stage.member()] as const
  for (const page of pages) {
    await page.evaluate(
      async () => void (await window.keeper.queue('q').worker({ double: (n: number) => 2 * n }, { slots: 4 })),
    )
  }
  return pages[2]
}

const comparedWithBaseline = (today: readonly number[], baseline: readonly number[]): string =>
  HAS_BASELINE ? `; ${(median(today) / median(baseline)).toFixed(2)} times as long as the baseline` : ''

/** The two builds take turns, so that a change of the machine's speed affects both. */
async function items(site: string): Promise<void> {
  await using ofToday = new Stage(site)
  await using ofBaseline = new Stage(site, 'baseline')
  const pages = { today: await threeWorkers(ofToday), baseline: HAS_BASELINE ? await threeWorkers(ofBaseline) : null }
  await sleep(SETTLED_AFTER)
  const today: number[] = []
  const baseline: number[] = []
  while (today.length < ROUNDS) {
    today.push(await pages.today.evaluate(mapNumbers, ITEMS))
    if (pages.baseline) baseline.push(await pages.baseline.evaluate(mapNumbers, ITEMS))
  }
  const seconds = today.map((ms) => (ms / 1000).toFixed(1)).join(', ')
  console.log(
    `${ITEMS} trivial items in three tabs (target: 5 s): ${seconds} s${comparedWithBaseline(today, baseline)}`,
  )
}

async function timeInNewBrowser(site: string, round: Round, build?: KeeperBuild): Promise<number> {
  await using stage = new Stage(site, build)
  const page = round.byHand === undefined ? await stage.member() : await stage.page()
  if (round.byHand === undefined) await page.evaluate(offer, { source: stage.source })
  await page.evaluate(measure, { ...round, count: WARM_UP })
  return await page.evaluate(measure, round)
}

async function files(site: string, counts = [2000, 10_000]): Promise<void> {
  for (const count of counts) {
    for (const kind of KINDS) {
      const byHand = await timeInNewBrowser(site, { kind, count, byHand: HANDLERS })
      const map = await timeInNewBrowser(site, { kind, count })
      const baseline = HAS_BASELINE ? [await timeInNewBrowser(site, { kind, count }, 'baseline')] : []
      console.log(
        `${kind}, ${count} items: ${map.toFixed(2)} ms each; by hand ${byHand.toFixed(2)}; ${(map / byHand).toFixed(2)} times (target: 1.5)${comparedWithBaseline([map], baseline)}`,
      )
    }
  }
}

/** One browser adds and works. A second one works too, as a member or as a guest. */
async function devices(site: string, [count = 2000]: readonly number[] = []): Promise<void> {
  for (const second of ['member', 'guest'] as const) {
    for (const build of KEEPER_BUILDS) {
      const signal = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, founding: { youth: 0 } })
      await using _ = { [Symbol.asyncDispose]: () => signal.close() }
      await using stage = new Stage(site, build)
      const { source } = stage
      const options = { signaling: [`ws://127.0.0.1:${signal.address.port}/`], secret: crypto.randomUUID() }
      const page = await stage.member(0, options)
      await page.evaluate(offer, { source })
      if (second === 'member') await (await stage.member(1, options)).evaluate(offer, { source })
      else {
        const link = await page.evaluate(async (tasks) => {
          await window.keeper.queue('q').serveGuests({ check: () => true })
          return window.keeper.invitation({ role: 'worker', queue: 'q', tasks })
        }, KINDS)
        await (await stage.page(1)).evaluate(offer, { source, link })
      }
      const copy = (items: number): Promise<number> => page.evaluate(measure, { kind: 'copy' as const, count: items })
      const outcome = await copy(WARM_UP)
        .then(() => copy(count))
        .then((took) => `${took.toFixed(2)} ms each`, String)
      console.log(`copy, ${count} items, second browser as a ${second}, ${build} build: ${outcome}`)
    }
  }
}

/** Indexes a folder of texts, edits ten of them, and indexes it again with `reuse`. */
async function reuse(site: string, [count = 3000]: readonly number[] = []): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-bench-'))
  using _ = { [Symbol.dispose]: () => rmSync(folder, { recursive: true }) }
  const save = (n: number): void => {
    const words = Array.from({ length: 2000 }, () => Math.floor(36 ** (2 + 2 * Math.random() ** 4)).toString(36))
    writeFileSync(join(folder, `${n}.txt`), `${words.join(' ')} `.repeat(2).slice(0, 10_000))
  }
  for (let n = 0; n < count; n++) save(n)
  for (const name of ['count', 'terms', 'compress']) {
    await using stage = new Stage(site)
    const page = await stage.member()
    await page.evaluate(offer, {
      source: `import { serveTasks } from '${site}today/index.js'; serveTasks(${INDEXERS})`,
    })
    await page.evaluate(() => document.body.insertAdjacentHTML('beforeend', '<input type="file" webkitdirectory>'))
    const pass = async (): Promise<Record<'stat' | 'done' | 'read', number>> => {
      await page.setInputFiles('input', folder)
      await page.evaluate(chooseFiles)
      await sleep(1000)
      const before = stage.cpu()
      await page.evaluate(statFiles)
      const stat = stage.cpu() - before
      await page.evaluate(indexFiles, name)
      const done = stage.cpu() - before
      await page.evaluate(readResults)
      return { stat, done, read: stage.cpu() - before }
    }
    const first = await pass()
    for (let n = 0; n < 10; n++) save(Math.floor(((n + 0.5) * count) / 10))
    const second = await pass()
    const shown = (until: 'done' | 'read'): string =>
      `${second[until]} ms of ${first[until]}, ${(second[until] / first[until]).toFixed(2)} times`
    const withoutStat = ((second.done - second.stat) / (first.done - first.stat)).toFixed(2)
    console.log(
      `${name}, CPU time for ${count} files with ten edits (target: 0.1 times): ${shown('done')}; ${second.stat} ms of that read the files' sizes and dates, and the rest is ${withoutStat} times; with reading all results ${shown('read')}`,
    )
  }
}

/**
 * Measures `queue.map`: trivial `items` in three tabs, small `files` in one, those on two `devices`,
 * and a second pass with `reuse`. One of these words chooses a part, and numbers after it set the
 * counts of items.
 */
export async function benchMap(): Promise<void> {
  const [chosen, ...counts] = process.argv.slice(3)
  const load = loadavg()
  const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-bench-'))
  for (const [build, lib] of Object.entries(await libraries())) {
    cpSync(lib, join(folder, build), { recursive: true })
    writeFileSync(join(folder, build, 'index.html'), PAGE)
  }
  const server = await serveFolder(folder)
  try {
    for (const [name, part] of Object.entries({ items, files, devices, reuse })) {
      if ((chosen ?? name) === name) await part(server.url, counts.length > 0 ? counts.map(Number) : undefined)
    }
    console.log(machine(load, []))
  } finally {
    await server.close()
    rmSync(folder, { recursive: true })
  }
}
