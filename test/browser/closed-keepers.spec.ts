import { expect, type Page, test } from './fixtures.ts'

const VISITS = 5

test('closed keepers are collected with their listeners, and their records do not pile up', async ({ tabs }) => {
  const [page] = (await tabs(1)) as [Page]
  await page.evaluate(async (visits) => {
    const visit = async (): Promise<WeakRef<object>> => {
      const keeper = await window.tabkeeper.Keeper.open({ ensemble: 'documents' })
      const model = { state: '' }
      keeper.addEventListener('state', ({ detail }) => Object.assign(model, detail))
      keeper.channel('room').onmessage = ({ data }) => Object.assign(model, { data })
      await keeper.locks.request('lock', () => keeper.counter('visits').add(1))
      await keeper.cache('/').ready()
      const queue = keeper.queue('q')
      await queue.worker({ read: (file: Blob) => file.text().then((text) => text + model.state) })
      await (await queue.add('read', new Blob(['text']))).result()
      await keeper.close()
      return new WeakRef(model)
    }
    const models: WeakRef<object>[] = []
    for (let i = 0; i < visits; i++) models.push(await visit())
    Object.assign(window, { models })
  }, VISITS)
  const devTools = await page.context().newCDPSession(page)
  const stillHeld = async (): Promise<number> => {
    await devTools.send('HeapProfiler.collectGarbage')
    return page.evaluate('models.filter((model) => model.deref()).length')
  }
  // The engine may still refer to the objects of the last call.
  await expect.poll(stillHeld).toBeLessThanOrEqual(1)
  const records = await page.evaluate(() => Object.keys(localStorage).filter((key) => key.includes(':session:')))
  expect(records.length).toBeLessThan(VISITS - 1)
})
