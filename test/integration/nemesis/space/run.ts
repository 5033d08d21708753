// A job and files fill a real Chromium's quota, and the browser is killed. A page must then open,
// find every acknowledged result, delete the job, get the space back within a minute, and write.
// In the scenes `drain-…`, tasks or the application's cache fill the quota, and all tasks must run.
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { AWAKE, type Page, Puppets } from '../../../browser/puppets.ts'
import { serve } from '../../../browser/serve.ts'
import { usageOf } from '../../../browser/site-usage.ts'
import { HOSTS } from '../../servers/hosts.ts'

interface Scene {
  /** How many tabs fill the quota, and how many are opened afterwards. */
  readonly tabs: readonly [number, number]
  readonly quota: number
  readonly items: number
  /** If set, the quota shrinks to this many bytes above the usage, which is below the reserve. */
  readonly spareAfterwards?: number
  readonly hasServer?: boolean
}

interface DrainScene {
  readonly tabs: number
  readonly quota: number
  /** How many tasks wait. By default they fill the quota. */
  readonly changes?: number
  /** If set, the application's cache leaves only so many bytes free. */
  readonly leftByCache?: number
  /**
   * How many locks are taken first. They share the reserve with the tasks, and use 1.3 kB each where
   * the browser frees deleted data late.
   */
  readonly locks?: number
}

const SCENES: Readonly<Record<string, Scene | DrainScene>> = {
  one: { tabs: [1, 1], quota: 25e6, items: 1000 },
  three: { tabs: [3, 3], quota: 40e6, items: 600 },
  closed: { tabs: [3, 1], quota: 40e6, items: 600 },
  brim: { tabs: [1, 1], quota: 60e6, items: 1500, spareAfterwards: 2.5e6 },
  'brim-low': { tabs: [1, 1], quota: 60e6, items: 1500, spareAfterwards: 1.4e6 },
  'brim-lowest': { tabs: [1, 1], quota: 60e6, items: 1500, spareAfterwards: 0.5e6 },
  server: { tabs: [1, 1], quota: 25e6, items: 400, hasServer: true },
  'drain-one': { tabs: 1, quota: 20e6 },
  'drain-three': { tabs: 3, quota: 27e6 },
  'drain-cache': { tabs: 1, quota: 20e6, leftByCache: 2.5e6, changes: 40, locks: 300 },
  'locks-cache': { tabs: 1, quota: 20e6, leftByCache: 2.5e6, changes: 0, locks: 600 },
}
/** What may remain after the deletion, in bytes. */
const REMAINDER = 8e6
/** What Chromium charges for a journal that is in use. On a fast machine none is old enough. */
const JOURNAL_BYTES = 2 ** 20
/** With fewer free bytes no worker can register, so the page only deletes. */
const WORKER_BYTES = 2e6

type Operations = typeof import('./page.ts')

const call = <N extends keyof Operations>(page: Page, name: N, input?: Parameters<Operations[N]>[0]) =>
  page.evaluate(
    `import('/test/integration/nemesis/space/page.ts').then((page) => page.${name}(${JSON.stringify(input) ?? ''}))`,
  ) as Promise<Awaited<ReturnType<Operations[N]>>>

const show = (bytes: number): string => `${(bytes / 1e6).toFixed(1)} MB`

type Server = ReturnType<typeof HOSTS.leveldb> | null

/** Starts the browser with this quota, and opens the keeper in so many tabs. */
async function openTabs(browser: Puppets, quota: number, count: number, server: Server) {
  await browser.start()
  const pages: Page[] = []
  while (pages.length < count) pages.push((await browser.open()).page)
  const [first] = pages as [Page]
  await first.waitForFunction('"tabkeeper" in window', { polling: 50 })
  const session = await first.createCDPSession()
  await session.send('Storage.overrideQuotaForOrigin', { origin: browser.origin, quotaSize: quota })
  await Promise.all(pages.map((page) => call(page, 'open', server?.url)))
  return pages as [Page, ...Page[]]
}

async function demandHealthy(pages: readonly Page[]): Promise<void> {
  for (const page of pages) assert.doesNotMatch(String(await call(page, 'told')), /StorageFailed|WorkerFailed/)
}

async function drain(browser: Puppets, scene: DrainScene): Promise<string> {
  const { tabs, quota, leftByCache, changes = 100_000, locks = 0 } = scene
  const [first] = await openTabs(browser, quota, tabs, null)
  const added = await call(first, 'addChanges', changes)
  // The journals are emptied two seconds after the last write.
  await sleep(2500)
  if (leftByCache !== undefined) await call(first, 'cache', quota - (await usageOf(first)) - leftByCache)
  const full = await usageOf(first)
  assert.ok(full > quota / 3, `only ${show(full)} are stored`)
  await browser.kill()

  const pages = await openTabs(browser, quota, tabs, null)
  const [page] = pages
  await call(page, 'takeLocks', locks)
  await call(page, 'send')
  for (let sent = 0, stalls = 0; sent < added; await sleep(500)) {
    const now = await call(page, 'sentSoFar')
    stalls = now > sent ? 0 : stalls + 1
    sent = now
    assert.ok(stalls < 60, `${sent} of ${added} changes are sent, in ${show(await usageOf(page))}`)
  }
  await call(page, 'drained')
  await demandHealthy(pages)
  return `${added} changes in ${show(full)} are sent; ${show(await usageOf(page))} then`
}

async function play(browser: Puppets, scene: Scene, server: Server): Promise<string> {
  const start = async (count: number, quota = scene.quota): Promise<[Page, ...Page[]]> => {
    const pages = await openTabs(browser, quota, count, server)
    if (quota === scene.quota || (scene.spareAfterwards ?? 0) >= WORKER_BYTES)
      await Promise.all(pages.map((page) => call(page, 'work')))
    return pages
  }
  const before = await start(scene.tabs[0])
  const acknowledged = await call(before[0], 'run', scene.items)
  assert.match(await call(before[0], 'addFiles'), /^QuotaExceeded: /)
  await demandHealthy(before)
  const full = await usageOf(before[0])
  assert.ok(full > scene.quota / 2, `only ${show(full)} are stored`)
  await browser.kill()

  const after = await start(scene.tabs[1], scene.spareAfterwards && full + scene.spareAfterwards)
  const [page] = after
  // Adopted replicas would compact the logs of the closed tabs, so they must have ended first.
  if (scene.tabs[1] < scene.tabs[0]) await sleep(8000)
  assert.ok((await call(page, 'remove')) >= acknowledged, 'acknowledged results are lost')
  const began = performance.now()
  const seconds = (): number => Math.round((performance.now() - began) / 1000)
  for (; ; await sleep(500)) {
    const here = await usageOf(page)
    const there = (await server?.bytes()) ?? 0
    const journals = await Promise.all(after.map((tab) => call(tab, 'hasUsedJournal')))
    const allowed = REMAINDER + JOURNAL_BYTES * journals.filter(Boolean).length
    if (here < allowed && there < REMAINDER / 4 && (await call(page, 'write'))) {
      await demandHealthy(after)
      return `${acknowledged} results and ${show(full)}; ${show(here)} ${seconds()} s after the deletion`
    }
    if (seconds() < 60) continue
    console.log(await call(page, 'describe'))
    assert.fail(`${show(here)} remain, and ${show(there)} at the server: ${await call(page, 'told')}`)
  }
}

/** Plays these scenes, and resolves with true if all pass. */
export async function runSpace(names: readonly string[] = Object.keys(SCENES)): Promise<boolean> {
  assert.ok(
    names.every((name) => name in SCENES),
    `Choose from: ${Object.keys(SCENES).join(' ')}`,
  )
  const site = await serve()
  let failed = 0
  for (const name of names) {
    const scene = SCENES[name] as Scene | DrainScene
    const browser = new Puppets(site.origin, AWAKE)
    const server = 'hasServer' in scene ? HOSTS.leveldb() : null
    try {
      await server?.start('--first-start')
      console.log(`${name} passed: ${await ('items' in scene ? play(browser, scene, server) : drain(browser, scene))}`)
    } catch (error) {
      console.log(`${name} FAILED: ${(error as Error).stack}`)
      failed++
    } finally {
      await browser.end()
      await server?.end()
    }
  }
  await site.close()
  console.log(`${names.length - failed} passed, ${failed} failed`)
  return failed === 0
}
