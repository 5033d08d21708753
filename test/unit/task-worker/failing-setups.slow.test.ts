// Code or a model that does not load is the device's problem.
// @module-tag full
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { sleep } from '../../../src/recipes/deadline.ts'
import { TEMP_FOLDER_FULL } from '../../../src/task-model/records/failure.ts'
import { NonRetryable } from '../../../src/task-model/task-error.ts'
import type { TaskContext } from '../../../src/task-model/task-types.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'
import { Browser } from '../files/stage.ts'
import { ExecutorTabs, numbers, PLACES } from '../tasks/executor-tabs.ts'
import type { FilePage } from '../tasks/file-queue-tabs.ts'

let tabs: ExecutorTabs
let here: FilePage
/** What a download throws, or null if it succeeds. */
let problem: Error | null
let downloads: number
beforeEach(async () => {
  captureWarnings()
  tabs = new ExecutorTabs()
  tabs.step = 250
  await tabs.dispatch()
  here = await tabs.page()
  problem = new TypeError('Failed to fetch')
  downloads = 0
})
afterEach(async () => {
  await tabs.close()
})

function download(): void {
  downloads++
  if (problem !== null) throw problem
}
const handlers = () => ({ work: (n: number, { setup }: TaskContext) => setup(download).then(() => n) })
const map = (...args: Parameters<FilePage['queue']['map']>) => tabs.until(here.queue.map(...args))

describe.each(PLACES)('in a %s', (place) => {
  test('an outage of 29 s costs no item and few downloads, and the report names it', async () => {
    await tabs.work(place, handlers)
    const job = await map('work', numbers(40))
    await tabs.pass(29_000)
    expect((await tabs.until(job.report())).reason).toMatch(/model could not be loaded: .*Failed to fetch/)
    problem = null
    expect(await tabs.until(job.result(), 5000)).toEqual(numbers(40))
    expect(downloads).toBe(3)
  })

  test('the report says while a model is loading', async () => {
    const wait = () => sleep(here.tab.clock, 4000)
    await tabs.work(place, () => ({ work: (_, { setup }) => setup(wait).then(wait) }))
    const job = await map('work', [0])
    await tabs.pass(3000)
    expect((await tabs.until(job.report())).reason).toMatch(/runs at \w+ and is loading its model$/)
    await tabs.pass(3000)
    expect((await tabs.until(job.report())).reason).toMatch(/runs at \w+$/)
  })
})

describe.each(['Web Worker', 'Web Worker of a guest'] as const)('in a %s', (place) => {
  test.each(['import', 'setup'])('a failed %s that its runner remembers is tried in a new one', async (kind) => {
    if (kind === 'import') problem = new TypeError('Failed to fetch dynamically imported module: https://a.test/b.js')
    await tabs.work(place, () => {
      let backend: Promise<void> | undefined
      const load = (): Promise<void> => (backend ??= Promise.resolve().then(download))
      return { work: (n, { setup }) => (kind === 'import' ? load() : setup(load)).then(() => n) }
    })
    const job = await map('work', numbers(5))
    await tabs.pass(1000)
    problem = null
    expect(await tabs.until(job.result(), 12_000)).toEqual(numbers(5))
    expect(downloads).toBe(2)
  })
})

describe.each(PLACES.slice(0, 2))('in a %s', (place) => {
  test('after 30 s the items fail with the error of the load, and retry() loads again', async () => {
    await tabs.work(place, handlers)
    const job = await map('work', numbers(40))
    await tabs.pass(29_000)
    expect(await tabs.until(job.progress())).toMatchObject({ failed: 0 })
    await tabs.pass(9000)
    const failure = { name: 'TypeError', message: 'Failed to fetch' }
    expect(await tabs.until(job.failures())).toMatchObject(numbers(40).map((index) => ({ index, failure })))
    expect(downloads).toBeLessThanOrEqual(4)
    problem = null
    await tabs.until(job.retry())
    expect(await tabs.until(job.result(), 8000)).toEqual(numbers(40))
  })

  test('NonRetryable from a load fails immediately, and a handler that catches decides', async () => {
    await tabs.work(place, () => ({
      ...handlers(),
      fallback: (_, { setup }) => setup(download).catch(() => 'plain'),
      wraps: (_, { setup }) => setup(download).catch((cause) => Promise.reject(new Error('no model', { cause }))),
    }))
    const end = async (name: string) =>
      tabs.until(
        (await map(name, [0])).result().catch(({ failure }) => failure),
        2000,
      )
    expect(await end('fallback')).toEqual(['plain'])
    expect(await end('wraps')).toMatchObject({ message: 'no model' })
    problem = new NonRetryable('Importing a module script failed')
    expect(await end('work')).toMatchObject({ name: 'NonRetryable' })
  })

  test('wasm that does not load in a setup keeps waiting', async () => {
    problem = new Error('Aborted(both async and sync fetching of the wasm failed)')
    await tabs.work(place, handlers)
    const job = await map('work', numbers(5))
    await tabs.pass(80_000)
    expect(await tabs.until(job.report())).toMatchObject({ open: 5, reason: expect.stringContaining('its code') })
    expect(downloads).toBe(4)
  })

  test('a missing model delays only the items that need it', async () => {
    await tabs.work(place, () => ({
      work: (n: number, { setup }: TaskContext) => setup(() => n === 3 && download(), undefined, { key: `${n === 3}` }),
    }))
    const job = await map('work', numbers(10))
    await tabs.pass(2000)
    expect(await tabs.until(job.progress())).toMatchObject({ done: 9, open: 1 })
    await tabs.pass(45_000)
    expect(await tabs.until(job.failures())).toMatchObject([{ index: 3 }])
  })
})

test('no item fails while a busy worker has the model', async () => {
  await tabs.work('page', handlers)
  await tabs.work('page', () => ({ work: (n) => sleep(here.tab.clock, 20_000).then(() => n) }))
  expect(await tabs.until((await map('work', numbers(6))).result(), 200_000)).toEqual(numbers(6))
})

test('items fail once the setup has failed for 30 s at every worker, including guests', async () => {
  for (const place of ['page', 'Web Worker'] as const) await tabs.work(place, handlers)
  const job = await map('work', numbers(20))
  await tabs.pass(20_000)
  await tabs.work('guest', handlers)
  await tabs.pass(28_000)
  expect(await tabs.until(job.progress())).toMatchObject({ failed: 0 })
  await tabs.pass(35_000)
  expect(await tabs.until(job.progress())).toMatchObject({ failed: 20 })
})

test('a task fails although its load takes longer than the backoff of the other worker', async () => {
  const work = (_: unknown, { setup }: TaskContext) => setup(() => sleep(here.tab.clock, 15_000).then(download))
  for (const place of ['page', 'Web Worker'] as const) await tabs.work(place, () => ({ work }))
  const task = await tabs.until(here.queue.add('work', 0))
  await expect(tabs.until(task.result(), 200_000)).rejects.toThrow('Failed to fetch')
})

test.each(PLACES.slice(0, 2))('in a %s, a setup that has lacked temporary space is loaded again', async (place) => {
  problem = Object.assign(new Error('no space'), { name: TEMP_FOLDER_FULL })
  await tabs.work(place, handlers)
  const task = await tabs.until(here.queue.add('work', 0))
  await tabs.pass(500)
  problem = null
  expect(await tabs.until(task.result())).toBe(0)
})

test('a task with a missing model fails although other tasks keep loading theirs', async () => {
  const work = (key: string, { setup }: TaskContext) => setup(() => key === 'missing' && download(), undefined, { key })
  for (const place of ['Web Worker', 'Web Worker of a guest'] as const) await tabs.work(place, () => ({ work }))
  const task = await tabs.until(here.queue.add('work', 'missing'))
  for (const n of numbers(16)) {
    await tabs.until(here.queue.addAll([0, 1].map(() => ({ name: 'work', input: `language ${n}` }))))
    await tabs.pass(5000)
  }
  expect(await tabs.until(task.report())).toMatchObject({ state: 'failed' })
})

test.each(['rejects', 'hangs'])('a load that %s after an uncaught error is not repeated for each item', async (end) => {
  await tabs.work('Web Worker', (uncaught) => {
    const load = (): unknown => {
      uncaught('no backend')
      if (end === 'rejects') return download()
      downloads++
      return new Promise(() => undefined)
    }
    return { work: (_, { setup }) => setup(load) }
  })
  const job = await map('work', numbers(10))
  await tabs.pass(50_000)
  expect(await tabs.until(job.progress())).toMatchObject({ failed: 10 })
  expect(downloads).toBeLessThanOrEqual(4)
})

test('a later outage gets its own 30 s', async () => {
  await tabs.work('Web Worker', handlers, { renewAfter: 1 })
  for (const n of [0, 1]) {
    problem = new Error('503')
    const task = await tabs.until(here.queue.add('work', n))
    await tabs.pass(15_000)
    problem = null
    expect(await tabs.until(task.result())).toBe(n)
  }
})

test('each retry of a task whose setup keeps failing gets a download of its own', async () => {
  await tabs.work('page', handlers)
  const task = await tabs.until(here.queue.add('work', 0, { retry: { max: 1, backoff: 1000 } }))
  await tabs.pass(30_750)
  expect(await tabs.until(task.report())).toMatchObject({ fails: 1 })
  problem = null
  expect(await tabs.until(task.result(), 8000)).toBe(0)
})

test.each([
  ['another device', 0],
  ['this device', 5],
])('after %s has completed an item and left, a failing load fails %i items', async (device, failed) => {
  const browser = device === 'this device' ? tabs.browser : new Browser(tabs, 'b2')
  await tabs.work('page', () => ({ work: () => void tabs.workers[0]?.close() }), { browser })
  const job = await map('work', numbers(6))
  await tabs.pass(1000)
  await tabs.work('page', handlers)
  await tabs.pass(80_000)
  expect(await tabs.until(job.progress())).toMatchObject({ done: 1, failed })
})

test.each([1, 2])('an ordered job whose model loads at none of %i workers fails promptly', async (workers) => {
  await tabs.until(here.queue.configure({ eachGroup: { ordered: true, stopOnFailure: false } }))
  for (const _ of numbers(workers)) await tabs.work('page', handlers)
  const job = await map('work', numbers(40))
  await tabs.pass(29_000)
  expect(await tabs.until(job.progress())).toMatchObject({ failed: 0 })
  await tabs.pass(16_000)
  expect(await tabs.until(job.progress())).toMatchObject({ failed: 40 })
  expect(downloads).toBeLessThanOrEqual(5 * workers)
})

describe.each(PLACES.slice(0, 2))('in a %s', (place) => {
  test('plain tasks share few downloads during an outage, and then each fails by its own', async () => {
    const load = (n: number) => Promise.reject(new Error(`load ${n}.`)).finally(() => downloads++)
    await tabs.work(place, () => ({ work: (n: number, { setup }) => setup(() => load(n)) }))
    const tasks = await tabs.until(here.queue.addAll(numbers(12).map((input) => ({ name: 'work', input }))))
    await tabs.pass(29_000)
    expect(downloads).toBe(6)
    for (const [n, task] of [...tasks].entries()) await expect(tabs.until(task.result())).rejects.toThrow(`load ${n}.`)
  })

  test.each([1, 2])("with %i slots, a task outside a job never gets another task's error", async (slots) => {
    const unlock = (password: string) => sleep(here.tab.clock, 500).then(() => password === 'right' || download())
    await tabs.work(place, () => ({ work: (password: string, { setup }) => setup(() => unlock(password)) }), { slots })
    await tabs.until(here.queue.add('work', 'wrong'))
    const task = await tabs.until(here.queue.add('work', 'right'))
    expect(await tabs.until(task.result(), 5000)).toBe(true)
  })
})
