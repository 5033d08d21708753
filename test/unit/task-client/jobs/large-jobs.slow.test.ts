import { afterEach, beforeEach, expect, test } from 'vitest'
import { serverLogs } from '../../../../src/base/server-logs.ts'
import type { TaskContext } from '../../../../src/task-model/task-types.ts'
import { captureWarnings } from '../../../fixtures/warnings.ts'
import { type FilePage, FileQueueTabs } from '../../tasks/file-queue-tabs.ts'

let tabs: FileQueueTabs
let here: FilePage
beforeEach(async () => {
  tabs = new FileQueueTabs()
  here = await tabs.page()
  await tabs.dispatch()
})
afterEach(async () => {
  serverLogs.clear()
  await tabs.close()
})

const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at)
const sleep = (ms: number): Promise<void> => new Promise((resolve) => void here.tab.clock.after(ms, resolve))
const folder = (): File[] => numbers(20).map((n) => new File([new Uint8Array(400_000 + n)], `${n}.jpg`))

test('a folder that is larger than the disk waits for room, which every page can see', async () => {
  tabs.browser.store.free = 2e6
  await tabs.until(
    here.queue.worker({ size: ({ size }: File) => sleep(size === 400_000 ? 20_000 : 100).then(() => size) }),
  )
  const job = await tabs.until(here.queue.map('size', folder(), { id: 'j' }))
  await tabs.pass(15_000, 100)
  const other = await tabs.until((await tabs.page()).queue.job('j'))
  expect(await tabs.until(other?.report() ?? Promise.reject())).toMatchObject({
    reason: expect.stringContaining('waits for room'),
  })
  expect(await tabs.until(job.result())).toEqual(folder().map(({ size }) => size))
  expect((await tabs.until(job.report())).reason).toBe('done')
})

test('later inputs are stored after the first result, but do not wait long for it', async () => {
  await tabs.until(here.queue.worker({ size: () => sleep(5000) }))
  const job = await tabs.until(here.queue.map('size', folder()))
  await tabs.pass(1000, 50)
  expect(tabs.held).toBe(6)
  await tabs.until(job.added)
  expect(await tabs.until(job.progress())).toMatchObject({ total: 20, done: 0 })
})

test.each(['there is no worker', 'the results fill the disk'])('adding rejects if %s', async (why) => {
  tabs.browser.store.free = 2e6
  if (why.includes('results')) await tabs.until(here.queue.worker({ copy: (file: File) => file.slice() }))
  const job = await tabs.until(here.queue.map('copy', folder()))
  expect(await tabs.errorOf(job.added)).toMatchObject({ code: 'QuotaExceeded' })
})

test('a job can be deleted when the disk takes nothing but deletions', async () => {
  const job = await tabs.until(here.queue.map('double', numbers(50), { id: 'j' }))
  await tabs.until(job.added)
  tabs.server.server.limitWrites(
    (_, growth) => growth() === 'deleting',
    () => true,
  )
  await tabs.until(job.delete())
  expect(await tabs.until(Promise.all([here.queue.job('j'), here.queue.jobs()]))).toEqual([null, []])
})

const ITEMS = 660
/** Text, bytes and a value that JSON lacks, which are 20 MB together. */
const resultOf = (n: number): unknown =>
  n % 50 === 0 ? new Uint8Array(9000).fill(n) : n % 7 === 0 ? new Map([[n, 'é'.repeat(15_000)]]) : `${n}`.padEnd(30_000)

test('a loop that stalls gets the spilled results of a job that keeps none', async () => {
  await tabs.until(here.queue.configure({ keep: 0 }))
  await tabs.until(here.queue.worker({ read: (n: number) => sleep(400).then(() => resultOf(n)) }, { slots: 32 }))
  const job = await tabs.until(here.queue.map('read', numbers(ITEMS), { keepFor: 0 }))
  const values: unknown[] = []
  const read = async (): Promise<void> => {
    for await (const { index, value } of job) {
      if (values.length === 0) await here.queue.drained().then(() => sleep(35_000))
      values[index] = value
    }
  }
  await tabs.until(read(), 120_000)
  expect([values.length, tabs.held > 8]).toEqual([ITEMS, true])
  expect(values).toEqual(numbers(ITEMS).map(resultOf))
})

test.each([
  ['by default', {}, true],
  ['with a server log', {}, false],
  ['with a server log and the option', { spillResults: true }, true],
  ['with alsoCommit', {}, false],
  ['without batches', { batches: false }, false],
])(
  'the later results of a large job spill or stay %s, and another page reads them',
  { tags: 'full' },
  async (title, options, spills) => {
    const warn = captureWarnings()
    if (title.includes('server')) serverLogs.add({ hasRoom: async () => true })
    const read = async (n: number, context: TaskContext): Promise<unknown> => {
      if (title.includes('alsoCommit')) context.alsoCommit([{ op: 'create', path: `/row-${n}` }])
      await sleep(400)
      return resultOf(n)
    }
    await tabs.until(here.queue.worker({ read }, { slots: 32 }))
    const job = await tabs.until(here.queue.map('read', numbers(ITEMS), { ...options, id: 'j' }))
    expect(await tabs.until(job.result())).toEqual(numbers(ITEMS).map(resultOf))
    expect(tabs.server.server.status().dataBytes < 17e6).toBe(spills)
    expect(String(warn.mock.calls).includes('spillResults')).toBe(title === 'with a server log')
    const found = await tabs.until((await tabs.page()).queue.job('j'))
    expect(await tabs.until(found?.result() ?? Promise.reject())).toEqual(numbers(ITEMS).map(resultOf))
  },
)
