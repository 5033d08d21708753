// A job is stored among the tasks, but users never see it as one.
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { checkJobs } from '../../../../src/task-client/jobs/dependents.ts'
import type { Job, MapOptions } from '../../../../src/task-client/jobs/job-types.ts'
import { readHead, type StoredHead, writeHead } from '../../../../src/task-model/job-nodes.ts'
import { readTask } from '../../../../src/task-model/known-tasks.ts'
import type { QueueContext } from '../../../../src/task-model/queue-context.ts'
import { bucketOf, QueuePaths } from '../../../../src/task-model/queue-paths.ts'
import type { TaskRecord } from '../../../../src/task-model/records/task-record.ts'
import { type FilePage, FileQueueTabs } from '../../tasks/file-queue-tabs.ts'

let tabs: FileQueueTabs
let here: FilePage
beforeEach(async () => {
  tabs = new FileQueueTabs()
  here = await tabs.page()
  await tabs.dispatch()
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

async function add(inputs: readonly unknown[], options: MapOptions, name = 'read'): Promise<Job<unknown>> {
  const job = await tabs.until(here.queue.map(name, inputs, options))
  await tabs.until(job.added)
  return job
}

async function stats() {
  await tabs.pass(3000)
  return tabs.until(here.queue.stats())
}

async function namesOf(reports: AsyncIterable<{ readonly name: string }>): Promise<string[]> {
  const names: string[] = []
  for await (const { name } of reports) names.push(name)
  return names
}

test('counts and lists of tasks have the items of a job, but not the job', async () => {
  const job = await add([1, 2], { id: 'a' })
  expect(await stats()).toMatchObject({ waiting: 2, done: 0 })
  await tabs.until(here.queue.worker({ read: () => null }))
  await tabs.until(job.result())
  expect(await stats()).toMatchObject({ waiting: 0, done: 2 })
  for (const query of [{}, { state: 'done' }, { order: 'added', limit: 2 }, { order: 'id', limit: 2 }] as const) {
    expect(await tabs.until(namesOf(here.queue.tasks(query)))).toEqual(['read', 'read'])
    const lists = here.queue.watchTasks(query)
    expect((await tabs.until(lists.next())).value).toMatchObject([{ name: 'read' }, { name: 'read' }])
    await tabs.until(lists.return())
  }
  await tabs.until(job.delete())
  expect(await stats()).toMatchObject({ done: 0 })
})

test('events name the items of jobs, but no job, however old it is and however it is deleted', async () => {
  const old = [await add([1], { id: 'old' }), await add([1], { id: 'expiring', keepFor: 0 })]
  const stop = new AbortController()
  const seen: string[] = []
  const following = (async () => {
    for await (const event of here.queue.events({ signal: stop.signal }))
      if ('id' in event) seen.push(`${event.kind} ${event.id.replace(/:.*:/, ':')}`)
  })()
  await tabs.pass(100)
  const jobs = [old[0], await add([1], { id: 'new' }), await add([], { id: 'empty' })] as Job<unknown>[]
  await tabs.until(here.queue.worker({ read: () => null }))
  await tabs.until(here.queue.drained())
  for (const job of jobs) await tabs.until(job.delete())
  await tabs.until(here.queue.configure({ keep: 0 }))
  await tabs.pass(30_000, 250)
  // A plain task may take the id of a deleted job.
  await tabs.until(here.queue.add('read', 1, { id: 'old', delay: 100 }))
  await tabs.pass(60_000, 250)
  stop.abort()
  await tabs.until(following)
  expect(await tabs.until(here.queue.jobs())).toEqual([])
  const ofItems = ['old', 'expiring', 'new'].flatMap((job) => [`done ${job}:0`, `collected ${job}:0`])
  expect(seen.sort()).toEqual([...ofItems, 'waiting new:0', 'waiting old', 'done old', 'collected old'].sort())
})

/** Adds a job without items, and one whose head is stored as in 0.9, so that no bucket reveals it. */
async function addUnlistedJobs(options: MapOptions): Promise<Job<unknown>[]> {
  const jobs = [await add([], { ...options, id: 'empty' }), await add([], { ...options, id: 'of-0.9' })]
  const { client } = here.tab
  const stored = (await tabs.until(readHead(client, new QueuePaths('q'), 'of-0.9'))) as StoredHead
  const { hasBuckets: _, ...head } = stored.head
  await tabs.until(client.multi([writeHead(stored, head)]))
  return [jobs[0], await tabs.until(here.queue.job('of-0.9'))] as Job<unknown>[]
}

const DELETIONS = {
  'job.delete': (jobs: readonly Job<unknown>[]) => tabs.until(Promise.all(jobs.map((job) => job.delete()))),
  'queue.delete': () => tabs.until(here.queue.delete()),
  retention: () => tabs.until(here.queue.configure({ keep: 0 })).then(() => tabs.pass(60_000, 250)),
}

test.each(Object.entries(DELETIONS))('events name no empty or old job that %s deletes', async (_, remove) => {
  const jobs = await addUnlistedJobs({ keepFor: 0 })
  const task = await tabs.until(here.queue.add('read', 1, { id: 'plain' }))
  await tabs.until(task.cancel())
  const stop = new AbortController()
  const seen: unknown[] = []
  const following = (async () => {
    for await (const event of here.queue.events({ signal: stop.signal })) seen.push(event)
  })()
  await tabs.pass(100)
  await tabs.until(task.delete())
  await remove(jobs)
  await tabs.pass(100)
  stop.abort()
  expect(await tabs.until(here.queue.jobs())).toEqual([])
  await tabs.until(following)
  expect(seen).toEqual([{ kind: 'collected', id: 'plain' }])
})

test('a slow consumer gets no event for an empty job that was added and deleted meanwhile', async () => {
  const events = here.queue.events()
  const first = events.next()
  await tabs.pass(100)
  await tabs.until(here.queue.add('read', 1, { id: 'first' }))
  await tabs.until(first)
  await tabs.until((await add([], { id: 'empty' })).delete())
  await tabs.until(here.queue.add('read', 1, { id: 'second' }))
  expect((await tabs.until(events.next())).value).toMatchObject({ kind: 'waiting', id: 'second' })
  await tabs.until(events.return())
})

test('jobs and watchJobs list the same jobs, also empty ones and those with ids like items', async () => {
  await tabs.until(here.queue.add('read', 1, { id: 'plain' }))
  await add([], { id: 'empty' })
  await add([1, 2], { id: 'full' })
  await add([], { id: 'full:0123abcd:0' })
  const lists = here.queue.watchJobs()
  const { value: watched } = await tabs.until(lists.next())
  await tabs.until(lists.return())
  const ids = ['empty', 'full', 'full:0123abcd:0']
  expect(watched?.map(({ job }) => job.id)).toEqual(ids)
  expect((await tabs.until(here.queue.jobs())).map(({ id }) => id)).toEqual(ids)
})

test.each(['x:tk_0123abcd:5', 'x:tk_0123456789ab:5'])('the task %s runs from where 0.9 has stored it', async (id) => {
  const { client } = here.tab
  const paths = new QueuePaths('q')
  await tabs.until(here.queue.add('read', 1, { id: 'plain' }))
  const { data } = await tabs.until(client.getData(paths.record('plain')))
  const bucket = `${paths.tasks}/${bucketOf(id)}`
  await tabs.until(client.create(bucket, null, { ifMissing: true }))
  await tabs.until(client.create(`${bucket}/${id}`, data))
  await tabs.until(here.queue.worker({ read: () => 'read' }))
  expect(await tabs.until(here.queue.handle('read', id).result())).toBe('read')
})

test('the handle of a task refuses the id of a job', async () => {
  const job = await add([1], { id: 'a', shared: 'shared' })
  const task = here.queue.handle('read', 'a')
  for (const call of ['result', 'state', 'report', 'preview', 'runNow', 'cancel', 'retry'] as const)
    expect([call, await tabs.codeOf(task[call]())]).toEqual([call, 'BadArguments'])
  expect(await tabs.codeOf(task.events().next())).toBe('BadArguments')
  const reports = here.queue.watchReport('a', { signal: new AbortController().signal })
  expect((await tabs.until(reports.next())).value).toMatchObject({ report: null, error: { code: 'BadArguments' } })
  await tabs.until(reports.return())
  expect(await tabs.until(job.shared())).toBe('shared')
})

test.each(['ends', 'is cancelled', 'is deleted'])('a dependent is not written until its job %s', async (end) => {
  const job = await add([1, 2], { id: 'a' })
  const sum = vi.fn(() => 'sum')
  await tabs.until(here.queue.worker({ sum }))
  const task = await tabs.until(here.queue.add('sum', null, { id: 'sum', after: [job], onDepFail: 'run' }))
  const version = async () => (await tabs.until(here.tab.client.exists(new QueuePaths('q').record('sum'))))?.version
  expect(await stats()).toMatchObject({ blocked: 1, delayed: 0 })
  const before = await version()
  await tabs.pass(20_000)
  expect([await version(), sum.mock.calls.length]).toEqual([before, 0])
  if (end === 'ends') await tabs.until(here.queue.worker({ read: () => null }))
  else await tabs.until<unknown>(end === 'is cancelled' ? job.cancel() : job.delete())
  expect(await tabs.until(task.result())).toBe('sum')
})

test('a dependent fails with its first job, although its second one is open', async () => {
  const after = [await add([1], { id: 'a' }), await add([1], { id: 'b' })]
  await tabs.until(here.queue.worker({ sum: () => null }))
  const task = await tabs.until(here.queue.add('sum', null, { after }))
  expect(await stats()).toMatchObject({ blocked: 1 })
  await tabs.until((after[0] as Job<unknown>).cancel())
  expect(await tabs.errorOf(task.result())).toMatchObject({ message: expect.stringContaining('the job a') })
})

test('a dependency whose record is damaged does not count as a deleted job', async () => {
  const job = await add([], { id: 'job' })
  const plain = await tabs.until(here.queue.add('read', 1, { id: 'plain' }))
  await tabs.until(here.queue.add('read', 1, { id: 'last', after: [job, plain] }))
  const { client } = here.tab
  const paths = new QueuePaths('q')
  const record = (await tabs.until(readTask(client, paths, 'last')))?.record as TaskRecord
  const check = () =>
    tabs.until(checkJobs({ client } as unknown as QueueContext, paths, { ...record, after: ['plain'] }))
  await tabs.until(client.setData(paths.record('plain'), Uint8Array.of(255)))
  expect(await check()).toBeNull()
  await tabs.until(client.delete(paths.record('plain')))
  expect(await check()).toMatchObject({ name: 'DependencyFailed' })
})
