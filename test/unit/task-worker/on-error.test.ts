// A worker's option `onError`.
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { NonRetryable, NotOnThisDevice, RetryAfter } from '../../../src/task-model/task-error.ts'
import type { AnyTasks, FailedAttempt, Handlers, TaskContext } from '../../../src/task-model/task-types.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'
import { ExecutorTabs, numbers, webWorker } from '../tasks/executor-tabs.ts'
import type { FilePage } from '../tasks/file-queue-tabs.ts'

let tabs: ExecutorTabs
let here: FilePage
beforeEach(async () => {
  tabs = new ExecutorTabs()
  tabs.isInLeadersProcess = true
  await tabs.dispatch({}, 10_000, true)
  here = await tabs.page()
})
afterEach(() => tabs.close())

const untilAborted = (_: unknown, { signal }: TaskContext): Promise<never> =>
  new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))

describe.each(['page', 'Web Worker'])('handlers in the %s', (place) => {
  let calls: (FailedAttempt & { readonly error: unknown })[]
  beforeEach(() => {
    calls = []
  })
  const start = async (work: Handlers<AnyTasks>[string]) => {
    const { tab, queue } = await tabs.page()
    const handlers = place === 'page' ? { work } : () => webWorker(tab.clock, () => ({ work }))
    return tabs.until(queue.worker(handlers, { onError: (error, attempt) => calls.push({ ...attempt, error }) }))
  }

  test('each failed attempt is reported once, although two pages have workers', async () => {
    const work = (_: unknown, { attempt }: TaskContext) => (attempt < 2 ? Promise.reject(new TypeError('no')) : 'yes')
    await start(work)
    await start(work)
    const task = await tabs.until(here.queue.add('work', 1, { id: 'one', retry: 2, meta: 'Report' }))
    expect(await tabs.until(task.result())).toBe('yes')
    const error = expect.objectContaining({ name: 'TypeError', message: 'no' })
    expect(calls).toEqual([0, 1].map((attempt) => ({ name: 'work', id: 'one', meta: 'Report', attempt, error })))
  })

  test.each([
    ['a timeout', untilAborted],
    ['NonRetryable', () => Promise.reject(new NonRetryable('no'))],
    ['a result that cannot be sent', () => () => 1],
    ['a refused commit', (_: unknown, { alsoCommit }: TaskContext) => alsoCommit([{ op: 'delete', path: '/none' }])],
  ])('%s is reported once, for a task and for the items of a job', async (_, fail) => {
    const ids = new Map<number, string>()
    await start((n, context) => {
      ids.set(n, context.id)
      return n === 2 || n === 40 ? fail(n, context) : n
    })
    await tabs.until(here.queue.add('work', 2, { timeout: 1000 }))
    await tabs.pass(3000)
    expect(calls).toMatchObject([{ id: ids.get(2), index: undefined }])
    const job = await tabs.until(here.queue.map('work', numbers(60), { timeout: 1000 }))
    await tabs.pass(6000)
    expect(await tabs.until(job.progress())).toMatchObject({ done: 58, failed: 2 })
    expect(calls.slice(1)).toMatchObject([2, 40].map((index) => ({ index, id: ids.get(index), attempt: 0 })))
  })

  test('a task that is requeued or cancelled is not reported', async () => {
    const started: unknown[] = []
    const worker = await start((how, context) => {
      started.push(how)
      if (how === 'later') throw new RetryAfter(1e6)
      if (how === 'elsewhere') throw new NotOnThisDevice('no GPU')
      return untilAborted(how, context)
    })
    const inputs = ['later', 'elsewhere', 'cancelled', 'returned']
    const batch = await tabs.until(
      here.queue.addAll(inputs.map((id) => ({ name: 'work', input: id, options: { id } }))),
    )
    await tabs.pass(1000)
    await tabs.until(here.queue.handle('work', 'cancelled').cancel())
    await tabs.pass(3000)
    await tabs.until(worker.close({ timeout: 0 }))
    expect(started.toSorted()).toEqual(inputs.toSorted())
    expect(await tabs.until(batch.progress())).toMatchObject({ failed: 0 })
    expect(calls).toEqual([])
  })
})

test('an item that crashes its Web Worker is reported once, although its batch runs again', async () => {
  const onError = vi.fn()
  const module = (): Worker =>
    webWorker(here.tab.clock, (uncaught) => ({
      work: (n) => (n === 17 ? new Promise(() => uncaught('out of memory')) : n),
    }))
  await tabs.until(here.queue.worker(module, { onError }))
  const job = await tabs.until(here.queue.map('work', numbers(40)))
  await tabs.until(job.result().catch(() => undefined))
  await tabs.pass(1000)
  expect(await tabs.until(job.progress())).toMatchObject({ done: 39, failed: 1 })
  expect(onError.mock.calls).toMatchObject([[{ message: expect.stringContaining('out of memory') }, { index: 17 }]])
})

test('each attempt that crashes its Web Worker is reported once', async () => {
  const attempts: number[] = []
  const module = (): Worker =>
    webWorker(here.tab.clock, (uncaught) => ({ work: () => new Promise(() => uncaught('out of memory')) }))
  await tabs.until(here.queue.worker(module, { onError: (_, { attempt }) => attempts.push(attempt) }))
  const task = await tabs.until(here.queue.add('work', 1, { retry: 1 }))
  await tabs.until(task.result().catch(() => undefined))
  expect(await tabs.until(task.report())).toMatchObject({ state: 'failed', fails: 2 })
  expect(attempts).toEqual([0, 1])
})

test.each(['guest', 'Web Worker of a guest'] as const)(
  'only a member reports what has failed at a %s',
  async (place) => {
    const onError = vi.fn()
    const work = vi.fn(() => Promise.reject(new Error('no')))
    await tabs.work(place, () => ({ work }))
    const task = await tabs.until(here.queue.add('work', 1))
    await tabs.pass(1000)
    expect(work).toHaveBeenCalledTimes(1)
    await tabs.until(here.queue.worker({ work }, { onError }))
    await tabs.until(task.result().catch(() => undefined))
    expect(work).toHaveBeenCalledTimes(2)
    expect(onError).toHaveBeenCalledTimes(1)
  },
)

test.each(['throws', 'rejects', 'hangs'])('an onError that %s does not affect the task', async (how) => {
  const warn = captureWarnings()
  const thrown = new Error('no')
  const onError = vi.fn((_: unknown) => {
    if (how === 'throws') throw new Error(how)
    return how === 'rejects' ? Promise.reject(new Error(how)) : new Promise(() => {})
  })
  await tabs.until(here.queue.worker({ work: () => Promise.reject(thrown) }, { onError }))
  const task = await tabs.until(here.queue.add('work', 1))
  await expect(tabs.until(task.result())).rejects.toMatchObject({ failure: { message: 'no' } })
  expect(onError.mock.calls[0]?.[0]).toBe(thrown)
  expect(warn).toHaveBeenCalledTimes(how === 'hangs' ? 0 : 1)
})
