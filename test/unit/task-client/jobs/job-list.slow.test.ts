// What a job tells about itself, the list of a queue's jobs, and what reading them costs.
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { StoredJob } from '../../../../src/task-client/jobs/job.ts'
import { idsOfJob } from '../../../../src/task-client/jobs/job-ids.ts'
import type { Job, ListedJob, MapOptions } from '../../../../src/task-client/jobs/job-types.ts'
import { taskIds } from '../../../../src/task-model/job-nodes.ts'
import { QueuePaths } from '../../../../src/task-model/queue-paths.ts'
import type { AnyTasks } from '../../../../src/task-model/task-types.ts'
import { TaskQueue } from '../../../../src/tasks/task-queue.ts'
import { countRequests } from '../../tasks/counted-requests.ts'
import { type FilePage, FileQueueTabs, photo } from '../../tasks/file-queue-tabs.ts'

let tabs: FileQueueTabs
let here: FilePage
async function begin(seed?: number): Promise<void> {
  tabs = new FileQueueTabs(seed)
  tabs.isInLeadersProcess = true
  here = await tabs.page()
  await tabs.dispatch()
}
beforeEach(() => begin())
afterEach(async () => {
  vi.restoreAllMocks()
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

const paths = new QueuePaths('q')
const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at)
const sleep = (ms: number): Promise<void> => new Promise((resolve) => void here.tab.clock.after(ms, resolve))
const find = async (id: string, { queue } = here) => (await tabs.until(queue.job(id))) as Job<unknown>

async function add(inputs: Iterable<unknown>, options: MapOptions, { queue } = here): Promise<Job<unknown>> {
  const job = await tabs.until(queue.map('read', inputs, options))
  await tabs.errorOf(job.added)
  return job
}

function* stopping(inputs: readonly unknown[]): Generator<unknown> {
  yield* inputs
  throw new Error('the page is lost')
}

/** Follows the list until the test ends. `now` lets it settle first. */
function watch(queue: TaskQueue<AnyTasks>) {
  const lists: (readonly ListedJob[])[] = []
  const follow = async (): Promise<void> => {
    for await (const jobs of queue.watchJobs()) lists.push(jobs)
  }
  follow().catch((error: unknown) => expect(error).toMatchObject({ code: 'Closed' }))
  return { lists, now: () => tabs.pass(500).then(() => lists.at(-1) ?? []) }
}

test('any page gets the meta, the time and the shared value of a job that has long ended', async () => {
  await tabs.until(here.queue.worker({ read: (n) => n }))
  const meta = { title: 'Größe.pdf', pages: [1, 2] }
  const began = tabs.server.wall
  const adding = here.queue.map('read', [1, 2], { id: 'Größe.pdf', meta, shared: { file: photo('original') } })
  meta.pages.push(3)
  const job = await tabs.until(adding)
  expect(job.addedAt).toBeGreaterThanOrEqual(began)
  expect(job.addedAt).toBeLessThanOrEqual(tabs.server.wall)
  await tabs.until(job.result())
  tabs.server.wall += 6 * 86_400_000
  await tabs.pass(120_000, 1000)
  for (const one of [job, await find('Größe.pdf', await tabs.page())]) {
    expect([one.meta, one.addedAt]).toEqual([{ title: 'Größe.pdf', pages: [1, 2] }, job.addedAt])
    const { file } = await tabs.until(one.shared<{ file: File }>())
    expect([file.name, await file.text()]).toEqual(['me.jpg', 'original'])
  }
  await tabs.until(job.delete())
  const next = await add([1], { id: 'Größe.pdf' })
  expect([next.meta, await tabs.until(next.shared())]).toEqual([undefined, undefined])
  expect(await tabs.codeOf(job.shared())).toBe('NoNode')
})

test('meta must be small, and cannot have files', async () => {
  const refusal = (meta: unknown) => tabs.errorOf(here.queue.map('read', [1], { id: 'j', meta }))
  for (const meta of [{ file: photo() }, () => 1, { 'tabkeeper:value': '[1]' }])
    expect(await refusal(meta)).toMatchObject({ code: 'BadArguments', path: 'meta' })
  expect(await refusal('ö'.repeat(2048))).toMatchObject({ code: 'TooLarge', path: 'meta' })
  expect(await find('j')).toBeNull()
  expect((await add([1], { meta: null })).meta).toBeNull()
})

test('a resumed job keeps its meta and its time, and a job that replaces it has its own', async () => {
  await tabs.until(here.queue.worker({ read: (n) => n }))
  const first = await add(stopping([1]), { id: 'j', meta: 'first', keepFor: 0 })
  const list = watch(here.queue)
  await tabs.pass(30_000, 500)
  const resumed = await add(stopping([1, 2]), { id: 'j', meta: 'ignored' })
  expect([resumed.meta, resumed.addedAt]).toEqual(['first', first.addedAt])
  await tabs.pass(30_000, 500)
  const other = await add([7].values(), { id: 'j', meta: 'other' })
  expect(other.meta).toBe('other')
  expect(other.addedAt).toBeGreaterThanOrEqual(first.addedAt + 60_000)
  expect(await list.now()).toMatchObject([{ job: { meta: 'other', addedAt: other.addedAt }, progress: { done: 1 } }])
})

test.each(['j', 'j:0123abcd:7'])('the job %s is listed although its page is lost before its first item', async (id) => {
  await tabs.until(here.queue.add('read', 'a plain task'))
  const list = watch(here.queue)
  expect(await list.now()).toEqual([])
  const leaving = await tabs.page()
  const silent = { [Symbol.asyncIterator]: () => ({ next: () => new Promise<never>(() => {}) }) }
  await tabs.until(leaving.queue.map('read', silent, { id, meta: 'scan' }))
  expect(await list.now()).toMatchObject([{ progress: { inputs: 'adding' } }])
  leaving.tab.expire()
  for (const one of [list, watch((await tabs.page()).queue)])
    expect(await one.now()).toMatchObject([{ job: { id, meta: 'scan' }, progress: { inputs: 'incomplete', total: 0 } }])
})

test('the list follows the copies of files, and shared() waits for an absent one', async () => {
  const { here: other, adding, meet } = await tabs.apart()
  await add([1], { id: 'j', shared: photo('model'), waitForCopy: false }, adding)
  const list = watch(adding.queue)
  expect(await list.now()).toMatchObject([{ progress: { onlyHere: 1 } }])
  const job = await find('j', other)
  expect(await tabs.codeOf(job.shared({ timeout: 200 }))).toBe('Timeout')
  meet()
  expect(await (await tabs.until(job.shared<File>())).text()).toBe('model')
  await tabs.pass(5000)
  expect(await list.now()).toMatchObject([{ progress: { onlyHere: 0 } }])
})

test('an unchanged list reads nothing, and a change reads only its task', async () => {
  const jobs = []
  for (const n of numbers(20)) jobs.push(await add(numbers(20), { id: `job-${10 + n}` }))
  const reader = await tabs.openQueue()
  const list = watch(new TaskQueue(reader.tab, 'q'))
  const before = await list.now()
  const requests = countRequests(reader.tab.client)
  await tabs.pass(60_000, 500)
  expect([requests(), list.lists.length]).toEqual([[], 1])
  const item = `${(jobs[3] as StoredJob<unknown>).key.prefix}0`
  await tabs.until(here.queue.handle('read', item).cancel())
  const after = await list.now()
  expect(requests()).toEqual([`getData ${paths.ctl}`, `getData ${paths.record(item)}`])
  expect(after.filter((one, at) => one !== before[at])).toMatchObject([{ progress: { cancelled: 1 } }])
  expect(after[3]?.job).toBe(before[3]?.job)
})

test.each([10, 20])('reading many jobs of %i items does not list the queue', async (items) => {
  for (const n of numbers(30)) await add(numbers(items), { id: `job-${n}` })
  const reader = await tabs.page()
  const [first, ...others] = await tabs.until(reader.queue.jobs())
  const requests = countRequests(reader.tab.client)
  const ofQueue = () => requests().filter((request) => request.endsWith(paths.tasks))
  await tabs.until((first as Job<unknown>).progress())
  expect(ofQueue()).toEqual([])
  for (const job of others) expect(await tabs.until(job.progress())).toMatchObject({ open: items })
  expect(ofQueue()).toEqual([])
})

test.each(numbers(4))('the list equals what another page reads job by job, seed %i', async (seed) => {
  await tabs.close()
  await begin(seed)
  const pick = <T>(all: readonly T[]): T => all[Math.floor(tabs.draw() * all.length)] as T
  const other = await tabs.page()
  tabs.plain = seed % 2 === 1
  const reader = await tabs.openLasting()
  const list = watch(new TaskQueue(reader, 'q'))
  const read = () => sleep(200).then(() => (tabs.draw() < 0.1 ? Promise.reject(new Error('no text')) : 'text'))
  await tabs.until(here.queue.worker({ read }, { slots: 8 }))
  const ids = ['a', 'b', 'c', 'd']
  for (const _ of numbers(3)) {
    tabs.lag = () => tabs.draw() * 40
    for (const _ of numbers(8)) {
      const id = pick(ids)
      const job = await find(id)
      const inputs = numbers(pick([0, 3, 16, 17, 60]))
      if (job === null) await add(pick([inputs, inputs, stopping(inputs)]), { id }, pick([here, other]))
      else await tabs.until<unknown>(job[pick(['retry', 'cancel', 'delete'] as const)]())
      if (tabs.draw() < 0.2) pick([reader.cut, reader.expire])()
    }
    await tabs.until(here.queue.drained())
    // A reader that has missed the end of its session notices it after the session timeout.
    await tabs.pass(15_000)
    const expected: Record<string, unknown> = {}
    for (const id of ids) expected[id] = await tabs.until(other.queue.job(id).then((job) => job?.progress()))
    const listed = await list.now()
    expect(Object.fromEntries(listed.map(({ job, progress }) => [job.id, progress]))).toEqual(expected)
    for (const { job } of listed) {
      const { prefix } = (job as StoredJob<unknown>).key
      const plain = (await tabs.until(taskIds(reader.client, paths, ''))).filter((id) => id.startsWith(prefix))
      expect(await tabs.until(idsOfJob(reader, paths, prefix))).toEqual(expect.arrayContaining(plain))
      expect(await tabs.until(job.progress())).toEqual(expected[job.id])
    }
  }
  expect(list.lists.flat().filter(({ progress }) => progress.open < 0 || progress.collected !== 0)).toEqual([])
})
