import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, relative } from 'node:path'
import { setTimeout as wait } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import type { BrowserContext, Page } from '@playwright/test'
import type {} from '../demo/handle.ts'
import { launchChromium } from '../test/browser/chromium.ts'

const top = join(dirname(fileURLToPath(import.meta.url)), '..')

async function openTab(context: BrowserContext, address: string): Promise<Page> {
  const page = await context.newPage()
  await page.goto(`${address}?frames=0&auto=0`)
  await page.waitForFunction(() => 'tabkeeperDemo' in globalThis, undefined, { polling: 50 })
  return page
}

function stateOf(page: Page) {
  return page.evaluate(() => globalThis.tabkeeperDemo.state())
}

function doneBy(makers: readonly (string | null)[]): number {
  return makers.filter((maker) => maker !== null).length
}

async function until(what: string, done: () => Promise<boolean>): Promise<void> {
  for (const deadline = Date.now() + 60_000; Date.now() < deadline;) {
    if (await done()) return
    await wait(50)
  }
  throw new Error(`demo: ${what} did not happen within 60 seconds.`)
}

/**
 * Computes the image in three tabs of a headless browser. Prints which tab led, the tiles of each
 * tab, the time, and where the image is. `kill`: crashes the leader's tab in mid-job.
 */
export async function runHeadless(address: string, kill: boolean): Promise<void> {
  const profile = mkdtempSync(join(tmpdir(), 'tabkeeper-demo-'))
  const context = await launchChromium(profile)
  try {
    await run(context, address, kill)
  } finally {
    await context.close()
    rmSync(profile, { recursive: true, force: true, maxRetries: 5 })
  }
}

async function run(context: BrowserContext, address: string, kill: boolean): Promise<void> {
  const open = () => openTab(context, address)
  const tabs = [await open(), await open(), await open()]
  await until('an ensemble of three voters', async () => {
    const states = await Promise.all(tabs.map(stateOf))
    return states.every(({ voters, members, leader }) => voters === 3 && members === 3 && leader !== null)
  })
  const states = await Promise.all(tabs.map(stateOf))
  const [led] = states.map(({ leader }) => leader)
  const leaderAt = states.findIndex(({ name }) => name === led)
  const watcher = tabs[(leaderAt + 1) % 3] as Page
  console.log(`Three tabs form an ensemble: ${states.map(({ name }) => name).join(', ')}. ${led} leads.`)

  const began = performance.now()
  await watcher.evaluate(() => globalThis.tabkeeperDemo.start())
  if (kill) {
    await until('twenty tiles', async () => doneBy((await stateOf(watcher)).makers) >= 20)
    await crash(context, tabs[leaderAt] as Page)
    console.log(`The leader's tab ${led} crashed after ${((performance.now() - began) / 1000).toFixed(1)} s.`)
  }
  await until('the whole image', async () => (await stateOf(watcher)).complete)
  const seconds = (performance.now() - began) / 1000
  const { makers, leader } = await stateOf(watcher)
  if (leader !== led) console.log(`${leader} was elected and leads now.`)
  const counts = new Map<string, number>()
  for (const maker of makers) counts.set(maker ?? '?', (counts.get(maker ?? '?') ?? 0) + 1)
  const shares = [...counts].sort().map(([name, count]) => `${name} ${count}`)
  console.log(
    `${makers.length} tiles in ${seconds.toFixed(1)} s (${(makers.length / seconds).toFixed(1)} tiles/s): ${shares.join(', ')}.`,
  )
  const png = await watcher.evaluate(() => globalThis.tabkeeperDemo.png())
  const file = join(top, 'out/mandelbrot.png')
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, Buffer.from(png.slice(png.indexOf(',') + 1), 'base64'))
  console.log(`The image is in ${relative(process.cwd(), file)}.`)
}

async function crash(context: BrowserContext, page: Page): Promise<void> {
  const session = await context.newCDPSession(page)
  await Promise.race([session.send('Page.crash').catch(() => undefined), page.waitForEvent('crash')])
}
