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
    fc.property(pauses, async (steps) => {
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
        void store.set(`${store.state}x`)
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
    void store.update((list) => {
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
    void store.set(store.state)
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
    void store.set('x'.repeat(2 ** 21))
    await tabs.pass(200)
  })
  expect(errors).toMatchObject([{ code: 'TooLarge' }])
})

test('a failed write is reported once, although a later change clears the error', async () => {
  const store = valueStore(a, '/big', '')
  const errors = await escaping('unhandledRejection', async () => {
    record(store)
    await tabs.pass(100)
    void store.set('x'.repeat(2 ** 21))
    void store.set('queued')
    // This change is made while the queued one is being written.
    const create = a.create.bind(a)
    vi.spyOn(a, 'create').mockImplementation((path, data, options) => {
      if (data === '"queued"') void store.set('last')
      return create(path, data, options)
    })
    await tabs.pass(200)
  })
  expect(errors).toMatchObject([{ code: 'TooLarge' }])
  expect(await stored('/big')).toBe('"last"')
})

test('neither set nor update replaces data that cannot be decoded, and the failed load is reported', async () => {
  await tabs.until(b.create('/n', 'not JSON'))
  const store = valueStore(a, '/n', 0)
  const errors = await escaping('unhandledRejection', async () => {
    record(store)
    await tabs.pass(100)
    for (const write of [() => store.set(1), () => store.update((n) => n + 1)])
      await expect(tabs.until(write())).rejects.toThrow(/is not JSON.*delete that node first/)
  })
  expect([errors, await stored('/n')]).toMatchObject([[{ code: 'MarshallingError' }], 'not JSON'])
})

test('a keeper that does not open is reported, unless the status has a subscriber', async () => {
  const errors = await escaping('unhandledRejection', async () => {
    record(valueStore(Promise.reject(new Error('unseen')), '/n', 0))
    const watched = valueStore(Promise.reject(new Error('shown')), '/n', 0)
    record(watched)
    record(watched.status)
    await tabs.pass(100)
  })
  expect(errors).toMatchObject([{ message: 'unseen' }])
})

test('a set from before the first read keeps the stored value, and rejects', async () => {
  await tabs.until(b.create('/todos', '["milk"]'))
  const store = valueStore<string[]>(a, '/todos', [])
  record(store)
  const early = [store.set(['eggs']), store.set(['eggs', 'tea']), store.update((list) => [...list, 'rye'])]
  expect(await tabs.until(Promise.allSettled(early))).toMatchObject([
    { reason: { code: 'BadVersion' } },
    { reason: { code: 'BadVersion' } },
    { status: 'fulfilled' },
  ])
  expect([store.state, store.status.state.error]).toMatchObject([['milk', 'rye'], { code: 'BadVersion' }])
  await tabs.until(store.set([]))
  expect(await stored('/todos')).toBe('[]')
})

test('a form that is mounted a second time keeps the stored value while it loads', async () => {
  await tabs.until(b.create('/prefs', '{"dark":true,"name":"Ann"}'))
  const store = valueStore<{ dark?: boolean; name?: string }>(a, '/prefs', {})
  const unmount = store.subscribe(() => undefined)
  await tabs.pass(100)
  unmount()
  await tabs.pass(100)
  record(store)
  const early = [store.set({ dark: false }), store.set({ name: 'B' })]
  const refused = { reason: { code: 'BadVersion' } }
  expect(await tabs.until(Promise.allSettled(early))).toMatchObject([refused, refused])
  expect([store.state, await stored('/prefs')]).toEqual([{ dark: true, name: 'Ann' }, '{"dark":true,"name":"Ann"}'])
})

test('an early set is refused behind an early update too', async () => {
  await tabs.until(b.create('/todos', '["milk"]'))
  const store = valueStore<string[]>(a, '/todos', [])
  const early = [store.update((list) => [...list, 'rye']), store.set(['rye', 'eggs'])]
  expect(await tabs.until(Promise.allSettled(early))).toMatchObject([{}, { reason: { code: 'BadVersion' } }])
  expect(await stored('/todos')).toBe('["milk","rye"]')
})

test.each([
  [{}, { compact: false }, '{"compact":true,"language":"de"}'],
  [null, 50, '10'],
  [true, true, 'false'],
])(
  'a form that mounts on %j and sets %j leaves the stored value alone, without an error',
  async (initial, value, json) => {
    await tabs.until(b.create('/form', json))
    const store = valueStore<unknown>(a, '/form', initial)
    const errors = await escaping('unhandledRejection', async () => {
      record(store)
      void store.set(value)
      await tabs.pass(200)
    })
    expect([errors, store.status.state.error, await stored('/form')]).toEqual([[], null, json])
    expect(store.state).toEqual(JSON.parse(json))
  },
)

test('the last set of two connected pages wins, and so does the last through two stores of one page', async () => {
  const [one, two, other] = [valueStore(a, '/f', ''), valueStore(a, '/f', ''), valueStore(b, '/f', '')]
  for (const store of [one, two, other]) record(store)
  await tabs.pass(100)
  await tabs.until(Promise.all([one.set('here'), other.set('there')]))
  await tabs.until(Promise.all([one.set('first'), two.set('second'), one.set('last')]))
  await tabs.pass(100)
  expect([await stored('/f'), one.state, two.state, other.state]).toEqual(['"last"', 'last', 'last', 'last'])
})

test('a store without a subscriber replaces its own value, and data that was deleted on purpose', async () => {
  await tabs.until(b.create('/n', 'not JSON'))
  const watched = valueStore(a, '/n', 0)
  record(watched.status)
  await tabs.pass(100)
  await tabs.until(a.delete('/n').then(() => watched.set(1)))
  const lone = valueStore(a, '/lone', 0)
  for (const n of [1, 2]) {
    await tabs.until(lone.set(n))
    await tabs.pass(100)
  }
  expect([await stored('/n'), await stored('/lone')]).toEqual(['1', '2'])
})

test('text that is typed while the store loads, and a default that is too large, are reported', async () => {
  await tabs.until(b.create('/form', '{"city":"Oslo"}'))
  let opened = (_: Page): void => undefined
  const errors = await escaping('unhandledRejection', async () => {
    const form = valueStore(
      new Promise<Page>((resolve) => {
        opened = resolve
      }),
      '/form',
      {},
    )
    record(form)
    await new Promise((resolve) => setTimeout(resolve, 5))
    void form.set({ name: 'A' })
    opened(a)
    await tabs.pass(200)
    const big = valueStore<string | null>(a, '/big', null)
    record(big)
    void big.set('x'.repeat(2 ** 21))
    await tabs.pass(200)
  })
  expect(errors).toMatchObject([{ code: 'BadVersion' }, { code: 'TooLarge' }])
})

test('an edit right after a mount that has set the stored value is written', async () => {
  await tabs.until(b.create('/dark', 'false'))
  const store = valueStore<boolean | null>(a, '/dark', null)
  record(store)
  await tabs.until(Promise.all([store.set(false), store.set(true)]))
  expect(await stored('/dark')).toBe('true')
})

test('an update that throws does not drop its neighbours', async () => {
  const cart = valueStore<string[]>(a, '/cart', [])
  const add = (article: string): Promise<void> =>
    cart.update((list) => {
      if (article === 'cake') throw new Error('sold out')
      return [...list, article]
    })
  const outcomes = await tabs.until(Promise.allSettled(['tea', 'milk', 'cake', 'bread'].map(add)))
  expect(outcomes.map(({ status }) => status === 'fulfilled')).toEqual([true, true, false, true])
  expect(await stored('/cart')).toBe('["tea","milk","bread"]')
})

test('a new order of keys is shown in every page', async () => {
  await tabs.until(b.create('/columns', '{"todo":1,"done":2}'))
  const stores = [a, b].map((page) => valueStore(page, '/columns', {}))
  for (const store of stores) record(store)
  await tabs.pass(100)
  void stores[0]?.set({ done: 2, todo: 1 })
  await tabs.pass(200)
  expect(stores.map(({ state }) => Object.keys(state).join())).toEqual(['done,todo', 'done,todo'])
})

test('the store of an ended job shows its pause and its resumption', async () => {
  const store = jobStore(a, 'q', 'job')
  record(store)
  const queue = b.queue('q')
  await tabs.until(queue.worker({ double: (n: number) => n * 2 }))
  const job = await tabs.until(queue.map('double', [1], { id: 'job' }))
  await tabs.pass(10_000)
  for (const paused of [true, false]) {
    await tabs.until(paused ? job.pause() : job.resume())
    await tabs.pass(1000)
    expect([store.state.progress?.open, store.state.progress?.paused === true]).toEqual([0, paused])
  }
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
