import { databaseName } from '../../src/storage/names.ts'
import { CLAIMS_PER_SCHEMA, SCHEMA_VERSION } from '../../src/storage/schema.ts'
import { expect, type Page, test } from './fixtures.ts'
import { open } from './in-page.ts'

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
    told: expect.stringMatching(/^UpdateNeeded: The data needs a newer release \(version 99, .*Reload/),
    untouched: true,
  })
})
