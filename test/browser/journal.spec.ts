import { databaseName } from '../../src/storage/names.ts'
import { mixedSince, RELEASES, type Release } from '../fixtures/releases/releases.ts'
import { expect, type Page, type Profile } from './fixtures.ts'
import { childrenOf, inspect, inspectAll, loadRelease, open, settled } from './in-page.ts'
import { releasedPage } from './released-pages.ts'
import { test } from './servers.ts'

/** A journal without records has at most so many bytes. */
const EMPTY_BYTES = 2

/** Makes all existing files look old to the page's workers, which use no journal in its first minute. */
const ageFiles = (page: Page) =>
  page.evaluate(() => {
    window.Worker = class extends Worker {
      constructor(url: string | URL, options?: WorkerOptions) {
        const code = `import '${url}'; Object.defineProperty(File.prototype, 'lastModified', { value: 0 })`
        super(URL.createObjectURL(new Blob([code], { type: 'text/javascript' })), options)
      }
    }
  })

/** The length of the journal of this page's replica, or 0 if it has none. */
const ownJournal = (page: Page) =>
  page.evaluate(async () => {
    const { ensembleId, replica } = await window.keeper.inspect()
    const root = await navigator.storage.getDirectory()
    const file = await root.getFileHandle(`tabkeeper-${ensembleId}-${replica}`).catch(() => null)
    return (await file?.getFile())?.size ?? 0
  })

/** Opens tabs whose journals are in use. Without a `release`, they run the current build. */
async function journaled(profile: Profile, ensemble: string, count = 3, release?: Release): Promise<readonly Page[]> {
  const openTabs = async (): Promise<readonly Page[]> => {
    const tabs = await profile.tabs(count)
    return release === undefined ? tabs : Promise.all(tabs.map((page) => loadRelease(page, release)))
  }
  const first = await openTabs()
  await Promise.all(first.map((page) => open(page, ensemble)))
  await settled(first)
  for (const page of first) await expect.poll(() => ownJournal(page)).toBe(1)
  await profile.restart()
  const pages = await openTabs()
  await Promise.all(pages.map((page) => ageFiles(page).then(() => open(page, ensemble))))
  await settled(pages)
  await pages[0]?.evaluate(() => window.keeper.create('/kept').then(() => undefined))
  const write = async () => {
    await pages[0]?.evaluate(() => window.keeper.setData('/kept', 'x').then(() => undefined))
    // A tab that adopts the log of one that opens later leaves a fourth journal behind.
    return (await Promise.all(pages.map(ownJournal))).filter((bytes) => bytes > EMPTY_BYTES).length
  }
  await expect.poll(write, { intervals: [50] }).toBe(pages.length)
  return pages
}

/** The lengths of all journals of this browser. */
const journals = (page: Page) =>
  page.evaluate(async () => {
    const found: number[] = []
    const root = await navigator.storage.getDirectory()
    for await (const [name, entry] of root as unknown as AsyncIterable<[string, FileSystemFileHandle]>)
      if (/^tabkeeper-[0-9a-f]{32}-\d+$/.test(name)) found.push((await entry.getFile()).size)
    return found
  })

/** Twenty writes, one after the other. The browser ends before they move into IndexedDB. */
const writeTwenty = (page: Page) =>
  page.evaluate(async () => {
    for (let n = 10; n < 30; n++) await window.keeper.create(`/kept/${n}`)
  })
const TWENTY = Array.from({ length: 20 }, (_, n) => String(10 + n))

test('the whole browser ends while acknowledged writes are in journals only: one tab reopened has them all', async ({
  profile,
}) => {
  const pages = await journaled(profile, 'journal')
  await writeTwenty(pages[1] as Page)
  await profile.restart()
  const [alone] = (await profile.tabs(1)) as [Page]
  expect(Math.max(...(await journals(alone)))).toBeGreaterThan(EMPTY_BYTES)
  await open(alone, 'journal')
  expect(await childrenOf(alone, '/kept')).toEqual(TWENTY)
})

for (const release of RELEASES.slice(RELEASES.indexOf('0.5')))
  test(`the writes in the journal of the only tab of ${release} open in the current build`, async ({ profile }) => {
    const [old] = (await journaled(profile, 'journal', 1, release)) as [Page]
    await writeTwenty(old)
    await profile.restart()
    const [today] = (await profile.tabs(1)) as [Page]
    expect(Math.max(...(await journals(today)))).toBeGreaterThan(EMPTY_BYTES)
    await open(today, 'journal')
    expect(await childrenOf(today, '/kept')).toEqual(TWENTY)
  })

// Since 0.8, an observer's records have a form of their own.
for (const release of RELEASES.slice(RELEASES.indexOf('0.8')))
  test(`the writes in the journal of an observer of ${release} open in the current build`, async ({
    profile,
    browsers,
    servers,
  }) => {
    const options = { signaling: [await servers.signal()], secret: 'a secret of 16 bytes or more', voters: 1 as const }
    const [voter] = (await browsers(1)) as [Page]
    await open(await loadRelease(voter, release), 'journal', { ...options, keepVote: true })
    await voter.evaluate(() => window.keeper.create('/kept').then(() => undefined))
    const openObserver = async (prepare?: (page: Page) => Promise<void>): Promise<Page> => {
      const page = await loadRelease(((await profile.tabs(1)) as [Page])[0], release)
      await prepare?.(page)
      await open(page, 'journal', options)
      return page
    }
    const first = await openObserver()
    await expect.poll(() => ownJournal(first)).toBe(1)
    await profile.restart()
    const observer = await openObserver(ageFiles)
    const write = async (): Promise<number> => {
      await observer.evaluate(() => window.keeper.setData('/kept', 'x').then(() => undefined))
      return ownJournal(observer)
    }
    await expect.poll(write, { intervals: [50] }).toBeGreaterThan(EMPTY_BYTES)
    expect((await inspect(observer)).role).toBe('observing')
    await writeTwenty(observer)
    await profile.restart()
    await voter.close()

    const [today] = (await profile.tabs(1)) as [Page]
    expect(Math.max(...(await journals(today)))).toBeGreaterThan(EMPTY_BYTES)
    // The voter is gone, so the recovered tree has only what the observer has stored.
    await today.evaluate(async (given) => {
      window.keeper = await window.tabkeeper.Keeper.recover({ ...given, ensemble: 'journal', force: true })
    }, options)
    expect(await childrenOf(today, '/kept')).toEqual(TWENTY)
  })

for (const [build, details] of [['this build', {}], ...mixedSince('0.5')] as const) {
  test(
    `the whole browser ends while journals overwrite moved records: one tab of ${build} has the last write`,
    details,
    async ({ profile }) => {
      const pages = await journaled(profile, 'journal')
      const last = await pages[1]?.evaluate(async () => {
        // Two moves happen meanwhile. The values have many lengths, so new records end amid old ones.
        for (let n = 0, end = performance.now() + 2500; ; n++) {
          const { version } = await window.keeper.setData('/kept', 'x'.repeat(n % 97))
          if (performance.now() > end) return version
        }
      })
      await profile.restart()
      const alone = await profile.open(build === 'this build' ? '/test/browser/pages/blank.html' : releasedPage(build))
      await alone.waitForFunction(() => 'tabkeeper' in window, undefined, { polling: 50 })
      await open(alone, 'journal')
      expect(await alone.evaluate(async () => (await window.keeper.exists('/kept'))?.version)).toBe(last)
    },
  )
}

test('a page of the first release leaves logs with journals as they are, and nothing is lost', async ({ profile }) => {
  const pages = await journaled(profile, 'journal')
  const identities = await Promise.all(
    pages.map((page) => page.evaluate(async () => (await window.keeper.inspect()).ensembleId)),
  )
  const replicas = (await inspectAll(pages)).map(({ replica }) => replica)
  await writeTwenty(pages[1] as Page)
  await profile.restart()

  const old = await profile.open(releasedPage('0.1'))
  await old.waitForFunction(() => 'tabkeeper' in window, undefined, { polling: 50 })
  const databases = () =>
    old.evaluate(async () =>
      (await indexedDB.databases())
        .filter(({ name }) => name?.startsWith('tabkeeper/'))
        .map(({ name, version }) => `${name} ${version}`)
        .sort(),
    )
  const before = await databases()
  expect(before.map((one) => one.split(' ')[0]).sort()).toEqual(
    replicas
      .map((replica, i) =>
        databaseName('journal', { ensemble: identities[i], replica } as Parameters<typeof databaseName>[1]),
      )
      .sort(),
  )
  expect(
    await old.evaluate(() => window.tabkeeper.Keeper.open({ ensemble: 'journal' }).catch(({ code }) => code)),
  ).toBe('UpdateNeeded')
  expect(await databases()).toEqual(before)
  await old.close()

  const [current] = (await profile.tabs(1)) as [Page]
  await open(current, 'journal')
  expect(await childrenOf(current, '/kept')).toEqual(TWENTY)
})

test('one tab raises the format of a log of 0.4 and uses its journal, and a tab of 0.4 works beside it and after it', async ({
  profile,
}) => {
  const openOld = async (): Promise<Page> => {
    const [page] = (await profile.tabs(1)) as [Page]
    await open(await loadRelease(page, '0.4'), 'journal')
    return page
  }
  const formatOf = (page: Page) => page.evaluate(async () => (await window.keeper.inspect()).format)
  const before = await openOld()
  await before.evaluate(() => window.keeper.create('/before').then(() => undefined))
  expect(await formatOf(before)).toBe(1)
  await before.close()
  const [page] = (await journaled(profile, 'journal', 1)) as [Page]
  expect(await childrenOf(page, '/')).toContain('before')
  const beside = await openOld()
  expect(await formatOf(beside)).toBe(2)
  await writeTwenty(beside)
  await profile.restart()
  expect(await childrenOf(await openOld(), '/kept')).toEqual(TWENTY)
})

test('a new tab takes a spare journal only if that is old enough, and `forget` deletes the rest', async ({ tabs }) => {
  const [first, early, second, third] = (await tabs(4)) as [Page, Page, Page, Page]
  await open(first, 'spares')
  await expect.poll(() => journals(first)).toEqual([1, 1, 1])
  await open(early, 'spares')
  await expect.poll(() => journals(first)).toEqual([1, 1, 1, 1])
  for (const page of [second, third]) {
    await ageFiles(page)
    await open(page, 'spares')
    expect(await ownJournal(page)).toBeGreaterThanOrEqual(EMPTY_BYTES)
  }
  expect((await inspect(second)).replica).not.toBe((await inspect(third)).replica)
  await first.evaluate(() => window.tabkeeper.Keeper.forget({ ensemble: 'spares', force: true }))
  expect(await journals(first)).toEqual([])
})

for (const count of [1, 3]) {
  test(`a page opens after the application has deleted the journals of ${count} tabs${count > 1 ? ' @slow' : ''}`, async ({
    profile,
  }) => {
    const [writer] = (await journaled(profile, 'emptied', count)) as [Page]
    await expect.poll(async () => Math.max(...(await journals(writer)))).toBe(EMPTY_BYTES)
    await profile.restart()
    const [page] = (await profile.tabs(1)) as [Page]
    const notices = await page.evaluate(async () => {
      const root = await navigator.storage.getDirectory()
      for await (const [name] of root as unknown as AsyncIterable<[string]>)
        await root.removeEntry(name, { recursive: true })
      const told: string[] = []
      window.keeper = await window.tabkeeper.Keeper.open({
        ensemble: 'emptied',
        onNotice: ({ message }) => told.push(message),
      })
      await window.keeper.create('/later')
      return told
    })
    expect(notices).toContainEqual(expect.stringContaining('the last writes and the files of tasks may be lost'))
    expect(await childrenOf(page, '/')).toEqual(['kept', 'later', 'zookeeper'])
  })
}
