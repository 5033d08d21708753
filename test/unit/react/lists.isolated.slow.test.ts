import { act } from 'react'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { Batch, Keeper, TaskType } from '../../../src/index.ts'
import { useBatch, useJob, useJobs, useMembers, useMembership, useTasks, useValues } from '../../../src/react/index.ts'
import { TestEnsemble } from '../../../src/testing/index.ts'
import { Stage } from './stage.ts'

interface Todo {
  readonly text: string
  readonly done?: boolean
}
interface Jobs {
  readonly greet: TaskType<string, string>
}

const stage = new Stage()
let ensemble: TestEnsemble
let here: Keeper
let there: Keeper
beforeEach(async () => {
  ensemble = new TestEnsemble()
  here = await ensemble.open()
  there = await ensemble.open()
})
afterEach(() => act(() => ensemble.close()))

/** Lets React render until the expectation holds. */
const until = (expectation: () => void): Promise<void> =>
  vi.waitFor(async () => {
    await act(() => new Promise((resolve) => setTimeout(resolve, 5)))
    expectation()
  }, 60_000)

const write = (path: string, value: unknown): Promise<unknown> =>
  act(() => there.create(path, JSON.stringify(value), { parents: true }))

test('a list shows names with their values, and what did not change keeps its identity', async () => {
  const page = await stage.show(here, () => useValues<Todo>('/todos'))
  await until(() => expect(page.now).toEqual({ values: [], isPending: false, error: null }))
  await write('/todos/b', { text: 'bread' })
  await write('/todos/a', { text: 'apples' })
  await write('/todos/a/note', 'this is below an entry')
  await until(() =>
    expect(page.now.values).toEqual([
      { name: 'a', value: { text: 'apples' } },
      { name: 'b', value: { text: 'bread' } },
    ]),
  )
  const [apples, bread] = page.now.values
  await act(() => there.setData('/todos/b', JSON.stringify({ text: 'bread', done: true })))
  await until(() => expect(page.now.values[1]).toEqual({ name: 'b', value: { text: 'bread', done: true } }))
  expect(page.now.values[0]).toBe(apples)
  expect(page.now.values[1]).not.toBe(bread)
  await act(() => Promise.all([there.delete('/todos/b'), there.setData('/todos/a', 'no JSON')]))
  await until(() => expect(page.now.values).toEqual([{ name: 'a', value: undefined }]))
  await page.unmount()
})

test('a thousand entries that are written together show in few renders', async () => {
  const page = await stage.show(here, () => useValues<number>('/many', { as: 'json' }).values.length)
  await there.create('/many')
  await Promise.all(Array.from({ length: 1000 }, (_, n) => there.create(`/many/n${n}`, `${n}`)))
  await until(() => expect(page.now).toBe(1000))
  expect(page.changes).toBeLessThan(100)
  await page.unmount()
})

test('the jobs of a queue show with their meta and progress, and an unchanged one keeps its identity', async () => {
  const page = await stage.show(here, () => useJobs<{ title: string }>('jobs'))
  await until(() => expect(page.now).toEqual({ jobs: [], isPending: false, error: null }))
  const rows = () => page.now.jobs.map(({ job, progress }) => `${job.meta?.title} ${progress.inputs} ${progress.done}`)
  const queue = there.queue('jobs')
  const first = await act(() => queue.map('wait', [1], { id: 'a', meta: { title: 'Invoice' } }))
  await act(() => queue.map('read', [1, 2], { id: 'b', meta: { title: 'Letter' } }))
  await until(() => expect(rows()).toEqual(['Invoice stored 0', 'Letter stored 0']))
  const [invoice] = page.now.jobs
  await act(() => queue.worker({ read: (n) => n }))
  await until(() => expect(rows()).toEqual(['Invoice stored 0', 'Letter stored 2']))
  expect(page.now.jobs[0]).toBe(invoice)
  await act(() => first.delete())
  await until(() => expect(rows()).toEqual(['Letter stored 2']))
  await page.unmount()
})

test('the tasks of a queue show with their states, also when one begins to run', async () => {
  const page = await stage.show(here, () => useTasks('jobs'))
  await until(() => expect(page.now).toEqual({ tasks: [], isPending: false, error: null }))
  const queue = there.queue<Jobs>('jobs')
  await act(() => queue.add('greet', 'Ann', { id: 'ann' }))
  await until(() => expect(page.now.tasks).toMatchObject([{ id: 'ann', state: 'waiting' }]))
  let finish = (_: string): void => undefined
  const greet = (name: string): Promise<string> =>
    new Promise((resolve) => {
      finish = (text) => resolve(`${text} ${name}`)
    })
  await act(() => queue.worker({ greet }))
  await until(() => expect(page.now.tasks).toMatchObject([{ id: 'ann', state: 'running' }]))
  finish('hello')
  await until(() => expect(page.now.tasks).toMatchObject([{ id: 'ann', state: 'done' }]))
  await page.unmount()
})

test('only the tasks that are asked for show', async () => {
  const queue = there.queue<Jobs>('jobs')
  await queue.addAll(['Ann', 'Ben', 'Cem'].map((input) => ({ name: 'greet', input, options: { id: input } })))
  await queue.handle('greet', 'Ben').cancel()
  const page = await stage.show(here, () => useTasks('jobs', { state: 'cancelled', name: 'greet' }).tasks)
  await until(() => expect(page.now.map(({ id }) => id)).toEqual(['Ben']))
  await page.unmount()
})

test('a batch shows its progress, and then its results or the first failure', async () => {
  const queue = here.queue<Jobs>('jobs')
  const page = await stage.show(here, (batch: Batch<string> | null) => useBatch(batch), null)
  expect(page.now).toEqual({ progress: null, results: undefined, isPending: true, error: null })
  const items = ['Ann', 'Ben'].map((input) => ({ name: 'greet', input }) as const)
  await page.rerender(await queue.addAll(items))
  await until(() => expect(page.now.progress).toMatchObject({ total: 2, open: 2 }))
  await there.queue<Jobs>('jobs').worker({
    greet: (name) => {
      if (name === 'nobody') throw new Error('there is no such person')
      return `hello ${name}`
    },
  })
  await until(() => expect(page.now.results).toEqual(['hello Ann', 'hello Ben']))
  expect(page.now.progress).toMatchObject({ open: 0, done: 2 })
  await page.rerender(await queue.addAll([...items, { name: 'greet', input: 'nobody' }]))
  await until(() => expect(page.now.error).toMatchObject({ code: 'TaskFailed' }))
  expect(page.now.progress).toMatchObject({ open: 0, done: 2, failed: 1 })
  await page.unmount()
})

test('a job of another page shows its results as they come, and then its first failure', async () => {
  const job = await there.queue<Jobs>('jobs').map('greet', ['Ann', 'nobody', 'Ben'])
  const page = await stage.show(here, (id: string) => useJob<string>('jobs', id), job.id)
  await until(() => expect(page.now).toMatchObject({ progress: { total: 3, open: 3 }, results: [] }))
  await there
    .queue<Jobs>('jobs')
    .worker({ greet: (name) => (name === 'nobody' ? Promise.reject(new Error('who?')) : `hello ${name}`) })
  await until(() => expect(page.now.error).toMatchObject({ code: 'TaskFailed' }))
  expect(page.now).toMatchObject({ progress: { done: 2, failed: 1 }, results: ['hello Ann', undefined, 'hello Ben'] })
  await page.rerender('none')
  await until(() =>
    expect(page.now).toEqual({ progress: null, results: [], reason: null, isPending: false, error: null }),
  )
  await page.unmount()
})

test('equal bytes that a component recreates in each render are written once', async () => {
  const page = await stage.show(
    here,
    (byte: number) => {
      useMembership('room', new Uint8Array([1, byte]), { as: 'bytes' })
      return useMembers('room', { as: 'bytes' }).members
    },
    2,
  )
  await until(() => expect(page.now).toMatchObject([{ data: new Uint8Array([1, 2]) }]))
  const { renders } = page
  await page.rerender(2)
  await act(() => new Promise((resolve) => setTimeout(resolve, 50)))
  expect(page.renders).toBeLessThanOrEqual(renders + 4)
  await page.rerender(3)
  await until(() => expect(page.now).toMatchObject([{ data: new Uint8Array([1, 3]) }]))
  await page.unmount()
})
