import { appendFileSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Browser, chromium } from '@playwright/test'
import type { KeeperOpenOptions } from '../../src/index.ts'
import { Gateway } from '../../src/node/gateway/gateway.ts'
import { SignalServer } from '../../src/node/signal/server.ts'
import { chromiumArgs } from './chromium.ts'
import { expect, type Page, test } from './fixtures.ts'
import { PART, partAt } from './pages/known-bytes.ts'
import { costOf } from './process-cost.ts'
import { SECRET } from './secret.ts'

const PAGE = '/test/browser/pages/files.html'
const SIZE = 5_000_001

const enter = (
  page: Page,
  ensemble: string,
  options: Partial<Omit<KeeperOpenOptions, 'ensemble'>> = {},
): Promise<void> => page.evaluate((terms) => window.openFiles(terms).then(() => undefined), { ensemble, ...options })

const held = (page: Page) => page.evaluate(async () => (await window.page.keeper.inspect()).files)

test('pages of one browser share a file on its disk for as long as its task is there', async ({ profile }) => {
  const one = await profile.open(PAGE)
  const other = await profile.open(PAGE)
  await Promise.all([one, other].map((page) => enter(page, 'shared files')))
  const ref = await one.evaluate((size) => window.page.keep(size, '/task'), SIZE)
  expect(await other.evaluate((file) => window.page.isWhole(file), ref)).toBe(true)
  expect(await held(other)).toMatchObject({ count: 1 })

  const small = Array.from({ length: 12 }, (_, i) => `/small${i}`)
  await one.evaluate((paths) => Promise.all(paths.map((path) => window.page.keep(10, path))), small)
  const least = other.evaluate(async () => {
    const seen: number[] = []
    for (const until = Date.now() + 30_000; Date.now() < until;) {
      const { count, bytes } = (await window.page.keeper.inspect()).files
      seen.push(bytes)
      if (count === 1) break
    }
    return Math.min(...seen)
  })
  for (const path of small) await one.evaluate((gone) => window.page.keeper.delete(gone), path)
  // The others are counted while some are being removed.
  expect(await least).toBeGreaterThanOrEqual(SIZE)
  expect(await held(other)).toMatchObject({ count: 1 })

  await one.close()
  await other.reload()
  await enter(other, 'shared files')
  expect(await other.evaluate((file) => window.page.isWhole(file), ref)).toBe(true)
  await other.evaluate(() => window.page.keeper.delete('/task'))
  await expect.poll(() => held(other)).toEqual({ count: 0, bytes: 0 })
})

test('a file is in a second browser before it is added, and comes to a third from there', async ({ browsers }) => {
  const server = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, founding: { youth: 0 } })
  const options = { signaling: [`ws://127.0.0.1:${server.address.port}/`], secret: SECRET }
  const pages = (await browsers(3)) as [Page, Page, Page]
  for (const page of pages) {
    await page.goto(PAGE)
    await enter(page, 'spread files', options)
  }
  const ref = await pages[0].evaluate((size) => window.page.keep(size, '/task'), SIZE)
  const counts = async () => (await Promise.all(pages.slice(1).map(held))).map(({ count }) => count).sort()
  expect(await counts()).toEqual([0, 1])
  await pages[0].close()
  for (const page of pages.slice(1)) expect(await page.evaluate((file) => window.page.isWhole(file), ref)).toBe(true)
  expect(await counts()).toEqual([1, 1])
  for (const page of pages.slice(1)) await page.close()
  await server.close()
})

test('a gateway keeps the files of pages, also when the last of them is gone', async ({ browsers }) => {
  const listen = { host: '127.0.0.1', port: 0 }
  const data = mkdtempSync(join(tmpdir(), 'tabkeeper-gateway-'))
  const server = await SignalServer.start({ listen, founding: { youth: 0 } })
  const signal = [`ws://127.0.0.1:${server.address.port}/`]
  const secret = 'photos of dogs'
  const gateway = await Gateway.start({
    listen,
    data,
    ensemble: { name: 'kept files', secret, signal, create: 'always' },
  })
  const [one, other] = (await browsers(2)) as [Page, Page]
  await one.goto(PAGE)
  await enter(one, 'kept files', { signaling: signal, secret })
  const ref = await one.evaluate((size) => window.page.keep(size, '/task'), SIZE)
  expect(readdirSync(join(data, 'files'))).toEqual([ref.id])
  await one.close()
  await other.goto(PAGE)
  await enter(other, 'kept files', { signaling: signal, secret })
  expect(await other.evaluate((file) => window.page.isWhole(file), ref)).toBe(true)
  await other.close()
  await gateway.close()
  await server.close()
  rmSync(data, { recursive: true })
})

/** Milliseconds. */
const UNNOTICED = 20

/** Bytes that the page's process holds: the page, and its worker. */
async function memoryOf(page: Page): Promise<number> {
  await page.requestGC()
  const session = await (page.context().browser() as Browser).newBrowserCDPSession()
  const { processInfo } = await session.send('SystemInfo.getProcessInfo')
  await session.detach()
  // Each browser of this test has one page.
  const renderers = processInfo.filter(({ type }) => type === 'renderer').map(({ id }) => costOf(id).memory)
  return renderers.reduce((sum, memory) => sum + memory, 0)
}

/** The median of the milliseconds that writes take until `over`. */
const writesUntil = (page: Page, over: Promise<unknown>): Promise<number> => {
  void over.finally(() => page.evaluate(() => window.page.stop()))
  return page.evaluate(() => window.page.writes())
}

test('a file of 1 GiB comes whole to another browser, while writes go on and memory stays flat @slow', async ({
  chromiumHere: { executablePath, env },
  server,
}) => {
  test.setTimeout(1_800_000)
  const size = Number(process.env['FILE_BYTES'] ?? 2 ** 30)
  const signal = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, founding: { youth: 0 } })
  const options = { signaling: [`ws://127.0.0.1:${signal.address.port}/`], secret: 'films' }
  const launch = {
    executablePath,
    env: { ...process.env, ...env },
    args: [...chromiumArgs(), '--js-flags=--expose-gc'],
  }
  // Not in private windows: their files lie in memory.
  const profiles = [0, 1].map(() => mkdtempSync(join(tmpdir(), 'tabkeeper-profile-')))
  const contexts = await Promise.all(profiles.map((profile) => chromium.launchPersistentContext(profile, launch)))
  const pages = await Promise.all(contexts.map((context) => context.newPage()))
  const [one, other] = pages as [Page, Page]
  for (const page of pages) {
    await page.goto(`${server.origin}${PAGE}`)
    await enter(page, 'a film', options)
  }
  // As a user chooses it: what a page has made itself takes memory.
  const film = join(profiles[0] ?? '', 'film.mp4')
  for (let at = 0; at < size; at += PART) appendFileSync(film, partAt(at, size))
  await one.setInputFiles('input', film)
  const quiet = await writesUntil(other, new Promise((resolve) => setTimeout(resolve, 5000)))
  const before = await Promise.all(pages.map(memoryOf))
  let most = [0, 0]
  let samples = 0
  const adding = one.evaluate((bytes) => window.page.keep(bytes, '/film'), size)
  const watching = setInterval(async () => {
    const now = await Promise.all(pages.map(memoryOf))
    most = most.map((bytes, i) => Math.max(bytes, (now[i] ?? 0) - (before[i] ?? 0)))
    // `requestGC` omits the worker, in which V8 lets about 70 MiB of small objects accumulate over
    // minutes. A collection every 20 s still exposes leaks, and buffers that are not released.
    if (++samples % 10 === 0)
      await Promise.all(pages.flatMap((page) => page.workers().map((it) => it.evaluate('gc()'))))
  }, 2000)
  const busy = await writesUntil(other, adding)
  clearInterval(watching)
  const ref = await adding
  const grown = most.map((bytes) => Math.round(bytes / 2 ** 20))
  console.log(
    `writes: ${quiet.toFixed(1)} ms, ${busy.toFixed(1)} ms meanwhile; memory grew by ${grown.join(' and ')} MiB`,
  )
  expect(await other.evaluate((file) => window.page.isWhole(file), ref)).toBe(true)
  expect(Math.max(...grown)).toBeLessThan(48)
  // At most twice as long; what takes less than UNNOTICED is fast enough in any case.
  expect(busy).toBeLessThan(Math.max(2 * quiet, UNNOTICED))
  await Promise.all(contexts.map((context) => context.close()))
  await signal.close()
  for (const profile of profiles) rmSync(profile, { recursive: true, force: true, maxRetries: 5 })
})
