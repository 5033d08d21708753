import { act } from 'react'
import { afterEach, beforeEach, expect, expectTypeOf, test } from 'vitest'
import type { AnyTasks, ListedJob, TaskType } from '../../../src/index.ts'
import { keeperEvent } from '../../../src/keeper/events.ts'
import {
  type Jobs,
  useBatch,
  useJob,
  useJobs,
  useKeeperState,
  useTask,
  useTasks,
  useValue,
  useWorker,
} from '../../../src/react/index.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import { Stage } from './stage.ts'

let stage: Stage
let keeper: Awaited<ReturnType<Stage['keeper']>>

beforeEach(async () => {
  stage = new Stage()
  await stage.tabs.dispatch()
  keeper = await stage.keeper()
})
afterEach(() => stage.close())

function useJobsWithTypes<Out>(
  typed: TaskQueue<{ half: TaskType<number, number> }>,
  untyped: TaskQueue<AnyTasks>,
): unknown {
  expectTypeOf(useJobs(typed).jobs).toEqualTypeOf<readonly ListedJob<unknown, number>[]>()
  expectTypeOf(useJobs('q')).toEqualTypeOf<Jobs>()
  expectTypeOf(useJobs<string>(typed)).toEqualTypeOf<Jobs<string>>()
  expectTypeOf(useJobs<string, Blob>(typed)).toEqualTypeOf<Jobs<string, Blob>>()
  expectTypeOf(useJobs<string, Out>(untyped)).toEqualTypeOf<Jobs<string, Out>>()
  const annotated: [Jobs, Jobs<string>, Jobs<string, number>, Jobs<string, Out>, Jobs<string, Blob>] = [
    useJobs(typed),
    useJobs(typed),
    useJobs(typed),
    useJobs(untyped),
    useJobs(null),
  ]
  return annotated
}
void useJobsWithTypes

test('the hooks of jobs show a pause while it lasts', async () => {
  const queue = new TaskQueue<AnyTasks>(keeper.tab, 'q')
  const job = await stage.until(queue.map('work', [1], { id: 'job' }))
  const page = await stage.show(keeper, () => ({ one: useJob(queue, 'job'), all: useJobs(queue) }))
  await stage.until(job.pause())
  await stage.pass(500)
  expect(page.now.one).toMatchObject({ progress: { paused: true } })
  expect(page.now.all.jobs).toMatchObject([{ progress: { paused: true } }])
  await stage.until(job.resume())
  await stage.pass(500)
  expect(page.now.one.progress).not.toHaveProperty('paused')
  expect(page.now.all.jobs[0]?.progress).toEqual(page.now.one.progress)
  await page.unmount()
})

test('hooks take a queue with its types and schemas, also a new object in each render', async () => {
  const validate = (value: unknown) =>
    Number.isInteger(value) ? { value: value as number } : { issues: [{ message: 'odd' }] }
  const schemas = { half: { out: { '~standard': { version: 1, vendor: 'test', validate } } } } as const
  const queue = () => new TaskQueue<{ half: TaskType<number, number> }>(keeper.tab, 'q', { schemas })
  const page = await stage.show(keeper, () => ({
    worker: useWorker(queue(), { half: (n) => n / 2 }).worker,
    even: useTask(queue(), 'even').result,
    odd: useTask<string>(queue(), 'odd').report?.state,
    job: useJob(queue(), 'job').results,
    waits: [useTask(null, 'even'), useJob(null, 'job')].every(({ isPending }) => isPending),
  }))
  const { worker } = page.now
  await stage.until(queue().add('half', 4, { id: 'even' }))
  await stage.until(queue().add('half', 3, { id: 'odd' }))
  await stage.until(queue().map('half', [2, 6], { id: 'job' }))
  await stage.pass(2000)
  expect(page.now).toMatchObject({ even: 2, odd: 'failed', job: [1, 3], waits: true })
  expect(page.now.worker).toBe(worker)
  expectTypeOf(page.now.even).toEqualTypeOf<number | undefined>()
  expectTypeOf(page.now.job).toEqualTypeOf<readonly (number | undefined)[]>()
  await page.unmount()
})

class Api {
  readonly #token: string
  constructor(token: string) {
    this.#token = token
  }
  send(): string {
    return this.#token
  }
}
class Derived extends Api {}

test.each([
  ['instance', (token: string) => new Derived(token)],
  ['Map', (token: string) => new Map([['send', () => token]])],
])('useWorker calls the latest %s without a restart', async (_, make) => {
  const page = await stage.show(keeper, (token: string) => useWorker('q', make(token) as never).worker, 'old')
  const worker = page.now
  await page.rerender('new')
  const task = await stage.until(keeper.queue('q').add('send', null))
  expect(await stage.until(task.result())).toBe('new')
  expect(page.now).toBe(worker)
  await page.unmount()
})

test('useWorker calls the latest onError without a restart', async () => {
  const calls: string[] = []
  const handlers = { send: () => Promise.reject(new Error('no')) }
  const optionsOf = (token: string) => ({ onError: () => calls.push(token) })
  const page = await stage.show(keeper, (token: string) => useWorker('q', handlers, optionsOf(token)).worker, 'old')
  const worker = page.now
  await page.rerender('new')
  await stage.until(keeper.queue('q').add('send', null))
  await stage.pass(1000)
  expect(calls).toEqual(['new'])
  expect(page.now).toBe(worker)
  await page.unmount()
})

test('useBatch stays complete when retention deletes its tasks', async () => {
  const queue = keeper.queue('q')
  await stage.until(queue.configure({ keep: 0 }))
  await stage.until(queue.worker({ echo: (n) => n }))
  const batch = await stage.until(queue.addAll([1, 2].map((input) => ({ name: 'echo', input }))))
  const page = await stage.show(keeper, () => useBatch(batch))
  await stage.pass(20_000)
  expect((await stage.until(queue.tasks().next())).done).toBe(true)
  expect(page.now).toMatchObject({ progress: { done: 2, total: 2 }, results: [1, 2], error: null })
  await page.unmount()
})

const useAll = () => [useValue('/note', '')[0], useTasks('q').tasks.length, useKeeperState().notice?.code]

test('after sign-out, hooks return their initial state and throw nothing', async () => {
  await stage.until(keeper.create('/note', '"private"'))
  await stage.until(keeper.queue('q').add('send', null))
  const page = await stage.show(keeper, useAll, undefined, true)
  expect(page.now).toEqual(['private', 1, undefined])
  await act(async () => {
    for (const code of ['Removed', 'NoQuorum'] as const)
      keeper.dispatchEvent(keeperEvent('notice', { code, message: '' }))
    await stage.tabs.until(keeper.close())
  })
  expect([page.now, page.caught]).toEqual([['', 0, 'Removed'], undefined])
  await page.unmount()
})
