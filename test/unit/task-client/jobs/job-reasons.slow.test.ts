// What the report of a job says about an item that hangs or has failed, and how watching ends.
import { afterEach, beforeEach, expect, test } from 'vitest'
import type { Clock } from '../../../../src/client/clock.ts'
import { sleep } from '../../../../src/recipes/deadline.ts'
import type { Job } from '../../../../src/task-client/jobs/job-types.ts'
import type { TaskContext } from '../../../../src/task-model/task-types.ts'
import { lazyQueue, QueueCode } from '../../../../src/tasks/lazy-queue.ts'
import { Browser } from '../../files/stage.ts'
import { ExecutorTabs, numbers, webWorker } from '../../tasks/executor-tabs.ts'
import type { FilePage } from '../../tasks/file-queue-tabs.ts'

let tabs: ExecutorTabs
let here: FilePage
beforeEach(async () => {
  tabs = new ExecutorTabs()
  await tabs.dispatch()
  here = await tabs.page()
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

const documents = (count: number): File[] => numbers(count).map((n) => new File([`${n}`], `doc-${n}.txt`))
const reasonOf = async (job: Job<unknown>): Promise<string> => (await tabs.until(job.report())).reason

/** Returns handlers that never finish the item `stuck`, and take `ms` milliseconds for the others. */
const hangingAt =
  (stuck: number, ms = 0) =>
  () => ({
    parse: async (_: unknown, { index, signal }: TaskContext): Promise<void> => {
      if (index === stuck || ms > 0) await sleep(here.tab.clock, index === stuck ? 1e7 : ms, signal)
    },
  })

test.each([
  ['page', {}],
  ['page', { batches: false }],
  ['Web Worker', {}],
  ['Web Worker', { timeout: 1e6 }],
  ['guest', { timeout: 1e6 }],
] as const)('a report names the item that hangs in a %s, and its file, with %j', async (place, options) => {
  await tabs.work(place, hangingAt(57), { slots: 2 })
  const job = await tabs.until(here.queue.map('parse', documents(80), options))
  await tabs.pass(4000)
  expect(await reasonOf(job)).toMatch(/^item 57 \(doc-57\.txt\) has run for \d s: attempt 0 runs at \w+$/)
})

/** Starts a Web Worker that sends no message once the item `stuck` has begun, like a blocked one. */
async function blockingAt(stuck: number, msOf: (index: number) => number): Promise<void> {
  const { clock } = here.tab
  let isBlocked = false
  let worked = 0
  const own: Clock = { now: () => worked, after: (ms, then) => clock.after(ms, () => isBlocked || then()) }
  const parse = (_: unknown, { index = 0 }: TaskContext): unknown => {
    worked += msOf(index)
    isBlocked ||= index === stuck
    return isBlocked ? new Promise(() => undefined) : index
  }
  await tabs.until(here.queue.worker(() => webWorker(own, () => ({ parse })), { slots: 1 }))
}

test('a report names the item that blocks its Web Worker', async () => {
  await blockingAt(57, () => 6)
  const job = await tabs.until(here.queue.map('parse', documents(80)))
  await tabs.pass(4000)
  expect(await reasonOf(job)).toMatch(/^item 57 \(doc-57\.txt\) has run/)
})

test('a report blames no other item if a Web Worker is blocked after very short ones', async () => {
  await blockingAt(57, (index) => (index % 20 === 0 ? 6 : 0))
  const job = await tabs.until(here.queue.map('parse', numbers(80)))
  await tabs.pass(4000)
  expect(await reasonOf(job)).toMatch(/^one of the items \d+ to \d+ has run/)
})

test("a report names the right item although a guest's earlier results come late", async () => {
  const check = ({ input }: { readonly input: unknown }) =>
    input !== 56 || sleep(here.tab.clock, 12_000).then(() => true)
  await tabs.work('guest', hangingAt(57), { check })
  const job = await tabs.until(here.queue.map('parse', numbers(80), { timeout: 1e6 }))
  await tabs.pass(16_000)
  expect(await reasonOf(job)).toMatch(/^item 57 has run/)
})

test('a report names the item that keeps a paused job from resting', async () => {
  await tabs.work('page', hangingAt(57))
  const job = await tabs.until(here.queue.map('parse', documents(80)))
  await tabs.pass(4000)
  await tabs.until(job.pause())
  expect(await reasonOf(job)).toMatch(/^paused, and its running items are finishing: item 57 \(doc-57\.txt\) has run/)
})

test('the name of a slow item does not outlast its run', async () => {
  await tabs.work('page', hangingAt(57))
  const job = await tabs.until(here.queue.map('parse', numbers(80)))
  await tabs.pass(4000)
  await tabs.until(Promise.all(tabs.workers.map((worker) => worker.close({ timeout: 0 }))))
  await tabs.work('guest', hangingAt(58))
  await tabs.pass(4000)
  expect(await reasonOf(job)).toMatch(/^one of the items/)
})

test('a report names the file of an item that was split off its batch', async () => {
  await tabs.work('page', hangingAt(37, 400), { slots: 4 })
  const job = await tabs.until(here.queue.map('parse', documents(40)))
  await tabs.pass(20_000)
  expect(await reasonOf(job)).toMatch(/^item 37 \(doc-37\.txt\) has run for \d+ s/)
})

test('a report gives the range of a batch until its worker has named the item, and the device', async () => {
  await tabs.work('page', hangingAt(137), { slots: 2, browser: new Browser(tabs, 'b2') })
  const job = await tabs.until(here.queue.map('parse', numbers(200)))
  await tabs.pass(1000)
  const [, first, last] =
    /^one of the items (\d+) to (\d+) has run for \d s on device b2:/.exec(await reasonOf(job)) ?? []
  expect(Number(first) <= 137 && Number(last) >= 137).toBe(true)
  await tabs.pass(130_000)
  expect(await reasonOf(job)).toMatch(/^item 137 has run for 2 min on device b2:/)
})

test('a report names the item that has run longest, and a watcher sees the time pass', async () => {
  const parse = async (n: number, { attempt, signal }: TaskContext): Promise<void> => {
    if (n === 0 && attempt === 0) throw new Error('once')
    await sleep(here.tab.clock, 1e7, signal)
  }
  await tabs.work('page', () => ({ parse }), { slots: 2 })
  const job = await tabs.until(here.queue.map('parse', [0, 1], { retry: { max: 1, backoff: { delay: 2000 } } }))
  await tabs.pass(5000)
  const stop = new AbortController()
  const reasons: unknown[] = []
  const watching = (async () => {
    for await (const reason of here.queue.watchJobReason(job.id, stop)) reasons.push(reason)
  })()
  await tabs.pass(30_000)
  stop.abort()
  await tabs.until(watching)
  expect(reasons[0]).toMatch(/^item 1 has run for \d s/)
  expect(reasons.at(-1)).toMatch(/^item 1 has run for [23]\d s/)
})

test('the report of a failed job gives the error of its first failed item', async () => {
  const parse = (_: File, { index = 0 }: TaskContext): void => {
    if (index % 20 === 17) throw new SyntaxError(`unclosed quote ${index}`)
  }
  await tabs.work('page', () => ({ parse }))
  const job = await tabs.until(here.queue.map('parse', documents(40)))
  await tabs.pass(3000)
  expect(await reasonOf(job)).toBe(
    'ended, and 2 of its items have no result: item 17 (doc-17.txt) failed with SyntaxError: unclosed quote 17; failures() lists all failed items',
  )
})

test.each(['events', 'watchTasks', 'watchJobs'] as const)('aborting queue.%s ends its loop quietly', async (name) => {
  const loading = lazyQueue('q', {}, new QueueCode(() => new Promise(() => undefined)))
  for (const queue of [here.queue, loading]) {
    const stop = new AbortController()
    const loop = async (): Promise<void> => {
      for await (const _ of queue[name]({ signal: stop.signal }));
    }
    const running = loop()
    await tabs.pass(500)
    stop.abort()
    expect(await tabs.codeOf(Promise.all([running, loop()]))).toBe('resolved')
  }
})
