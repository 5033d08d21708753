// `Infinity` stands for "no limit". JSON has no such number, so these tests let another page
// read what is stored instead.
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { sleep } from '../../../src/recipes/deadline.ts'
import { decideAccess } from '../../../src/server/access.ts'
import { createLink, listLinks } from '../../../src/task-model/guest-links.ts'
import { QueuePaths } from '../../../src/task-model/queue-paths.ts'
import { decodeRecord } from '../../../src/task-model/records/task-record.ts'
import type { TaskContext } from '../../../src/task-model/task-types.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'
import { FileQueueTabs, type OpenedPage } from './file-queue-tabs.ts'

const NONE = Number.POSITIVE_INFINITY
const same = (input: unknown): unknown => input

let tabs: FileQueueTabs
let page: OpenedPage
let warn: ReturnType<typeof captureWarnings>
beforeEach(async () => {
  warn = captureWarnings()
  tabs = new FileQueueTabs()
  page = await tabs.page()
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
  expect(warn).not.toHaveBeenCalled()
})

describe('with a worker in another page', () => {
  let other: OpenedPage
  beforeEach(async () => {
    await tabs.dispatch()
    other = await tabs.page()
  })

  test('a task without limits is retried, takes its time, and outlives more than three workers', async () => {
    const retry = { max: NONE, backoff: { delay: 10, max: NONE } }
    const task = await tabs.until(page.queue.add('slow', 1, { retry, maxCrashes: NONE, timeout: NONE, expires: NONE }))
    for (let crashes = 0; crashes < 4; crashes++) {
      const lost = await tabs.page()
      const started = new Promise<void>((resolve) => {
        void lost.queue.worker({ slow: () => new Promise(() => resolve()) })
      })
      await tabs.until(started)
      await tabs.until(lost.tab.client.close())
    }
    let runs = 0
    const slow = async (): Promise<string> => {
      if (++runs === 1) throw new Error('again')
      await sleep(other.tab.clock, 5000)
      return 'done'
    }
    await tabs.until(other.queue.worker({ slow }))
    expect(await tabs.until(task.result())).toBe('done')
    expect(await tabs.until(task.report())).toMatchObject({ crashes: 4, fails: 1 })
  })

  test('a job and a throttled task stay when the queue keeps nothing', async () => {
    await tabs.until(page.queue.configure({ keep: 0 }))
    await tabs.until(other.queue.worker({ same }))
    const inputs = Array.from({ length: 40 }, (_, i) => i)
    const job = await tabs.until(page.queue.map('same', inputs, { keepFor: NONE, maxCrashes: NONE, timeout: NONE }))
    const dedup = { key: 'once', throttle: NONE }
    const first = await tabs.until(page.queue.add('same', 1, { dedup }))
    await tabs.pass(30_000)
    expect(await tabs.until(job.result())).toEqual(inputs)
    expect((await tabs.until(page.queue.add('same', 2, { dedup }))).id).toBe(first.id)
  })

  test('a configuration is valid there, and survives a change of its own', async () => {
    const rate = { limit: NONE, per: 1000 }
    await tabs.until(page.queue.configure({ concurrency: 1, maxPending: 1, keepFor: 1, rate: { limit: 1, per: 1 } }))
    const groups = { gold: { concurrency: NONE, rate } }
    const limits = { concurrency: NONE, maxPending: NONE, keepFor: NONE, keep: NONE, keepFailed: NONE, rate, groups }
    // A named group keeps its `Infinity`, which lifts a limit of `eachGroup`.
    const expected = { keep: NONE, keepFailed: NONE, groups }
    expect(await tabs.until(page.queue.configure(limits))).toEqual(expected)
    expect((await tabs.until(other.queue.config())).keep).toBe(NONE)
    await tabs.until(other.queue.pause())
    await tabs.until(other.queue.resume())
    expect(await tabs.until(page.queue.config())).toEqual(expected)
  })
})

test('limits of this page accept it too', async () => {
  await tabs.dispatch()
  const { queue } = await tabs.page({ valueBytesMax: NONE })
  const load = (input: string, context: TaskContext) => context.setup(() => input.length, undefined, { timeout: NONE })
  await tabs.until(queue.worker({ load }))
  const task = await tabs.until(queue.add('load', 'x'.repeat(300_000), { timeout: 1000 }))
  expect(await tabs.until(task.result())).toBe(300_000)
  expect(await tabs.until(queue.deadLetters(NONE))).toEqual([])
  await tabs.until(queue.pause({ for: NONE }))
  expect(await tabs.until(queue.config())).toEqual({ paused: true })
})

test('a deadline is stored as if it were not given', async () => {
  await tabs.until(page.queue.add('same', 1, { id: 't', timeout: NONE, expires: 5000 }))
  const { data } = await tabs.until(page.tab.client.getData(new QueuePaths('q').record('t')))
  expect(decodeRecord(data)).toMatchObject({ timeout: 0, expires: 5000 })
})

test("a guest's link neither expires nor times out", async () => {
  await tabs.until(createLink(page.tab, { queue: 'q', tasks: ['same'], expires: NONE, timeout: NONE }, 'e'))
  expect(await tabs.until(listLinks(page.tab, 'e'))).toMatchObject([{ expiresAt: null, timeout: NONE }])
})

test("an owner's quota at a signaling server survives JSON", async () => {
  const access = await decideAccess(() => ({ owner: 'ann', quota: NONE }), null, expect.unreachable)
  expect(access).toEqual({ owner: 'ann', quota: Number.MAX_SAFE_INTEGER })
})

test.each([
  ['delay', { delay: NONE }],
  ['priority', { priority: NONE }],
  ['timeout', { timeout: -NONE }],
  ['maxCrashes', { maxCrashes: Number.NaN }],
])('%s is refused where it is no limit', async (path, options) => {
  const error = await tabs.errorOf(page.queue.add('same', 1, options))
  expect(error).toMatchObject({ code: 'BadArguments', path })
})
