import { mkdtempSync, rmSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import type { BrowserContext, Page } from '@playwright/test'
import type { Keeper } from '../src/index.ts'
import { launchChromium } from '../test/browser/chromium.ts'
import { serve } from '../test/browser/serve.ts'
import { benchPageCosts } from './open-costs.ts'
import { machine, median } from './report.ts'

const ROUNDS = 5
const CASES = ['first visit', 'with two other tabs', 'after a reload', 'alone again'] as const
type Case = (typeof CASES)[number]

type Loaded = Window & { readonly tabkeeper: { readonly Keeper: typeof Keeper }; benched?: Keeper }

async function load(context: BrowserContext, url: string): Promise<Page> {
  const page = await context.newPage()
  await page.goto(url)
  await page.waitForFunction(() => 'tabkeeper' in window, undefined, { polling: 50 })
  return page
}

/** The time that `Keeper.open` takes, in milliseconds. */
const open = (page: Page, ensemble: string): Promise<number> =>
  page.evaluate(async (name) => {
    const here = window as unknown as Loaded
    const began = performance.now()
    here.benched = await here.tabkeeper.Keeper.open({ ensemble: name })
    return performance.now() - began
  }, ensemble)

/**
 * Writes something, so that the ensemble is in use. Then waits until it has `voters` voters, and a
 * moment more.
 */
async function settle(page: Page, voters: number): Promise<void> {
  await page.evaluate(async (count) => {
    const keeper = (window as unknown as Loaded).benched as Keeper
    await keeper.create('/bench', null).catch(() => undefined)
    for (const deadline = performance.now() + 30_000; performance.now() < deadline;) {
      if ((await keeper.inspect()).voters.length === count) return
      await new Promise((resolve) => setTimeout(resolve, 100))
    }
    throw new Error(`There were not ${count} voters within 30 s.`)
  }, voters)
  await new Promise((resolve) => setTimeout(resolve, 500))
}

async function round(context: BrowserContext, url: string, ensemble: string): Promise<Record<Case, number>> {
  const [one, two, three] = [await load(context, url), await load(context, url), await load(context, url)]
  const first = await open(one, ensemble)
  await settle(one, 1)
  await open(two, ensemble)
  await settle(two, 1)
  const third = await open(three, ensemble)
  await settle(three, 3)
  await three.reload()
  await three.waitForFunction(() => 'tabkeeper' in window, undefined, { polling: 50 })
  const reloaded = await open(three, ensemble)
  await settle(three, 3)
  for (const page of [one, two, three]) await page.close()
  const last = await load(context, url)
  const alone = await open(last, ensemble)
  await last.close()
  return {
    'first visit': first,
    'with two other tabs': third,
    'after a reload': reloaded,
    'alone again': alone,
  }
}

/**
 * Measures `Keeper.open` in built pages of one headless Chromium. Each round has an ensemble of its
 * own.
 */
async function benchOpenCall(): Promise<void> {
  const profile = mkdtempSync(join(tmpdir(), 'tabkeeper-bench-'))
  const server = await serve()
  const before = loadavg()
  const context = await launchChromium(profile)
  try {
    const url = `${server.origin}/test/browser/pages/blank.html`
    const rounds: Record<Case, number>[] = []
    for (let i = 0; i < ROUNDS; i++) rounds.push(await round(context, url, `bench ${i}`))
    console.log(machine(before, [`Chromium ${context.browser()?.version() ?? ''}`]))
    console.log('| `Keeper.open` | median, ms | all, ms |\n| --- | --- | --- |')
    for (const one of CASES) {
      const all = rounds.map((times) => Math.round(times[one]))
      console.log(`| ${one} | ${median(all)} | ${all.join(', ')} |`)
    }
  } finally {
    await context.close()
    await server.close()
    rmSync(profile, { recursive: true, force: true, maxRetries: 5 })
  }
}

/** `npm run bench -- open` runs everything. Further words choose parts of open-costs.ts. */
export async function benchOpen(): Promise<void> {
  const parts = process.argv.slice(3)
  if (parts.length === 0) await benchOpenCall()
  await benchPageCosts(parts)
}
