// Measures reports, deletions and lists in one tab with a short and with a long queue, and the CPU
// time of the browser while the page shows that queue and nothing changes. Does the same for a
// short and a long list of jobs.
import { mkdtempSync, rmSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Page } from '@playwright/test'
import { launchChromium } from '../test/browser/chromium.ts'
import { cpuOfBrowser } from '../test/browser/process-cost.ts'
import { serve } from '../test/browser/serve.ts'
import { machine, median } from './report.ts'

type Figures = Record<string, number>

const SIZES = { tasks: [1000, 100_000], jobs: [100, 1000] }
/** How long the page may settle, and how long each sample of its CPU time is, in milliseconds. */
const SETTLE_MS = 6000
const SAMPLE_MS = 2000
const SAMPLES = 7
const JOB_LISTS = 3

/**
 * Resolves with the CPU milliseconds that the whole browser uses in each second. It takes the
 * median, because earlier work may still cause a garbage collection or a snapshot.
 */
async function idleCpu(profile: string): Promise<number> {
  const cpu = (): number => cpuOfBrowser(profile) ?? Number.NaN
  const samples: number[] = []
  await sleep(SETTLE_MS)
  while (samples.length < SAMPLES) {
    const before = cpu()
    await sleep(SAMPLE_MS)
    samples.push((cpu() - before) / (SAMPLE_MS / 1000))
  }
  return median(samples)
}

async function measureTasks(page: Page, profile: string, size: number): Promise<Figures> {
  await page.evaluate((count) => window.listBench.fill(count), size)
  const bare = await idleCpu(profile)
  const lists = await page.evaluate(() => window.listBench.list())
  await page.evaluate(() => window.listBench.show())
  const idle = await idleCpu(profile)
  const calls = await page.evaluate(() => window.listBench.call())
  return { 'idle without hooks, CPU ms/s': bare, 'idle with hooks, CPU ms/s': idle, ...calls, ...lists }
}

async function measureJobs(page: Page, profile: string, size: number): Promise<Figures> {
  await page.evaluate((count) => window.listBench.fillJobs(count), size)
  const figures: Figures = { 'idle without useJobs, CPU ms/s': await idleCpu(profile) }
  for (const way of ['progress', 'watchJobs'] as const) {
    const times: number[] = []
    const costs: number[] = []
    while (times.length < JOB_LISTS) {
      // The page drops its indexes meanwhile, so each list starts without them.
      await sleep(SETTLE_MS)
      const before = cpuOfBrowser(profile) ?? Number.NaN
      times.push(await page.evaluate(({ way, size }) => window.listBench.listJobs(way, size), { way, size }))
      costs.push((cpuOfBrowser(profile) ?? Number.NaN) - before)
    }
    figures[`list by ${way}(), ms`] = median(times)
    figures[`list by ${way}(), CPU ms`] = median(costs)
  }
  await page.evaluate(() => window.listBench.showJobs())
  return { ...figures, 'idle with useJobs, CPU ms/s': await idleCpu(profile) }
}

async function measure(origin: string, kind: keyof typeof SIZES, size: number): Promise<Figures> {
  const profile = mkdtempSync(join(tmpdir(), 'tabkeeper-bench-'))
  const load = loadavg()
  const context = await launchChromium(profile)
  try {
    if (size === SIZES[kind][0]) console.log(machine(load, [`Chromium ${context.browser()?.version()}`]))
    const page = await context.newPage()
    await page.goto(`${origin}/bench/pages/tasks.html`)
    await page.waitForFunction(() => 'listBench' in window)
    return await (kind === 'tasks' ? measureTasks : measureJobs)(page, profile, size)
  } finally {
    await context.close()
    rmSync(profile, { recursive: true, force: true, maxRetries: 5 })
  }
}

/** The argument `tasks` or `jobs` selects one of the two tables. */
export async function benchTaskList(): Promise<void> {
  const args = process.argv.slice(3)
  const kinds = (['tasks', 'jobs'] as const).filter((kind) => args.length === 0 || args.includes(kind))
  if (kinds.length === 0) throw new Error('The argument of task-list is tasks or jobs.')
  const server = await serve()
  try {
    for (const kind of kinds) {
      const table: Record<string, Figures> = {}
      for (const size of SIZES[kind])
        for (const [name, value] of Object.entries(await measure(server.origin, kind, size)))
          table[name] = { ...table[name], [`${size.toLocaleString('en-US')} ${kind}`]: Number(value.toFixed(2)) }
      console.table(table)
    }
  } finally {
    await server.close()
  }
}
