import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { textOrEmpty } from '../../../src/base/bytes.ts'
import { Barrier } from '../../../src/recipes/barrier.ts'
import { Cell } from '../../../src/recipes/cell.ts'
import { Election } from '../../../src/recipes/election.ts'
import { Locks } from '../../../src/recipes/locks.ts'
import { PlainQueue } from '../../../src/recipes/plain-queue.ts'
import { Semaphore } from '../../../src/recipes/semaphore.ts'
import { codeOf, lossy, SERVERS } from './lossy.ts'
import { type Tab, Tabs } from './tabs.ts'

let tabs: Tabs
beforeEach(() => {
  tabs = new Tabs()
  tabs.step = 5
})
afterEach(() => tabs.close())

const range = (length: number): number[] => Array.from({ length }, (_, i) => i)

/** Makes calls a few milliseconds apart, so that some arrive while an earlier one retries. */
async function staggered(count: number, call: (i: number) => Promise<unknown>): Promise<void> {
  const calls: Promise<unknown>[] = []
  for (const i of range(count)) {
    calls.push(call(i))
    await tabs.pass(5 * (i % 4))
  }
  await tabs.until(Promise.all(calls))
}

const options = { lossPolicy: 'lost' } as const
const REQUESTS: Record<string, (tab: Tab, i: number, granted: () => void) => Promise<unknown>> = {
  'exclusive locks': (tab, _, granted) => new Locks(tab).request('doc', options, granted),
  'shared and exclusive locks': (tab, i, granted) =>
    new Locks(tab).request('doc', { ...options, mode: i % 5 === 0 ? 'exclusive' : 'shared' }, granted),
  permits: (tab, _, granted) => new Semaphore(tab, 'pool', 2).request(options, granted),
  terms: (tab, i, granted) => new Election(tab, 'sync', String(i)).lead(granted, options),
}

describe.each(Object.entries(REQUESTS))('%s are granted in the order of the calls', (_, request) => {
  test("while the queue's node is being created", async () => {
    const tab = await tabs.open()
    tabs.lag = () => 5
    const order: number[] = []
    await staggered(16, (i) => request(tab, i, () => order.push(i)))
    expect(order).toEqual(range(16))
  })

  test.each(SERVERS)('although replies are lost, with %s', async (_, plain) => {
    tabs.plain = plain
    const tab = await tabs.open()
    tabs.lag = () => 5
    tabs.fate = lossy(tabs, 0.15)
    const order: number[] = []
    await staggered(16, (i) => request(tab, i, () => order.push(i)))
    expect(order).toEqual(range(16))
    expect(await tabs.until(tab.client.getEphemerals())).toEqual([])
  })
})

// On the slower links, the session must be confirmed again before the holds open.
test.each([50, 200, 600])('with a lag of %i ms, a burst of shared requests takes as long as one', async (lag) => {
  const locks = new Locks(await tabs.open())
  await tabs.until(locks.request('doc', () => null))
  tabs.lag = () => lag
  const timeOf = async (count: number): Promise<number> => {
    const start = tabs.server.now
    await tabs.until(Promise.all(range(count).map(() => locks.acquire('doc', { mode: 'shared' }))))
    return tabs.server.now - start
  }
  expect(await timeOf(60)).toBe(await timeOf(1))
})

test('a request that gives up before or while it joins leaves no node, and delays no other', async () => {
  const tab = await tabs.open()
  const locks = new Locks(tab)
  await tabs.until(locks.request('doc', () => null))
  tabs.lag = () => 20
  const [early, late] = [new AbortController(), new AbortController()]
  const calls = [early.signal, late.signal, new AbortController().signal].map((signal) =>
    codeOf(locks.acquire('doc', { signal }).then((hold) => hold.release())),
  )
  early.abort()
  await tabs.pass(10)
  late.abort()
  expect(await tabs.until(Promise.all(calls))).toEqual(['Aborted', 'Aborted', 'resolved'])
  expect(await tabs.until(tab.client.getEphemerals())).toEqual([])
})

test('a shared request is granted when the node of an earlier exclusive one is deleted', async () => {
  const [tab, other] = [await tabs.open(), await tabs.open()]
  await tabs.until(new Locks(other).acquire('doc', { mode: 'shared' }))
  void codeOf(new Locks(tab).acquire('doc'))
  const shared = codeOf(new Locks(tab).acquire('doc', { mode: 'shared', timeout: 2000 }))
  await tabs.pass(100)
  const { children } = await tabs.until(other.client.getChildren('/tk/locks/doc'))
  await tabs.until(other.client.delete(`/tk/locks/doc/${children.find((name) => name.startsWith('exclusive'))}`))
  expect(await tabs.until(shared)).toBe('resolved')
})

test('a steal does not take the lock from a later request of its own page', async () => {
  const locks = new Locks(await tabs.open())
  const order: string[] = []
  const thief = locks.request('doc', { steal: true }, () => order.push('thief'))
  await tabs.until(Promise.all([thief, locks.request('doc', () => order.push('later'))]))
  expect(order).toEqual(['thief', 'later'])
})

test('items of a new plain queue are taken in the order of the calls', async () => {
  const tab = await tabs.open()
  tabs.lag = () => 5
  await staggered(8, (i) => new PlainQueue(tab, 'mail').put(String(i)))
  const taken: number[] = []
  for (const _ of range(8)) taken.push(Number(textOrEmpty((await tabs.until(new PlainQueue(tab, 'mail').take())).data)))
  expect(taken).toEqual(range(8))
})

test('a burst of items on separate objects takes as many round trips as a few', async () => {
  const tab = await tabs.open()
  await tabs.until(new PlainQueue(tab, 'mail').put('first'))
  tabs.lag = () => 50
  const timeOf = async (count: number): Promise<number> => {
    const start = tabs.server.now
    await tabs.until(Promise.all(range(count).map((i) => new PlainQueue(tab, 'mail').put(String(i)))))
    return tabs.server.now - start
  }
  expect(await timeOf(60)).toBe(await timeOf(2))
})

test('items that exceed the size of a transaction are all added, and one that is too large fails alone', async () => {
  const tab = await tabs.open()
  const sizes = [600_000, 600_001, 10, 5_000_000, 11]
  const calls = sizes.map((size) => codeOf(new PlainQueue(tab, 'mail').put(new Uint8Array(size))))
  expect(await tabs.until(Promise.all(calls))).toEqual(['resolved', 'resolved', 'resolved', 'TooLarge', 'resolved'])
  for (const size of sizes.toSpliced(3, 1))
    expect((await tabs.until(new PlainQueue(tab, 'mail').take())).data).toHaveLength(size)
})

test("one object's items keep their order when the session expires", async () => {
  const tab = await tabs.openLasting()
  const queue = new PlainQueue(tab, 'mail')
  await tabs.until(queue.put('-1'))
  tabs.lag = () => 50
  const calls = range(30).map((i) => codeOf(queue.put(String(i))))
  const { client } = tab
  tab.expire()
  while (tab.client === client) await tabs.pass(5)
  await tabs.until(Promise.all([...calls, queue.put('30')]))
  const taken: number[] = []
  while ((await tabs.until(queue.size())) > 0) taken.push(Number(textOrEmpty((await tabs.until(queue.take())).data)))
  // The first calls have rejected with their session.
  expect(taken.slice(-2)).toEqual([29, 30])
  expect(taken).toEqual(taken.toSorted((a, b) => a - b))
})

test('a barrier is opened although the keeper closes right after the call', async () => {
  const [leaving, staying] = [await tabs.open(), await tabs.open()]
  const barrier = new Barrier(leaving, 'gate')
  await tabs.until(barrier.close())
  await tabs.until(Promise.allSettled([barrier.open(), leaving.client.close()]))
  expect(await tabs.until(codeOf(new Barrier(staying, 'gate').wait({ timeout: 100 })))).toBe('resolved')
})

test("a new barrier's calls take effect in their order", async () => {
  const tab = await tabs.open()
  const opened = new Barrier(tab, 'opened')
  await tabs.until(Promise.all([opened.close(), opened.open()]))
  expect(await tabs.until(codeOf(opened.wait({ timeout: 100 })))).toBe('resolved')
  const closed = new Barrier(tab, 'closed')
  const [, waited] = await tabs.until(Promise.all([closed.close(), codeOf(closed.wait({ timeout: 100 }))]))
  expect(waited).toBe('Timeout')
})

test.each([
  ['unconditionally', {}],
  ['if it has no value', { ifVersion: null }],
])('a cell that is set %s stores the value as it was at the call', async (_, condition) => {
  const cell = new Cell<string[]>(await tabs.open(), 'order')
  // In the second round, the cell's node exists.
  for (const _ of range(2)) {
    const items = ['bread']
    const saving = cell.set(items, condition)
    items.push('milk')
    await tabs.until(saving)
    expect((await tabs.until(cell.get()))?.value).toEqual(['bread'])
    await tabs.until(cell.delete())
  }
})
