import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { sleep } from '../../../../src/recipes/deadline.ts'
import type { TaskQuery } from '../../../../src/task-client/reading/task-query.ts'
import { RetryAfter } from '../../../../src/task-model/task-error.ts'
import type { AddOptions, AnyTasks, TaskHandle, TaskReport } from '../../../../src/task-model/task-types.ts'
import { TaskQueue } from '../../../../src/tasks/task-queue.ts'
import { cases, fc } from '../../../fixtures/fast-check.ts'
import { type FilePage, FileQueueTabs, photo } from '../../tasks/file-queue-tabs.ts'
import { loadTree } from '../../tasks/tree-recording.ts'

let tabs: FileQueueTabs
let here: FilePage
async function open(): Promise<void> {
  tabs = new FileQueueTabs()
  here = await tabs.page()
  await tabs.dispatch()
}
beforeEach(open)
afterEach(() => tabs.close())

const add = (input: unknown, options?: AddOptions, name = 'send') => tabs.until(here.queue.add(name, input, options))
const idsOf = (tasks: readonly { readonly id: string }[]): string[] => tasks.map(({ id }) => id)
const addMany = (length: number, options: AddOptions = {}) =>
  tabs.until(
    here.queue.addAll(
      Array.from({ length }, (_, n) => ({ name: 'send', input: n, options: { ...options, id: `t${length - n}` } })),
    ),
  )

async function list(query: TaskQuery): Promise<TaskReport[]> {
  const reports: TaskReport[] = []
  const read = async (): Promise<void> => {
    for await (const report of here.queue.tasks(query)) reports.push(report)
  }
  await tabs.until(read())
  return reports
}

function watch(query: TaskQuery, queue = here.queue) {
  const seen = { tasks: [] as readonly TaskReport[], end: '' }
  const read = async (): Promise<void> => {
    for await (const tasks of queue.watchTasks(query)) seen.tasks = tasks
    seen.end = 'quietly'
  }
  read().catch(({ code }) => Object.assign(seen, { end: code }))
  return seen
}

async function send(what: string): Promise<void> {
  if (what === 'bad') throw new Error('refused')
  if (what === 'later') throw new RetryAfter(1e7)
  if (what === 'slow') await sleep(here.tab.clock, 1e7)
}

test('the oldest tasks come first, also within a transaction, with a limit and from a tab of 0.5', async () => {
  await tabs.close()
  tabs = new FileQueueTabs()
  const { before } = loadTree<{ before: number }>(tabs, '0.5', 'waiting-task')
  here = await tabs.page()
  await tabs.dispatch()
  await tabs.pass(1000)
  const rest = await addMany(150, { group: 'a/b' })
  expect(idsOf(await list({ order: 'added' }))).toEqual(['z', ...idsOf(rest)])
  expect(idsOf(await list({ order: 'added', group: 'a/b', limit: 3 }))).toEqual(['t150', 't149', 't148'])
  expect(idsOf(await list({ order: 'id', limit: 2 }))).toEqual(['t1', 't10'])
  const alone = await list({ group: null })
  expect(alone).toMatchObject([{ id: 'z', group: null }])
  expect(alone[0]?.addedAt).toBeGreaterThanOrEqual(before)
  expect(alone[0]?.addedAt).toBeLessThan(tabs.server.wall)
  expect(await tabs.until(here.queue.handle('send', 'z').input())).toBe('old')
})

test.each<[TaskQuery, AddOptions, string[]]>([
  [{}, {}, ['t999', 't998']],
  [{ state: ['delayed', 'blocked'] }, {}, []],
  [{ state: 'waiting' }, { delay: 1e7 }, []],
])('a watch of %j scans an ordered group once, and reads nothing after its end', async (query, options, ids) => {
  await tabs.until(here.queue.configure({ eachGroup: { ordered: true } }))
  await addMany(1000, options)
  const { tab, queue } = await tabs.page()
  const reads = vi.spyOn(tab.client, 'getData')
  const stop = new AbortController()
  const seen = watch({ ...query, order: 'added', limit: 2, signal: stop.signal }, queue)
  await tabs.pass(1500)
  await tabs.until(here.queue.handle('send', 't1000').delete())
  await tabs.pass(3000)
  expect(idsOf(seen.tasks)).toEqual(ids)
  expect(reads.mock.calls.filter(([path]) => path.endsWith('/t500'))).toHaveLength(1)
  stop.abort()
  await tabs.pass(100)
  reads.mockClear()
  await add('more')
  await tabs.pass(2000)
  expect([seen.end, reads.mock.calls]).toEqual(['quietly', []])
})

test('a watch throws when its last session has ended', async () => {
  const seen = watch({})
  await tabs.pass(500)
  here.tab.expire()
  await tabs.pass(3000)
  expect(seen.end).toBe('SessionExpired')
})

test("after any changes, a watched list equals the tasks' own reports", async () => {
  const step = fc.record({
    act: fc.constantFrom('add', 'add', 'add', 'add', 'after', 'cancel', 'retry', 'delete', 'cut', 'expire', 'order'),
    input: fc.constantFrom('good', 'bad', 'slow', 'later'),
    options: fc.record({ group: fc.constantFrom('a', 'b'), delay: fc.constantFrom(0, 0, 700, 1e7) }),
    pick: fc.nat(20),
  })
  const query = fc.record({
    state: fc.subarray(['waiting', 'delayed', 'blocked', 'running', 'done', 'failed', 'cancelled'] as const),
    limit: fc.constantFrom(2, 100),
  })
  const property = fc.property(
    fc.array(step, { minLength: 8, maxLength: 25 }),
    fc.array(query, { minLength: 4 }),
    async (steps, queries) => {
      await tabs.close()
      await open()
      const reader = await tabs.openLasting()
      const seen = queries.map((one) => watch({ ...one, order: 'added' }, new TaskQueue<AnyTasks>(reader, 'q')))
      await tabs.until(
        here.queue.worker(
          { send: (what, { signal }) => (what === 'slow' ? sleep(reader.clock, 1e7, signal) : send(what)) },
          { slots: 2 },
        ),
      )
      const tasks: TaskHandle<unknown>[] = []
      for (const { act, input, options, pick } of steps) {
        const task = tasks[pick % tasks.length]
        if (act === 'cut' || act === 'expire') reader[act]()
        else if (act === 'order')
          await tabs.until(here.queue.configure({ eachGroup: { ordered: true, stopOnFailure: pick < 10 } }))
        else if (act === 'add' || task === undefined) tasks.push(await add(input, options))
        else if (act === 'after') tasks.push(await add(input, { ...options, after: [task] }))
        else if ((await tabs.codeOf(task[act]())) === 'resolved' && act === 'delete')
          tasks.splice(tasks.indexOf(task), 1)
      }
      await tabs.pass(5000)
      const reports = await tabs.until(Promise.all(tasks.map((task) => task.report())))
      const expected = queries.map(({ state, limit }) =>
        reports.filter((one) => state.includes(one.state)).slice(0, limit),
      )
      expect(seen).toEqual(expected.map((tasks) => ({ tasks, end: '' })))
    },
  )
  await fc.assert(property, { numRuns: cases({ ci: 15, nightly: 200 }) })
}, 1_800_000)

test('a list of only the blocked tasks names the failure that stops one', async () => {
  await tabs.until(here.queue.configure({ eachGroup: { ordered: true, stopOnFailure: true } }))
  await tabs.until(here.queue.worker({ send }))
  const failed = await add('bad', { group: 'a' })
  const blocked = await add('good', { after: [await add('good', { group: 'a' })] })
  await tabs.pass(5000)
  const report = await tabs.until(blocked.report())
  expect(report.reason).toContain(`has stopped at ${failed.id}`)
  expect(await list({ state: 'blocked' })).toEqual([report])
})

test('each reason has its code', async () => {
  await tabs.until(
    here.queue.configure({
      groups: { held: { concurrency: 0 }, stops: { ordered: true, stopOnFailure: true }, line: { ordered: true } },
    }),
  )
  await tabs.until(here.queue.worker({ send }))
  const tasks: Record<string, [string, AddOptions?]> = {
    done: ['good'],
    failed: ['bad', { group: 'stops' }],
    'group-stopped': ['good', { group: 'stops' }],
    'group-held': ['good', { group: 'held' }],
    backoff: ['bad', { group: 'line', retry: { max: 1, backoff: 1e7 } }],
    'group-order': ['good', { group: 'line' }],
    'retry-after': ['later'],
    'start-time': ['good', { delay: 1e7 }],
    'no-worker': ['good', { requires: { gpu: true } }],
    dependency: ['good', { after: ['backoff'] }],
    running: ['slow'],
    'no-slot': ['good'],
  }
  for (const [id, [input, options]] of Object.entries(tasks)) await add(input, { ...options, id })
  await tabs.pass(500)
  expect((await list({ order: 'added' })).map(({ reasonCode }) => reasonCode)).toEqual(Object.keys(tasks))
})

test('input() returns the input, with its files, until the task has succeeded', async () => {
  const task = await add({ file: photo(), tags: new Set([1n]) })
  await tabs.until(task.cancel())
  const { file, tags } = await tabs.until(task.input())
  expect([file.name, await file.text(), tags]).toEqual(['me.jpg', 'pixels', new Set([1n])])
  const large = 'x'.repeat(100_000)
  const replaced = await add(large, { dedup: { key: 'k' } })
  expect(await tabs.until(replaced.input())).toBe(large)
  const done = await add('good', { dedup: { key: 'k', mode: 'replace' } })
  const failed = await add('bad')
  await tabs.until(here.queue.worker({ send }).then(() => here.queue.drained()))
  expect(await tabs.until(failed.input())).toBe('bad')
  for (const gone of [done, replaced, here.queue.handle('send', 'none')])
    expect(await tabs.codeOf(gone.input())).toBe('NoNode')
})

test("input() returns a job's item, and refuses the job", async () => {
  const job = await tabs.until(here.queue.map('send', [7, photo()], { batches: false }))
  await tabs.until(job.added)
  const items = await list({ state: 'waiting', order: 'id' })
  const [number, file] = await tabs.until(Promise.all(items.map(({ id }) => here.queue.handle('send', id).input())))
  expect([number, await file.text()]).toEqual([7, 'pixels'])
  expect(await tabs.codeOf(here.queue.handle('send', job.id).input())).toBe('BadArguments')
})

test('input() waits for a file of another browser, within its timeout', async () => {
  const { here, adding, meet } = await tabs.apart()
  const { id } = await tabs.until(adding.queue.add('send', photo(), { waitForCopy: false }))
  const task = here.queue.handle('send', id)
  expect(await tabs.codeOf(task.input({ timeout: 500 }))).toBe('Timeout')
  meet()
  expect((await tabs.until(task.input())).size).toBe(6)
})
