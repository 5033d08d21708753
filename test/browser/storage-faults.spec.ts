// Injects Safari's faults into Chromium. test:webkit and test:nemesis use the real engine.
import { expect, type Page, test } from './fixtures.ts'
import { childrenOf, LONG_SESSION } from './in-page.ts'

declare global {
  interface Window {
    faults: typeof import('./pages/storage-faults.ts')
  }
}

const loadFaults = (page: Page) =>
  page.evaluate("import('/test/browser/pages/storage-faults.ts').then((faults) => { window.faults = faults })")

for (const { which, stride, isPrivate, where } of [
  { which: 'each', stride: 1, isPrivate: false, where: 'IndexedDB beside a folder' },
  { which: 'every third', stride: 3, isPrivate: true, where: 'IndexedDB' },
  { which: 'every eighth', stride: 8, isPrivate: false, where: 'IndexedDB beside a folder @gate' },
  { which: 'each', stride: 1, isPrivate: true, where: 'IndexedDB @slow' },
])
  test(`a job survives the abort of ${which} transaction in turn, with its files in ${where}`, async ({ tabs }) => {
    test.setTimeout(600_000)
    const [page] = (await tabs(1)) as [Page]
    await loadFaults(page)
    let at = 1
    while (
      await test.step(`transaction ${at}`, () =>
        page.evaluate((given) => window.faults.jobWithAbort(...given), [at, isPrivate] as const))
    )
      at += stride
    console.log(`${(at - 1) / stride} transactions were aborted`)
    expect(at).toBeGreaterThan(15)
  })

test('two tabs keep their sessions when all ports die together with the databases', async ({ context, tabs }) => {
  await context.addInitScript(() => {
    const ports: MessagePort[] = []
    window.MessageChannel = class extends MessageChannel {
      constructor() {
        super()
        ports.push(this.port1, this.port2)
      }
    }
    new BroadcastChannel('faults').onmessage = () => {
      for (const port of ports.splice(0)) port.close()
    }
  })
  const pages = (await tabs(2)) as [Page, Page]
  for (const [index, page] of pages.entries()) {
    await loadFaults(page)
    await page.evaluate(
      async ([path, options]) => {
        const worker = (): Worker => {
          window.kept = Number(window.kept ?? 0) + 1
          return window.faults.faultyWorker()
        }
        window.keeper = await window.tabkeeper.Keeper.open({ ensemble: 'ports', worker, ...options })
        await window.keeper.create(path, null, { mode: 'ephemeral' })
      },
      [`/${index}`, LONG_SESSION] as const,
    )
  }
  await pages[0].evaluate(() => window.faults.strike('disconnect'))
  for (const page of pages)
    await page.waitForFunction(() => Number(window.kept) > 1 && window.keeper.state === 'connected')
  for (const page of pages) expect(await childrenOf(page, '/')).toEqual(expect.arrayContaining(['0', '1']))
})

test('Keeper.forget deletes everything without an origin private file system', async ({ tabs }) => {
  const [page] = (await tabs(1)) as [Page]
  await loadFaults(page)
  const [before, after] = await page.evaluate(async () => {
    navigator.storage.getDirectory = () => Promise.reject(new DOMException('not in this window', 'UnknownError'))
    const names = async () => (await indexedDB.databases()).map(({ name }) => name)
    const { Keeper } = window.tabkeeper
    const keeper = await Keeper.open({
      ensemble: 'notes',
      worker: () => window.faults.faultyWorker({ isPrivate: true }),
    })
    await keeper.queue('photos').add('keep', new Blob(['private']))
    const stored = await names()
    await Keeper.forget({ ensemble: 'notes', force: true })
    return [stored, await names()]
  })
  expect(before).toContainEqual(expect.stringMatching(/^tabkeeper-files/))
  expect(after).toEqual(['tabkeeper-browser'])
})
