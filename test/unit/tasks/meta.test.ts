// The option `meta` of a task.
import { afterEach, beforeEach, expect, test } from 'vitest'
import type { AddOptions, TaskContext } from '../../../src/task-model/task-types.ts'
import { lazyQueue, QueueCode } from '../../../src/tasks/lazy-queue.ts'
import { ExecutorTabs, PLACES } from './executor-tabs.ts'
import { type FilePage, photo } from './file-queue-tabs.ts'

let tabs: ExecutorTabs
let here: FilePage
beforeEach(async () => {
  tabs = new ExecutorTabs()
  tabs.isInLeadersProcess = true
  await tabs.dispatch({}, 10_000, true)
  here = await tabs.page()
})
afterEach(() => tabs.close())

const add = (options: AddOptions, input: unknown = 1) => tabs.until(here.queue.add('work', input, options))
const metaOf = async (options: AddOptions): Promise<unknown> => (await tabs.until((await add(options)).report())).meta

test.each(PLACES)('reports have meta, and so has a handler unless it is at a guest: %s', async (place) => {
  const meta = { title: 'Größe', at: new Date(5) }
  const task = await add({ meta }, photo())
  expect(await tabs.until(task.report())).toMatchObject({ state: 'waiting', meta })
  await tabs.work(place, () => ({ work: (_, context) => context.meta ?? 'none' }))
  expect(await tabs.until(task.result())).toEqual(place.includes('guest') ? 'none' : meta)
  expect(await tabs.until(task.report())).toMatchObject({ state: 'done', meta })
})

test('every attempt gets the original meta, also after a manual retry', async () => {
  const seen: number[] = []
  const work = (_: unknown, { meta }: TaskContext): never => {
    seen.push((meta as { count: number }).count++)
    throw new Error('no')
  }
  await tabs.work('page', () => ({ work }))
  const task = await add({ meta: { count: 0 }, retry: 1 })
  await tabs.pass(5000)
  await tabs.until(task.retry())
  await tabs.pass(5000)
  expect(seen).toEqual([0, 0, 0, 0])
  expect(await tabs.until(task.report())).toMatchObject({ state: 'failed', meta: { count: 0 } })
})

test.each([{ id: 'one' }, { dedup: { key: 'one' } }])('a call that joins keeps the first meta: %j', async (options) => {
  expect(await metaOf({ ...options, meta: 'first' })).toBe('first')
  expect(await metaOf({ ...options, meta: 'second' })).toBe('first')
})

test('a task and the one that replaces it each have their own meta', async () => {
  const dedup = { key: 'one', mode: 'replace' } as const
  const first = await add({ dedup, meta: 'first' })
  expect(await metaOf({ dedup, meta: 'second' })).toBe('second')
  expect(await tabs.until(first.report())).toMatchObject({ state: 'cancelled', meta: 'first' })
})

test("each task of a schedule has its meta, and a job's items have none", async () => {
  const seen: unknown[] = []
  await tabs.work('page', () => ({ work: (_, { meta }) => void seen.push(meta) }))
  await tabs.until(here.queue.map('work', [1], { meta: 'job' }).then((job) => job.result()))
  await tabs.until(here.queue.schedule('s', { every: 1000 }, { name: 'work', input: 1, options: { meta: 'tick' } }))
  await tabs.pass(3500)
  expect(seen.slice(0, 3)).toEqual([undefined, 'tick', 'tick'])
})

test.each(['loaded', 'loading'])('each call of a %s queue takes meta and shared as they are', async (state) => {
  const code = new QueueCode(async () => () => here.queue as never)
  const queue = state === 'loaded' ? here.queue : lazyQueue('q', {}, code)
  const meta = { tags: new Set(['a']), at: new Date(5) }
  const expected = structuredClone(meta)
  const task = { name: 'work', input: 1, options: { meta } }
  const mapping = queue.map('other', [1], { meta, shared: meta })
  const calls = [
    queue.add('work', 1, { meta }),
    queue.addAll([task, { ...task, options: { meta, after: ['x'] } }, { ...task, options: { meta, id: 'x' } }]),
    queue.schedule('s', { every: 1000 }, task),
  ]
  meta.tags.add('b')
  await tabs.until(Promise.all(calls))
  await tabs.pass(1500)
  const { value: reports } = await tabs.until(here.queue.watchTasks({ name: 'work' }).next())
  expect(reports?.map((report) => report.meta)).toEqual(Array(5).fill(expected))
  const job = await tabs.until(mapping)
  expect([job.meta, await tabs.until(job.shared())]).toEqual([expected, expected])
})

test('addAll stores many tasks with the largest meta', async () => {
  const options = { meta: 'x'.repeat(4094) }
  const batch = await tabs.until(here.queue.addAll(Array(300).fill({ name: 'work', input: 1, options })))
  expect(await tabs.until(batch.progress())).toMatchObject({ total: 300 })
})

test('a meta that cannot be stored is refused, and a falsy one is kept', async () => {
  await expect(add({ meta: 'x'.repeat(4096) })).rejects.toMatchObject({ code: 'TooLarge', path: 'meta' })
  for (const meta of [photo(), () => 1])
    await expect(add({ meta })).rejects.toMatchObject({ code: 'BadArguments', path: 'meta' })
  for (const meta of [null, 0, '', false]) expect(await metaOf({ meta })).toBe(meta)
})
