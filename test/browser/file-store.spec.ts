// Pages and service workers share one file store, which also holds the files of earlier releases.
import { setTimeout as sleep } from 'node:timers/promises'
import type { JSHandle } from '@playwright/test'
import { recordedSince } from '../fixtures/recordings.ts'
import { expect, type Page, test } from './fixtures.ts'
import { type OriginStorage, writeStorage } from './origin-storage.ts'
import type { Stores } from './pages/file-store.ts'
import { Puppets } from './puppets.ts'
import { readRecording } from './recordings.ts'

const ENSEMBLE = '0123456789abcdef0123456789abcdef'

const storesOf = (page: Page): Promise<JSHandle<Stores>> =>
  page.evaluateHandle("import('/test/browser/pages/file-store.ts').then((module) => module.openStores())")

async function setFree(page: Page, bytes: number): Promise<void> {
  const origin = new URL(page.url()).origin
  const session = await page.context().newCDPSession(page)
  const { usage } = await session.send('Storage.getUsageAndQuota', { origin })
  await session.send('Storage.overrideQuotaForOrigin', { origin, quotaSize: Math.max(1, usage + bytes) })
}

/** Restores only the files of tasks, so that one origin can hold those of all releases. */
function restoreFiles(page: Page, release: string, scene: string): Promise<void> {
  const { databases, files }: OriginStorage = JSON.parse(readRecording(release, scene).storage)
  const kept: OriginStorage = {
    localStorage: {},
    databases: databases.filter(({ name }) => name.startsWith('tabkeeper-files')),
    files: Object.fromEntries(Object.entries(files).filter(([path]) => path.startsWith('tabkeeper-files'))),
  }
  return page.evaluate(writeStorage, JSON.stringify(kept))
}

async function exchange(page: Page, sizes: readonly number[]): Promise<void> {
  const stores = await storesOf(page)
  for (const size of sizes) {
    const { written, ...seen } = await stores.evaluate(
      async ({ dedicated, service }, [ensemble, bytes]) => {
        const ids = ['a', 'b', 'c']
        const written = [
          await dedicated.write(ensemble, 'a', bytes),
          await service.write(ensemble, 'b', bytes),
          await dedicated.writeToFolder(ensemble, 'c', bytes),
        ]
        const read = [await service.read(ensemble, 'a'), await dedicated.read(ensemble, 'b')]
        read.push(await service.read(ensemble, 'c'))
        const counted = [(await service.list(ensemble)).length, (await dedicated.list(ensemble)).length]
        for (const id of ids) await (id === 'b' ? dedicated : service).remove(ensemble, id)
        return { written, read, counted, left: await dedicated.ids(ensemble) }
      },
      [ENSEMBLE, size] as const,
    )
    expect(seen).toEqual({ read: written, counted: [3, 3], left: [] })
  }
}

test("a page's worker and a service worker read, count and delete each other's files", async ({ tabs }) => {
  await exchange((await tabs(1))[0] as Page, [0, 1, 1_000_000, 4_500_000])
})

test('they also share files that are too large to be copied for a reader @slow', async ({ profile }) => {
  await exchange((await profile.tabs(1))[0] as Page, [68_000_000])
})

test('on a full disk, a service worker reads, counts and deletes the files of every release', { tag: '@gate' }, async ({
  profile,
}) => {
  const [page] = (await profile.tabs(1)) as [Page]
  for (const release of recordedSince('0.3')) await restoreFiles(page, release, 'without-opfs')
  for (const release of recordedSince('0.4')) await restoreFiles(page, release, 'unfinished-job')
  const ensembles = await page.evaluate(async () => {
    const folders = await (await navigator.storage.getDirectory()).getDirectoryHandle('tabkeeper-files')
    const ids = (await indexedDB.databases()).map(({ name = '' }) => name.split('/')[1] as string)
    for await (const name of folders.keys()) ids.push(name)
    return ids
  })
  expect(ensembles).toHaveLength(recordedSince('0.3').length + recordedSince('0.4').length)
  const stores = await storesOf(page)
  await setFree(page, Number.NEGATIVE_INFINITY)
  for (const ensemble of ensembles) {
    const { ids, ...seen } = await stores.evaluate(async ({ service, dedicated }, id) => {
      const ids = await dedicated.ids(id)
      const counted = (await service.list(id)).filter(({ bytes }) => bytes > 0).length
      const whole = (await Promise.all(ids.map((file) => service.read(id, file)))).filter(Boolean).length
      await Promise.all(ids.map((file) => service.remove(id, file)))
      return { ids, counted, whole, left: await dedicated.ids(id) }
    }, ensemble)
    expect(ids).not.toEqual([])
    expect(seen).toEqual({ counted: ids.length, whole: ids.length, left: [] })
  }
})

test('both kinds of worker leave the reserve free, and can use the space of a deleted file', async ({ profile }) => {
  const [page] = (await profile.tabs(1)) as [Page]
  const stores = await storesOf(page)
  await setFree(page, 10_000_000)
  for (const kind of ['service', 'dedicated'] as const) {
    const write = (id: string): Promise<string> =>
      stores.evaluate(
        (all, [one, ensemble, file]) => all[one].write(ensemble, file, 4_000_000).then(() => 'stored', String),
        [kind, ENSEMBLE, id] as const,
      )
    await expect.poll(() => write('a')).toBe('stored')
    expect(await write('b')).toContain('no room for the file')
    await stores.evaluate((all, [one, ensemble]) => all[one].remove(ensemble, 'a'), [kind, ENSEMBLE] as const)
  }
})

test("a phone's tab that is stopped while it stores files leaves the files to the other tabs", async ({ server }) => {
  const puppets = new Puppets(server.origin)
  await puppets.start()
  try {
    const [writer, reader] = [await puppets.open(), await puppets.open()]
    const open = "import('/test/browser/pages/file-store.ts').then((module) => module.openStores())"
    for (const { page } of [writer, reader]) await page.evaluate(`${open}.then((all) => { window.stores = all })`)
    const digest = await writer.page.evaluate(`stores.dedicated.writeAsPhone('${ENSEMBLE}', 'a', 1e6)`)
    await writer.page.evaluate(`void stores.dedicated.keepWriting('${ENSEMBLE}')`)
    const useFiles = `(async ({ ids, read, writeAsPhone }, ensemble) => {
      await Promise.all([ids(ensemble), writeAsPhone(ensemble, 'b', 10)])
      return read(ensemble, 'a')
    })(stores.dedicated, '${ENSEMBLE}')`
    let blocked = 0
    for (let stop = 0; stop < 16; stop++) {
      await sleep(200 + 23 * stop)
      process.kill(writer.pid, 'SIGSTOP')
      const used = reader.page.evaluate(useFiles)
      if ((await Promise.race([used, sleep(10_000, 'blocked')])) === 'blocked') blocked++
      process.kill(writer.pid, 'SIGCONT')
      // A stop between the start of a transaction and its commit still blocks, which is rare.
      expect(blocked).toBeLessThan(5)
      expect(await used).toBe(digest)
    }
    const rounds = (): Promise<number> => writer.page.evaluate('stores.dedicated.rounds()') as Promise<number>
    await expect.poll(rounds).toBeGreaterThan(await rounds())
    console.log(`${blocked} of 16 stops blocked the other tab`)
  } finally {
    await puppets.kill()
    await puppets.end()
  }
})
