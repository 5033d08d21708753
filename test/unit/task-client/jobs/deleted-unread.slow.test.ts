// A job's writer, when retention deletes items before the writer has read that they have ended.

import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { noRoom } from '../../../../src/files/store.ts'
import type { MapOptions } from '../../../../src/task-client/jobs/job-types.ts'
import { taskIds } from '../../../../src/task-model/job-nodes.ts'
import { QueuePaths } from '../../../../src/task-model/queue-paths.ts'
import { parseRange } from '../../../../src/task-model/records/job-records.ts'
import { captureWarnings } from '../../../fixtures/warnings.ts'
import { type FilePage, FileQueueTabs, photo } from '../../tasks/file-queue-tabs.ts'

let tabs: FileQueueTabs
let here: FilePage
let writer: FilePage
beforeEach(async () => {
  tabs = new FileQueueTabs()
  here = await tabs.page()
  writer = await tabs.page()
  await tabs.dispatch()
  await tabs.until(here.queue.configure({ keep: 0 }))
})
afterEach(async () => {
  await tabs.close()
  vi.restoreAllMocks()
  expect(tabs.problems).toEqual([])
})

const paths = new QueuePaths('q')
const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at)
const sleep = (ms: number): Promise<void> => new Promise((resolve) => void here.tab.clock.after(ms, resolve))
const never = (): Promise<never> => new Promise(() => undefined)
const map = (inputs: AsyncIterable<unknown>, options: MapOptions = {}) =>
  tabs.until(writer.queue.map('run', inputs, { id: 'j', keepFor: 0, ...options }))
const itemIds = async (): Promise<string[]> =>
  (await tabs.until(taskIds(here.tab.client, paths, ''))).filter((id) => parseRange(id) !== null)

/** Runs the stored items, and waits until retention has deleted them. */
async function runAndDelete(): Promise<void> {
  const worker = await tabs.until(here.queue.worker({ run: () => undefined }))
  await tabs.until(here.queue.drained())
  await tabs.until(worker.close())
  await tabs.pass(20_000)
  expect(await itemIds()).toEqual([])
}

/** Resumes a job whose `stored` items are run and deleted while the writer compares inputs. */
async function resume(stored: readonly unknown[], rest: Iterable<unknown>, options: MapOptions = {}) {
  async function* interrupted(): AsyncGenerator<unknown> {
    yield* stored
    throw new Error('no more')
  }
  await tabs.errorOf((await map(interrupted())).added)
  const deleted = Promise.withResolvers<void>()
  async function* inputs(): AsyncGenerator<unknown> {
    await deleted.promise
    yield* stored
    yield* rest
  }
  const job = await map(inputs(), options)
  await runAndDelete()
  deleted.resolve()
  return job
}

test('a busy job regains its whole readAhead', async () => {
  let read = 0
  function* rest(): Generator<number> {
    while (read < 100) yield read++
  }
  await resume(numbers(8), rest(), { readAhead: 10 })
  let runs = 0
  await tabs.until(here.queue.worker({ run: () => sleep(200).then(() => runs++) }, { slots: 1 }))
  await tabs.pass(3100)
  expect(read - runs).toBe(10)
})

test('a batch that splits during a recount does not extend readAhead', async () => {
  let read = 0
  function* rest(): Generator<number> {
    for (;;) yield read++
  }
  const job = await resume(numbers(200), rest(), { readAhead: 300, retry: { max: 0 } })
  await tabs.pass(500)
  expect(read).toBe(100)

  // The recount waits for the last batch. Meanwhile the writer sees the first one split, and reads
  // its new tasks only after the recount.
  const batches = (await itemIds()).map((id) => ({ path: paths.record(id), first: parseRange(id)?.first ?? 0 }))
  const last = batches.reduce((a, b) => (a.first > b.first ? a : b))
  const { client } = writer.tab
  const getData = client.getData.bind(client)
  const slowReads = vi.spyOn(client, 'getData').mockImplementation(async (path, options) => {
    const node = await getData(path, options)
    const isItem = parseRange(path.slice(path.lastIndexOf('/') + 1)) !== null
    if (path === last.path) await sleep(2000)
    else if (isItem && !batches.some((batch) => batch.path === path)) await sleep(3000)
    return node
  })
  await tabs.pass(1000)
  const run = (n: number): Promise<never> => (n === 0 ? Promise.reject(new Error('no')) : never())
  await tabs.until(here.queue.worker({ run }, { slots: 1 }))
  await tabs.pass(2000)
  slowReads.mockRestore()
  await tabs.pass(4000)
  expect(await tabs.until(job.progress())).toMatchObject({ done: 0, failed: 1 })
  expect(read).toBe(301)
})

test('an input without disk space does not wait for deleted items', async () => {
  const job = await resume([photo('a'), photo('b')], [photo('c')])
  vi.spyOn(writer.tab.host, 'store').mockRejectedValue(noRoom(1))
  await tabs.until(here.queue.worker({ run: () => undefined }))
  expect(await tabs.codeOf(job.added)).toBe('QuotaExceeded')
})

test('deleted items cause no warning that an iterator is far ahead', async () => {
  const warn = captureWarnings()
  const stored = Promise.withResolvers<void>()
  const deleted = Promise.withResolvers<void>()
  async function* inputs(): AsyncGenerator<number> {
    yield* numbers(20_000)
    stored.resolve()
    await deleted.promise
    yield* numbers(81_000)
  }
  const job = await map(inputs())
  await tabs.until(stored.promise)
  await tabs.pass(100)
  await runAndDelete()
  deleted.resolve()
  await tabs.until(job.added)
  expect(warn.mock.calls).toEqual([])
})
