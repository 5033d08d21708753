import { cpSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { KeeperOpenOptions } from '../../src/index.ts'
import { Gateway } from '../../src/node/gateway/gateway.ts'
import { SignalServer } from '../../src/node/signal/server.ts'
import { expect, type Page, test } from './fixtures.ts'
import { childrenOf, inspect, inspectAll, open, settled } from './in-page.ts'
import { SECRET } from './secret.ts'

/*
 * Rows of the table "Several devices" in docs/guides/disasters.md that no other test plays. Each
 * page is as if in a browser of its own.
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

const votesAtServer = (pages: readonly Page[], isThere = true) =>
  expect
    .poll(async () => {
      const all = await inspectAll(pages)
      const [{ voters } = { voters: [] }] = all
      return voters.length === 1 && !all.some(({ replica }) => replica === voters[0])
    })
    .toBe(isThere)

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

test('the leading device is closed while the server has the vote: the other one keeps writing', async ({
  browsers,
}) => {
  await start({ keep: keep(), firstStart: true })
  const pages = (await browsers(2)) as [Page, Page]
  for (const page of pages) await open(page, 'closed', shared())
  await votesAtServer(pages)
  const leader = pages[await settled(pages, 1)] as Page
  const other = pages.find((page) => page !== leader) as Page
  await create(leader, '/last')
  await leader.close()
  await writes(other, '/next')
  // The vote is still at the server, so the other page has taken over the witness.
  await votesAtServer([other])
  expect(await childrenOf(other, '/')).toEqual(expect.arrayContaining(['last', 'next']))
  await close(other)
})

test('the folder of a server without a vote is lost, or restored from a backup: nothing waits, and the devices fill it', async ({
  browsers,
  crash,
}) => {
  await start({ keep: keep(), firstStart: true })
  const [ann, bob, eve] = (await browsers(3)) as [Page, Page, Page]
  for (const page of [ann, bob]) await open(page, 'filled', { ...shared(), keepVote: true })
  await create(ann, '/before')
  const ensembles = () => server.health.kept.ensembles
  await expect.poll(ensembles).toBe(1)
  const again = await stop()
  cpSync(keep(), join(folder, 'backup'), { recursive: true })
  await create(bob, '/without-a-server')
  await again()
  await create(bob, '/between')
  await loseFolder()
  expect(ensembles()).toBe(0)
  await create(bob, '/after')
  await votesAtServer([ann, bob], false)
  await expect.poll(ensembles).toBe(1)

  const restored = await stop()
  rmSync(keep(), { recursive: true, force: true })
  renameSync(join(folder, 'backup'), keep())
  await restored()
  const { bytes } = server.health.kept
  await create(ann, '/last')
  await votesAtServer([ann, bob], false)
  await expect.poll(() => server.health.kept.bytes).toBeGreaterThan(bytes)
  await new Promise((resolve) => setTimeout(resolve, 1000))
  for (const page of [ann, bob]) await crash(page)
  // A browser that was never there reads what the server has.
  await eve.evaluate((options) => {
    window.seen = []
    const onCopy: KeeperOpenOptions['onCopy'] = async (copy) => {
      window.seen = [...(await copy.getChildren('/')).children]
    }
    window.tabkeeper.Keeper.open({ ensemble: 'filled', ...options, onCopy }).catch(() => undefined)
  }, shared())
  await expect
    .poll(() => eve.evaluate(() => window.seen))
    .toEqual(expect.arrayContaining(['before', 'between', 'after', 'last']))
  await close(ann, bob, eve)
})

test('a device whose server has the vote is offline: it reads, and its own tabs wait for writes and locks', async ({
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
  expect(await writes(ann, '/after')).toBeLessThan(10_000)
  expect(await locks(tab, 10_000)).toBe(true)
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

test('one of three devices is away and another closes only its voting tab: all wait until that is reloaded', async ({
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
  expect(await writes(third, '/after')).toBeLessThan(10_000)
  await close(without, third)
})

/** What is the same beside a gateway, whether the signaling server keeps data or not. */
for (const keeps of [false, true]) {
  const where = keeps ? 'the signaling server keeps data, ' : ''
  const begin = () => start(keeps ? { keep: keep(), firstStart: true } : {})
  const enter = () =>
    Gateway.start({
      listen: HERE,
      data: join(folder, 'gateway'),
      ensemble: { name: 'house', secret: shared().secret, signal: shared().signaling },
    })

  test(`${where}two devices and a gateway vote, and both devices go at the same moment: the gateway waits for one of them`, async ({
    browsers,
    crash,
  }) => {
    await begin()
    const pages = (await browsers(2)) as [Page, Page]
    for (const page of pages) await open(page, 'house', shared())
    const gateway = await enter()
    try {
      await expect.poll(async () => (await gateway.inspect()).voters.length).toBe(3)
      await create(pages[0], '/before')
      await Promise.all(pages.map(crash))
      await expect.poll(async () => (await gateway.inspect()).role).toBe('looking')
      await new Promise((resolve) => setTimeout(resolve, 4000))
      expect((await gateway.inspect()).role).toBe('looking')
      const back = await reopened(pages[0])
      await open(back, 'house', shared())
      await create(back, '/after')
      expect(await childrenOf(back, '/')).toContain('before')
      await close(back)
    } finally {
      await gateway.close()
    }
  })

  test(`${where}a gateway has the only vote, and stops: the device reads, and writes when it is back`, async ({
    browsers,
  }) => {
    await begin()
    const [page] = (await browsers(1)) as [Page]
    await open(page, 'house', shared())
    await create(page, '/before')
    let gateway = await enter()
    try {
      await expect.poll(async () => (await gateway.inspect()).role).toBe('leading')
      expect((await gateway.inspect()).voters).not.toContain((await inspect(page)).replica)
      await gateway.close()
      expect(await writesWithin(page, 4000)).toBe(false)
      expect(await page.evaluate(async () => (await window.keeper.getChildren('/')).children)).toContain('before')
      gateway = await enter()
      expect(await writes(page, '/after')).toBeLessThan(15_000)
      // All pages close, and the gateway stays.
      await close(page)
      await new Promise((resolve) => setTimeout(resolve, 3000))
      expect(await gateway.inspect()).toMatchObject({ role: 'leading', serving: true })
    } finally {
      await gateway.close()
    }
  })
}

test('a full server returns the vote to a device, both keep writing, and nothing is lost', async ({ browsers }) => {
  await start({ keep: keep(), firstStart: true, keepBytesPerEnsemble: 400_000 })
  const [ann, bob] = (await browsers(2)) as [Page, Page]
  for (const page of [ann, bob]) await open(page, 'full', shared())
  await votesAtServer([ann, bob])
  await create(ann, '/notes')
  const fill = (page: Page, name: string) =>
    page.evaluate(async (prefix) => {
      let longest = 0
      for (let n = 0; n < 60; n++) {
        const began = performance.now()
        await window.keeper.create(`/notes/${prefix}-${n}`, crypto.getRandomValues(new Uint8Array(5000)))
        longest = Math.max(longest, performance.now() - began)
      }
      return longest
    }, name)
  const waits = await Promise.all([fill(ann, 'ann'), fill(bob, 'bob')])
  console.log(`while the server filled, the longest writes took ${waits.map(Math.round)} ms`)
  await votesAtServer([ann, bob], false)
  for (const page of [ann, bob]) expect(await childrenOf(page, '/notes')).toHaveLength(120)
  const notices = async () => (await Promise.all([ann, bob].map((page) => page.evaluate(() => window.notices)))).flat()
  await expect
    .poll(notices)
    .toContainEqual(expect.stringMatching(/^NotKept: The signaling server .* has no more room for this ensemble/))
  const holder = (await inspect(ann)).voters
  expect((await inspectAll([ann, bob])).map(({ replica }) => replica)).toContain(holder[0])
  await close(ann, bob)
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
