// Where a signaling server stores the log, batched results need no file while the tree has room.

import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { serverLogs } from '../../../src/base/server-logs.ts'
import { sleep } from '../../../src/recipes/deadline.ts'
import { JobTracker } from '../../../src/task-client/jobs/job-tracker.ts'
import type { MapOptions } from '../../../src/task-client/jobs/job-types.ts'
import { readHead } from '../../../src/task-model/job-nodes.ts'
import { QueuePaths } from '../../../src/task-model/queue-paths.ts'
import type { AnyTasks, TaskContext } from '../../../src/task-model/task-types.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import { LOADED_EXTRAS } from '../../../src/testing/loaded-extras.ts'
import { ExecutorTabs, numbers, PLACES } from '../tasks/executor-tabs.ts'
import { type FilePage, photo } from '../tasks/file-queue-tabs.ts'

let tabs: ExecutorTabs
let here: FilePage
const treeBytes = (): number => tabs.server.server.status().dataBytes
beforeEach(async () => {
  tabs = new ExecutorTabs()
  here = await tabs.page()
  await tabs.dispatch()
  serverLogs.add({ hasRoom: async () => true })
})
afterEach(async () => {
  serverLogs.clear()
  await tabs.close()
})

const text = (n: number): string => String(n).padEnd(2000)
const resultsOf = (size: number, options: MapOptions = {}): Promise<unknown[]> =>
  tabs.until(here.queue.map('work', numbers(size), { id: 'j', ...options }).then((job) => job.result()))

/** Resolves with the index of the first item whose result is in a file. */
async function firstInFile(): Promise<number> {
  const paths = new QueuePaths('q')
  const { prefix } = (await tabs.until(readHead(here.tab.client, paths, 'j'))) ?? expect.unreachable()
  const { tasks } = await tabs.until(new JobTracker(here.tab, paths, { job: 'j', prefix }).read())
  return Math.min(...[...tasks.values()].flatMap(({ files, range }) => (files.length > 0 ? range.first : [])))
}

test.each([
  ['texts', text],
  ['typed arrays', (n: number) => new Float32Array(384).fill(n)],
  ['values that JSON lacks', (n: number) => (n % 9 === 0 ? undefined : new Set([text(n)]))],
])('300 %s stay in the tree, and another page reads them', async (_, work) => {
  await tabs.work('page', () => ({ work }), { slots: 4 })
  await resultsOf(300)
  expect(tabs.held).toBe(0)
  const job = await tabs.until((await tabs.page()).queue.job('j'))
  expect(await tabs.until(job?.result() ?? Promise.reject())).toEqual(numbers(300).map<unknown>(work))
})

test.each(PLACES)('in a %s, a batch ends before its results outgrow a record', async (place) => {
  const resultOf = (n: number): string => String(n).padEnd(n < 600 ? 0 : 20_000)
  const work = vi.fn(resultOf)
  await tabs.work(place, () => ({ work }))
  expect(await resultsOf(750)).toEqual(numbers(750).map(resultOf))
  expect(work).toHaveBeenCalledTimes(750)
  expect(await firstInFile()).toBe(Number.POSITIVE_INFINITY)
})

test('the results of one job stay until the tree has no room, and are files after that', async () => {
  serverLogs.add({ hasRoom: async () => treeBytes() < 3e6 })
  for (const _ of numbers(3)) await tabs.work('page', () => ({ work: text }))
  expect(await resultsOf(3000)).toEqual(numbers(3000).map(text))
  expect(await firstInFile()).toBeLessThan(3000)
  expect(treeBytes()).toBeGreaterThan(3e6)
  expect(treeBytes()).toBeLessThan(3.8e6)
})

test.each<[string, MapOptions, boolean]>([
  ['become files', {}, true],
  ['stay with spillResults: false', { spillResults: false }, false],
  ['stay with batches: false', { batches: false }, false],
  ['stay with alsoCommit', {}, false],
])('without room, the results of small batches %s', async (title, options, areFiles) => {
  serverLogs.add({ hasRoom: async () => false })
  const resultOf = (n: number) => ({ n: BigInt(n), text: String(n).padEnd(400) })
  const work = async (n: number, context: TaskContext): Promise<unknown> => {
    if (title.includes('alsoCommit')) context.alsoCommit([{ op: 'create', path: `/row-${n}` }])
    await sleep(here.tab.clock, 20)
    return resultOf(n)
  }
  await tabs.until(here.queue.worker({ work }))
  expect(await resultsOf(200, options)).toEqual(numbers(200).map(resultOf))
  expect(tabs.held > 0).toBe(areFiles)
  if (areFiles) expect(treeBytes()).toBeLessThan(200 * 400)
})

test.each(['without a server log', 'with spillResults'])('large batches become files %s', async (how) => {
  if (how === 'without a server log') serverLogs.clear()
  await tabs.work('page', () => ({ work: text }))
  await resultsOf(300, how === 'with spillResults' ? { spillResults: true } : {})
  expect(await firstInFile()).toBeLessThan(150)
})

test('results become files while a server log has no room, and stay again once it has', async () => {
  serverLogs.add({ hasRoom: async () => treeBytes() < 1e6 })
  await tabs.work('page', () => ({ work: text }))
  for (const id of ['a', 'b']) await resultsOf(300, { id })
  expect(await resultsOf(300)).toEqual(numbers(300).map(text))
  expect(await firstInFile()).toBeLessThan(150)
  expect(treeBytes()).toBeLessThan(1.5e6)
  for (const id of ['a', 'b', 'j']) await tabs.until(here.queue.job(id).then((job) => job?.delete()))
  await resultsOf(300)
  expect(await firstInFile()).toBe(Number.POSITIVE_INFINITY)
})

test('results become files if a replicator does not answer', async () => {
  serverLogs.add({ hasRoom: () => Promise.reject(new Error('its worker has ended')) })
  await tabs.work('page', () => ({ work: text }))
  expect(await resultsOf(300)).toEqual(numbers(300).map(text))
  expect(await firstInFile()).toBeLessThan(150)
})

test('a worker that can ask no replicator keeps about 11 MB of batches, over all queues', async () => {
  serverLogs.clear()
  const { tab } = here
  // A page without a replica, such as a thin client, has files but does not know their browser.
  const files = new Proxy(tab.host, {
    get(host, key) {
      const value = key === 'browser' ? undefined : Reflect.get(host, key)
      return typeof value === 'function' ? value.bind(host) : value
    },
  })
  for (const n of numbers(15)) {
    const queue = new TaskQueue<AnyTasks>({ ...tab, extras: LOADED_EXTRAS, files }, `q${n % 3}`)
    const worker = await tabs.until(queue.worker({ work: text }))
    await tabs.until(queue.map('work', numbers(500)).then((job) => job.result()))
    await tabs.until(worker.close())
  }
  expect(treeBytes()).toBeGreaterThan(11e6)
  expect(treeBytes()).toBeLessThan(13.5e6)
})

test('the Blobs of a batch still share one file', async () => {
  await tabs.work('page', () => ({ work: () => photo('x'.repeat(150_000)) }))
  await resultsOf(100)
  expect(tabs.held).toBeLessThan(40)
})

test('a second copy of the library, as in the bundle for Node, knows of the same server logs', async () => {
  vi.resetModules()
  expect((await import('../../../src/base/server-logs.ts')).serverLogs).toBe(serverLogs)
})
