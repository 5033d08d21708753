import { VERSION } from '../../src/base/build.ts'
import { recordedSince } from '../fixtures/recordings.ts'
import { expect, type Page } from './fixtures.ts'
import { childrenOf, inspect, open } from './in-page.ts'
import { ageFiles, EMPTY_BYTES, journaled, journals, ownJournal, TWENTY, writeTwenty } from './journals.ts'
import { gateIfLatest, RECORDED_SECRET, restore } from './recordings.ts'
import { test } from './servers.ts'
import { usageOf } from './site-usage.ts'

test('the whole browser ends while acknowledged writes are in journals only: one tab reopened has them all', {
  tag: '@gate',
}, async ({ profile }) => {
  const pages = await journaled(profile, 'journal')
  await writeTwenty(pages[1] as Page)
  await profile.restart()
  const [alone] = (await profile.tabs(1)) as [Page]
  expect(Math.max(...(await journals(alone)))).toBeGreaterThan(EMPTY_BYTES)
  await open(alone, 'journal')
  expect(await childrenOf(alone, '/kept')).toEqual(TWENTY)
})

for (const release of recordedSince('0.5'))
  test(`the writes in the journal of the only tab of ${release} open in the current build`, {
    tag: gateIfLatest(release),
  }, async ({ tabs }) => {
    const [today] = (await tabs(1)) as [Page]
    await restore(today, release, 'journal')
    expect(Math.max(...(await journals(today)))).toBeGreaterThan(EMPTY_BYTES)
    await open(today, 'journal')
    expect(await childrenOf(today, '/kept')).toEqual(TWENTY)
  })

// Since 0.8, phones write no journal.
test('the writes in a journal of 0.7 open on a phone', async ({ tabs }) => {
  const [today] = (await tabs(1)) as [Page]
  await restore(today, '0.7', 'journal')
  await today.evaluate(() => void Object.defineProperty(navigator, 'userAgent', { value: 'Android' }))
  await open(today, 'journal')
  expect(await childrenOf(today, '/kept')).toEqual(TWENTY)
})

// Since 0.8, an observer's records have a form of their own.
for (const release of recordedSince('0.8'))
  test(`the writes in the journal of an observer of ${release} open in the current build`, {
    tag: gateIfLatest(release),
  }, async ({ tabs, servers }) => {
    const options = { signaling: [await servers.signal()], secret: RECORDED_SECRET, voters: 1 as const }
    const [today] = (await tabs(1)) as [Page]
    await restore(today, release, 'observer-journal')
    expect(Math.max(...(await journals(today)))).toBeGreaterThan(EMPTY_BYTES)
    // The voter is gone, so the recovered tree has only what the observer has stored.
    await today.evaluate(async (given) => {
      window.keeper = await window.tabkeeper.Keeper.recover({ ...given, ensemble: 'journal', force: true })
    }, options)
    expect(await childrenOf(today, '/kept')).toEqual(TWENTY)
  })

test('the whole browser ends while journals overwrite moved records: one tab has the last write', async ({
  profile,
}) => {
  const pages = await journaled(profile, 'journal')
  const last = await pages[1]?.evaluate(async () => {
    // Two moves happen meanwhile. The values have many lengths, so new records end amid old ones.
    for (let n = 0, end = performance.now() + 2500; ; n++) {
      const { version } = await window.keeper.setData('/kept', 'x'.repeat(n % 97))
      if (performance.now() > end) return version
    }
  })
  await profile.restart()
  const [alone] = (await profile.tabs(1)) as [Page]
  await open(alone, 'journal')
  expect(await alone.evaluate(async () => (await window.keeper.exists('/kept'))?.version)).toBe(last)
})

test('one tab raises the format of a log of 0.4, and uses its journal', async ({ profile }) => {
  const [first] = (await profile.tabs(1)) as [Page]
  const { notes } = await restore(first, '0.4', 'one-tab')
  expect(notes).toEqual({ format: 1 })
  await first.close()
  const [page] = (await journaled(profile, 'journal', 1)) as [Page]
  expect(await page.evaluate(async () => (await window.keeper.inspect()).format)).toBe(VERSION)
  await writeTwenty(page)
  await profile.restart()
  const [after] = (await profile.tabs(1)) as [Page]
  await open(after, 'journal')
  expect(await childrenOf(after, '/')).toContain('before')
  expect(await childrenOf(after, '/kept')).toEqual(TWENTY)
})

test('a journal leaves the last space of a disk alone, and is used after a reload with room', async ({ profile }) => {
  const [first] = (await profile.tabs(1)) as [Page]
  await open(first, 'full')
  await expect.poll(() => ownJournal(first)).toBe(1)
  await profile.restart()
  const [page] = (await profile.tabs(1)) as [Page]
  const origin = new URL(page.url()).origin
  const session = await page.context().newCDPSession(page)
  const before = await usageOf(page)
  await session.send('Storage.overrideQuotaForOrigin', { origin, quotaSize: before + 6e6 })
  await ageFiles(page)
  await open(page, 'full')
  await page.evaluate(() => window.keeper.create('/kept').then(() => undefined))
  await writeTwenty(page)
  expect(await ownJournal(page)).toBe(1)
  expect((await usageOf(page)) - before).toBeLessThan(2 ** 20)

  await session.send('Storage.overrideQuotaForOrigin', { origin })
  await page.reload()
  await ageFiles(page)
  await open(page, 'full')
  await expect.poll(() => ownJournal(page)).toBeGreaterThanOrEqual(EMPTY_BYTES)
  expect(await childrenOf(page, '/kept')).toEqual(TWENTY)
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
