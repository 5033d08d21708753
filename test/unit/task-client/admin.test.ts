import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { QueueTabs } from '../tasks/queue-tabs.ts'

let tabs: QueueTabs
beforeEach(() => {
  tabs = new QueueTabs()
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

describe('deleting a queue', () => {
  beforeEach(() => {
    tabs.isInLeadersProcess = true
  })

  test('removes all its data, and the next task creates a new queue', async () => {
    await tabs.dispatch()
    const { tab, queue } = await tabs.openQueue()
    const other = await tabs.openQueue()
    expect(await tabs.until(queue.delete())).toBe(false)
    const worker = await tabs.until(other.queue.worker({ double: (n) => 2 * n }))
    await tabs.until(queue.configure({ rate: { limit: 100, per: 1000 }, maxPending: 5000 }))
    const done = await tabs.until(queue.addAll(Array.from({ length: 40 }, (_, n) => ({ name: 'double', input: n }))))
    await tabs.until(done.result())
    await tabs.until(queue.schedule('tick', { every: 60_000 }, { name: 'slow', input: '' }))
    await tabs.until(queue.add('slow', '', { expires: 10, dedup: { key: 'k' } }))
    await tabs.pass(3000)
    expect(await tabs.errorOf(queue.delete())).toMatchObject({
      code: 'NotEmpty',
      message: expect.stringContaining(`worker ${worker.id} in another page, for double. Call close() of each worker`),
    })
    expect(await tabs.until(queue.stats())).toMatchObject({ done: 40, failed: 1 })
    await tabs.until(worker.close())
    expect(await tabs.until(queue.delete())).toBe(true)
    expect((await tabs.until(tab.client.getChildren('/tk/q'))).children).toEqual([])
    await tabs.pass(3000)
    expect(await tabs.until(queue.delete())).toBe(false)
    await tabs.until(other.queue.worker({ double: (n) => 3 * n }))
    const task = await tabs.until(queue.add('double', 1, { id: done[0]?.id ?? '' }))
    expect(await tabs.until(task.result(), 2000)).toBe(3)
    expect(await tabs.until(queue.config())).toEqual({})
  })

  test('leaves a consistent queue for pages that add tasks concurrently', async () => {
    await tabs.dispatch()
    const { queue } = await tabs.openQueue()
    const other = await tabs.openQueue()
    let end = false
    const adding = (async () => {
      for (let n = 0; !end; n++) {
        await other.queue.add('double', n)
        await new Promise<void>((done) => other.tab.clock.after(20, done))
      }
    })()
    for (let n = 0; n < 5; n++) {
      await tabs.pass(200)
      await tabs.until(queue.delete().catch(() => false))
    }
    end = true
    await tabs.until(adding)
    await tabs.until(queue.worker({ double: (n) => n }))
    await tabs.until(queue.drained())
  })
})

test('deadLetters returns the newest first', async () => {
  await tabs.dispatch()
  const { queue } = await tabs.openQueue()
  const slow = (): never => {
    throw new Error('no')
  }
  await tabs.until(queue.worker({ slow }))
  const ids = ['b', 'd', 'a', 'c']
  for (const id of ids) await tabs.errorOf((await tabs.until(queue.add('slow', '', { id }))).result())
  expect((await tabs.until(queue.deadLetters())).map(({ id }) => id)).toEqual(ids.toReversed())
  expect((await tabs.until(queue.deadLetters(2))).map(({ id }) => id)).toEqual(['c', 'a'])
})

test('deadLetters reads only the records that it returns, and orders them by their failure', async () => {
  await tabs.dispatch()
  const { tab, queue } = await tabs.openQueue()
  await tabs.until(queue.worker({ double: (n) => n, slow: () => Promise.reject(new Error('no')) }))
  const done = await tabs.until(queue.add('double', 1))
  const fail = async (id: string, after: readonly string[] = []) =>
    tabs.errorOf((await tabs.until(queue.add('slow', '', { id, after }))).result())
  await fail('a')
  await fail('b', ['a', done.id])
  for (const id of ['c', 'd']) await fail(id)
  // This rewrites the record of b.
  await tabs.until(done.delete())
  const getData = vi.spyOn(tab.client, 'getData')
  const letters = await tabs.until(queue.deadLetters(2))
  const records = getData.mock.calls.filter(([path]) => path.includes('/t/'))
  expect([records.length, letters.map(({ id }) => id)]).toEqual([2, ['d', 'c']])
})

test('a report has the labels of the worker, and names a task that waits in its handler for this one', async () => {
  await tabs.dispatch()
  const { queue } = await tabs.openQueue()
  const slow = async (): Promise<string> => {
    const inner = await queue.add('double', 1, { id: 'inner' })
    return String(await inner.result())
  }
  await tabs.until(queue.worker({ slow, double: (n) => n }, { labels: { gpu: true } }))
  const outer = await tabs.until(queue.add('slow', '', { id: 'outer' }))
  await tabs.pass(1000)
  expect(await tabs.until(outer.report())).toMatchObject({
    state: 'running',
    workerLabels: { gpu: true },
    copies: null,
  })
  const inner = await tabs.until(queue.handle('double', 'inner').report())
  expect(inner).toMatchObject({ state: 'waiting', workerLabels: null })
  expect(inner.reason).toMatch(/while outer may wait in a handler for this task/)
  const more = await tabs.until(queue.worker({ double: (n) => n }))
  expect(await tabs.until(outer.result())).toBe('1')
  await tabs.until(more.close())
})
