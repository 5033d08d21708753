// The scenes of `npm run bench -- breadth`, whose method is in breadth.ts. In a name, n is the size.
import type { Keeper } from '../src/index.ts'
import { jobStore, jobsStore, membersStore, type Store, tasksStore, valueStore } from '../src/stores/index.ts'

interface Stage {
  readonly size: number
  readonly a: Keeper
  readonly b: Keeper
  open(): Promise<Keeper>
}

type Act = () => Promise<unknown>

export interface Scene {
  readonly name: string
  /** The smaller of the two sizes. */
  readonly size: number
  /** The number of calls that are measured. By default it is the size. */
  readonly calls: number | undefined
  /** Builds the state, and returns the function that is measured. */
  prepare(stage: Stage): Act | Promise<Act>
}

/** The number of calls in the scenes that measure single calls in a large state. */
const CALLS = 100

/** A scene with as many calls, or as many items in one call, as its size. */
const each = (name: string, size: number, prepare: Scene['prepare']): Scene => ({
  name,
  size,
  calls: undefined,
  prepare,
})

/** A scene that makes the call that `prepare` returns `CALLS` times, one after the other. */
function among(
  name: string,
  size: number,
  prepare: (stage: Stage) => Promise<(at: number) => Promise<unknown>>,
): Scene {
  const repeated = async (stage: Stage): Promise<Act> => {
    const call = await prepare(stage)
    return () => inTurn(CALLS, call)
  }
  return { name, size, calls: CALLS, prepare: repeated }
}

const range = (length: number): number[] => Array.from({ length }, (_, at) => at)
const together = <T>(count: number, call: (at: number) => Promise<T>): Promise<T[]> =>
  Promise.all(range(count).map(call))
const nothing = (): void => undefined

async function inTurn(count: number, call: (at: number) => Promise<unknown>): Promise<void> {
  for (const at of range(count)) await call(at)
}

/** Reads values until `isLast` returns true, or to the end. */
async function consume<T>(
  values: AsyncIterable<T> | Iterable<T>,
  isLast: (value: T) => boolean = () => false,
): Promise<void> {
  for await (const value of values) if (isLast(value)) return
}

/** Subscribes, and returns a function that waits until the store's state meets a condition. */
function follow<S>(store: Store<S>): (isMet: (state: S) => boolean) => Promise<void> {
  let check = nothing
  store.subscribe(() => check())
  return (isMet) =>
    new Promise((resolve) => {
      check = () => void (isMet(store.state) && resolve())
      check()
    })
}

/** Creates `/n` with this many children. */
async function fill(keeper: Keeper, count: number): Promise<void> {
  await keeper.create('/n')
  await together(count, (at) => keeper.create(`/n/${at}`, 'x'))
}

/** Makes requests that wait until the keeper closes, and resolves when all are in the queue. */
async function crowd(keeper: Keeper, queue: string, count: number, request: () => Promise<unknown>): Promise<void> {
  for (const _ of range(count)) request().catch(nothing)
  while (((await keeper.exists(queue))?.numChildren ?? 0) < count) await keeper.sync()
}

const addTasks = (keeper: Keeper, count: number) =>
  keeper.queue('q').addAll(range(count).map((input) => ({ name: 't', input })))

const work = (keeper: Keeper) => keeper.queue('q').worker({ t: (input: unknown) => input })

const schedule = (keeper: Keeper, at: number): Promise<void> =>
  keeper.queue('q').schedule(`s${at}`, { cron: '0 3 * * *', tz: 'Europe/Berlin' }, { name: 't', input: 1 })

const TREE: readonly Scene[] = [
  each('create and delete, n together', 500, ({ size, a }) => async () => {
    await fill(a, size)
    await together(size, (at) => a.delete(`/n/${at}`))
  }),
  among('setData, getData, exists and sync, among n nodes', 500, async ({ size, a }) => {
    await fill(a, size)
    return (at) => Promise.all([a.setData(`/n/${at}`, 'y'), a.getData(`/n/${at}`), a.exists('/n'), a.sync()])
  }),
  among('setAcl and getAcl, among n nodes', 500, async ({ size, a }) => {
    await fill(a, size)
    return async (at) => a.setAcl(`/n/${at}`, (await a.getAcl(`/n/${at}`)).acl)
  }),
  each('multi and multiRead, of n operations', 500, ({ size, a }) => async () => {
    await a.multi(range(size).map((at) => ({ op: 'create', path: `/${at}` })))
    await a.multiRead(range(size).map((at) => ({ op: 'getData', path: `/${at}` })))
  }),
  each('getChildren and getEphemerals, of n nodes', 1000, async ({ size, a }) => {
    await together(size, (at) => a.create(`/${at}`, null, { mode: 'ephemeral' }))
    return () => Promise.all([a.getChildren('/'), a.getEphemerals(), a.getAllChildrenNumber('/')])
  }),
  each('one-shot watches, on n nodes', 300, async ({ size, a, b }) => {
    await fill(a, size)
    return async () => {
      await together(size, (at) => b.getData(`/n/${at}`, { watch: nothing }))
      await together(size, (at) => a.setData(`/n/${at}`, 'y'))
    }
  }),
  each('watch, on n nodes', 200, async ({ size, a, b }) => {
    await fill(a, size)
    return () =>
      together(size, async (at) => {
        const notices = await b.watch(`/n/${at}`)
        await Promise.all([a.setData(`/n/${at}`, 'y'), consume(notices, () => true)])
      })
  }),
]

const LOCKS: readonly Scene[] = [
  each(
    'lock, n requests',
    200,
    ({ size, a }) =>
      () =>
        together(size, () => a.locks.request('l', nothing)),
  ),
  each('lock, n requests of four pages in turn', 200, async ({ size, open }) => {
    const pages = await together(4, open)
    const gate = await (pages[0] as Keeper).locks.acquire('l')
    return async () => {
      const requests: Promise<void>[] = []
      await inTurn(size, (at) => {
        const page = pages[at % pages.length] as Keeper
        requests.push(page.locks.request('l', nothing))
        return page.sync()
      })
      await Promise.all([gate.release(), ...requests])
    }
  }),
  each('lock, n shared holders', 200, ({ size, a }) => async () => {
    const holds = await together(size, () => a.locks.acquire('l', { mode: 'shared' }))
    await Promise.all(holds.map((hold) => hold.release()))
  }),
  each(
    'lock, n names',
    200,
    ({ size, a }) =>
      () =>
        together(size, (at) => a.locks.request(`l${at}`, nothing)),
  ),
  each('lock, acquireAll of n names', 100, ({ size, a }) => async () => {
    await (await a.locks.acquireAll(range(size).map(String))).release()
  }),
  among('lock, ifAvailable behind n requests', 200, async ({ size, a, b }) => {
    await crowd(a, '/tk/locks/l', size, () => a.locks.acquire('l'))
    return () => b.locks.request('l', { ifAvailable: true }, nothing)
  }),
  among('lock, steal ahead of n requests', 200, async ({ size, a, b }) => {
    await b.locks.acquire('l')
    await crowd(a, '/tk/locks/l', size, () => a.locks.acquire('l'))
    return () => b.locks.acquire('l', { steal: true })
  }),
  among('lock, revoke ahead of n requests', 200, async ({ size, a, b }) => {
    await crowd(a, '/tk/locks/l', size, () => a.locks.acquire('l'))
    return () => b.locks.revoke('l')
  }),
  each('lock, query of n requests', 200, async ({ size, a, b }) => {
    await crowd(a, '/tk/locks/l', size, () => a.locks.acquire('l'))
    return () => b.locks.query('l')
  }),
  each(
    'permit, n requests for three',
    100,
    ({ size, a }) =>
      () =>
        together(size, () => a.semaphore('s', 3).request(nothing)),
  ),
  among('permit, beside n held ones', 100, async ({ size, a, b }) => {
    await together(size, () => a.semaphore('s', 100_000).acquire())
    return () => b.semaphore('s', 100_000).request(nothing)
  }),
  each(
    'election, n candidates',
    100,
    ({ size, a }) =>
      () =>
        together(size, () => a.election('e').lead(nothing)),
  ),
  among('election, leader among n candidates', 100, async ({ size, a, b }) => {
    await crowd(a, '/tk/elections/e', size, () => a.election('e').lead(() => new Promise(nothing)))
    return () => b.election('e').leader()
  }),
  each(
    'leases, n names',
    100,
    ({ size, a }) =>
      () =>
        together(size, async (at) => (await a.leases.obtain(`l${at}`, 60_000))?.release()),
  ),
  each('partition, n items and a second page', 100, ({ size, a, b }) => async () => {
    const items = range(size).map(String)
    const stop = new AbortController()
    const runs: Promise<void>[] = []
    // The second page is sure to get over a quarter of the items.
    for (const [page, share] of [
      [a, size],
      [b, size / 4],
    ] as const) {
      let owned = 0
      await new Promise<void>((resolve) => {
        const own = (): void => void (++owned === share && resolve())
        runs.push(page.partition('p', items).run(own, { signal: stop.signal }))
      })
    }
    stop.abort()
    await Promise.all(runs)
  }),
]

const VALUES: readonly Scene[] = [
  each(
    'cell, n updates together',
    100,
    ({ size, a }) =>
      () =>
        together(size, () => a.cell<number>('c').update((sum = 0) => sum + 1)),
  ),
  each(
    'cell, set and get of n names',
    100,
    ({ size, a }) =>
      () =>
        together(size, (at) =>
          a
            .cell(`c${at}`)
            .set(at)
            .then(() => a.cell(`c${at}`).get()),
        ),
  ),
  each(
    'cell, n watchers',
    100,
    ({ size, a, b }) =>
      () =>
        Promise.all([together(size, () => consume(b.cell('c').watch(), (now) => now !== null)), a.cell('c').set(1)]),
  ),
  each(
    'counter, n additions together',
    500,
    ({ size, a }) =>
      () =>
        together(size, () => a.counter('c').add(1)),
  ),
  each('ids, n together', 500, ({ size, a }) => {
    const ids = a.ids('i')
    return () => together(size, () => ids.next())
  }),
  each(
    'latch, of n',
    100,
    ({ size, a, b }) =>
      () =>
        Promise.all([b.latch('l', size).wait(), together(size, () => a.latch('l', size).countDown())]),
  ),
  each('barrier, n waiters', 200, async ({ size, a, b }) => {
    await a.barrier('b').close()
    return () => Promise.all([together(size, () => b.barrier('b').wait()), b.sync().then(() => a.barrier('b').open())])
  }),
  // The members are pages, so the size is small.
  each(
    'doubleBarrier, of n',
    10,
    ({ size, a }) =>
      () =>
        together(size, async () => (await a.doubleBarrier('d', size).enter()).leave()),
  ),
  each(
    'plainQueue, n puts together',
    500,
    ({ size, a }) =>
      () =>
        together(size, () => a.plainQueue('p').put('x')),
  ),
  among('plainQueue, put, take and size among n items', 500, async ({ size, a, b }) => {
    await together(size, () => a.plainQueue('p').put('x'))
    return async (at) => {
      await a.plainQueue('p').put('y', { priority: at % 2 === 0 ? 0 : 999 })
      await b.plainQueue('p').take()
      await b.plainQueue('p').size()
    }
  }),
  each('cache, load of n nodes', 500, async ({ size, a, b }) => {
    await fill(a, size)
    return () => b.cache('/n').ready()
  }),
  among('cache, a change and until among n nodes', 500, async ({ size, a, b }) => {
    await fill(a, size)
    const cache = await b.cache('/n').ready()
    return (at) =>
      Promise.all([a.setData(`/n/${at}`, 'yy'), cache.until((nodes) => nodes.get(`/n/${at}`)?.data?.length === 2)])
  }),
]

const PAGES: readonly Scene[] = [
  each(
    'membership, n joins with a watcher',
    50,
    ({ size, a, b }) =>
      () =>
        Promise.all([
          inTurn(size, () => a.membership('g').join('x')),
          consume(b.membership('g').watch(), (all) => all.length === size),
        ]),
  ),
  each(
    'presence, n paths',
    100,
    ({ size, a }) =>
      () =>
        together(size, async (at) => {
          await using presence = await a.presence(`/p${at}`)
          await presence.update('x')
        }),
  ),
  each(
    'services, n offers with a watcher',
    50,
    ({ size, a, b }) =>
      () =>
        Promise.all([
          inTurn(size, (at) => a.services.offer('s', { at })),
          consume(b.services.watch('s'), (all) => all.length === size),
        ]),
  ),
  among('services, pick among n instances', 50, async ({ size, a, b }) => {
    await together(size, (at) => a.services.offer('s', { at }))
    const provider = await b.services.provider('s')
    return async () => provider.pick()
  }),
  each('services, n remote calls together', 300, async ({ size, a, b }) => {
    const service = { double: (value: number): number => 2 * value }
    await a.services.offer('s', service)
    const remote = await b.services.get<typeof service>('s')
    await remote.double(1)
    return () => together(size, (at) => remote.double(at))
  }),
  each('channel, n messages together', 300, async ({ size, a, b }) => {
    const [from, to] = [a.channel<number>('c'), b.channel<number>('c')]
    const arrival = (last: number) =>
      new Promise<void>((resolve) => {
        to.onmessage = ({ data }) => void (data === last && resolve())
      })
    await new Promise((resolve) => {
      from.onjoin = resolve
      to.share('here')
    })
    return () => {
      for (const at of range(size)) from.postMessage(at)
      return arrival(size - 1)
    }
  }),
]

const TASKS: readonly Scene[] = [
  each('task, n adds and results together', 200, async ({ size, a, b }) => {
    await work(b)
    return () => together(size, async (at) => (await a.queue('q').add('t', at)).result())
  }),
  each('task, addAll and results of n', 200, async ({ size, a, b }) => {
    await work(b)
    return async () => (await addTasks(a, size)).result()
  }),
  each('task, n in one group', 100, async ({ size, a, b }) => {
    await work(b)
    return () => together(size, async (at) => (await a.queue('q').add('t', at, { group: 'g' })).result())
  }),
  among('task, add, report and cancel among n', 300, async ({ size, a }) => {
    await addTasks(a, size)
    return async (at) => {
      const task = await a.queue('q').add('t', at, { priority: at, dedup: { key: `key${at}` } })
      await task.report()
      await task.cancel()
    }
  }),
  among('queue, stats, pause and resume among n tasks', 300, async ({ size, a }) => {
    await addTasks(a, size)
    return async () => {
      await a.queue('q').pause()
      await a.queue('q').stats()
      await a.queue('q').resume()
    }
  }),
  each('queue, listing of n tasks', 300, async ({ size, a, b }) => {
    await addTasks(a, size)
    return async () => consume(b.queue('q').tasks({ limit: size }))
  }),
  each('queue, events of n tasks', 100, async ({ size, a, b }) => {
    await work(a)
    const events = b.queue('q').events()
    return async () => {
      const last = addTasks(a, size).then((batch) => batch.result())
      void last.then(() => a.queue('q').add('t', 0, { id: 'last' }))
      await consume(events, (event) => 'id' in event && event.id === 'last')
    }
  }),
  each('queue, n dead letters, their listing and retry', 100, async ({ size, a, b }) => {
    const fail = (): never => {
      throw new Error('failed')
    }
    const worker = await b.queue('q').worker({ t: fail }, { onError: nothing })
    await a.queue('q').addAll(range(size).map((input) => ({ name: 't', input, options: { retry: 0 } })))
    await a.queue('q').drained()
    await worker.close()
    return () =>
      a
        .queue('q')
        .deadLetters(size)
        .then(() => a.queue('q').retryDeadLetters())
  }),
  each('queue, delete of n tasks', 300, async ({ size, a }) => {
    await addTasks(a, size)
    return () => a.queue('q').delete()
  }),
  each('schedule, n and their listing', 30, ({ size, a }) => async () => {
    await inTurn(size, (at) => schedule(a, at))
    await a.queue('q').schedules()
  }),
  each('job, of n items', 2000, async ({ size, a, b }) => {
    await work(b)
    return async () => (await a.queue('q').map('t', range(size))).result()
  }),
  each('job, results and delete of n items', 2000, async ({ size, a, b }) => {
    await work(a)
    const job = await a.queue('q').map('t', range(size))
    await job.result()
    return async () => {
      await consume((await b.queue('q').job(job.id))?.results() ?? [])
      await job.delete()
    }
  }),
  each('job, n and their listing', 20, async ({ size, a, b }) => {
    await work(b)
    return async () => {
      await together(size, async (at) => (await a.queue('q').map('t', [at])).result())
      await a.queue('q').jobs()
    }
  }),
]

const STORES: readonly Scene[] = [
  each('valueStore, n updates together', 200, async ({ size, a }) => {
    const store = valueStore(a, '/v', 0)
    await follow(store.status)(({ isPending }) => !isPending)
    return () => together(size, () => store.update((sum) => sum + 1))
  }),
  each('valueStore, n updates before its keeper is open', 200, ({ size, open }) => () => {
    const store = valueStore(open(), '/v', 0)
    return together(size, () => store.update((sum) => sum + 1))
  }),
  among('membersStore, a change among n members', 50, async ({ size, a, b }) => {
    await together(size, () => a.membership('g').join('0'))
    const member = await a.membership('g').join('0', { id: '!first' })
    const until = follow(membersStore<number>(b, 'g'))
    await until(({ isPending }) => !isPending)
    return (at) => Promise.all([member.update(String(at + 1)), until(({ members }) => members[0]?.data === at + 1)])
  }),
  among('tasksStore, a cancellation among n tasks', 300, async ({ size, a, b }) => {
    const batch = await addTasks(a, size)
    const until = follow(tasksStore(b, 'q', { state: 'cancelled', limit: CALLS }))
    await until(({ isPending }) => !isPending)
    return async (at) => {
      await batch[at]?.cancel()
      // The store pauses between readings, so only every twentieth change is awaited.
      if (at % 20 === 19) await until(({ tasks }) => tasks.length > at)
    }
  }),
  each('jobStore, a job of n items', 2000, async ({ size, a, b }) => {
    const job = await a.queue('q').map('t', range(size))
    await job.added
    return () =>
      Promise.all([
        work(a),
        follow(jobStore(b, 'q', job.id, { results: true }))(({ progress }) => progress?.done === size),
      ])
  }),
  each(
    'jobsStore, n jobs',
    20,
    ({ size, a, b }) =>
      () =>
        Promise.all([
          inTurn(size, (at) => a.queue('q').map('t', [at])),
          follow(jobsStore(b, 'q'))(({ jobs }) => jobs.length === size),
        ]),
  ),
]

export const SCENES: readonly Scene[] = [...TREE, ...LOCKS, ...VALUES, ...PAGES, ...TASKS, ...STORES]
