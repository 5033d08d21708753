// A job and files fill a real Chromium's quota, and the browser is killed. A page must then open,
// find every acknowledged result, delete the job, get the space back within a minute, and write.
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { AWAKE, type Page, Puppets } from '../../../browser/puppets.ts'
import { serve } from '../../../browser/serve.ts'
import { pageOf } from '../../../fixtures/releases/releases.ts'
import { HOSTS } from '../../servers/hosts.ts'

interface Scene {
  /** How many tabs fill the quota, and how many are opened afterwards. */
  readonly tabs: readonly [number, number]
  readonly quota: number
  readonly items: number
  readonly isFilledBy05?: boolean
  readonly hasServer?: boolean
}

const SCENES: Readonly<Record<string, Scene>> = {
  one: { tabs: [1, 1], quota: 25e6, items: 1000 },
  three: { tabs: [3, 3], quota: 40e6, items: 600 },
  closed: { tabs: [3, 1], quota: 40e6, items: 600 },
  '0.5': { tabs: [1, 1], quota: 60e6, items: 1500, isFilledBy05: true },
  server: { tabs: [1, 1], quota: 25e6, items: 400, hasServer: true },
}
/** What may remain after the deletion, in bytes. */
const REMAINDER = 8e6

type Operations = typeof import('./page.ts')

const call = <N extends keyof Operations>(page: Page, name: N, input?: Parameters<Operations[N]>[0]) =>
  page.evaluate(
    `import('/test/integration/nemesis/space/page.ts').then((page) => page.${name}(${JSON.stringify(input) ?? ''}))`,
  ) as Promise<Awaited<ReturnType<Operations[N]>>>

const usage = (page: Page): Promise<number> =>
  page.evaluate(async () => (await navigator.storage.estimate()).usage ?? 0)
const show = (bytes: number): string => `${(bytes / 1e6).toFixed(1)} MB`

async function play(browser: Puppets, scene: Scene, server: ReturnType<typeof HOSTS.leveldb> | null): Promise<string> {
  const start = async (count: number, isOld = false): Promise<[Page, ...Page[]]> => {
    await browser.start()
    const pages: Page[] = []
    while (pages.length < count) pages.push((await browser.open()).page)
    const [first] = pages as [Page]
    if (isOld) await first.goto(browser.origin + pageOf('0.5'))
    await first.waitForFunction('"tabkeeper" in window', { polling: 50 })
    const session = await first.createCDPSession()
    await session.send('Storage.overrideQuotaForOrigin', { origin: browser.origin, quotaSize: scene.quota })
    await Promise.all(pages.map((page) => call(page, 'open', server?.url)))
    await Promise.all(pages.map((page) => call(page, 'work')))
    return pages as [Page]
  }
  const demandHealthy = async (pages: readonly Page[]): Promise<void> => {
    for (const page of pages) assert.doesNotMatch(String(await call(page, 'told')), /StorageFailed|WorkerFailed/)
  }
  const before = await start(scene.tabs[0], scene.isFilledBy05)
  const acknowledged = await call(before[0], 'run', scene.items)
  if (!scene.isFilledBy05) {
    assert.equal(await call(before[0], 'addFiles'), 'QuotaExceeded')
    await demandHealthy(before)
  }
  const full = await usage(before[0])
  assert.ok(full > scene.quota / 2, `only ${show(full)} are stored`)
  await browser.kill()

  const after = await start(scene.tabs[1])
  const [page] = after
  // Adopted replicas would compact the logs of the closed tabs, so they must have ended first.
  if (scene.tabs[1] < scene.tabs[0]) await sleep(8000)
  assert.ok((await call(page, 'remove')) >= acknowledged, 'acknowledged results are lost')
  const began = performance.now()
  const seconds = (): number => Math.round((performance.now() - began) / 1000)
  for (; ; await sleep(500)) {
    const here = await usage(page)
    const there = (await server?.bytes()) ?? 0
    if (here < REMAINDER && there < REMAINDER / 4 && (await call(page, 'write'))) {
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
    const scene = SCENES[name] as Scene
    const browser = new Puppets(site.origin, AWAKE)
    const server = scene.hasServer ? HOSTS.leveldb() : null
    try {
      await server?.start('--first-start')
      console.log(`${name} passed: ${await play(browser, scene, server)}`)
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
