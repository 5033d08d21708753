import { mkdtempSync, rmSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Page } from '@playwright/test'
import { launchChromium } from '../test/browser/chromium.ts'
import { serve } from '../test/browser/serve.ts'
import { withPeakMemory } from './browser-memory.ts'
import { machine } from './report.ts'
import { SETTLED_AFTER } from './workload.ts'

const ITEMS = 100_000
const ROUNDS = 3
const FILE_COUNTS = [1000, 3000, 10_000]

async function offer(): Promise<void> {
  window.keeper = await window.tabkeeper.Keeper.open({ ensemble: 'map' })
  await window.keeper.queue('q').worker({ double: (n: number) => 2 * n, size: (file: Blob) => file.size }, { slots: 4 })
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

async function mapFiles(count: number): Promise<{ readonly took: number }> {
  function* files(): Generator<Blob> {
    for (let at = 0; at < count; at++) yield new Blob([crypto.getRandomValues(new Uint8Array(10_000))])
  }
  const began = performance.now()
  const results = await (await window.keeper.queue('q').map('size', files())).result({ timeout: 60 * count })
  if (results.length !== count || results.some((size) => size !== 10_000)) throw new Error('The results are wrong.')
  return { took: performance.now() - began }
}

/**
 * Measures `queue.map`: trivial items in three tabs, and small files in one. `items` or `files`
 * chooses one.
 */
export async function benchMap(): Promise<void> {
  const part = process.argv[3]
  const load = loadavg()
  const server = await serve()
  const withTabs = async (count: number, use: (page: Page, profile: string) => Promise<void>): Promise<void> => {
    const profile = mkdtempSync(join(tmpdir(), 'tabkeeper-bench-'))
    const browser = await launchChromium(profile)
    try {
      // tsx inserts calls of this function into code that is sent to a page.
      await browser.addInitScript('globalThis.__name = (one) => one')
      const pages: Page[] = []
      while (pages.length < count) {
        const page = await browser.newPage()
        await page.goto(`${server.origin}/test/browser/pages/blank.html`)
        await page.waitForFunction(() => 'tabkeeper' in window)
        await page.evaluate(offer)
        pages.push(page)
      }
      if (count > 1) await sleep(SETTLED_AFTER)
      await use(pages.at(-1) as Page, profile)
    } finally {
      await browser.close()
      rmSync(profile, { recursive: true, force: true, maxRetries: 5 })
    }
  }
  try {
    if (part !== 'files') {
      await withTabs(3, async (page) => {
        const times: string[] = []
        while (times.length < ROUNDS) times.push(((await page.evaluate(mapNumbers, ITEMS)) / 1000).toFixed(1))
        console.log(`${ITEMS} trivial items in three tabs (target: 5 s): ${times.join(', ')} s`)
      })
    }
    for (const count of part === 'items' ? [] : FILE_COUNTS) {
      await withTabs(1, async (page, profile) => {
        const { took, peak } = await withPeakMemory(profile, () => page.evaluate(mapFiles, count))
        console.log(
          `${count} files of 10 kB in one tab: ${(took / 1000).toFixed(1)} s, ${(took / count).toFixed(1)} ms each, ${Math.round(peak / 1e6)} MB at the peak`,
        )
      })
    }
    console.log(machine(load, []))
  } finally {
    await server.close()
  }
}
