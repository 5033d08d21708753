// A loop gets every result of a job that keeps none.

import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { removeUnused } from '../../../../src/files/maintenance.ts'
import type { JobResult } from '../../../../src/task-client/jobs/job-types.ts'
import { type FilePage, FileQueueTabs, photo } from '../../tasks/file-queue-tabs.ts'

let tabs: FileQueueTabs
let here: FilePage
beforeEach(async () => {
  tabs = new FileQueueTabs()
  tabs.isInLeadersProcess = true
  here = await tabs.page()
  await tabs.until(here.queue.configure({ keep: 0 }))
})
afterEach(async () => {
  vi.restoreAllMocks()
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

const sleep = (ms: number): Promise<void> => new Promise((resolve) => void here.tab.clock.after(ms, resolve))
const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at)

async function pass(ms: number): Promise<void> {
  await tabs.pass(ms, 250)
  const { store } = tabs.browser
  await tabs.until(removeUnused(here.tab.client, store, [...store.files.keys()]))
}

async function indexesOf(results: AsyncIterable<JobResult<unknown>>): Promise<number[]> {
  const indexes: number[] = []
  for await (const { index } of results) indexes.push(index)
  return indexes
}

test('a loop that stalls gets all files, and they are deleted later', async () => {
  await tabs.dispatch()
  await tabs.until(here.queue.worker({ make: () => photo() }))
  const job = await tabs.until(here.queue.map('make', numbers(20), { keepFor: 0, batches: false }))
  const results = job.results()
  await tabs.until(results.next())
  await pass(150_000)
  expect(await tabs.until(indexesOf(results))).toHaveLength(19)
  tabs.server.wall += 600_000
  await pass(25_000)
  expect(tabs.held).toBe(0)
})

test('an ordered loop gets the files that have waited behind a slow item', async () => {
  await tabs.dispatch()
  await tabs.until(here.queue.worker({ make: (n) => sleep(n === 0 ? 40_000 : 0).then(() => photo()) }, { slots: 2 }))
  const events: string[] = []
  const listen = async (): Promise<void> => {
    for await (const event of here.queue.events())
      if (event.kind === 'done' && event.name === 'make') events.push(event.id)
  }
  listen().catch(String)
  const job = await tabs.until(here.queue.map('make', numbers(5), { keepFor: 0 }))
  const reading = indexesOf(job.results({ ordered: true }))
  await pass(35_000)
  expect(await tabs.until(reading)).toEqual(numbers(5))
  await tabs.pass(100)
  expect(events).toHaveLength(5)
})

test('a loop ends without an error if only results that it has got were deleted', async () => {
  await tabs.dispatch()
  await tabs.until(here.queue.worker({ wait: (ms: number) => sleep(ms) }))
  const job = await tabs.until(here.queue.map('wait', [0, 0, 30_000], { keepFor: 0 }))
  const reading = indexesOf(job)
  await pass(25_000)
  const late = tabs.errorOf(indexesOf(job))
  expect([String(await late), await tabs.until(reading)]).toEqual([expect.stringContaining('2 results'), numbers(3)])
})

test('a loop ends without an error if the job is deleted right after its last result', async () => {
  await tabs.dispatch()
  await tabs.until((await tabs.page()).queue.worker({ wait: (ms: number) => sleep(ms) }))
  const reading = indexesOf(await tabs.until(here.queue.map('wait', [20_000], { id: 'j', keepFor: 0 })))
  await tabs.pass(1000)
  const getChildren = here.tab.client.getChildren.bind(here.tab.client)
  vi.spyOn(here.tab.client, 'getChildren').mockImplementation((...given) =>
    sleep(15_000).then(() => getChildren(...given)),
  )
  expect([await tabs.until(reading), await tabs.until(here.queue.job('j'))]).toEqual([[0], null])
})

test('a loop that was aborted during a read holds nothing', async () => {
  await tabs.dispatch()
  await tabs.until((await tabs.page()).queue.worker({ make: () => sleep(1000).then(() => photo()) }))
  const job = await tabs.until(here.queue.map('make', [0], { keepFor: 0 }))
  const stop = new AbortController()
  const ending = indexesOf(job.results({ signal: stop.signal })).catch(String)
  await tabs.pass(500)
  const getData = here.tab.client.getData.bind(here.tab.client)
  vi.spyOn(here.tab.client, 'getData').mockImplementation((path, options) => {
    if (path.endsWith(':0')) stop.abort()
    return getData(path, options)
  })
  expect(await tabs.until(ending)).toContain('abort')
  await pass(25_000)
  expect(tabs.held).toBe(0)
})

test('a loop writes nothing for results that are kept anyway, or that it reads in time', async () => {
  await tabs.dispatch()
  await tabs.until((await tabs.page()).queue.worker({ make: () => photo() }))
  const setData = vi.spyOn(here.tab.client, 'setData')
  const kept = (await tabs.until(here.queue.map('make', numbers(12)))).results()
  await tabs.until(kept.next())
  await tabs.until(indexesOf(await tabs.until(here.queue.map('make', numbers(12), { keepFor: 0 }))))
  await pass(10_000)
  await tabs.until(kept.return())
  expect(setData.mock.calls.filter(([path]) => path.startsWith('/tk/q/'))).toEqual([])
})
