// What reading one job costs in a queue that has many other tasks.
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { Job } from '../../../../src/task-client/jobs/job-types.ts'
import { type FilePage, FileQueueTabs } from '../../tasks/file-queue-tabs.ts'

const OTHER_TASKS = Number(process.env['OTHER_TASKS'] ?? 600)

let tabs: FileQueueTabs
let here: FilePage
beforeEach(async () => {
  tabs = new FileQueueTabs()
  here = await tabs.page()
})
afterEach(async () => {
  vi.restoreAllMocks()
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at)

/** Returns the bytes of the data and of the names in a reply. */
function bytesOf(reply: unknown): number {
  if (typeof reply === 'string' || reply instanceof Uint8Array) return reply.length
  return typeof reply === 'object' ? Object.values(reply ?? {}).reduce((sum: number, one) => sum + bytesOf(one), 0) : 0
}

/** Reads the job's progress on a new page, which has nothing in memory. */
async function costOfProgress(id: string) {
  const { tab, queue } = await tabs.page()
  const job = (await tabs.until(queue.job(id))) as Job<unknown>
  const methods = ['getData', 'getChildren', 'exists', 'multiRead', 'watch'] as const
  const spies = methods.map((method) => vi.spyOn(tab.client, method))
  const { total } = await tabs.until(job.progress())
  const replies = spies.flatMap(({ mock }): unknown[] =>
    mock.settledResults.map(({ type, value }) => (type === 'fulfilled' ? value : null)),
  )
  return { total, requests: replies.length, bytes: bytesOf(replies) }
}

function* stopping(inputs: readonly unknown[]): Generator<unknown> {
  yield* inputs
  throw new Error('the page is lost')
}

test('the progress of a job takes the same requests and bytes with many other tasks as alone', async () => {
  const inputs = { small: numbers(10), large: numbers(3000), incomplete: stopping(numbers(1500)) }
  for (const [id, items] of Object.entries(inputs))
    await tabs.errorOf((await tabs.until(here.queue.map('read', items, { id }))).added)
  const costs = async () => {
    const all = []
    for (const id of Object.keys(inputs)) all.push(await costOfProgress(id))
    return all
  }
  const alone = await costs()
  expect(alone.map(({ total }) => total)).toEqual([10, 3000, 1500])
  expect(alone.every(({ bytes }) => bytes > 1000)).toBe(true)
  await tabs.until(here.queue.addAll(numbers(OTHER_TASKS).map((input) => ({ name: 'other', input }))))
  expect(await costs()).toEqual(alone)
})
