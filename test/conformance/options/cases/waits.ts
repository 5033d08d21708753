// The options `signal` and `timeout` of the calls that wait, and of those that return a stream.
import type { Keeper } from '../../../../src/index.ts'
import type { Page, World } from '../world.ts'
import {
  type Case,
  collect,
  follow,
  handlers,
  LONG,
  MINUTE,
  type Options,
  type Scene,
  SIGNALS,
  timed,
  vary,
} from './parts.ts'

/** Prepares a wait, and returns the call and what ends its wait. */
type Wait = (page: Page, world: World) => Promise<readonly [(options: Options) => Promise<unknown>, () => unknown]>

const waiting =
  (prepare: Wait): Scene =>
  async (world, options) => {
    const [call, release] = await prepare(await world.open(), world)
    await world.until(1000)
    void timed(world, 'the call', () => call(options))
    const end = Object.keys(options).length === 0 ? LONG : 10_000
    await world.untilMuchLater(end)
    void timed(world, 'the release', async () => void (await release()))
    await world.until(end + 5000)
  }

const nothing = (): void => undefined
const WORK = { label: 'task' }

const WAITS: Readonly<Record<string, Wait>> = {
  'TaskHandle.result': async ({ queue }, world) => {
    const task = await queue.add('run', WORK)
    return [(options) => task.result(options), () => queue.worker(handlers(world))]
  },
  'Batch.result': async ({ queue }, world) => {
    const batch = await queue.addAll([{ name: 'run', input: WORK }])
    return [(options) => batch.result(options), () => queue.worker(handlers(world))]
  },
  'Job.result': async ({ queue }, world) => {
    const job = await queue.map('run', [WORK])
    return [(options) => job.result(options), () => queue.worker(handlers(world))]
  },
  'QueueAdmin.drained': async ({ queue }, world) => {
    await queue.add('run', WORK)
    return [(options) => queue.drained(options), () => queue.worker(handlers(world))]
  },
  'Barrier.wait': async ({ keeper }) => {
    const barrier = keeper.barrier('b')
    await barrier.close()
    return [(options) => barrier.wait(options), () => barrier.open()]
  },
  'DoubleBarrier.enter': async ({ keeper }) => {
    const enter = async (options?: Options) => (await keeper.doubleBarrier('b', 2).enter(options)).round
    return [enter, enter]
  },
  'Attendance.leave': async ({ keeper }) => {
    const [one, other] = await Promise.all([keeper.doubleBarrier('b', 2).enter(), keeper.doubleBarrier('b', 2).enter()])
    return [(options) => one.leave(options), () => other.leave()]
  },
  'CountdownLatch.wait': async ({ keeper }) => {
    const latch = keeper.latch('l', 2)
    await latch.countDown()
    return [(options) => latch.wait(options), () => latch.countDown()]
  },
  'Cache.until': async ({ keeper }) => {
    const cache = await keeper.cache('/c').ready()
    return [(options) => cache.until((nodes) => nodes.has('/c'), options).then(nothing), () => keeper.create('/c')]
  },
  'PlainQueue.take': async ({ keeper }) => {
    const queue = keeper.plainQueue('p')
    return [(options) => queue.take(options), () => queue.put('item')]
  },
  'PlainQueue.process': async ({ keeper }) => {
    const queue = keeper.plainQueue('p')
    return [(options) => queue.process((item) => item, options), () => queue.put('item')]
  },
  'Services.get': async ({ keeper }) => [
    (options) => keeper.services.get('s', options).then(nothing),
    () => keeper.services.offer('s', { port: 1 }),
  ],
}

type Call = (keeper: Keeper, options: Options) => Promise<unknown>

/** The call waits only for its replies, which are held back. */
const stalled =
  (call: Call): Scene =>
  async (world, options) => {
    const { keeper, queue } = await world.open()
    await keeper.create('/node')
    await keeper.cell('c').set(1)
    await queue.add('run', WORK, { id: 'task' })
    await world.until(1000)
    world.stallUntil(6000)
    void timed(world, 'the call', () => call(keeper, options).then(nothing))
    await world.until(MINUTE)
  }

const TIMED_CALLS: Readonly<Record<string, Call>> = {
  'Cache.ready': (keeper, options) => keeper.cache('/node').ready(options),
  'Cell.get': (keeper, options) => keeper.cell('c').get(options),
  'Cell.update': (keeper, options) => keeper.cell('c').update(() => 2, options),
  'CountdownLatch.countDown': (keeper, options) => keeper.latch('l', 2).countDown(options),
  'Counter.add': (keeper, options) => keeper.counter('n').add(1, options),
  'IdGenerator.next': (keeper, options) => keeper.ids('i').next(options),
  'Leases.obtain': (keeper, options) => keeper.leases.obtain('l', MINUTE, options),
  'TaskHandle.delete': (keeper, options) =>
    keeper
      .queue('q')
      .handle('run' as never, 'task')
      .delete(options),
}

const ABORTABLE_CALLS: Readonly<Record<string, Call>> = {
  'Cell.set': (keeper, options) => keeper.cell('c').set(2, options),
  'Cell.delete': (keeper, options) => keeper.cell('c').delete(options),
  'Group.members': (keeper, options) => keeper.membership('g').members(options),
  'QueueAdmin.tasks': (keeper, options) => collect(keeper.queue('q').tasks(options)),
  'Keeper.create': (keeper, options) => keeper.create('/new', null, options),
  'Keeper.delete': (keeper, options) => keeper.delete('/node', options),
  'Keeper.exists': (keeper, options) => keeper.exists('/node', options),
  'Keeper.getData': (keeper, options) => keeper.getData('/node', options),
  'Keeper.setData': (keeper, options) => keeper.setData('/node', 'data', options),
  'Keeper.getChildren': (keeper, options) => keeper.getChildren('/node', options),
  'Keeper.getAcl': (keeper, options) => keeper.getAcl('/node', options),
  'Keeper.setAcl': (keeper, options) =>
    keeper.setAcl('/node', [{ scheme: 'world', id: 'anyone', permissions: ['read'] }], options),
  'Keeper.multi': (keeper, options) => keeper.multi([{ op: 'check', path: '/node' }], options),
  'Keeper.multiRead': (keeper, options) => keeper.multiRead([{ op: 'getData', path: '/node' }], options),
  'Keeper.sync': (keeper, options) => keeper.sync('/', options),
  'Keeper.whoAmI': (keeper, options) => keeper.whoAmI(options),
  'Keeper.getEphemerals': (keeper, options) => keeper.getEphemerals('/', options),
  'Keeper.getAllChildrenNumber': (keeper, options) => keeper.getAllChildrenNumber('/', options),
}

/** Opens a stream, and returns the function that makes its first and its second change. */
type Stream = (page: Page, world: World, options: Options) => Promise<(at: number) => Promise<unknown>>

/** The changes come at 2 s and 5 s, before and after the signal. */
const streaming =
  (open: Stream): Scene =>
  async (world, options) => {
    const page = await world.open()
    await world.until(1000)
    const change = await open(page, world, options)
    for (const [at, time] of [2000, 5000].entries()) {
      await world.until(time)
      await change(at)
    }
    await world.until(8000)
  }

/** Follows two tasks, which end one at each change. */
const ofTasks =
  (open: (page: Page, world: World, options: Options) => Promise<unknown>): Stream =>
  async (page, world, options) => {
    const ends: (() => void)[] = []
    await page.queue.worker({ run: (at) => new Promise<void>((resolve) => (ends[at] = resolve)) }, { slots: 2 })
    await open(page, world, options)
    return async (at) => ends[at]?.()
  }

const addTwo = ({ queue }: Page) =>
  queue.addAll([0, 1].map((input) => ({ name: 'run', input, options: { id: `t${input}` } })))

const STREAMS: Readonly<Record<string, Stream>> = {
  'Batch.results': ofTasks(async (page, world, options) => {
    const batch = await addTwo(page)
    follow(
      world,
      'values',
      () => batch.results(options),
      ({ index }) => index,
    )
  }),
  'Batch.events': ofTasks(async (page, world, options) => {
    const batch = await addTwo(page)
    follow(
      world,
      'values',
      () => batch.events(options),
      ({ done }) => done,
    )
  }),
  'Job.events': ofTasks(async ({ queue }, world, options) => {
    const job = await queue.map('run', [0, 1])
    follow(
      world,
      'values',
      () => job.events(options),
      ({ done }) => done,
    )
  }),
  'TaskHandle.events': ofTasks(async (page, world, options) => {
    await addTwo(page)
    follow(
      world,
      'values',
      () => page.queue.handle('run', 't1').events(options),
      ({ state }) => state === 'done',
    )
  }),
  'QueueAdmin.watchTasks': ofTasks(async (page, world, options) => {
    await addTwo(page)
    follow(
      world,
      'values',
      () => page.queue.watchTasks({ state: 'done', ...options }),
      ({ length }) => length,
    )
  }),
  'QueueAdmin.events': ofTasks(async (page, world, options) => {
    await addTwo(page)
    await world.until(1500)
    follow(
      world,
      'values',
      () => page.queue.events(options),
      (event) => [event.kind, 'id' in event && event.id],
    )
  }),
  'QueueAdmin.listen': ofTasks(async (page, world, options) => {
    await addTwo(page)
    await timed(world, 'the call', () => {
      const target = page.queue.listen(options)
      for (const kind of ['done', 'end'] as const) target.addEventListener(kind, () => world.mark(kind))
    })
  }),
  'TaskQueue.watchJobs': async ({ queue }, world, options) => {
    follow(
      world,
      'values',
      () => queue.watchJobs(options),
      ({ length }) => length,
    )
    return () => queue.map('run', [0])
  },
  'Cache.events': async ({ keeper }, world, options) => {
    const cache = await keeper.cache('/c').ready()
    follow(
      world,
      'values',
      () => cache.events(options),
      (event) => [event.type, 'node' in event && event.node.path],
    )
    return (at) => keeper.create(at === 0 ? '/c' : '/c/child')
  },
  'Cell.watch': async ({ keeper }, world, options) => {
    follow(
      world,
      'values',
      () => keeper.cell('c').watch(options),
      (now) => now && [now.value, now.version],
    )
    return (at) => keeper.cell('c').set(at)
  },
  'Counter.watch': async ({ keeper }, world, options) => {
    follow(world, 'values', () => keeper.counter('n').watch(options), Number)
    return () => keeper.counter('n').add(2)
  },
  'Election.observe': async ({ keeper }, world, options) => {
    follow(
      world,
      'values',
      () => keeper.election('e').observe(options),
      (leader) => leader?.id ?? null,
    )
    return async (at) => void keeper.election('e', { id: `id ${at}` }).lead(() => world.time.sleep(500))
  },
  'Group.watch': async ({ keeper }, world, options) => {
    follow(
      world,
      'values',
      () => keeper.membership('g').watch(options),
      ({ length }) => length,
    )
    return () => keeper.membership('g').join()
  },
  'Services.watch': async ({ keeper }, world, options) => {
    follow(
      world,
      'values',
      () => keeper.services.watch('s', options),
      ({ length }) => length,
    )
    return (at) => keeper.services.offer('s', at)
  },
  'Keeper.watch': async ({ keeper }, world, options) => {
    follow(
      world,
      'values',
      () => keeper.watch('/c', options),
      ({ type, path }) => [type, path],
    )
    return (at) => (at === 0 ? keeper.create('/c') : keeper.create('/c/child'))
  },
  'Keeper.onState': async ({ keeper, disconnect }, world, options) => {
    keeper.onState(({ state }) => world.trace.append('states', state), options)
    return async () => disconnect(100)
  },
}

const connecting: Scene = async (world, options) => {
  const page = await world.open()
  await world.until(900)
  page.disconnect(4000)
  await world.until(1000)
  await timed(world, 'the call', () => page.keeper.connected(options))
}

const BOTH = { signal: SIGNALS, timeout: [3000, 0, Infinity] }

export const WAITING: readonly Case[] = [
  ...Object.entries(WAITS).flatMap(([call, wait]) => vary(call, { waiting: waiting(wait) }, BOTH)),
  ...Object.entries(TIMED_CALLS).flatMap(([call, one]) => vary(call, { stalled: stalled(one) }, BOTH)),
  ...Object.entries(ABORTABLE_CALLS).flatMap(([call, one]) =>
    vary(call, { stalled: stalled(one) }, { signal: SIGNALS.toReversed() }),
  ),
  ...Object.entries(STREAMS).flatMap(([call, open]) => vary(call, { streaming: streaming(open) }, { signal: SIGNALS })),
  ...vary('Keeper.watch', { streaming: streaming(STREAMS['Keeper.watch'] as Stream) }, { recursive: [true, false] }),
  ...vary('Keeper.connected', { connecting }, { signal: SIGNALS }),
]
