import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { sleep } from '../../../src/recipes/deadline.ts'
import type { TaskContext } from '../../../src/task-model/task-types.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'
import { ExecutorTabs, numbers, PLACES } from '../tasks/executor-tabs.ts'
import type { FilePage } from '../tasks/file-queue-tabs.ts'

let tabs: ExecutorTabs
let here: FilePage
/** The loads and releases so far. */
let events: string[]
beforeEach(async () => {
  captureWarnings()
  tabs = new ExecutorTabs()
  here = await tabs.page()
  events = []
})
afterEach(async () => {
  await tabs.close()
})

const wait = (ms: number, signal?: AbortSignal) => sleep(here.tab.clock, ms, signal)
const resultOf = (...map: Parameters<FilePage['queue']['map']>) =>
  tabs.until(here.queue.map(...map).then((job) => job.result()))

function model({ setup, shared }: TaskContext, loadsFor = 0, timeout = 300_000): Promise<string> {
  const load = async (): Promise<string> => {
    events.push(`+${shared}`)
    await wait(loadsFor)
    return shared
  }
  return setup(load, (value) => events.push(`-${value}`), { timeout })
}

describe.each(PLACES)('in a %s', (place) => {
  test('a value is loaded once for a job, and released before that of the next job is loaded', async () => {
    await tabs.dispatch()
    await tabs.work(place, () => ({ work: (_, context) => model(context) }))
    for (const shared of 'ab') expect(await resultOf('work', numbers(40), { shared })).toEqual(Array(40).fill(shared))
    await tabs.pass(2000)
    expect(events).toEqual(['+a', '-a', '+b', '-b'])
  })

  test('loading does not count towards the timeout', async () => {
    await tabs.dispatch()
    const work = vi.fn((n: number, context: TaskContext) => (n < 30 ? 'a' : model(context, 25_000)))
    await tabs.work(place, () => ({ work }))
    expect(await resultOf('work', numbers(40), { shared: 'a', timeout: 500 })).toEqual(Array(40).fill('a'))
    expect(work).toHaveBeenCalledTimes(40)
  })
})

describe.each(PLACES.slice(0, 2))('in a %s', (place) => {
  test('the timeout continues after a setup, and is the same in the next attempt', async () => {
    await tabs.dispatch()
    const work = async (_: unknown, context: TaskContext): Promise<void> => {
      await wait(300)
      await model(context, 5000)
      await wait(300, context.signal)
    }
    await tabs.work(place, () => ({ work }))
    const task = await tabs.until(here.queue.add('work', 0, { timeout: 500, retry: 1 }))
    expect(await tabs.codeOf(task.result())).toBe('TaskFailed')
    expect(await tabs.until(task.report())).toMatchObject({ fails: 2, failure: { code: 'Timeout' } })
  })

  test('a load that exceeds its limit fails, is tried again, and its late value is released', async () => {
    await tabs.dispatch()
    await tabs.work(place, () => ({ work: (_, context) => model(context, events.length === 0 ? 3000 : 0, 1000) }))
    const job = await tabs.until(here.queue.map('work', [0, 1], { shared: 'a' }))
    await tabs.pass(5000)
    expect((await tabs.until(job.report())).reason).toContain('setup took longer')
    expect(events).toEqual(['+a', '-a'])
    expect(await tabs.until(job.result())).toEqual(['a', 'a'])
    await tabs.pass(2000)
    expect(events).toEqual(['+a', '-a', '+a', '-a'])
  })
})

test("the timeout of a guest's link runs during a setup", async () => {
  await tabs.dispatch()
  await tabs.work('guest', () => ({ work: (_, context) => model(context, 60_000) }), { linkTimeout: 2000 })
  await tabs.until(here.queue.add('work', 0))
  await tabs.pass(4000)
  expect(await tabs.until(here.queue.guests())).toMatchObject([{ failed: 1, ended: null }])
})

test('a value outlives its deleted job while a handler uses it', async () => {
  await tabs.dispatch()
  const work = (_: unknown, context: TaskContext) => model(context).then(() => wait(10_000))
  const worker = await tabs.until(here.queue.worker({ work }, { slots: 2 }))
  const job = await tabs.until(here.queue.map('work', [0, 1], { shared: 'a' }))
  await tabs.pass(500)
  await tabs.until(job.delete())
  await tabs.until(worker.close({ timeout: 0 }))
  await tabs.pass(3000)
  expect(events).toEqual(['+a'])
  await tabs.pass(8000)
  expect(events).toEqual(['+a', '-a'])
})

test('a fifth open job displaces the first', async () => {
  await tabs.dispatch()
  await tabs.work('page', () => ({ work: (_, context) => model(context).then(() => Promise.reject(new Error())) }))
  for (const shared of 'abcde') {
    await tabs.until(here.queue.map('work', [0], { shared, retry: { max: 1, backoff: 600_000 } }))
    await tabs.pass(1000)
  }
  expect(events).toEqual(['+a', '+b', '+c', '+d', '-a', '+e'])
})

test('outside a job, each handler and key has a value that lasts as long as the worker', async () => {
  await tabs.dispatch()
  let loads = 0
  const release = vi.fn()
  const load = (): number => ++loads
  const work = async (_: unknown, { setup }: TaskContext) => [
    await setup(load, release),
    await setup(load, release, { key: 'second' }),
    await setup(load).catch(({ path }) => path),
    await setup(load, { key: 'misplaced' } as never).catch(({ path }) => path),
  ]
  const worker = await tabs.until(here.queue.worker({ work, other: work }))
  const run = (name: string) => tabs.until(here.queue.add(name, 0).then((task) => task.result()))
  expect(await run('work')).toEqual([1, 2, 'key', 'release'])
  expect(await run('other')).toEqual([3, 4, 'key', 'release'])
  expect(await run('work')).toEqual([1, 2, 'key', 'release'])
  expect(release).not.toHaveBeenCalled()
  await tabs.until(worker.close())
  await tabs.pass(50)
  expect(release.mock.calls.flat()).toEqual([1, 2, 3, 4])
})

test('a device on which the setup keeps failing is avoided', async () => {
  await tabs.dispatch()
  const work = vi.fn((_: unknown, { setup }: TaskContext) => setup(() => Promise.reject(new Error('no GPU'))))
  await tabs.work('page', () => ({ work: (n) => wait(50).then(() => n) }))
  await tabs.work('Web Worker', () => ({ work }))
  expect(await resultOf('work', numbers(150))).toEqual(numbers(150))
  expect(work.mock.calls.length).toBeGreaterThan(1)
  expect(work.mock.calls.length).toBeLessThan(12)
})
