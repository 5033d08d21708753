// What queues, jobs and recipes can do in a tree that is far above its size limit.
import { afterEach, beforeEach, expect, test } from 'vitest'
import { sleep } from '../../../src/recipes/deadline.ts'
import type { TaskContext } from '../../../src/task-model/task-types.ts'
import { type FilePage, FileQueueTabs, photo } from './file-queue-tabs.ts'

let tabs: FileQueueTabs
let here: FilePage
beforeEach(async () => {
  tabs = new FileQueueTabs()
  here = await tabs.page()
})
afterEach(() => tabs.close())

const REFUSED = { code: 'QuotaExceeded', outcome: 'not-applied', message: expect.stringContaining('treeBytesMax') }
const fill = (): void => tabs.server.server.limitTree(1)
const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at)

test('new tasks, jobs and schedules are refused with the remedy', async () => {
  const { queue } = here
  await tabs.dispatch()
  await tabs.until(queue.add('echo', 0))
  fill()
  const adds = [
    () => queue.add('echo', 1),
    () => queue.add('echo', photo()),
    () => queue.add('echo', 1, { dedup: { key: 'k' } }),
    () => queue.addAll([{ name: 'echo', input: 1 }]),
    () => queue.map('echo', numbers(10)).then((job) => job.added),
    () => queue.schedule('s', { every: 1000 }, { name: 'echo', input: 1 }),
  ]
  for (const add of adds) expect(await tabs.errorOf(add())).toMatchObject(REFUSED)
  expect(await tabs.until(queue.stats())).toMatchObject({ waiting: 1 })
})

test.each([false, true])('existing tasks finish once, with any result (in the leader: %s)', async (isInLeader) => {
  const { queue, tab } = here
  const sizes = [0, 600, 30_000, 2_000_000]
  const tasks = await tabs.until(Promise.all(sizes.map((size) => queue.add('text', size))))
  const file = await tabs.until(queue.add('copy', photo()))
  const flaky = await tabs.until(queue.add('flaky', null, { retry: 1 }))
  fill()
  tabs.isInLeadersProcess = isInLeader
  await tabs.dispatch()
  let runs = 0
  const text = async (size: number, context: TaskContext): Promise<string> => {
    runs++
    await context.saveCheckpoint('c'.repeat(10_000))
    context.alsoCommit([{ op: 'create', path: `/row-${size}`, data: 'r'.repeat(5000) }])
    return 'x'.repeat(size)
  }
  const fail = (): never => {
    throw new Error('e'.repeat(900))
  }
  await tabs.until(queue.worker({ text, copy: (input: File) => input.slice(), flaky: fail }))
  expect(await tabs.until(Promise.all(tasks.map((task) => task.result())))).toEqual(sizes.map((n) => 'x'.repeat(n)))
  expect(await tabs.until(file.result())).toMatchObject({ size: photo().size })
  expect(await tabs.errorOf(flaky.result())).toMatchObject({ message: expect.stringContaining('e'.repeat(900)) })
  expect(await tabs.until(tab.client.exists('/row-600'))).not.toBeNull()
  expect([runs, tabs.problems]).toEqual([sizes.length, []])
})

test('an existing job splits its batches and finishes, and another is cancelled and deleted', async () => {
  const { queue } = here
  await tabs.dispatch()
  const job = await tabs.until(queue.map('text', numbers(300)))
  const other = await tabs.until(queue.map('other', numbers(300)))
  await tabs.until(Promise.all([job.added, other.added]))
  fill()
  let runs = 0
  const resultOf = (n: number): string => `${n}`.padEnd(n % 100 === 0 ? 100_000 : 2000)
  const text = async (n: number): Promise<string> => {
    runs++
    await sleep(here.tab.clock, 200)
    return resultOf(n)
  }
  await tabs.until(queue.worker({ text }, { slots: 16 }))
  expect(await tabs.until(job.result())).toEqual(numbers(300).map(resultOf))
  await tabs.until(other.cancel())
  await tabs.until(Promise.all([job.delete(), other.delete()]))
  expect([runs, await tabs.until(queue.jobs()), tabs.problems]).toEqual([300, [], []])
})

test('a queue is configured, paused and deleted, and a task is cancelled and retried', async () => {
  const { queue } = here
  await tabs.dispatch()
  const task = await tabs.until(queue.add('echo', 1))
  fill()
  await tabs.until(queue.configure({ concurrency: 2, rate: { limit: 5, per: 1000 } }))
  await tabs.until(queue.pause())
  await tabs.until(queue.resume())
  await tabs.until(task.cancel())
  await tabs.until(task.retry())
  const worker = await tabs.until(queue.worker({ echo: (n: number) => n }))
  expect(await tabs.until(task.result())).toBe(1)
  await tabs.until(worker.close())
  await tabs.until(queue.delete())
})

test('a schedule adds no task until there is room again', async () => {
  const { queue } = here
  await tabs.dispatch()
  let runs = 0
  await tabs.until(queue.worker({ tick: () => ++runs }))
  await tabs.until(queue.schedule('s', { every: 10_000 }, { name: 'tick', input: null }))
  fill()
  await tabs.pass(30_000, 500)
  expect(runs).toBe(0)
  tabs.server.server.limitTree(Number.POSITIVE_INFINITY)
  await tabs.pass(30_000, 500)
  expect(runs).toBeGreaterThan(0)
})

test('a page that loads again finds its nodes, tasks, jobs and schedules', async () => {
  const { queue, tab } = here
  await tabs.dispatch()
  const load = async (queue: FilePage['queue']) => {
    await tabs.until(tab.client.create('/app/notes', null, { parents: true, ifMissing: true }))
    await tabs.until(queue.schedule('s', { every: 3_600_000 }, { name: 'echo', input: 0 }))
    const task = await tabs.until(queue.add('echo', 1, { id: 'task' }))
    const job = await tabs.until(queue.map('echo', numbers(10), { id: 'job' }))
    await tabs.until(job.added)
    return { task, job }
  }
  await load(queue)
  fill()
  const { task, job } = await load((await tabs.page()).queue)
  await tabs.until(queue.worker({ echo: (n: number) => n }))
  expect(await tabs.until(Promise.all([task.result(), job.result()]))).toEqual([1, numbers(10)])
})

test('of tasks that are added together, only the new ones are refused', async () => {
  const { queue } = here
  await tabs.until(queue.add('echo', 1, { id: 'old' }))
  fill()
  const adds = ['new', 'old'].map((id) => queue.add('echo', 1, { id }))
  expect(await tabs.until(Promise.allSettled(adds))).toMatchObject([{ reason: REFUSED }, { value: { id: 'old' } }])
})

test('a job whose inputs are refused reports that, and continues when it is started again with room', async () => {
  const { queue } = here
  await tabs.dispatch()
  const runs: number[] = []
  const echo = (n: number): number => {
    runs.push(n)
    return n
  }
  await tabs.until(queue.worker({ echo }))
  async function* inputs(fillsAt: number): AsyncGenerator<number> {
    for (const n of numbers(6)) {
      await sleep(here.tab.clock, 1000)
      if (n === fillsAt) fill()
      yield n
    }
  }
  const refused = await tabs.until(queue.map('echo', inputs(3), { id: 'job' }))
  expect(await tabs.errorOf(refused.result())).toMatchObject({ message: expect.stringContaining('treeBytesMax') })
  tabs.server.server.limitTree(Number.POSITIVE_INFINITY)
  const job = await tabs.until(queue.map('echo', inputs(-1), { id: 'job' }))
  expect([await tabs.until(job.result()), runs]).toEqual([numbers(6), numbers(6)])
})
