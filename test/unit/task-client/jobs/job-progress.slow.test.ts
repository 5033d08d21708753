import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { Job } from '../../../../src/task-client/jobs/job-types.ts'
import { NonRetryable } from '../../../../src/task-model/task-error.ts'
import { type FilePage, FileQueueTabs } from '../../tasks/file-queue-tabs.ts'

let tabs: FileQueueTabs
let here: FilePage
beforeEach(async () => {
  tabs = new FileQueueTabs()
  tabs.isInLeadersProcess = true
  here = await tabs.page()
  await tabs.dispatch()
})
afterEach(async () => {
  vi.restoreAllMocks()
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

const sleep = (ms: number): Promise<void> => new Promise((resolve) => void here.tab.clock.after(ms, resolve))
const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at)
const elsewhere = async ({ id }: Job<unknown>): Promise<Job<unknown>> =>
  (await tabs.until((await tabs.page()).queue.job(id))) ?? expect.unreachable()

test.each(['stored', 'adding'])('a batch that splits during a read counts once; inputs: %s', async (inputs) => {
  const check = (n: number) => sleep(10).then(() => (n % 25 === 24 ? Promise.reject(new NonRetryable('bad row')) : n))
  async function* rows(): AsyncGenerator<number> {
    yield* numbers(300)
    if (inputs === 'adding') await sleep(1e6)
  }
  const job = await tabs.until(here.queue.map('check', rows()))
  await tabs.pass(500)
  const { queue, tab } = await tabs.page()
  const seen = (await tabs.until(queue.job(job.id))) ?? expect.unreachable()
  // Each step of a read takes long enough for batches to split.
  const getChildren = tab.client.getChildren.bind(tab.client)
  vi.spyOn(tab.client, 'getChildren').mockImplementation((...given) => sleep(100).then(() => getChildren(...given)))
  await tabs.until(here.queue.worker({ check }, { slots: 2 }))
  for (let ended = 0; ended < 300;) {
    const progress = await tabs.until(seen.progress())
    ended = progress.done + progress.failed
    expect(progress).toMatchObject({ total: 300, collected: 0, inputs })
  }
})

test('every page knows the total of a collection that is being added', async () => {
  const job = await tabs.until(here.queue.map('none', numbers(500), { readAhead: 4 }))
  const expected = { total: 500, open: 500, inputs: 'adding' }
  expect(await tabs.until(job.progress())).toMatchObject(expected)
  const other = await elsewhere(job)
  expect(await tabs.until(other.report())).toMatchObject(expected)
  const events = other.events()
  expect((await tabs.until(events.next())).value).toMatchObject(expected)
  await tabs.until(events.return())
})

test('a job is open while its iterator may yield more', async () => {
  async function* inputs(): AsyncGenerator<number> {
    await sleep(5000)
    yield* numbers(3)
    await sleep(5000)
  }
  await tabs.until(here.queue.worker({ same: (n: number) => n }))
  const job = await tabs.until(here.queue.map('same', inputs()))
  expect(await tabs.until(job.progress())).toMatchObject({ total: 0, open: 1 })
  await tabs.pass(7000)
  expect(await tabs.until(job.progress())).toMatchObject({ total: 3, done: 3, open: 1 })
  await tabs.until(job.added)
  expect(await tabs.until(job.progress())).toMatchObject({ total: 3, done: 3, open: 0 })
})

test.each(['cancelled', 'incomplete'])('open reaches 0 in a job that is %s', async (how) => {
  const stop = new AbortController()
  const job = await tabs.until(here.queue.map('same', numbers(500), { readAhead: 4, signal: stop.signal }))
  await tabs.pass(1000)
  if (how === 'cancelled') await tabs.until(job.cancel())
  else stop.abort()
  await tabs.until(here.queue.worker({ same: (n: number) => n }))
  await tabs.pass(1000)
  for (const one of [job, await elsewhere(job)])
    expect(await tabs.until(one.progress())).toMatchObject({ total: 4, open: 0, inputs: 'incomplete' })
})
