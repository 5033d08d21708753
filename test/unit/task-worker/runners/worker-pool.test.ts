import { expect, test, vi } from 'vitest'
import type { TaskContext } from '../../../../src/task-model/task-types.ts'
import { WorkerPool } from '../../../../src/task-worker/runners/worker-pool.ts'
import { GivenBackError } from '../../../../src/task-worker/unfit-error.ts'
import { captureWarnings } from '../../../fixtures/warnings.ts'
import { Tabs } from '../../recipes/tabs.ts'
import { readyMessage } from '../../tasks/pool-messages.ts'

/** A pool whose Web Workers are ready after so many milliseconds. */
async function openPool(loadsFor: number, loadTimeout = Number.POSITIVE_INFINITY) {
  const tabs = new Tabs()
  tabs.step = 500
  const { clock } = await tabs.open(600_000)
  const start = (): Worker => {
    const worker = Object.assign(new EventTarget(), { terminate: () => undefined })
    clock.after(loadsFor, () => worker.dispatchEvent(new MessageEvent('message', { data: readyMessage('work') })))
    return worker as unknown as Worker
  }
  const opening = WorkerPool.open(start, clock, undefined, { loadTimeout, renewAfter: Number.POSITIVE_INFINITY })
  return { tabs, pool: await tabs.until(opening, 120_000) }
}

const USUAL = { timeout: 0, crashes: 0 }
const run = (id: string) => ({ id, token: { path: id }, signal: new AbortController().signal }) as TaskContext

test('a module may take its time to load, unless loadTimeout limits it', async () => {
  const warn = captureWarnings()
  expect((await openPool(90_000)).pool.names).toEqual(['work'])
  expect(warn).toHaveBeenCalledWith(expect.stringContaining('loadTimeout'))
  await expect(openPool(90_000, 5000)).rejects.toMatchObject({
    code: 'WorkerFailed',
    message: expect.stringContaining('within 5 s'),
  })
})

test('a task that has crashed a page waits for the others, and runs alone', async () => {
  const { tabs, pool } = await openPool(0)
  const other = await tabs.until(pool.take(run('other'), USUAL))
  const started = vi.fn()
  const alone = pool.take(run('crashed'), { timeout: 0, crashes: 1 })
  void alone.then(started)
  await tabs.pass(20_000)
  expect([started.mock.calls.length, pool.capacity]).toEqual([0, 1])
  other.release?.()
  const runner = await tabs.until(alone)
  await expect(pool.take(run('next'), USUAL)).rejects.toBeInstanceOf(GivenBackError)
  runner.release?.()
  expect(pool.capacity).toBe(Number.POSITIVE_INFINITY)
  await tabs.until(pool.take(run('next'), USUAL))
})

test('a handler in place of a module is refused with the right form', async () => {
  const { clock } = await new Tabs().open()
  type Job = { readonly data: number }
  for (const handler of [async (job: Job) => job.data, (job: Job) => job.data, () => undefined]) {
    await expect(WorkerPool.open(handler as never, clock)).rejects.toMatchObject({
      code: 'BadArguments',
      path: 'handlers',
      message: expect.stringContaining('{ name: handler }'),
    })
  }
})

test('a function that cannot start its Web Worker keeps its own error', async () => {
  const { clock } = await new Tabs().open()
  const error = new DOMException('The script has another origin.', 'SecurityError')
  const start = (_options?: WorkerOptions): Worker => {
    throw error
  }
  await expect(WorkerPool.open(start, clock)).rejects.toBe(error)
})
