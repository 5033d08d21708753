import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { Job, JobResult, MapOptions } from '../../../../src/task-client/jobs/job-types.ts'
import { RetryAfter } from '../../../../src/task-model/task-error.ts'
import type { TaskContext } from '../../../../src/task-model/task-types.ts'
import { type FilePage, FileQueueTabs } from '../../tasks/file-queue-tabs.ts'
import { loadTree } from '../../tasks/tree-recording.ts'

/** What the items of the first job do instead of returning their input immediately. */
let special: Map<number, () => unknown>
/** The runs of the second job, each as its index and the index of its input in the first job. */
let runs: [number, number][]
/** The result of the first job for which the second one hangs. */
let hangsAt: number
let tabs: FileQueueTabs
let here: FilePage
/** `scene` names a recording of 0.6, whose page has added to the second job. */
async function open(scene?: string, hanging = -1): Promise<void> {
  tabs = new FileQueueTabs()
  tabs.isInLeadersProcess = true
  runs = scene === undefined ? [] : loadTree<{ runs: typeof runs }>(tabs, '0.6', scene).runs
  here = await tabs.page()
  special = new Map()
  hangsAt = hanging
  const fetch = async (n: number): Promise<number> => {
    await special.get(n)?.()
    return n
  }
  const store = async ({ index, value }: JobResult<number>, context: TaskContext): Promise<number> => {
    runs.push([context.index ?? -1, index])
    if (index === hangsAt) await sleep(1e6)
    return value
  }
  await tabs.dispatch()
  await tabs.until(here.queue.worker({ fetch, store }, { slots: 4 }))
}
beforeEach(() => open())
afterEach(async () => {
  vi.restoreAllMocks()
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

const sleep = (ms: number): Promise<void> => new Promise((resolve) => void here.tab.clock.after(ms, resolve))
const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at)
const fail = (): Promise<never> => Promise.reject(new Error('HTTP 503'))
const taken = (): number[] => runs.map(([, source]) => source)
const sorted = (list: number[]): number[] => list.toSorted((a, b) => a - b)

const first = (count = 10, options: MapOptions = {}) =>
  tabs.until(here.queue.map('fetch', numbers(count), { id: 'a', ...options }))
const second = (a: Job<unknown>, options: MapOptions = { id: 'b' }) => tabs.until(here.queue.map('store', a, options))

/** Replaces the pages with one that opens the recording, and resolves with the first job. */
async function reopen(scene: string, hanging?: number): Promise<Job<unknown>> {
  await tabs.close()
  await open(scene, hanging)
  await tabs.pass(1000)
  return (await tabs.until(here.queue.job('a'))) ?? expect.unreachable()
}

async function repair(a: Job<unknown>, n: number): Promise<void> {
  special.delete(n)
  await tabs.until(a.retry())
  await tabs.pass(1000)
}

test.each([
  ['', '', [0, 1, 3, 4, 5, 6, 7, 8, 2, 9]],
  [' in an ordered group', 'line', [0, 1, 3, 4, 5, 6, 7, 8, 2, 9]],
])('an item that is retried while the first job runs keeps its index%s', async (_, group, order) => {
  await tabs.until(here.queue.configure({ groups: { line: { ordered: true } } }))
  special.set(2, fail).set(9, () => sleep(10_000))
  const a = await first()
  const b = await second(a, group === '' ? { id: 'b' } : { id: 'b', group })
  await tabs.pass(2000)
  await repair(a, 2)
  expect(await tabs.until(b.result())).toEqual(numbers(10))
  expect(group === '' ? taken().slice(8) : taken()).toEqual(group === '' ? order.slice(8) : order)
  expect(runs.every(([index, source]) => index === source)).toBe(true)
})

test('an item in its backoff holds up only an ordered group', async () => {
  await tabs.until(here.queue.configure({ groups: { line: { ordered: true } } }))
  special.set(0, () => special.delete(0) && Promise.reject(new RetryAfter(20_000)))
  const a = await first(20)
  const b = await second(a)
  const line = await second(a, { id: 'line', group: 'line' })
  await tabs.pass(5000)
  expect(await tabs.until(Promise.all([b.progress(), line.progress()]))).toMatchObject([{ done: 19 }, { done: 0 }])
  runs = []
  await tabs.until(b.cancel())
  expect([await tabs.until(line.result()), taken()]).toEqual([numbers(20), numbers(20)])
})

test('a job without an id keeps the indexes too', async () => {
  special.set(0, () => sleep(5000)).set(1, () => sleep(2000))
  expect(await tabs.until((await second(await first(3), {})).result())).toEqual([0, 1, 2])
})

test.each([
  ['are kept', {}],
  ['are deleted', { keepFor: 0 }],
])('a second call adds only the retried results, if the other items %s', async (_, options) => {
  await tabs.until(here.queue.configure({ keep: 0 }))
  const bad = numbers(300).filter((n) => n % 2 === 1 && n < 280)
  for (const n of bad) special.set(n, fail)
  const a = await first(300)
  const multi = vi.spyOn(here.tab.client, 'multi')
  expect(await tabs.codeOf((await second(a, { id: 'b', ...options })).added)).toBe('TaskFailed')
  // The ledger has 140 gaps, and no write repeats them all.
  const ledgers = multi.mock.calls.flatMap(([ops]) => ops.filter(({ path }) => path.includes('/+b:')))
  expect(Math.max(...ledgers.map((op) => ('data' in op ? JSON.parse(String(op.data)).length : 0)))).toBeLessThan(110)
  await tabs.pass(25_000, 250)
  special.clear()
  await tabs.until(a.retry())
  await tabs.until((await second(a)).added)
  await tabs.until(here.queue.drained())
  expect(sorted(taken())).toEqual(numbers(300))
})

test('a second call does not need the results that the first one has stored', async () => {
  await tabs.until(here.queue.configure({ keep: 0 }))
  special.set(9, () => sleep(40_000))
  const a = await first(10, { keepFor: 0 })
  const stop = new AbortController()
  await second(a, { id: 'b', signal: stop.signal })
  await tabs.pass(25_000, 250)
  stop.abort()
  expect(await tabs.until((await second(a)).result())).toEqual(numbers(10))
  expect(runs).toHaveLength(10)
})

test('an ordered group is resumed although the first results are deleted', async () => {
  await tabs.until(here.queue.configure({ keep: 0, groups: { line: { ordered: true } } }))
  special.set(3, () => sleep(30_000)).set(4, () => sleep(1e6))
  const a = await first(5, { keepFor: 0 })
  const stop = new AbortController()
  await second(a, { id: 'b', group: 'line', signal: stop.signal })
  await tabs.pass(25_000, 250)
  stop.abort()
  await second(a, { id: 'b', group: 'line' })
  await tabs.pass(10_000, 250)
  expect(taken()).toEqual(numbers(4))
})

test.each([
  [[-1, 1], [10, 11], 2],
  [[0, -1], [-1, 11], 1],
])('after keepFor, a job over %j is replaced by one over %j', async (before, after, count) => {
  special.set(-1, fail)
  for (const inputs of [before, after]) {
    runs = []
    const a = await tabs.until(here.queue.map('fetch', inputs))
    await tabs.errorOf((await second(a, { id: 'b', keepFor: 0 })).added)
    await tabs.pass(15_000, 250)
  }
  expect(runs).toHaveLength(count)
})

test('the results of another job are compared by their values', async () => {
  special.set(2, fail)
  await tabs.errorOf((await second(await first())).added)
  special.clear()
  const other = await tabs.until(here.queue.map('fetch', numbers(10).with(5, -1)))
  expect(await tabs.codeOf((await second(other)).added)).toBe('NodeExists')
  expect(await tabs.until((await second(await first(10, { id: 'same' }))).result())).toEqual(numbers(10))
  expect(runs).toHaveLength(10)
})

test('a job that 0.6 has begun keeps its numbering', async () => {
  // The items 2 and 6 of the first job have failed, and the second job has reached its result 3.
  const a = await reopen('begun-chain', 3)
  special.set(2, fail)
  await repair(a, 6)
  expect(await tabs.codeOf((await second(a)).added)).toBe('TaskFailed')
  await tabs.pass(1000)
  expect(runs.sort(([x], [y]) => x - y)).toEqual([...numbers(10).toSpliced(2, 1).entries()])
})

test.each([
  ['are kept', 'kept-chain'],
  ['are deleted', 'expired-chain'],
])('a job of 0.6 is refused once a retry has shifted its numbering, if its later items %s', async (_, scene) => {
  // Item 2 of the first job has failed, and the first item of the second job is still open.
  const a = await reopen(scene, 0)
  expect(await tabs.codeOf((await second(a)).added)).toBe('TaskFailed')
  await repair(a, 2)
  expect(await tabs.codeOf((await second(a)).added)).toBe('NodeExists')
  expect(runs).toHaveLength(9)
})

test('a job that 0.6 has continued with its own numbering gets no result twice', async () => {
  const a = await reopen('continued-chain')
  await repair(a, 2)
  expect([await tabs.codeOf((await second(a)).added), runs.length]).toEqual(['NodeExists', 9])
})
