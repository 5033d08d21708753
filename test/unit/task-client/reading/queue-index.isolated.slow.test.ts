// @module-tag full
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { KeeperError } from '../../../../src/base/errors.ts'
import { sleep } from '../../../../src/recipes/deadline.ts'
import type { TaskQuery } from '../../../../src/task-client/reading/task-query.ts'
import type { AddOptions, AnyTasks, TaskReport } from '../../../../src/task-model/task-types.ts'
import { TaskQueue } from '../../../../src/tasks/task-queue.ts'
import { TestEnsemble } from '../../../../src/testing/index.ts'
import { cases, fc } from '../../../fixtures/fast-check.ts'
import { OfflineDevice } from '../../keeper/offline-device.ts'
import type { Tab } from '../../recipes/tabs.ts'
import { countRequests } from '../../tasks/counted-requests.ts'
import { QueueTabs } from '../../tasks/queue-tabs.ts'

type Queue = TaskQueue<AnyTasks>

let tabs: QueueTabs
beforeEach(() => {
  tabs = new QueueTabs()
})
afterEach(() => tabs.close())

const queueOf = (tab: Tab): Queue => new TaskQueue<AnyTasks>(tab, 'q')
const reasonOf = async (queue: Queue, id: string) => (await tabs.until(queue.handle('send', id).report())).reason
const behind = (id: string): string => `waits for its turn behind ${id} in its ordered group`
const recordsIn = (requests: readonly string[]) => requests.filter((one) => /^getData .*\/t\/..\//.test(one))

async function list(queue: Queue, query: TaskQuery): Promise<TaskReport[]> {
  const reports: TaskReport[] = []
  for await (const report of queue.tasks(query)) reports.push(report)
  return reports
}

/** A page with a queue whose tasks `t0`, `t1` and so on wait in one ordered group. */
async function outbox(length: number, options: AddOptions = {}) {
  await tabs.dispatch()
  const tab = await tabs.openLasting()
  const queue = queueOf(tab)
  await tabs.until(queue.configure({ eachGroup: { ordered: true } }))
  const items = Array.from({ length }, (_, n) => ({ name: 'send', input: n, options: { ...options, id: `t${n}` } }))
  await tabs.until(queue.addAll(items))
  return { tab, queue }
}

test('after the first call, the requests of reports, lists and deletions do not depend on the size', async () => {
  const counts: number[][] = []
  for (const size of [40, 1500]) {
    await tabs.close()
    tabs = new QueueTabs()
    const { tab, queue } = await outbox(size)
    await tabs.until(list(queue, { order: 'added', limit: 1 }))
    const requests = countRequests(tab.client)
    const count = async (call: Promise<unknown>): Promise<number> => tabs.until(call).then(() => requests().length)
    counts.push([
      await count(queue.handle('send', 't30').report()),
      await count(queue.handle('send', 't0').delete()),
      // Another object for the queue shares the index.
      await count(queueOf(tab).handle('send', 't30').report()),
      await count(list(queue, { order: 'added', limit: 3 })),
    ])
    expect(await reasonOf(queue, 't30')).toBe(behind('t1'))
  }
  expect(counts[1]).toEqual(counts[0])
})

test('concurrent calls share one scan, and a short disconnection causes no other', async () => {
  const { tab, queue } = await outbox(200)
  const requests = countRequests(tab.client)
  await tabs.until(Promise.all([1, 2, 3].map((n) => queue.handle('send', `t${n}`).report())))
  await tabs.until(list(queue, { order: 'id', limit: 1 }))
  tab.cut()
  await tabs.until(
    queueOf(await tabs.open())
      .handle('send', 't0')
      .delete(),
  )
  expect(await reasonOf(queue, 't3')).toBe(behind('t1'))
  expect(requests().filter((one) => one.endsWith('/t99'))).toHaveLength(1)
})

// Beyond about a thousand, the index forgets the ids of the changed tasks, and scans again.
test.each([500, 1200])('a call sees the %i writes before it', async (length) => {
  const { queue } = await outbox(2)
  expect(await reasonOf(queue, 't1')).toBe(behind('t0'))
  const addAndDelete = async (): Promise<unknown> => {
    await queue.add('send', 0, { id: 'user', after: ['t0'] })
    await queue.addAll(Array.from({ length }, () => ({ name: 'send', input: 0 })))
    return queue.handle('send', 't0').delete()
  }
  expect(await tabs.errorOf(addAndDelete())).toMatchObject({ code: 'NotEmpty', message: /user depends on t0/ })
})

test('a query for failed or running tasks reads no others, and does not hide them from later calls', async () => {
  const { tab, queue } = await outbox(50, { group: 'waits', requires: { gpu: true } })
  const send = (fails: boolean) => (fails ? Promise.reject(new Error('refused')) : sleep(tab.clock, 1e7))
  await tabs.until(queue.worker({ send }, { slots: 2 }))
  for (const id of ['failed', 'running']) await tabs.until(queue.add('send', id === 'failed', { id, group: id }))
  await tabs.pass(500)
  const requests = countRequests(tab.client)
  const found = await tabs.until(list(queue, { state: ['failed', 'running'], order: 'added' }))
  expect(found.map(({ id }) => id)).toEqual(['failed', 'running'])
  expect(recordsIn(requests()).filter((one) => /\/t\d+$/.test(one))).toEqual([])
  expect(await reasonOf(queue, 't9')).toBe(behind('t0'))
})

test('the index and its watch end a few seconds after the last use, but not during a watched list', async () => {
  const { tab, queue } = await outbox(20)
  const watches = (): number => tabs.server.server.status().watches
  // After a while, `addAll` watches its tasks to save their results.
  await tabs.pass(10_000)
  const before = watches()
  await reasonOf(queue, 't1')
  await tabs.pass(3000)
  expect(watches()).toBe(before + 1)
  await tabs.pass(3000)
  expect(watches()).toBe(before)
  const stop = new AbortController()
  await tabs.until(queue.watchTasks({ limit: 1, signal: stop.signal }).next())
  await tabs.pass(20_000)
  const requests = countRequests(tab.client)
  await reasonOf(queue, 't1')
  expect(recordsIn(requests())).toHaveLength(1)
  stop.abort()
  await tabs.pass(6000)
  expect(watches()).toBe(before)
})

test("the index keeps no test's process alive", async () => {
  await using ensemble = new TestEnsemble()
  const task = await (await ensemble.open()).queue('q').add('send', 0)
  const timers = (): number => process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout').length
  await new Promise((resolve) => setTimeout(resolve, 100))
  const before = timers()
  await task.delete()
  expect(timers()).toBeLessThanOrEqual(before)
})

test('calls work if the watch is refused', async () => {
  const { tab, queue } = await outbox(3)
  vi.spyOn(tab.client, 'watch').mockRejectedValue(new KeeperError('QuotaExceeded'))
  expect(await reasonOf(queue, 't2')).toBe(behind('t0'))
  await tabs.until(queue.handle('send', 't0').delete())
  expect(await reasonOf(queue, 't2')).toBe(behind('t1'))
})

test("offline, calls share the index until the page's replica moves on", async () => {
  const { tab, queue: writer } = await outbox(30)
  const device = new OfflineDevice(tabs.server, tab)
  device.disconnect()
  const queue = device.open().queue('q')
  expect(await reasonOf(queue, 't9')).toBe(behind('t0'))
  const reads = vi.spyOn(Object.getPrototypeOf(tab.client), 'getData')
  expect(await reasonOf(queue, 't8')).toBe(behind('t0'))
  expect(reads.mock.calls.length).toBeLessThan(10)
  reads.mockRestore()
  await tabs.until(writer.handle('send', 't0').delete())
  // The replica catches up, but the client neither connects nor gets a notice.
  device.reconnect()
  device.disconnect()
  expect(await reasonOf(queue, 't9')).toBe(behind('t1'))
})

test('a task leaves its place in the group again if the clock goes back before its start', async () => {
  const { tab, queue } = await outbox(1, { delay: 60_000 })
  await tabs.until(queue.add('send', 0, { id: 'next' }))
  const device = new OfflineDevice(tabs.server, { ...tab, wallTime: () => tabs.server.wall + 120_000 })
  device.disconnect()
  const offline = device.open().queue('q')
  expect(await reasonOf(offline, 'next')).toBe(behind('t0'))
  device.reconnect()
  await tabs.pass(3000)
  expect(await reasonOf(offline, 'next')).toBe('no worker has a handler for send')
})

const STEP = fc.record({
  act: fc.constantFrom(
    ...(['add', 'add', 'add', 'add', 'after', 'job', 'cancel', 'retry', 'delete', 'delete', 'runNow'] as const),
    ...(['cut', 'expire', 'order', 'pause', 'wait', 'wait'] as const),
  ),
  isOwn: fc.boolean(),
  input: fc.constantFrom('good', 'bad', 'bad', 'slow'),
  options: fc.record(
    {
      group: fc.constantFrom('a', 'a', 'b'),
      delay: fc.constantFrom(0, 0, 700, 1e7),
      priority: fc.constantFrom(0, 0, 1),
      retry: fc.constant({ max: 1, backoff: 1e7 }),
      dedup: fc.constant({ key: 'k' }),
    },
    { requiredKeys: ['group', 'delay', 'priority'] },
  ),
  pick: fc.nat(5),
})
const QUERY = fc.record({
  state: fc.subarray(['waiting', 'delayed', 'blocked', 'running', 'done', 'failed', 'cancelled'] as const),
  limit: fc.constantFrom(2, 100),
  order: fc.constantFrom('added', 'id'),
})
const SETTING = fc.constantFrom('with additions', "ZooKeeper's protocol")

test('in any program, calls and watchers show what a new page finds by reading every task', async () => {
  const steps = fc.array(STEP, { minLength: 10, maxLength: 25 })
  const property = fc.property(SETTING, steps, QUERY, async (setting, steps, query) => {
    await tabs.close()
    tabs = new QueueTabs()
    await tabs.dispatch()
    const other = await tabs.openLasting()
    tabs.plain = setting === "ZooKeeper's protocol"
    const page = await tabs.openLasting()
    const [own, others] = [queueOf(page), queueOf(other)]
    await tabs.until(others.configure({ eachGroup: { ordered: true, stopOnFailure: true } }))
    const send = async (what: string, { signal }: { readonly signal: AbortSignal }): Promise<void> => {
      if (what === 'bad') throw new Error('refused')
      if (what === 'slow') await sleep(other.clock, 1e7, signal)
    }
    await tabs.until(others.worker({ send }, { slots: 2 }))
    const stop = new AbortController()
    const watched: Record<string, unknown> = {}
    const follow = async <T>(name: string, values: AsyncIterable<T>, part: (value: T) => unknown): Promise<void> => {
      for await (const value of values) watched[name] = part(value)
    }
    const ids = ['t0', 't1', 't2', 't3', 't4', 't5']
    const following = Promise.allSettled([
      follow('list', own.watchTasks({ ...query, signal: stop.signal }), (tasks) => tasks),
      ...ids.map((id) => follow(id, own.watchReport(id, stop), ({ report }) => report)),
    ])

    for (const { act, isOwn, input, options, pick } of steps) {
      const plain = await tabs.open()
      const queue = isOwn ? own : others
      const id = `t${pick}`
      if (act === 'cut' || act === 'expire') {
        page[act]()
        await tabs.codeOf(others.add('send', input, { ...options, id }))
        await tabs.pass(2000)
      } else if (act === 'wait') await tabs.pass(3000)
      else if (act === 'order') {
        await tabs.until(queue.configure({ eachGroup: { ordered: pick > 0, stopOnFailure: pick > 2 } }))
      } else if (act === 'pause') await tabs.until(queue.pause({ for: 900 }))
      else if (act === 'job') await tabs.codeOf(queue.map('send', ['good', input], { group: options.group }))
      // Some steps are refused in some states, such as a dependency on a missing task.
      else if (act === 'add') await tabs.codeOf(queue.add('send', input, { ...options, id }))
      else if (act === 'after')
        await tabs.codeOf(queue.add('send', input, { ...options, id: `t${pick + 1}`, after: [id] }))
      else await tabs.codeOf(queue.handle('send', id)[act]())

      await tabs.server.settled()
      const all = await tabs.until(list(queueOf(plain), { order: query.order }))
      const expected = {
        list: all.filter(({ state }) => query.state.includes(state)).slice(0, query.limit),
        ...Object.fromEntries(ids.map((one) => [one, all.find((task) => task.id === one) ?? null])),
      }
      expect(await tabs.until(Promise.all(all.map((task) => own.handle('send', task.id).report())))).toEqual(all)
      expect(await tabs.until(list(own, query))).toEqual(expected.list)
      if (act === 'wait') expect(watched).toEqual(expected)
      await tabs.until(plain.client.close())
    }
    stop.abort()
    await tabs.until(following)
  })
  await fc.assert(property, { numRuns: cases({ ci: 25, nightly: 400 }) })
}, 600_000)
