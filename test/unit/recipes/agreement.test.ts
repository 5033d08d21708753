// Pages that use one recipe at the same moment, or with different arguments.
import { afterEach, beforeEach, expect, test } from 'vitest'
import { ensureNode } from '../../../src/client/retrying/nodes.ts'
import { DoubleBarrier } from '../../../src/recipes/barrier.ts'
import { CountdownLatch } from '../../../src/recipes/latch.ts'
import { Partition } from '../../../src/recipes/partition.ts'
import { Semaphore } from '../../../src/recipes/semaphore.ts'
import { codeOf } from './lossy.ts'
import { type Tab, Tabs } from './tabs.ts'

let tabs: Tabs
let a: Tab
let b: Tab
beforeEach(async () => {
  tabs = new Tabs()
  a = await tabs.open()
  b = await tabs.open()
})
afterEach(() => tabs.close())

test.each([3, 5])('of %i concurrent requests that must not wait, exactly three get one of three permits', async (n) => {
  const pages = [a, b, await tabs.open()]
  tabs.lag = () => 200 * tabs.draw()
  for (let round = 0; round < 10; round++) {
    const ask = (_: unknown, at: number) =>
      codeOf(new Semaphore(pages[at % 3] as Tab, `s${round}`, 3).acquire({ timeout: 0 }))
    const outcomes = await tabs.until(Promise.all(Array.from({ length: n }, ask)))
    expect(outcomes.sort()).toEqual([...Array(n - 3).fill('Timeout'), ...Array(3).fill('resolved')])
  }
})

test('a request that must not wait leaves a frozen one its permits, and takes the rest', async () => {
  const held = await tabs.until(new Semaphore(a, 's', 3).acquire({ permits: 2 }))
  const waiting = new Semaphore(b, 's', 3).acquire({ permits: 2 })
  await tabs.pass(500)
  b.freeze()
  const take = () => tabs.until(codeOf(new Semaphore(a, 's', 3).acquire({ timeout: 0 })), 1000)
  expect(await take()).toBe('Timeout')
  await tabs.until(held.release())
  expect([await take(), await take()]).toEqual(['resolved', 'Timeout'])
  b.thaw()
  await tabs.until(waiting)
})

test('a latch refuses a different count until it is reset', async () => {
  const three = new CountdownLatch(a, 'l', 3)
  const waiting = codeOf(three.wait())
  await tabs.until(new CountdownLatch(b, 'l', 1).countDown())
  const calls = [waiting, codeOf(three.countDown()), codeOf(three.remaining())]
  expect(await tabs.until(Promise.all(calls))).toEqual(Array(3).fill('BadArguments'))
  await tabs.until(three.reset())
  expect(await tabs.until(three.countDown())).toBe(2)
})

test('a double barrier refuses a different number while a page waits', async () => {
  const waiting = codeOf(new DoubleBarrier(a, 'd', 3).enter({ timeout: 2000 }))
  await tabs.pass(500)
  expect(await tabs.until(codeOf(new DoubleBarrier(b, 'd', 2).enter()))).toBe('BadArguments')
  expect(await tabs.until(waiting)).toBe('Timeout')
  await tabs.pass(100)
  const both = await tabs.until(Promise.all([a, b].map((tab) => new DoubleBarrier(tab, 'd', 2).enter())))
  expect(both[0]?.round).toBe(both[1]?.round)
})

test('each item of a partition has one owner among the pages that have passed it', async () => {
  const items = Array.from({ length: 20 }, (_, n) => `feed ${n}`)
  const owners = new Map<string, string>()
  const stop = new AbortController()
  const run = (tab: Tab, id: string, own: string[]) =>
    new Partition(tab, 'p', own).run(({ item }) => void owners.set(item, id), { id, signal: stop.signal })
  const runs = [run(a, 'old', items.slice(0, 8)), run(b, 'new', items.slice(4)), run(b, 'idle', [])]
  await tabs.pass(2000)
  expect(items.slice(0, 4).map((item) => owners.get(item))).toEqual(Array(4).fill('old'))
  expect(items.slice(8).map((item) => owners.get(item))).toEqual(Array(12).fill('new'))
  expect(owners.size).toBe(20)
  stop.abort()
  await tabs.until(Promise.all(runs))
})

test('latches and rounds that were stored without their count still work', async () => {
  const stored = { 'latches/plain': '2', 'latches/reset': '{"left":2,"past":1}', 'barriers/d/rounds': '1' }
  for (const [path, data] of Object.entries(stored)) {
    await tabs.until(ensureNode(a.client, `/tk/${path}`, 'persistent'))
    await tabs.until(a.client.setData(`/tk/${path}`, data))
  }
  for (const name of ['plain', 'reset']) {
    const latch = new CountdownLatch(a, name, 3)
    const calls = [latch.remaining(), latch.countDown(), latch.countDown(), latch.wait()]
    expect(await tabs.until(Promise.all(calls))).toEqual([2, 1, 0, undefined])
  }
  await tabs.until(a.client.create('/tk/barriers/d/rounds/round-1', null, { mode: 'container' }))
  const both = await tabs.until(Promise.all([a, b].map((tab) => new DoubleBarrier(tab, 'd', 2).enter())))
  expect(both.map(({ round }) => round)).toEqual([1, 1])
})
