import { get } from 'svelte/store'
import { afterEach, beforeEach, expect, expectTypeOf, test, vi } from 'vitest'
import { reactive } from 'vue'
import type { Keeper, TaskType } from '../../../src/index.ts'
import { jobStore, jobsStore, membersStore, type Store, tasksStore, valueStore } from '../../../src/stores/index.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import { fc } from '../../fixtures/fast-check.ts'
import { keeperOf } from '../keeper/keeper-of.ts'
import { QueueTabs } from '../tasks/queue-tabs.ts'

type Tasks = { double: TaskType<number, number> }
type Page = Keeper & { readonly tab: Awaited<ReturnType<QueueTabs['openLasting']>> }

let tabs: QueueTabs
let a: Page
let b: Page

async function open(): Promise<Page> {
  const tab = await tabs.openLasting()
  // The keeper's own `queue` loads its code late, by a clock that does not wait for `pass`.
  return Object.assign(keeperOf(tab), { tab, queue: (name: string) => new TaskQueue(tab, name) }) as never
}

/** Subscribes for the rest of the test, and returns a copy of each state. */
function record<S>(store: Store<S>): S[] {
  const seen: S[] = []
  store.subscribe((state) => seen.push(structuredClone(state)))
  return seen
}

async function stored(path: string): Promise<string> {
  return new TextDecoder().decode((await tabs.until(b.getData(path))).data ?? undefined)
}

/** Returns the errors that reach the process as this event while `step` runs. */
async function escaping(event: string, step: () => Promise<void>): Promise<unknown[]> {
  const emitter: NodeJS.EventEmitter = process
  const listeners = emitter.listeners(event) as (() => void)[]
  const errors: unknown[] = []
  emitter.removeAllListeners(event).on(event, (error) => errors.push(error))
  try {
    await step()
    await new Promise((resolve) => setTimeout(resolve))
  } finally {
    emitter.removeAllListeners(event)
    for (const listener of listeners) emitter.on(event, listener)
  }
  return errors
}

beforeEach(async () => {
  tabs = new QueueTabs()
  await tabs.dispatch()
  a = await open()
  b = await open()
})
afterEach(() => tabs.close())

test('a store calls its subscriber synchronously, and follows only while it has one', async () => {
  await tabs.until(b.create('/n', '1'))
  const watch = vi.spyOn(a, 'watch')
  const store = valueStore(a, '/n', 0)
  expect(get(store)).toBe(0)
  await tabs.pass(100)
  watch.mockClear()
  const seen: number[] = []
  const run = (n: number): number => seen.push(n)
  const [first, second] = [store.subscribe(run), store.subscribe(run)]
  expect(seen).toEqual([0, 0])
  first()
  await tabs.pass(100)
  expect([seen, store.state, watch.mock.calls.length]).toEqual([[0, 0, 1], 1, 1])
  second()
  await tabs.until(b.setData('/n', '2'))
  await tabs.pass(100)
  expect([seen, store.state, watch.mock.calls[0]?.[1]?.signal?.aborted]).toEqual([[0, 0, 1], 0, true])
  expect(record(store)).toEqual([0])
  await tabs.pass(100)
  expect(store.state).toBe(2)
})

test('typing is never set back, whatever the pauses, also across sessions', async () => {
  let run = 0
  const pauses = fc.array(fc.oneof(fc.nat(6), fc.constant('expire')), { minLength: 1, maxLength: 12 })
  await fc.assert(
    fc.asyncProperty(pauses, async (steps) => {
      const path = `/text-${run++}`
      const store = valueStore(a, path, '', { as: 'text' })
      const seen = record(store)
      const typed = ['']
      for (const step of steps) {
        if (step === 'expire') {
          await tabs.pass(100)
          a.tab.expire()
          await tabs.pass(1)
        }
        typed.push(`${store.state}x`)
        store.set(`${store.state}x`)
        for (let turn = 0; step !== 'expire' && turn < step * 5; turn++) await Promise.resolve()
      }
      await tabs.pass(2000)
      expect(seen).toEqual(typed)
      expect(await stored(path)).toBe('x'.repeat(steps.length))
    }),
    { numRuns: 15 },
  )
})

test('no update of two pages is lost, also without subscribers and with a mutating function', async () => {
  const stores = [a, b].map((page) => valueStore<number[]>(page, '/list', []))
  for (const [at, store] of [...stores, ...stores].entries())
    store.update((list) => {
      list.push(at)
      return list
    })
  await tabs.pass(500)
  expect(JSON.parse(await stored('/list')).sort()).toEqual([0, 1, 2, 3])
})

test('a field that is bound by mutation is written, and rolls back if the write is refused', async () => {
  const initial = { name: 'Ann', tags: ['x'] }
  const store = valueStore(a, '/user', initial)
  const seen = record(store)
  record(store.status)
  for (const name of ['Bob', 'x'.repeat(2 ** 21)]) {
    store.state.name = name
    store.set(store.state)
    await tabs.pass(200)
  }
  expect(seen.map(({ name }) => name.slice(0, 3))).toEqual(['Ann', 'Bob', 'xxx', 'Bob'])
  expect(store.status.state).toMatchObject({ isSaving: false, error: { code: 'TooLarge' } })
  expect([initial.name, await stored('/user')]).toEqual(['Ann', '{"name":"Bob","tags":["x"]}'])
})

test("set copies its argument, also Vue's proxy, and the status shows the write", async () => {
  const store = reactive(valueStore(a, '/user', { name: '' }))
  const statuses = record(store.status)
  await tabs.pass(100)
  const user = reactive({ name: 'Ann' })
  store.set(user)
  user.name = 'changed later'
  await tabs.pass(100)
  expect(await stored('/user')).toBe('{"name":"Ann"}')
  expect(statuses.map(({ isPending, isSaving }) => (isPending ? 'pending' : isSaving))).toEqual([
    'pending',
    false,
    true,
    false,
  ])
})

test('a failed write that no subscriber of the status sees is an unhandled rejection', async () => {
  const store = valueStore(a, '/big', '')
  record(store)
  const errors = await escaping('unhandledRejection', async () => {
    store.set('x'.repeat(2 ** 21))
    await tabs.pass(200)
  })
  expect(errors).toMatchObject([{ code: 'TooLarge' }])
})

test('a failed write is reported once, although a later change clears the error', async () => {
  const store = valueStore(a, '/big', '')
  const errors = await escaping('unhandledRejection', async () => {
    record(store)
    await tabs.pass(100)
    store.set('x'.repeat(2 ** 21))
    store.set('queued')
    // This change is made while the queued one is being written.
    const create = a.create.bind(a)
    vi.spyOn(a, 'create').mockImplementation((path, data, options) => {
      if (data === '"queued"') store.set('last')
      return create(path, data, options)
    })
    await tabs.pass(200)
  })
  expect(errors).toMatchObject([{ code: 'TooLarge' }])
  expect(await stored('/big')).toBe('"last"')
})

test('a write that replaces undecodable data is not reported as failed', async () => {
  await tabs.until(b.create('/n', 'not JSON'))
  const errors = await escaping('unhandledRejection', async () => {
    valueStore(a, '/n', 0).set(1)
    await tabs.pass(200)
  })
  expect([errors, await stored('/n')]).toEqual([[], '1'])
})

test('a subscriber that throws does not stop the others', async () => {
  const store = valueStore(a, '/n', 0)
  const errors = await escaping('uncaughtException', async () => {
    store.subscribe((n) => {
      if (n === 1) throw new Error('a bug')
    })
    const seen = record(store)
    await tabs.until(b.create('/n', '1'))
    await tabs.pass(100)
    await tabs.until(b.setData('/n', '2'))
    await tabs.pass(100)
    expect(seen).toEqual([0, 1, 2])
  })
  expect(errors).toMatchObject([{ message: 'a bug' }])
})

test('the stores of a queue follow a job and a task of another page, also in a new session', async () => {
  const queue = new TaskQueue<Tasks>(a.tab, 'q')
  const job = jobStore(a, queue, 'job')
  const bar = jobStore(a, 'q', 'job', { results: false })
  const jobs = jobsStore(a, queue)
  const tasks = tasksStore(a, queue, { state: 'waiting', name: 'other' })
  const none = jobStore(a, queue, null)
  expectTypeOf(job.state.results).toEqualTypeOf<readonly (number | undefined)[]>()
  for (const store of [job, bar, jobs, tasks, none]) store.subscribe(() => undefined)
  await tabs.pass(200)
  expect(job.state).toMatchObject({ progress: null, isPending: false, error: null })
  const others = b.queue('q')
  const started = await tabs.until(others.map('double', [1, 2], { id: 'job' }))
  await tabs.until(others.add('other', 0, { id: 'single' }))
  await tabs.until(started.pause())
  await tabs.pass(500)
  expect(job.state.progress).toMatchObject({ total: 2, paused: true })
  a.tab.expire()
  await tabs.until(others.worker({ double: (n: number) => n * 2 }))
  await tabs.until(started.resume())
  await tabs.pass(3000)
  expect(job.state).toMatchObject({ progress: { done: 2 }, results: [2, 4], error: null })
  expect(bar.state).toMatchObject({ progress: { done: 2 }, results: [] })
  expect(jobs.state.jobs).toMatchObject([{ job: { id: 'job' }, progress: { done: 2 } }])
  expect(tasks.state.tasks).toMatchObject([{ id: 'single' }])
  expect(none.state.isPending).toBe(true)
})

test('a store waits for the promise of a keeper, and reports its rejection', async () => {
  const members = membersStore(Promise.resolve(a), 'people')
  const failed = membersStore(Promise.reject(new Error('no storage')), 'people')
  record(members)
  record(failed)
  const member = await tabs.until(b.membership('people').join('{"name":"Bob"}'))
  await tabs.pass(200)
  expect(members.state.members).toMatchObject([{ data: { name: 'Bob' } }])
  expect(failed.state).toMatchObject({ isPending: false, error: { message: 'no storage' } })
  await tabs.until(member.leave())
  await tabs.pass(200)
  expect(members.state.members).toEqual([])
})

test('bad arguments throw an error that names them', () => {
  const calls: [string, () => unknown][] = [
    ['keeper', () => jobStore(a.queue('q') as never, 'job', null)],
    ['keeper', () => valueStore('/title' as never, '', '')],
    ['queue', () => jobsStore(a, undefined as never)],
    ['result', () => jobStore(a, 'q', 'job', { result: false } as never)],
    ['results', () => jobStore(a, 'q', 'job', { results: 'no' } as never)],
    ['signal', () => tasksStore(a, 'q', { signal: AbortSignal.abort() } as never)],
    ['options', () => membersStore(a, 'people', 'text' as never)],
    ['as', () => membersStore(a, 'people', { as: 'xml' } as never)],
    ['initial', () => valueStore(a, '/n', undefined)],
    ['value', () => valueStore(a, '/n', '', { as: 'text' }).set(1 as never)],
    ['change', () => valueStore(a, '/n', 0).update(1 as never)],
  ]
  for (const [path, call] of calls) expect(call, path).toThrow(expect.objectContaining({ code: 'BadArguments', path }))
})
