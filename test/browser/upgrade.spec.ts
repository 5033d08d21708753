import { databaseName } from '../../src/storage/names.ts'
import { CLAIMS_PER_SCHEMA, SCHEMA_VERSION } from '../../src/storage/schema.ts'
import { mixedSince } from '../fixtures/releases/releases.ts'
import { expect, type Page, test } from './fixtures.ts'
import { childrenOf, inspectAll, open, settled } from './in-page.ts'
import { releasedPage } from './released-pages.ts'

declare global {
  interface Window {
    /** The page's writes. They end when `halted` is set. */
    scribe: Promise<void> | undefined
    halted: boolean
    acknowledged(tab: number, node: string): Promise<void>
  }
}

const CURRENT = '/test/browser/pages/blank.html'
const TABS = [0, 1, 2]

for (const [release, details] of mixedSince('0.5')) {
  test(
    `tabs of ${release} become the current one, one by one, amid writes: nothing acknowledged is lost`,
    details,
    async ({ context, openPage, server }) => {
      const acknowledged: string[][] = TABS.map(() => [])
      await context.exposeFunction('acknowledged', (tab: number, node: string) => {
        acknowledged[tab]?.push(node)
      })
      const pages: Page[] = []
      for (const _ of TABS) {
        const page = await openPage(releasedPage(release))
        await loaded(page)
        await open(page, 'upgrade')
        pages.push(page)
      }
      await settled(pages)
      const identities = (await inspectAll(pages)).map(({ replica }) => replica)
      await pages[0]?.evaluate(() => window.keeper.create('/written', null).then(() => undefined))

      // The leader first: the other two are of the release and continue without it.
      const leader = (await inspectAll(pages)).findIndex(({ role }) => role === 'leading')
      const order = [leader, ...TABS.filter((tab) => tab !== leader)]
      await alike(pages)
      for (const [turn, tab] of order.entries()) {
        await Promise.all(TABS.map((each) => startWriting(pages[each] as Page, each, turn)))
        await everybodyWrites(acknowledged, TABS)
        const page = pages[tab] as Page
        await page.goto(`${server.origin}${CURRENT}`)
        await everybodyWrites(
          acknowledged,
          TABS.filter((each) => each !== tab),
        )
        await loaded(page)
        await open(page, 'upgrade')
        await startWriting(page, tab, turn + TABS.length)
        await everybodyWrites(acknowledged, TABS)
        await Promise.all(pages.map(stopWriting))
        await settled(pages)
        // Both builds have made the same tree from the same log.
        await alike(pages)
        for (const each of pages) {
          expect(await childrenOf(each, '/written')).toEqual(expect.arrayContaining(acknowledged.flat()))
        }
      }
      expect((await inspectAll(pages)).map(({ replica }) => replica)).toEqual(identities)
      const notices = (await Promise.all(pages.map((page) => page.evaluate(() => window.notices)))).flat()
      // A link ends with the page at its other end. No page may have reported anything else.
      expect(notices.filter((notice) => !notice.startsWith('LinkFailed: '))).toEqual([])
    },
  )
}

test('a later build upgrades the database: an open tab releases it, reports it, and cannot reopen it', async ({
  tabs,
}) => {
  const [page] = (await tabs(1)) as [Page]
  await open(page, 'schema')
  await page.evaluate(() => window.keeper.create('/kept', null).then(() => undefined))
  const identity = await page.evaluate(async () => {
    const { ensembleId, replica } = await window.keeper.inspect()
    return { ensemble: ensembleId, replica }
  })
  const name = databaseName('schema', identity as Parameters<typeof databaseName>[1])

  const upgraded = await page.evaluate(
    ([database, version]) =>
      new Promise<string>((resolve) => {
        let blocked = ''
        const request = indexedDB.open(database, version)
        request.onblocked = () => {
          blocked = ', blocked first'
        }
        request.onsuccess = () => {
          request.result.close()
          resolve(`upgraded${blocked}`)
        }
        request.onerror = () => resolve(String(request.error))
      }),
    [name, (SCHEMA_VERSION + 1) * CLAIMS_PER_SCHEMA] as const,
  )
  expect(upgraded).toBe('upgraded')
  await expect
    .poll(() => page.evaluate(() => window.notices.join()), { intervals: [50] })
    .toContain('StorageFailed: another worker has taken over this log')
  const refusedWrite = await page.evaluate(() => window.keeper.create('/more', null).catch((error) => error.code))
  expect(refusedWrite).toMatch(/^(?:ConnectionLoss|SessionExpired)$/)
  await page.evaluate(() => window.keeper.close())
  const refused = await page.evaluate((known) => {
    const late = AbortSignal.timeout(60_000)
    return window.tabkeeper.Keeper.open({ ensemble: known, signal: late }).then(
      () => 'opened',
      (error) => `${error.code}: ${error.message}`,
    )
  }, 'schema')
  expect(refused).toMatch(/^UpdateNeeded: .*has schema 1, this page knows schema 0/)
  // The database is as it was, and there is no other one.
  const databases = await page.evaluate(() => indexedDB.databases())
  expect(databases.filter((one) => one.name?.startsWith('tabkeeper/'))).toEqual([
    { name, version: (SCHEMA_VERSION + 1) * CLAIMS_PER_SCHEMA },
  ])
})

test('a log of a later format is left as it is, and the page is told to reload', async ({ tabs }) => {
  const [page] = (await tabs(1)) as [Page]
  await open(page, 'format')
  await page.evaluate(() => window.keeper.create('/kept').then(() => window.keeper.close()))
  const outcome = await page.evaluate(async () => {
    const load = (path: string) => import(/* @vite-ignore */ path)
    const { openDatabase } = (await load('/src/storage/database.ts')) as typeof import('../../src/storage/database.ts')
    const { logRecord } = (await load('/src/storage/recover.ts')) as typeof import('../../src/storage/recover.ts')
    const { encodeConfig } = (await load('/src/zab/membership.ts')) as typeof import('../../src/zab/membership.ts')
    const own = async () => (await indexedDB.databases()).filter(({ name }) => name?.startsWith('tabkeeper/'))
    const name = (await own())[0]?.name as string
    const content = async () => {
      const db = await openDatabase(indexedDB, name)
      const stores = ['identity', 'state', 'log', 'snapshot'] as const
      const all = await Promise.all(stores.flatMap((store) => [db.getAllKeys(store), db.getAll(store)]))
      db.close()
      return JSON.stringify([await own(), all])
    }
    // A leader of a later build would write the same: a configuration record with the later format.
    const db = await openDatabase(indexedDB, name)
    const { ensemble, replica } = (await db.get('identity', 'identity')) as NonNullable<
      Awaited<ReturnType<typeof db.get<'identity'>>>
    >
    const last = (await db.getAll('log')).at(-1)?.last as number
    const zxid = (last + 1) as Parameters<typeof logRecord>[1]
    const bytes = encodeConfig({ ensemble, voters: [replica], oldVoters: null, format: 99 })
    await db.put('log', logRecord([{ zxid, kind: 'config', bytes }], zxid), zxid)
    db.close()
    const before = await content()
    const told = await window.tabkeeper.Keeper.open({ ensemble: 'format' }).then(
      () => 'opened',
      (error) => `${error.code}: ${error.message}`,
    )
    return { told, untouched: before === (await content()) }
  })
  expect(outcome).toEqual({
    told: expect.stringMatching(/^UpdateNeeded: .*format 99, this version knows 2/),
    untouched: true,
  })
})

const loaded = (page: Page) => page.waitForFunction(() => 'tabkeeper' in window, undefined, { polling: 50 })

/**
 * Writes one node after the other until the test stops it. After an error the outcome is unknown,
 * so that node neither counts as acknowledged nor is written again.
 */
const startWriting = (page: Page, tab: number, turn: number) =>
  page.evaluate(
    ([which, when]) => {
      window.halted = false
      window.scribe = (async () => {
        for (let i = 0; !window.halted; i++) {
          const node = `${which}-${when}-${i}`
          const done = await window.keeper.create(`/written/${node}`, null).then(
            () => true,
            () => false,
          )
          if (done) await window.acknowledged(which, node)
          else await new Promise((resolve) => setTimeout(resolve, 50))
        }
      })()
    },
    [tab, turn] as const,
  )

const stopWriting = (page: Page) =>
  page.evaluate(async () => {
    window.halted = true
    await window.scribe
  })

/** Waits until each page has 20 more acknowledged writes. */
async function everybodyWrites(acknowledged: readonly string[][], tabs: readonly number[]): Promise<void> {
  const before = acknowledged.map((nodes) => nodes.length)
  await expect
    .poll(() => Math.min(...tabs.map((tab) => (acknowledged[tab]?.length ?? 0) - (before[tab] ?? 0))), {
      intervals: [50],
    })
    .toBeGreaterThanOrEqual(20)
}

/** Waits until all are at one zxid, and checks that their trees are the same. */
async function alike(pages: readonly Page[]): Promise<void> {
  await expect
    .poll(async () => new Set((await inspectAll(pages)).map(({ zxid }) => zxid.applied)).size, { intervals: [100] })
    .toBe(1)
  expect(new Set((await inspectAll(pages)).map(({ digest }) => digest)).size).toBe(1)
}
