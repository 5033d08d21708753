// A failure in Node waits for a stop signal that may have caused it. The tests in node/surroundings
// have real signals.
import { afterEach, beforeEach, expect, test } from 'vitest'
import { sleep } from '../../../src/recipes/deadline.ts'
import { NonRetryable, RetryAfter } from '../../../src/task-model/task-error.ts'
import type { AnyTasks } from '../../../src/task-model/task-types.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import { QueueTabs } from '../tasks/queue-tabs.ts'

let tabs: QueueTabs
beforeEach(async () => {
  tabs = new QueueTabs()
  await tabs.dispatch()
})
afterEach(() => tabs.close())

/** Adds a task at a worker with one slot, whose handler throws this error after 100 ms. */
async function start(error: Error, process: 'stopped' | 'running') {
  const tab = await tabs.open()
  const wasStopped = async (_: number, hurry?: AbortSignal): Promise<boolean> => {
    if (process === 'running') await sleep(tab.clock, 500, hurry).catch(String)
    return process === 'stopped'
  }
  const queue = new TaskQueue<AnyTasks>({ ...tab, wasStopped }, 'q')
  const starts: number[] = []
  const work = async (): Promise<never> => {
    starts.push(tab.clock.now())
    await sleep(tab.clock, 100)
    throw error
  }
  const worker = await tabs.until(queue.worker({ work }))
  return { queue, worker, starts, task: await tabs.until(queue.add('work', 0)) }
}

test.each([
  [new NonRetryable('declined'), 'failed'],
  [new RetryAfter(60_000), 'delayed'],
  [new Error('killed'), 'waiting'],
])('after a stop signal, a task that throws %s runs once, and is %s', async (error, state) => {
  const { task, starts } = await start(error, 'stopped')
  await tabs.pass(2000)
  expect(await tabs.until(task.report())).toMatchObject({ state })
  expect(starts).toHaveLength(1)
})

test('close() without patience stores a failure that has already happened', async () => {
  const { task, worker } = await start(new Error('bad'), 'running')
  await tabs.pass(250)
  await tabs.until(worker.close({ timeout: 0 }))
  expect(await tabs.until(task.report())).toMatchObject({ state: 'failed' })
})

test('the next task uses the slot during the wait, and handlers do not overlap', async () => {
  const { queue, starts } = await start(new Error('bad'), 'running')
  await tabs.until(queue.addAll(Array.from({ length: 9 }, () => ({ name: 'work', input: 0 }))))
  await tabs.until(queue.drained())
  const gaps = starts.slice(1).map((at, n) => at - (starts[n] as number))
  expect(gaps.filter((gap) => gap >= 100 && gap < 500)).toHaveLength(9)
})
