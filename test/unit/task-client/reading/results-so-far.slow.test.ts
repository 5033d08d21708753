// `results({ wait: false })` neither hangs nor ends quietly if it has missed a finished result.
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { sleep } from '../../../../src/recipes/deadline.ts'
import { JobTracker } from '../../../../src/task-client/jobs/job-tracker.ts'
import type { Job } from '../../../../src/task-client/jobs/job-types.ts'
import { readHead } from '../../../../src/task-model/job-nodes.ts'
import { QueuePaths } from '../../../../src/task-model/queue-paths.ts'
import { Browser, link } from '../../files/stage.ts'
import { AgeingTabs, DAY } from '../../tasks/ageing-tabs.ts'
import { numbers } from '../../tasks/executor-tabs.ts'
import type { FilePage } from '../../tasks/file-queue-tabs.ts'

let tabs: AgeingTabs
beforeEach(async () => {
  tabs = new AgeingTabs()
  await tabs.dispatch()
})
afterEach(() => tabs.close())

/** Reads the results so far, as a Save button does. */
async function save(job: Job<unknown>, ordered = true): Promise<{ indexes: number[]; error?: unknown }> {
  const indexes: number[] = []
  try {
    for await (const { index } of job.results({ wait: false, ordered })) indexes.push(index)
    return { indexes }
  } catch (error) {
    return { indexes, error }
  }
}

const EVEN = numbers(50).map((n) => 2 * n)

/** Runs 100 items on a device that `here` has no link to. The results of the odd ones are files. */
async function doneElsewhere() {
  const { here, adding: there, meet } = await tabs.apart()
  await tabs.until(there.queue.worker({ work: (n: number) => (n % 2 === 0 ? n : new Blob([String(n)])) }))
  const options = { id: 'j', batches: false, waitForCopy: false }
  await tabs.until(there.queue.map('work', numbers(100), options).then((job) => job.result()))
  const job = (await tabs.until(here.queue.job('j'))) ?? expect.unreachable()
  return { here, there, meet, job }
}

test.each([
  ['is still listed as open', true, 10_000],
  ['is still listed as open', false, 10_000],
  ['is known to be closed', true, 1000],
])('if the device with the files %s, it yields the rest and throws (ordered: %s)', async (how, ordered, ms) => {
  const { here, there, job } = await doneElsewhere()
  if (how === 'is known to be closed') there.tab.expire()
  const since = here.tab.clock.now()
  const { indexes, error } = await tabs.until(save(job, ordered))
  expect(here.tab.clock.now() - since).toBeLessThan(ms)
  expect(ordered ? indexes : indexes.toSorted((a, b) => a - b)).toEqual(EVEN)
  const message = expect.stringMatching(/^The job j has 50 finished results that were left out.*device b2/)
  expect(error).toMatchObject({ code: 'Unreachable', message })
})

test('it waits for a link that needs some seconds to open', async () => {
  const { meet, job } = await doneElsewhere()
  const saved = save(job)
  await tabs.pass(5000)
  meet()
  expect(await tabs.until(saved)).toEqual({ indexes: numbers(100) })
})

test('it ends although other calls of this browser keep waiting for the same files', async () => {
  const { here, job } = await doneElsewhere()
  const paths = new QueuePaths('q')
  const { prefix } = (await tabs.until(readHead(here.tab.client, paths, 'j'))) ?? expect.unreachable()
  const { tasks } = await tabs.until(new JobTracker(here.tab, paths, { job: 'j', prefix }).read())
  const stop = new AbortController()
  const files = [...tasks.values()].flatMap((task) => task.files)
  const others = Promise.allSettled(files.map((file) => here.tab.host.open(file, { signal: stop.signal })))
  await tabs.pass(100)
  expect(await tabs.until(save(job), 60_000)).toMatchObject({ indexes: EVEN, error: { code: 'Unreachable' } })
  stop.abort()
  await tabs.until(others)
})

test.each([0, 3000])('files that queue on a slow link, which opens after %i ms, are not skipped', async (delay) => {
  const other = new Browser(tabs, 'b2')
  const [there, here] = [await tabs.page({}, other), await tabs.page()]
  await tabs.until(there.queue.worker({ work: () => new Blob([new Uint8Array(4 * 2 ** 20)]) }))
  const options = { id: 'j', batches: false, waitForCopy: false }
  await tabs.until(there.queue.map('work', numbers(8), options).then((job) => job.result()))
  const { clock } = here.tab
  // The link carries 2 Mbit/s.
  let [bytes, freeAt] = [0, 0]
  const weigh = (frame: Uint8Array, sender: Browser): Uint8Array => {
    bytes = sender === other ? frame.length : 0
    return frame
  }
  const schedule = (deliver: () => void): void => {
    if (bytes === 0) return queueMicrotask(deliver)
    freeAt = Math.max(freeAt, clock.now()) + Math.ceil(bytes / 250)
    clock.after(freeAt - clock.now(), deliver)
  }
  clock.after(delay, () => link([here.tab, tabs.browser], [there.tab, other], weigh, { schedule }))
  const job = (await tabs.until(here.queue.job('j'))) ?? expect.unreachable()
  expect(await tabs.until(save(job), 300_000)).toEqual({ indexes: numbers(8) })
})

/** Starts a worker that never finishes the item 20. */
const work = ({ queue, tab }: FilePage) =>
  tabs.until(queue.worker({ work: (n: number) => sleep(tab.clock, n === 20 ? 1e7 : 0).then(() => n) }, { slots: 2 }))

test.each(['a collection', 'an iterator'])('it throws if the queue has deleted results of %s', async (kind) => {
  const here = await tabs.page()
  await tabs.until(here.queue.configure({ keep: 5 }))
  await work(here)
  async function* endless(): AsyncGenerator<number> {
    yield* numbers(21)
    await sleep(here.tab.clock, 1e7)
  }
  const inputs = kind === 'an iterator' ? endless() : numbers(21)
  const job = await tabs.until(here.queue.map('work', inputs, { keepFor: 0, batches: false }))
  await tabs.pass(2000)
  expect(await tabs.until(save(job))).toEqual({ indexes: numbers(20) })
  await tabs.pass(60_000)
  const { indexes, error } = await tabs.until(save(job))
  expect(indexes).toHaveLength(5)
  expect(error).toMatchObject({ code: 'NoNode', message: expect.stringMatching(/^15 results .* were deleted/) })
})

test('it throws nothing while batches split, or after the items of a cancelled job were deleted', async () => {
  const here = await tabs.page()
  const slow = (_: Blob, { index = 0 }) => sleep(here.tab.clock, index % 37 === 36 ? 400 : 1).then(() => index)
  await tabs.until(here.queue.worker({ slow }, { slots: 3 }))
  const files = numbers(1500).map((n) => new Blob([String(n)]))
  const job = await tabs.until(here.queue.map('slow', files))
  await tabs.until(job.added)
  for (const _ of numbers(20)) {
    expect((await tabs.until(save(job))).error).toBeUndefined()
    await tabs.pass(70)
  }
  await tabs.until(job.cancel())
  await tabs.visitAfter(8)
  const { done, collected } = await tabs.until(job.progress())
  expect(Math.min(done, collected)).toBeGreaterThan(0)
  const { indexes, error } = await tabs.until(save(job))
  expect([indexes.length, error]).toEqual([done, undefined])
})

describe('after a map call has resumed a job over an iterator', () => {
  /** Leaves an incomplete job with 5 results. The new iterator yields `count` inputs, and then waits. */
  async function resume(count: number, { every = 0, days = 0 } = {}) {
    const here = await tabs.page()
    await work(here)
    function* broken(): Generator<number> {
      yield* numbers(5)
      throw new Error('the connection broke')
    }
    await tabs.errorOf(here.queue.map('work', broken(), { id: 'j' }).then((job) => job.result()))
    tabs.server.wall += days * DAY
    async function* again(): AsyncGenerator<number> {
      for (const n of numbers(count)) yield await sleep(here.tab.clock, every).then(() => n)
      await sleep(here.tab.clock, 1e7)
    }
    return { here, job: await tabs.until(here.queue.map('work', again(), { id: 'j' })) }
  }

  test('it waits while the iterator yields the stored inputs, but not for further ones', async () => {
    const { job } = await resume(5, { every: 20_000 })
    expect(await tabs.until(save(job), 120_000)).toEqual({ indexes: numbers(5) })
  })

  test.each([
    ['some of the stored inputs', 3, 0],
    ['nothing, for a job that has expired', 0, 8],
  ])('it throws if the iterator has yielded %s, and its remedy works', async (_, count, days) => {
    const { here, job } = await resume(count, { days })
    const error = { code: 'Timeout', message: expect.stringContaining('queue.job') }
    expect(await tabs.until(save(job), 120_000)).toMatchObject({ indexes: [], error })
    const stored = (await tabs.until(here.queue.job('j'))) ?? expect.unreachable()
    expect(await tabs.until(save(stored))).toEqual({ indexes: numbers(5) })
  })
})
