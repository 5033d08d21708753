// A worker on a full disk retries its tasks without writing. replica/drain.slow.test.ts has replicas
// with a quota.
import { afterEach, beforeEach, expect, test } from 'vitest'
import { KeeperError } from '../../../src/base/errors.ts'
import { sleep } from '../../../src/recipes/deadline.ts'
import { QueuePaths } from '../../../src/task-model/queue-paths.ts'
import { NonRetryable, RetryAfter } from '../../../src/task-model/task-error.ts'
import type { AddOptions, TaskContext } from '../../../src/task-model/task-types.ts'
import type { TaskWorker } from '../../../src/task-worker/task-worker.ts'
import { Browser } from '../files/stage.ts'
import { type FilePage, FileQueueTabs } from '../tasks/file-queue-tabs.ts'

const retry = { max: 1000, backoff: { type: 'fixed', delay: 1000, jitter: 0 } } as const

let tabs: FileQueueTabs
let here: FilePage
let worker: TaskWorker
let room: 'ample' | 'reserve' | 'none'
let problem: Error | null
/** The attempts of the tasks whose input is `bad`. */
let attempts: number[]
let runningMax: number
let leases: Set<string>
beforeEach(async () => {
  tabs = new FileQueueTabs()
  tabs.step = 100
  await tabs.dispatch()
  here = await tabs.page()
  const { tab, queue } = await tabs.page()
  const { client, clock } = tab
  const multi = client.multi.bind(client)
  const setData = client.setData.bind(client)
  const refuse = () => Promise.reject(new KeeperError('QuotaExceeded'))
  const grows = (op: Parameters<typeof multi>[0][number]): boolean =>
    'data' in op && ((op.data as Uint8Array | null)?.length ?? 0) > (op.op === 'create' ? 0 : 900)
  client.multi = (ops, options) => (room !== 'ample' && ops.some(grows) ? refuse() : multi(ops, options))
  client.setData = (...args) => (room === 'none' ? refuse() : setData(...args))
  room = 'ample'
  problem = new Error('HTTP 503')
  attempts = []
  runningMax = 0
  leases = new Set()
  let running = 0
  const work = async (input: string, { attempt, token }: TaskContext): Promise<string> => {
    leases.add(token.path)
    if (input === 'bad') attempts.push(attempt)
    runningMax = Math.max(runningMax, ++running)
    await sleep(clock, 300)
    running--
    if (input === 'bad' && problem !== null) throw problem
    return input
  }
  worker = await tabs.until(queue.worker({ work }))
  room = 'reserve'
})
afterEach(() => tabs.close())

const add = (input: string, options: AddOptions = {}) =>
  tabs.until(here.queue.add('work', input, { retry, ...options }))

/** Adds a task, and returns it during the backoff after its third attempt. */
async function held(options?: AddOptions) {
  const task = await add('bad', options)
  await tabs.pass(3500)
  expect(attempts).toEqual([0, 1, 2])
  expect(await tabs.until(task.report())).toMatchObject({ state: 'running', fails: 0 })
  return task
}

test('it outlasts its timeout, shares its slot, and completes with the count of its failures', async () => {
  const task = await held({ timeout: 500 })
  const others = await tabs.until(here.queue.map('work', [...'abcdefghij']))
  await tabs.until(others.result())
  problem = null
  await tabs.until(task.result())
  await tabs.pass(2000)
  expect(await tabs.until(task.report())).toMatchObject({ fails: attempts.length - 1 })
  expect(await tabs.until(here.queue.stats())).toMatchObject({ slots: 1 })
  expect(runningMax).toBe(1)
})

test('it gets exactly its retries', async () => {
  const task = await held({ retry: { ...retry, max: 4 } })
  await expect(tabs.until(task.result())).rejects.toThrow('HTTP 503')
  expect(attempts).toEqual([0, 1, 2, 3, 4])
})

test.each(['queue', 'timed', 'worker'])('a %s pause stops its attempts', async (kind) => {
  const task = await held()
  if (kind === 'worker') worker.pause()
  else await tabs.until(here.queue.pause(kind === 'timed' ? { for: 9000 } : {}))
  await tabs.pass(6000)
  expect(attempts).toHaveLength(3)
  problem = null
  worker.resume()
  if (kind === 'queue') await tabs.until(here.queue.resume())
  await tabs.until(task.result())
})

test.each(['cancelled', 'debounced'])('it does not run again once it is %s', async (how) => {
  const options = { dedup: { key: 'k', mode: 'debounce' }, delay: 1 } as const
  const task = await held(options)
  await (how === 'cancelled' ? tabs.until(task.cancel()) : add('newer', options))
  await tabs.pass(4000)
  expect(await tabs.until(task.report())).toMatchObject({ state: 'cancelled' })
  expect(attempts).toHaveLength(3)
})

test('close() stores its failures and the rest of its delay', async () => {
  const task = await held()
  problem = new RetryAfter(60_000)
  await tabs.pass(3000)
  await tabs.until(worker.close(), 1000)
  expect(await tabs.until(task.report())).toMatchObject({ state: 'delayed', fails: 3, attempt: 4 })
})

test.each<[string, () => Promise<unknown>]>([
  ['there is room', async () => (room = 'ample')],
  ['the queue gets a rate', () => tabs.until(here.queue.configure({ rate: { limit: 1, per: 60_000 } }))],
  ['its group gets a concurrency', () => tabs.until(here.queue.configure({ eachGroup: { concurrency: 1 } }))],
  [
    'another device can run it',
    async () => tabs.until((await tabs.page({}, new Browser(tabs, 'b2'))).queue.worker({ work: () => 0 })),
  ],
])('it returns to the queue when %s', async (_, change) => {
  const task = await held()
  await change()
  await tabs.pass(3000)
  expect((await tabs.until(task.report())).fails).toBeGreaterThanOrEqual(3)
})

test('it stays with its worker when another dispatcher takes over, and completes there', async () => {
  const task = await held()
  await tabs.dispatch({ depose: true })
  await tabs.pass(3000)
  expect(await tabs.until(task.report())).toMatchObject({ state: 'running', fails: 0 })
  problem = null
  await tabs.until(task.result())
})

test('NonRetryable stands although its stack does not fit', async () => {
  problem = Object.assign(new NonRetryable('HTTP 400'), { stack: 'x'.repeat(2000) })
  await expect(tabs.until((await add('bad')).result())).rejects.toThrow('HTTP 400')
  expect(attempts).toEqual([0])
})

test('a worker writes a refused offer again', async () => {
  worker.pause()
  await tabs.pass(500)
  room = 'none'
  worker.resume()
  await tabs.pass(12_000)
  room = 'ample'
  expect(await tabs.until((await add('a')).result())).toBe('a')
})

test('during a long backoff it returns as soon as there is room, so that runNow() works', async () => {
  const task = await add('bad', { retry: { max: 1, backoff: 600_000 } })
  await tabs.pass(1000)
  room = 'ample'
  problem = null
  await tabs.pass(3000)
  expect(await tabs.until(task.runNow())).toBe(true)
  expect(await tabs.until(task.result())).toBe('bad')
})

test('during a long backoff it makes way for a newer duplicate in its ordered group', async () => {
  await tabs.until(here.queue.configure({ eachGroup: { ordered: true } }))
  const options = { dedup: { key: 'k', mode: 'debounce' }, delay: 1, retry: { max: 1, backoff: 600_000 } } as const
  await add('bad', options)
  await tabs.pass(1000)
  expect(await tabs.until((await add('newer', options)).result(), 5000)).toBe('newer')
})

/** Adds a task, and returns it once its failures have been stored so often that it is held. */
async function heldUnderLimit() {
  await tabs.until(here.queue.configure({ eachGroup: { ordered: true } }))
  const task = await add('bad', { group: 'g', retry: { max: 10_000, backoff: { ...retry.backoff, delay: 100 } } })
  await tabs.pass(200_000)
  return task
}

test('under a concurrency it is retried between ever rarer writes, and still makes way', async () => {
  await tabs.until(here.queue.configure({ concurrency: 1 }))
  const task = await heldUnderLimit()
  const { version } = (await tabs.until(here.tab.client.exists(new QueuePaths(here.queue.name).record(task.id)))) ?? {}
  expect(version).toBeLessThan(attempts.length / 2)
  expect(attempts).toEqual([...attempts.keys()])
  expect(await tabs.until((await add('a')).result())).toBe('a')
  expect(runningMax).toBe(1)
})

test('under a rate each of its attempts has a lease of its own, which the dispatcher counts', async () => {
  await tabs.until(here.queue.configure({ rate: { limit: 5, per: 1000 } }))
  const task = await heldUnderLimit()
  expect(attempts.length).toBeLessThan(200)
  expect(leases.size).toBe(attempts.length)
  problem = null
  expect(await tabs.until(task.result())).toBe('bad')
})
