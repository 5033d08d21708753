import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SignalServer } from '../../src/node/signal/server.ts'
import { RUNS_ALONE } from '../fixtures/alone.ts'
import { expect, type Page, test } from './fixtures.ts'
import { childrenOf, inspectAll, open, settled } from './in-page.ts'
import { SECRET } from './secret.ts'

/*
 * Rows of the table "Several devices" in docs/reference/disasters.md that need a browser.
 * test/unit/node/several-devices.isolated.slow.test.ts has the others.
 */

const HERE = { host: '127.0.0.1', port: 0 }
let folder: string
let server: SignalServer
test.beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tabkeeper-devices-'))
})
test.afterEach(async ({ complaints }) => {
  await server.close()
  rmSync(folder, { recursive: true, force: true })
  // A page complains while its signaling server is away.
  complaints.splice(0, complaints.length, ...complaints.filter((one) => !one.includes('WebSocket connection to')))
})

const keep = () => join(folder, 'kept')
const start = async (more: Partial<Parameters<typeof SignalServer.start>[0]> = {}): Promise<void> => {
  server = await SignalServer.start({ listen: HERE, founding: { youth: 0 }, ...more })
}
const shared = () => ({ signaling: [`ws://127.0.0.1:${server.address.port}/`], secret: SECRET })

/** The server ends. Returns what starts it again at the same address. */
async function stop(): Promise<(firstStart?: boolean) => Promise<void>> {
  const { port } = server.address
  await server.close()
  return (firstStart = false) => start({ listen: { ...HERE, port }, keep: keep(), firstStart })
}

async function loseFolder(): Promise<void> {
  const again = await stop()
  rmSync(keep(), { recursive: true, force: true })
  await again(true)
}

const create = (page: Page, path: string, data = '') =>
  page.evaluate(([at, text]) => window.keeper.create(at, text).then(() => undefined), [path, data] as const)

/** Writes, however long it takes. Returns for how many milliseconds. */
const writes = async (page: Page, path: string): Promise<number> => {
  const began = Date.now()
  for (;;) {
    const done = await page.evaluate(
      (at) =>
        window.keeper.create(at, '', { ifMissing: true }).then(
          () => true,
          () => false,
        ),
      path,
    )
    if (done) return Date.now() - began
  }
}

/** Does this page write anything within so many milliseconds? */
const writesWithin = (page: Page, ms: number): Promise<boolean> =>
  page.evaluate(
    (most) =>
      window.keeper.create('/too-soon', '', { ifMissing: true, signal: AbortSignal.timeout(most) }).then(
        () => true,
        () => false,
      ),
    ms,
  )

const votesAtServer = (pages: readonly Page[]) =>
  expect
    .poll(async () => {
      const all = await inspectAll(pages)
      const [{ voters } = { voters: [] }] = all
      return voters.length === 1 && !all.some(({ replica }) => replica === voters[0])
    })
    .toBe(true)

/** The page of a tab that crashed, opened again in its browser. */
async function reopened(page: Page): Promise<Page> {
  const again = await page.context().newPage()
  await again.goto(page.url())
  await again.waitForFunction(() => 'tabkeeper' in window, undefined, { polling: 50 })
  return again
}

async function close(...pages: readonly Page[]): Promise<void> {
  for (const page of pages) for (const one of page.context().pages()) await one.close()
}

test('a device whose server has the vote is offline: it reads, and its own tabs wait for writes and locks @timed', async ({
  browsers,
}) => {
  await start({ keep: keep(), firstStart: true })
  const [ann] = (await browsers(1)) as [Page]
  await open(ann, 'offline', shared())
  await ann.evaluate(() => window.keeper.invitation())
  const tab = await reopened(ann)
  await open(tab, 'offline', shared())
  await votesAtServer([ann, tab])
  await create(ann, '/before')
  const again = await stop()
  const locks = (page: Page, timeout: number) =>
    page.evaluate(
      (most) =>
        window.keeper.locks
          .request('door', { timeout: most }, () => true)
          .then(
            () => true,
            () => false,
          ),
      timeout,
    )
  expect(await Promise.all([locks(tab, 4000), writesWithin(ann, 4000)])).toEqual([false, false])
  expect(await tab.evaluate(async () => (await window.keeper.getChildren('/')).children)).toContain('before')
  await again()
  const took = await writes(ann, '/after')
  if (RUNS_ALONE) expect(took).toBeLessThan(10_000)
  expect(await locks(tab, 60_000)).toBe(true)
  await close(ann)
})

test("a voting server's folder is lost: all devices report it and can read, and one recovers the ensemble", async ({
  browsers,
}) => {
  await start({ keep: keep(), firstStart: true })
  const [ann, bob] = (await browsers(2)) as [Page, Page]
  for (const page of [ann, bob]) await open(page, 'lost', shared())
  await votesAtServer([ann, bob])
  await create(ann, '/before')
  expect(await childrenOf(bob, '/')).toContain('before')
  await loseFolder()
  // An open page cannot tell a new folder from a second server, so it does not advise `recover`.
  for (const page of [ann, bob])
    await expect
      .poll(() => page.evaluate(() => window.notices))
      .toContainEqual(expect.stringMatching(/^NoQuorum: The signaling server .*another store.*reload the page/))
  expect(await ann.evaluate(async () => (await window.keeper.getChildren('/')).children)).toContain('before')
  expect(await writesWithin(bob, 3000)).toBe(false)
  const invitation = await ann.evaluate(async () => {
    window.keeper = await window.keeper.recover({ force: true })
    await window.keeper.create('/after')
    return window.keeper.invitation()
  })
  await bob.evaluate(async (text) => {
    await window.keeper.close()
    window.keeper = await window.tabkeeper.Keeper.join(text)
  }, invitation)
  expect(await childrenOf(bob, '/')).toEqual(expect.arrayContaining(['before', 'after']))
  await votesAtServer([ann, bob])
  await create(bob, '/again')
  await close(ann, bob)
})

test('one of three devices is away and another closes only its voting tab: all wait until that is reloaded @timed', async ({
  browsers,
  crash,
}) => {
  await start()
  const pages = (await browsers(3)) as [Page, Page, Page]
  for (const page of pages) await open(page, 'third', shared())
  await settled(pages, 3)
  const [first, second, third] = pages
  const without = await second.context().newPage()
  await without.goto(second.url())
  await without.waitForFunction(() => 'tabkeeper' in window)
  await open(without, 'third', shared())
  await create(third, '/before')
  await crash(first)
  await second.evaluate(() => window.keeper.close())
  await second.close()
  const waits = !(await writesWithin(third, 5000))
  console.log(`with a tab that does not vote, the last device ${waits ? 'waits' : 'writes on'}`)
  expect(waits).toBe(true)
  await without.reload()
  await without.waitForFunction(() => 'tabkeeper' in window)
  await open(without, 'third', shared())
  const took = await writes(third, '/after')
  if (RUNS_ALONE) expect(took).toBeLessThan(10_000)
  await close(without, third)
})

test('a user signs out on the only online device: the server has everything, and another device continues', async ({
  browsers,
}) => {
  await start({ keep: keep(), firstStart: true })
  const [ann, bob] = (await browsers(2)) as [Page, Page]
  await open(ann, 'signed-out', shared())
  await ann.evaluate(() => window.keeper.invitation())
  await votesAtServer([ann])
  await create(ann, '/before')
  await ann.evaluate(() => window.tabkeeper.Keeper.forget({ ensemble: 'signed-out' }))
  const databases = await ann.evaluate(async () => (await indexedDB.databases()).map(({ name }) => name))
  expect(databases.filter((name) => name?.includes('signed-out'))).toEqual([])
  await open(bob, 'signed-out', shared())
  expect(await childrenOf(bob, '/')).toContain('before')
  await create(bob, '/after')
  await close(ann, bob)
})
