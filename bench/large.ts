// Runs two jobs at one size and at ten times that size, to show how their costs grow.
import { randomBytes } from 'node:crypto'
import { linkSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { BrowserContext, Page } from '@playwright/test'
import { launchChromium } from '../test/browser/chromium.ts'
import { cpuOfBrowser } from '../test/browser/process-cost.ts'
import { serve } from '../test/browser/serve.ts'
import { withPeakMemory } from '../test/fixtures/browser-memory.ts'
import { machine } from './report.ts'

const JOBS = {
  files: { items: 300, tabs: 1, quota: 500e6 },
  texts: { items: 1000, tabs: 3, quota: 2000e6 },
} as const
type Kind = keyof typeof JOBS

const COLUMNS = [
  'whole job, s',
  'CPU per item, ms',
  'peak memory, MB',
  'a new tab opens, ms',
  'stored, MB',
  'after delete, MB',
]

/** Opens a tab, and returns how many milliseconds its keeper took to open. */
async function openTab(browser: BrowserContext, origin: string): Promise<{ page: Page; took: number }> {
  const page = await browser.newPage()
  await page.goto(`${origin}/test/browser/pages/blank.html`)
  await page.waitForFunction('"tabkeeper" in window')
  const took = await page.evaluate(async () => {
    const began = performance.now()
    window.keeper = await window.tabkeeper.Keeper.open({ ensemble: 'large' })
    return performance.now() - began
  })
  return { page, took }
}

/** Chooses a folder of files with 1 MB each, which are hard links to one file. */
async function chooseFolder(page: Page, parent: string, count: number): Promise<void> {
  const folder = mkdtempSync(join(parent, 'album-'))
  writeFileSync(join(folder, '0.jpg'), randomBytes(1e6))
  for (let n = 1; n < count; n++) linkSync(join(folder, '0.jpg'), join(folder, `${n}.jpg`))
  await page.evaluate(`document.body.innerHTML = '<input type="file" webkitdirectory>'`)
  await page.setInputFiles('input', folder)
}

/** The page reads every result, and keeps none. A text takes 320 ms, and has 16 kB. */
const program = (kind: Kind, items: number): string => `(async () => {
  const queue = keeper.queue('large')
  const text = () => btoa(String.fromCharCode.apply(null, crypto.getRandomValues(new Uint8Array(12000))))
  const texts = () => new Promise((resolve) => setTimeout(resolve, 320)).then(text)
  await queue.worker({ files: (file) => file.size, texts }, { slots: ${kind === 'files' ? 2 : 64} })
  window.job = await queue.map('${kind}', document.querySelector('input')?.files ?? Array(${items}).fill(0))
  let right = 0
  for await (const { value } of job) if (value === 1e6 || value.length === 16000) right++
  if (right !== ${items}) throw new Error(right + ' results are right')
  return {}
})()`

async function measure(origin: string, folder: string, kind: Kind, items: number): Promise<number[]> {
  const profile = mkdtempSync(join(folder, 'profile-'))
  const browser = await launchChromium(profile)
  try {
    const { page } = await openTab(browser, origin)
    const session = await browser.newCDPSession(page)
    await session.send('Storage.overrideQuotaForOrigin', { origin, quotaSize: JOBS[kind].quota })
    const usage = async (): Promise<number> => (await session.send('Storage.getUsageAndQuota', { origin })).usage / 1e6
    for (let tabs = 1; tabs < JOBS[kind].tabs; tabs++) await openTab(browser, origin)
    if (kind === 'files') await chooseFolder(page, folder, items)
    const cpu = cpuOfBrowser(profile) ?? Number.NaN
    const began = performance.now()
    const { peak } = await withPeakMemory(profile, () => page.evaluate<object>(program(kind, items)))
    const row = [(performance.now() - began) / 1000, ((cpuOfBrowser(profile) ?? Number.NaN) - cpu) / items, peak / 1e6]
    const stored = await usage()
    const { took } = await openTab(browser, origin)
    await page.evaluate('job.delete()')
    for (let seconds = 0; seconds < 60 && (await usage()) > 10; seconds++) await sleep(1000)
    return [...row, took, stored, await usage()]
  } finally {
    await browser.close()
  }
}

/** The word `files` or `texts` after the command selects one job. */
export async function benchLarge(): Promise<void> {
  const kinds = (Object.keys(JOBS) as Kind[]).filter((kind) => kind === (process.argv[3] ?? kind))
  if (kinds.length === 0) throw new RangeError('Choose files or texts.')
  const load = loadavg()
  const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-large-'))
  const site = await serve()
  const print = (title: string, row: readonly number[]): void =>
    console.log(`| ${title} | ${row.map((value) => Number(value.toPrecision(3))).join(' | ')} |`)
  console.log(`| Job | ${COLUMNS.join(' | ')} |\n|${' --- |'.repeat(COLUMNS.length + 1)}`)
  try {
    for (const kind of kinds) {
      const { items } = JOBS[kind]
      const small = await measure(site.origin, folder, kind, items)
      print(`${items} ${kind}`, small)
      const large = await measure(site.origin, folder, kind, 10 * items)
      print(`${10 * items} ${kind}`, large)
      print(
        'ratio',
        large.map((value, at) => value / (small[at] as number)),
      )
    }
    console.log(machine(load, []))
  } finally {
    await site.close()
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
  }
}
