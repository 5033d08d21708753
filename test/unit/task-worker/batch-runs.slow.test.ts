// The rules of batches that a comparison of outcomes cannot show.

import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { sleep } from '../../../src/recipes/deadline.ts'
import type { GuestResult } from '../../../src/task-model/guest-types.ts'
import type { AnyTasks, TaskContext } from '../../../src/task-model/task-types.ts'
import { isPrefetched } from '../../../src/task-model/transitions.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'
import { ExecutorTabs, numbers } from '../tasks/executor-tabs.ts'
import type { FilePage } from '../tasks/file-queue-tabs.ts'

let tabs: ExecutorTabs
let here: FilePage
beforeEach(async () => {
  tabs = new ExecutorTabs()
  tabs.isInLeadersProcess = true
  await tabs.dispatch({}, 10_000, true)
  here = await tabs.page()
})
afterEach(async () => {
  await tabs.close()
})

const after = (ms: number) => (n: number) => sleep(here.tab.clock, ms).then(() => n)
const resultOf = (...map: Parameters<FilePage['queue']['map']>) =>
  tabs.until(here.queue.map(...map).then((job) => job.result()))

test('a worker that fails every item is avoided', async () => {
  await tabs.work('page', () => ({ work: after(50) }))
  await tabs.work('page', () => ({ work: () => Promise.reject(new Error('no GPU')) }))
  const job = await tabs.until(here.queue.map('work', numbers(300)))
  await tabs.pass(25_000)
  const { open, failed } = await tabs.until(job.progress())
  expect(open).toBe(0)
  expect(failed).toBeLessThan(12)
})

test('the rest of a batch keeps its place in the queue', async () => {
  const work = vi.fn(after(350))
  await tabs.work('page', () => ({ work }))
  await resultOf('work', numbers(60))
  expect(work.mock.calls.map(([n]) => n)).toEqual(numbers(60))
})

test('a page returns to its event loop during a batch', async () => {
  const { tab } = here
  let busy = 0
  let inRow = 0
  const nextTurn = (act: () => void): void => {
    inRow = 0
    queueMicrotask(act)
  }
  const clock = { ...tab.clock, now: () => tab.clock.now() + busy }
  const work = (): number => {
    busy += 2
    return ++inRow
  }
  await tabs.until(new TaskQueue<AnyTasks>({ ...tab, files: tab.host, clock, nextTurn }, 'q').worker({ work }))
  expect(Math.max(...(await resultOf('work', numbers(300))))).toBe(4)
})

test('an item sees what the item before it has committed', async () => {
  const { client } = here.tab
  await tabs.until(client.create('/count'))
  const work = async (_: number, { alsoCommit }: TaskContext): Promise<number> => {
    const { version } = (await client.getData('/count')).stat
    alsoCommit([{ op: 'setData', path: '/count', data: null, version }])
    return version
  }
  await tabs.work('page', () => ({ work }))
  expect(await resultOf('work', numbers(50))).toEqual(numbers(50))
})

test('an item whose operations cannot leave its Web Worker has no result', async () => {
  const work = (n: number, { alsoCommit }: TaskContext): void =>
    alsoCommit(n === 43 ? [{ op: 'create', path: '/a', data: work as never }] : [])
  await tabs.work('Web Worker', () => ({ work }))
  const job = await tabs.until(here.queue.map('work', numbers(50)))
  await tabs.pass(2000)
  expect(await tabs.until(job.progress())).toMatchObject({ done: 49, failed: 1 })
})

test.each([
  ['is refused', { check: ({ input }: GuestResult) => input !== 43 }],
  ['is too large', { resultBytesMax: 5000 }],
])('if a result of a guest %s, the earlier results of its batch are kept', async (_, terms) => {
  tabs.lag = () => 50
  const work = (n: number) => after(10)(n).then(() => new Blob([new Uint8Array(n === 43 ? 9000 : 1)]))
  await tabs.work('guest', () => ({ work }), terms)
  const job = await tabs.until(here.queue.map('work', numbers(44), { timeout: 5000 }))
  await tabs.pass(40_000)
  expect(await tabs.until(job.progress())).toMatchObject({ done: 43, open: 1 })
})

test('the items of a batch whose worker freezes do not wait for the backoff', async () => {
  const { tab } = await tabs.page()
  const work = (n: number): unknown => (n === 40 ? new Promise(() => tab.freeze()) : n)
  await tabs.until(new TaskQueue<AnyTasks>({ ...tab, files: tab.host }, 'q').worker({ work }))
  const job = await tabs.until(
    here.queue.map('work', numbers(50), { timeout: 500, retry: { max: 1, backoff: 600_000 } }),
  )
  await tabs.pass(500)
  await tabs.work('page', () => ({ work: (n) => n }))
  expect(await tabs.until(job.result())).toEqual(numbers(50))
  tab.thaw()
})

test('a page that relays its channels starts a prefetched task only after its start is recorded', async () => {
  tabs.step = 10
  tabs.lag = () => 20
  const tab = await tabs.open()
  const unrecorded: string[] = []
  const work = async (n: number, { token }: TaskContext): Promise<number> => {
    if (isPrefetched(tabs.server.server.nodeAt(token.path)?.data)) unrecorded.push(token.path)
    await after(50)(n)
    return token.version
  }
  await tabs.until(new TaskQueue<AnyTasks>({ ...tab, isRelaying: () => true }, 'q').worker({ work }))
  // The lease of a prefetched task has the version 1.
  expect(await resultOf('work', numbers(12))).toContain(1)
  expect(unrecorded).toEqual([])
})

test('handlers that await tasks which need their slots cause a warning, and slow handlers do not', async () => {
  const warn = captureWarnings()
  const { queue } = here
  const folder = async (n: number) => (await (n === 0 ? queue.add('file', n) : queue.map('file', [n]))).result()
  await tabs.until(queue.worker({ file: after(25_000), folder }, { slots: 2 }))
  await tabs.until(Promise.all(numbers(4).map(async (n) => (await queue.add('file', n)).result())))
  expect(warn).not.toHaveBeenCalled()
  await tabs.until(queue.map('folder', numbers(3)))
  await tabs.pass(20_000)
  expect(warn.mock.calls).toEqual([[expect.stringContaining('deadlock')]])
})
