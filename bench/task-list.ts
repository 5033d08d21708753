// Lists the oldest 100 of 100,000 tasks in one tab, and measures how long its page is blocked.
import { mkdtempSync, rmSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { launchChromium } from '../test/browser/chromium.ts'
import { serve } from '../test/browser/serve.ts'
import { machine } from './report.ts'

const TASKS = 100_000
const ROUNDS = 3

export async function benchTaskList(): Promise<void> {
  const load = loadavg()
  const profile = mkdtempSync(join(tmpdir(), 'tabkeeper-bench-'))
  const server = await serve()
  const context = await launchChromium(profile)
  try {
    const page = await context.newPage()
    await page.goto(`${server.origin}/bench/pages/tasks.html`)
    await page.waitForFunction(() => 'listBench' in window)
    await page.evaluate((count) => window.listBench.fill(count), TASKS)
    console.log(machine(load, [`Chromium ${context.browser()?.version()}`]))
    for (let round = 0; round < ROUNDS; round++) console.table(await page.evaluate(() => window.listBench.run()))
  } finally {
    await context.close()
    await server.close()
    rmSync(profile, { recursive: true, force: true, maxRetries: 5 })
  }
}
