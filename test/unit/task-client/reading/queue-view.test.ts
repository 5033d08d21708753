// All readers of a queue share their watches, recover from gaps, and leave nothing behind.
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { KeeperError } from '../../../../src/base/errors.ts'
import { removeWatches } from '../../../../src/client/callback-watches.ts'
import type { Client } from '../../../../src/client/client.ts'
import { jobStore } from '../../../../src/stores/index.ts'
import type { Job } from '../../../../src/task-client/jobs/job-types.ts'
import { Subscription } from '../../../../src/task-client/reading/queue-view.ts'
import { QueuePaths } from '../../../../src/task-model/queue-paths.ts'
import { WRITERS } from '../../../../src/task-model/records/job-records.ts'
import type { AnyTasks } from '../../../../src/task-model/task-types.ts'
import { TaskQueue } from '../../../../src/tasks/task-queue.ts'
import { keeperOf } from '../../keeper/keeper-of.ts'
import type { LastingTab } from '../../recipes/tabs.ts'
import { countRequests } from '../../tasks/counted-requests.ts'
import { QueueTabs } from '../../tasks/queue-tabs.ts'

const paths = new QueuePaths('q')

let tabs: QueueTabs
let tab: LastingTab
let queue: TaskQueue<AnyTasks>
let other: TaskQueue<AnyTasks>
let job: Job<unknown>
let stop: AbortController

beforeEach(async () => {
  tabs = new QueueTabs()
  stop = new AbortController()
  await tabs.dispatch()
  other = new TaskQueue<AnyTasks>(await tabs.open(), 'q')
  await tabs.until(other.map('same', [1, 2], { id: 'j' }).then(({ added }) => added))
})
afterEach(() => {
  stop.abort()
  return tabs.close()
})

async function openPage(): Promise<void> {
  tab = await tabs.openLasting()
  queue = new TaskQueue<AnyTasks>(tab, 'q')
  job = (await tabs.until(queue.job('j'))) ?? expect.unreachable()
}

/** Collects the values of a stream, and its error. */
function collect<T>(stream: AsyncIterable<T>): { readonly values: T[]; error?: unknown } {
  const seen: { readonly values: T[]; error?: unknown } = { values: [] }
  const run = async (): Promise<void> => {
    for await (const value of stream) seen.values.push(value)
  }
  run().catch((error: unknown) => Object.assign(seen, { error }))
  return seen
}

/** Starts a subscriber of each kind. */
function subscribeAll() {
  const { signal } = stop
  const store = jobStore(Object.assign(keeperOf(tab), { queue: () => queue }), 'q', 'j')
  signal.addEventListener(
    'abort',
    store.subscribe(() => undefined),
  )
  return {
    store,
    jobs: collect(queue.watchJobs({ signal })),
    tasks: collect(queue.watchTasks({ name: 'same', state: 'done', signal })),
    events: collect(queue.events({ signal })),
    progress: collect(job.events({ signal })),
  }
}

const watchesIn = (requests: readonly string[]): string[] =>
  requests.flatMap((one) => (one.startsWith('watch ') ? one.slice('watch '.length) : [])).sort()

test('lists, events, a job and its store set one watch for each subtree, and remove it', async () => {
  await openPage()
  const onServer = (): number => tabs.server.server.status().watches
  const before = onServer()
  const requests = countRequests(tab.client)
  subscribeAll()
  subscribeAll()
  await tabs.pass(500)
  expect(watchesIn(requests())).toEqual([WRITERS, paths.root, paths.tasks])
  stop.abort()
  // The indexes stay for five seconds.
  await tabs.pass(6000)
  expect(onServer()).toBe(before)
  requests()
  await tabs.until(other.add('same', 3))
  await tabs.pass(500)
  expect(requests()).toEqual([])
})

test("a task's result sets no watch on its queue", async () => {
  await openPage()
  const requests = countRequests(tab.client)
  const task = await tabs.until(queue.add('same', 3, { delay: 500 }))
  await tabs.until(other.worker({ same: (n) => n }))
  expect(await tabs.until(task.result())).toBe(3)
  expect(watchesIn(requests())).toEqual([])
})

test('subscribing reads nothing, and the watch stays until the last subscriber leaves', async () => {
  await openPage()
  const onServer = (): number => tabs.server.server.status().watches
  const before = onServer()
  const requests = countRequests(tab.client)
  const subscribe = () => new Subscription(tab, { roots: [paths.tasks], onChange: () => true })
  // This one leaves before its watch is set.
  subscribe()[Symbol.dispose]()
  await tabs.pass(100)
  expect([requests(), onServer()]).toEqual([[`watch ${paths.tasks}`], before])
  const first = subscribe()
  await tabs.until(first.next())
  const second = subscribe()
  await tabs.until(second.next())
  first[Symbol.dispose]()
  expect(await tabs.codeOf(first.next())).toBe('Aborted')
  await tabs.until(Promise.all([second.next(), other.add('same', 3)]))
  expect([requests(), onServer()]).toEqual([[`watch ${paths.tasks}`], before + 1])
  second[Symbol.dispose]()
  await tabs.pass(100)
  expect(onServer()).toBe(before)
})

test.each([
  { gap: 'a lost connection with a replay', plain: false, away: 2000, resyncs: 0 },
  { gap: 'a lost connection without a replay', plain: true, away: 2000, resyncs: 1 },
  { gap: 'a lost session', plain: false, away: 12_000, resyncs: 1 },
  { gap: 'several session timeouts without a session', plain: false, away: 35_000, resyncs: 1 },
])('every subscriber catches up after $gap', async ({ plain, away, resyncs }) => {
  tabs.plain = plain
  await openPage()
  tabs.plain = false
  const { store, jobs, tasks, events, progress } = subscribeAll()
  await tabs.pass(500)
  tab.goOffline(away)
  await tabs.until(other.worker({ same: (n) => n }))
  await tabs.pass(1000)
  expect(progress.values.at(-1)).toMatchObject({ done: 0 })
  await tabs.pass(away + 10_000, 250)
  expect(jobs.values.at(-1)).toMatchObject([{ progress: { done: 2 } }])
  expect(tasks.values.at(-1)).toHaveLength(2)
  expect(progress.values.at(-1)).toMatchObject({ done: 2 })
  expect(store.state).toMatchObject({ progress: { done: 2 }, results: [1, 2], error: null })
  expect(events.values.filter(({ kind }) => kind === 'resync')).toHaveLength(resyncs)
  expect(events.values.filter(({ kind }) => kind === 'done')).toHaveLength(resyncs === 0 ? 2 : 0)
  // The watches report later changes too.
  await tabs.until(other.add('same', 3, { id: 'later' }))
  await tabs.until(other.job('j').then((found) => found?.delete()))
  await tabs.pass(500)
  expect(jobs.values.at(-1)).toEqual([])
  expect(tasks.values.at(-1)).toMatchObject([{ id: 'later' }])
  expect(events.values).toContainEqual(expect.objectContaining({ kind: 'done', id: 'later' }))
  expect(store.state).toMatchObject({ progress: null, results: [] })
  expect([jobs, tasks, events, progress].flatMap(({ error }) => error ?? [])).toEqual([])
})

test('every subscriber gets the error when the keeper closes', async () => {
  await openPage()
  const { store, ...streams } = subscribeAll()
  await tabs.pass(500)
  await tabs.until(tab.sessions.close())
  await tabs.pass(500)
  for (const { error } of [store.state, ...Object.values(streams)]) expect(error).toMatchObject({ code: 'Closed' })
})

test('a refused watch fails all of its subscribers, and the next one asks again', async () => {
  await openPage()
  vi.spyOn(tab.client, 'watch').mockRejectedValueOnce(new KeeperError('QuotaExceeded'))
  const refused = [collect(queue.events()), collect(queue.events())]
  await tabs.pass(100)
  for (const { error } of refused) expect(error).toMatchObject({ code: 'QuotaExceeded' })
  const events = collect(queue.events({ signal: stop.signal }))
  await tabs.until(queue.add('same', 3, { id: 'later' }))
  await tabs.pass(100)
  expect(events.values).toMatchObject([{ kind: 'waiting', id: 'later' }])
})

test('a subscriber that throws gets its error, and the others get the change', async () => {
  await openPage()
  const error = new Error('a bug')
  const onChange = (): never => {
    throw error
  }
  using broken = new Subscription(tab, { roots: [paths.tasks], onChange })
  await tabs.until(broken.next())
  const events = collect(queue.events({ signal: stop.signal }))
  await tabs.until(other.add('same', 3, { id: 'later' }))
  await tabs.pass(100)
  expect(events.values).toMatchObject([{ kind: 'waiting', id: 'later' }])
  await expect(tabs.until(broken.next())).rejects.toBe(error)
})

test('a watch that the application removes is set again, with a gap', async () => {
  await openPage()
  const events = collect(queue.events({ signal: stop.signal }))
  await tabs.pass(100)
  await tabs.until(removeWatches(tab.client as Client, paths.tasks))
  await tabs.pass(100)
  await tabs.until(other.add('same', 3, { id: 'later' }))
  await tabs.pass(100)
  expect(events.values).toMatchObject([{ kind: 'resync' }, { kind: 'waiting', id: 'later' }])
})

test('a consumer that falls behind gets resync, and delays no other', async () => {
  await openPage()
  const slow = queue.events({ signal: stop.signal })
  const fast = collect(queue.events({ signal: stop.signal }))
  await tabs.until(Promise.all([slow.next(), tabs.pass(100).then(() => other.add('same', 3, { id: 'first' }))]))
  // These writes change no task, so that the fast consumer has nothing to read.
  const touch = { op: 'setData', path: paths.tasks, data: new Uint8Array() } as const
  for (let round = 0; round < 9; round++) await tabs.until(tab.client.multi(Array(500).fill(touch)))
  await tabs.until(other.add('same', 4, { id: 'last' }))
  await tabs.pass(100)
  expect(fast.values).toMatchObject([{ id: 'first' }, { id: 'last' }])
  expect((await tabs.until(slow.next())).value).toEqual({ kind: 'resync' })
  expect((await tabs.until(slow.next())).value).toMatchObject({ kind: 'waiting', id: 'last' })
})
