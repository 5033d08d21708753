// Measures reports, deletions and lists in one tab with a short and with a long queue, and the CPU
// time of the browser while the page shows that queue and nothing changes.
import { mkdtempSync, rmSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { launchChromium } from '../test/browser/chromium.ts'
import { cpuOfBrowser } from '../test/browser/process-cost.ts'
import { serve } from '../test/browser/serve.ts'
import { machine, median } from './report.ts'

const SIZES = [1000, 100_000]
/** How long the page may settle, and how long each sample of its CPU time is, in milliseconds. */
const SETTLE_MS = 6000
const SAMPLE_MS = 2000
const SAMPLES = 7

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

async function measure(origin: string, size: number): Promise<Record<string, number>> {
  const profile = mkdtempSync(join(tmpdir(), 'tabkeeper-bench-'))
  const load = loadavg()
  const context = await launchChromium(profile)
  try {
    if (size === SIZES[0]) console.log(machine(load, [`Chromium ${context.browser()?.version()}`]))
    const page = await context.newPage()
    await page.goto(`${origin}/bench/pages/tasks.html`)
    await page.waitForFunction(() => 'listBench' in window)
    await page.evaluate((count) => window.listBench.fill(count), size)
    const bare = await idleCpu(profile)
    const lists = await page.evaluate(() => window.listBench.list())
    await page.evaluate(() => window.listBench.show())
    const idle = await idleCpu(profile)
    const calls = await page.evaluate(() => window.listBench.call())
    return { 'idle without hooks, CPU ms/s': bare, 'idle with hooks, CPU ms/s': idle, ...calls, ...lists }
  } finally {
    await context.close()
    rmSync(profile, { recursive: true, force: true, maxRetries: 5 })
  }
}

export async function benchTaskList(): Promise<void> {
  const server = await serve()
  try {
    const table: Record<string, Record<string, number>> = {}
    for (const size of SIZES)
      for (const [name, value] of Object.entries(await measure(server.origin, size)))
        table[name] = { ...table[name], [`${size.toLocaleString('en-US')} tasks`]: Number(value.toFixed(2)) }
    console.table(table)
  } finally {
    await server.close()
  }
}
