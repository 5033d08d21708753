// Each page here has Web Locks and channels of its own, so it takes over the log of a running page.
import type { BrowserContext } from '@playwright/test'
import type { Release } from '../fixtures/releases/releases.ts'
import { expect, type Page, test } from './fixtures.ts'
import { childrenOf, inspect, open } from './in-page.ts'
import { releasedPage } from './released-pages.ts'

/** The way in which this build fences, or a release. Since 0.6, WebKit fences by a mark. */
type Owner = 'mark' | 'version' | Release | `${Release} mark`

/**
 * Each of today's owners follows and precedes both of them, 0.5, and its own kind of 0.6 to 0.8.
 * The founder allows a journal.
 */
const OWNERS: readonly Owner[] = [
  'mark',
  '0.4',
  'mark',
  'mark',
  'version',
  'version',
  '0.5',
  'version',
  'mark',
  '0.5',
  'mark',
  '0.6 mark',
  'mark',
  '0.7 mark',
  'mark',
  '0.8 mark',
  'mark',
  'version',
  '0.6',
  'version',
  '0.7',
  'version',
  '0.8',
  'version',
]

async function openAs(context: BrowserContext, owner: Owner, realm: number, hasJournal: boolean): Promise<Page> {
  const everywhere = `
    const { request } = LockManager.prototype
    LockManager.prototype.request = function (name, ...rest) { return request.call(this, '${realm}|' + name, ...rest) }
    self.BroadcastChannel = class extends BroadcastChannel { constructor(name) { super('${realm}|' + name) } }
    if (${owner.endsWith('mark')}) Object.defineProperty(navigator, 'userAgent', { value: 'AppleWebKit/605' })`
  // A journal is used without the minute for which a new file waits, or never.
  const inWorker = `${everywhere}
    const plain = setTimeout
    self.setTimeout = (act, ms) => plain(act, ms > 50000 && ms <= 60000 ? 0 : ms)
    if (${!hasJournal}) navigator.storage.getDirectory = () => Promise.reject(new Error('none'))`
  const page = await context.newPage()
  await page.addInitScript(`{ ${everywhere}
    const urlOf = (text) => URL.createObjectURL(new Blob([text], { type: 'text/javascript' }))
    self.Worker = class extends Worker {
      constructor(url, options) { super(urlOf('import "' + urlOf(${JSON.stringify(inWorker)}) + '"; import "' + url + '"'), options) }
    } }`)
  await page.goto(
    owner === 'mark' || owner === 'version'
      ? '/test/browser/pages/blank.html'
      : releasedPage(owner.replace(' mark', '') as Release),
  )
  await page.waitForFunction(() => 'tabkeeper' in window, undefined, { polling: 50 })
  await open(page, 'fenced')
  return page
}

const create = (page: Page, path: string): Promise<string> =>
  page.evaluate(
    (at) =>
      window.keeper.create(at).then(
        () => 'confirmed',
        ({ code }) => String(code),
      ),
    path,
  )

/** Writes until a write is found in the journal. */
const untilJournaled = (page: Page): Promise<void> =>
  page.evaluate(async () => {
    const { ensembleId, replica } = await window.keeper.inspect()
    const root = await navigator.storage.getDirectory()
    const read = async () => (await (await root.getFileHandle(`tabkeeper-${ensembleId}-${replica}`)).getFile()).text()
    const text = crypto.randomUUID()
    for (const end = performance.now() + 30_000; performance.now() < end; ) {
      await window.keeper.setData('/w', text)
      if ((await read().catch(() => '')).includes(text)) return
    }
    throw new Error('The journal is not in use.')
  })

const versionOf = (page: Page) =>
  page.evaluate(
    async () => (await indexedDB.databases()).find(({ name }) => name?.startsWith('tabkeeper/fenced/'))?.version,
  )

for (const hasJournal of [false, true])
  test(`a fenced owner cannot write, in every pairing of builds, ${hasJournal ? 'with' : 'without'} a journal`, async ({
    context,
  }) => {
    let before: Page | undefined
    const confirmed: string[] = []
    for (const [realm, owner] of OWNERS.entries()) {
      const pairing = `${owner} after ${OWNERS[realm - 1]}`
      const replica = before && (await inspect(before)).replica
      const page = await openAs(context, owner, realm, hasJournal)
      if (before === undefined) await create(page, '/w')
      else {
        expect((await inspect(page)).replica, pairing).toBe(replica)
        expect(await create(before, '/w/fenced'), pairing).toMatch(/ConnectionLoss|SessionExpired/)
        await before.waitForFunction(() => window.notices.some((one) => one.startsWith('StorageFailed')))
        await before.close()
      }
      expect(await childrenOf(page, '/w'), pairing).toEqual(confirmed.toSorted())
      // Since 0.8, logs in WebKit have no journal.
      if (hasJournal && owner !== 'mark' && owner !== '0.8 mark') await untilJournaled(page)
      expect(await create(page, `/w/${realm}`), pairing).toBe('confirmed')
      confirmed.push(`${realm}`)
      before = page
    }
  })

test("in WebKit's mode, the successor of a crashed tab reads its journal without an upgrade", async ({
  context,
  crash,
}) => {
  const first = await openAs(context, '0.7 mark', 0, true)
  await create(first, '/w')
  await untilJournaled(first)
  await create(first, '/w/last')
  await crash(first)
  const second = await openAs(context, 'mark', 1, true)
  expect(await childrenOf(second, '/w')).toEqual(['last'])
  expect(await versionOf(second)).toBe(1)
})
