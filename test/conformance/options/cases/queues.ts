// The options of a queue: its limits, pauses, retention, lists and schedules.
import type { StandardSchema } from '../../../../src/index.ts'
import { OWN } from '../trace.ts'
import type { World } from '../world.ts'
import {
  add,
  type Case,
  collect,
  DAY,
  follow,
  HOUR,
  handlers,
  LONG,
  Made,
  MINUTE,
  numbers,
  type Options,
  type Queue,
  type Scene,
  timed,
  vary,
} from './parts.ts'

/** The limits in `groups` are those of the group `a`. */
const configure = (queue: Queue, { groups, ...others }: Options): Promise<unknown> =>
  queue.configure(groups ? { ...others, groups: { a: groups } } : others)

/** Two groups have five tasks each, and the second of `a` fails twice. */
const limited =
  (slots: number): Scene =>
  async (world, options) => {
    const { queue } = await world.open()
    await timed(world, 'the call', () => configure(queue, options))
    for (const group of ['a', 'b']) {
      for (const at of numbers(5)) {
        const work = { label: group + at, ms: group === 'a' ? 1000 : 1370, fails: group === 'a' && at === 1 }
        await add(world, queue, work, { group, id: work.label, retry: 1 })
      }
    }
    await world.until(1000)
    await (await world.open()).queue.worker(handlers(world), { slots })
    await world.until(40_000)
    await timed(world, 'the deletion', () => queue.handle('run', 'a1').delete())
    await world.until(50_000)
    await queue.configure(Object.fromEntries(Object.keys(options).map((key) => [key, undefined])))
    await world.until(70_000)
  }

/** A large queue must be unlimited by default. */
const crowded: Scene = async (world) => {
  const { queue } = await world.open()
  let running = 0
  await queue.addAll(numbers(150).map((input) => ({ name: 'run', input })))
  await queue.worker({ run: () => new Promise(() => running++) }, { slots: 200 })
  await world.until(900)
  world.trace.set('running', running)
}

const filling =
  (call: 'add' | 'addAll'): Scene =>
  async (world, options) => {
    const { queue } = await world.open()
    await queue.configure(options)
    for (const input of numbers(5)) {
      await world.until(3000 * (input + 1))
      const options = { delay: input === 0 ? HOUR : 0 }
      await timed(world, `call ${input}`, async () => {
        await (call === 'add' ? queue.add('run', input, options) : queue.addAll([{ name: 'run', input, options }]))
      })
    }
  }

/** A schedule and a job meet the queue's limits or a timed pause, while there is no worker. */
const heldBack =
  (what: 'schedule' | 'job'): Scene =>
  async (world, { pause, ...limits }) => {
    const { queue } = await world.open()
    await queue.configure(limits)
    if (pause) await queue.pause(pause)
    if (what === 'schedule') await setSchedule(queue, { every: 3100 })
    else
      void queue.map(
        'run',
        numbers(6).map(() => ({ label: 'item' })),
      )
    await world.until(14_500)
    world.trace.set('tasks', (await collect(queue.tasks())).length)
  }

/** The leader changes while a rate holds tasks back. */
const changingLeader: Scene = async (world, options) => {
  const { queue } = await world.open()
  await queue.configure(options)
  await queue.worker(handlers(world))
  for (const at of numbers(4)) await add(world, queue, { label: `task ${at}`, ms: 100 })
  await world.until(2000)
  await world.shutDownFor(500)
  await world.until(20_000)
}

/** A task that has ended keeps its key, although the queue keeps no tasks. */
const throttling: Scene = async (world, options) => {
  const { queue } = await world.open()
  await queue.configure({ keep: 0 })
  await queue.worker(handlers(world))
  for (const time of [1000, 50_000, 70_000]) {
    await world.until(time)
    await add(world, queue, { label: `task ${time}` }, options)
  }
  await world.time.sleep(2000)
}

/** Ends `size` tasks of each outcome, and counts those that are left as time passes. */
const retaining =
  (size: number, outcomes: readonly ('done' | 'failed')[]): Scene =>
  async (world, options) => {
    const { queue } = await world.open()
    await queue.configure(options)
    const run = (outcome: string): void => {
      if (outcome === 'failed') throw new world.library.NonRetryable(OWN)
    }
    await queue.addAll(outcomes.flatMap((input) => numbers(size).map(() => ({ name: 'run', input }))))
    const worker = await queue.worker({ run }, { slots: 64 })
    await queue.drained()
    await worker.close()
    const count = async (when: string): Promise<void> => {
      const { done, failed } = await queue.stats()
      world.trace.set(`tasks after ${when}`, { done, failed })
    }
    for (const seconds of [9, 20, 55, 75, 290, 320]) {
      await world.until(1000 * seconds)
      await count(`${seconds} s`)
    }
    await world.shutDownFor(400 * DAY)
    await world.time.sleep(MINUTE)
    await count('400 days')
    world.trace.set('dead letters', (await queue.deadLetters()).length)
  }

const deadLetters: Scene = async (world, { max }) => {
  const { queue } = await world.open()
  await queue.worker(handlers(world))
  for (const id of ['b', 'c', 'a']) await add(world, queue, { label: id, fails: true }, { id })
  await queue.drained()
  world.trace.set(
    'dead letters',
    (await queue.deadLetters(max)).map(({ id }) => id),
  )
}

/** `before` is an earlier pause, and `resumeAt` the time of `resume`. */
const pausing =
  (before: Options | null, resumeAt: number): Scene =>
  async (world, options) => {
    const { queue } = await world.open()
    await queue.worker(handlers(world))
    for (const at of numbers(2)) await add(world, queue, { label: `task ${at}`, ms: 2000 })
    await world.until(1000)
    if (before) await queue.pause(before)
    await timed(world, 'the call', () => queue.pause(options))
    world.trace.set('paused', (await queue.config()).paused ?? false)
    await world.untilMuchLater(resumeAt)
    await queue.resume()
    await world.time.sleep(MINUTE)
  }

const listing =
  (call: 'tasks' | 'watchTasks'): Scene =>
  async (world, query) => {
    const { queue } = await world.open()
    await queue.worker({ run: handlers(world)['run'] as never })
    await queue.add('run', { label: 'd', ms: 100 }, { id: 'd' })
    await queue.add('run', { label: 'b', ms: 100, fails: true }, { id: 'b' })
    await world.until(500)
    await queue.add('run', { label: 'e', ms: HOUR }, { id: 'e', group: 'g' })
    await queue.add('other', 0, { id: 'a', group: 'g' })
    await queue.add('other', 0, { id: 'c', delay: HOUR })
    await world.until(1000)
    if (call === 'watchTasks')
      follow(
        world,
        'lists',
        () => queue.watchTasks(query),
        (list) => list.map(({ id }) => id),
      )
    else {
      const ids = (await collect(queue.tasks(query))).map(({ id }) => id)
      world.trace.set('list', query['order'] ? ids : query['limit'] === undefined ? ids.sort() : ids.length)
    }
    await world.until(3000)
    await queue.add('other', 0, { id: 'aa' })
    await world.until(5000)
  }

const longList: Scene = async (world) => {
  const { queue } = await world.open()
  await queue.addAll(numbers(1100).map((input) => ({ name: 'run', input })))
  world.trace.set('listed', (await collect(queue.tasks())).length)
  for await (const { length } of queue.watchTasks()) {
    world.trace.set('watched', length)
    break
  }
  await world.until(3000)
  await timed(world, 'one more', () => queue.add('run', 0).then(() => {}))
}

const QUERIES = {
  state: ['failed', 'waiting', 'delayed', 'running', ['done', 'running']],
  name: ['other'],
  group: ['g', null],
  order: ['added', 'id'],
  limit: [2, 1],
}

/** Accepts only short texts, and changes them. */
const SHORT: StandardSchema = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value) => (String(value).length < 5 ? { value: `${value}!` } : { issues: [{ message: 'too long' }] }),
  },
}

const checking: Scene = async (world, { schemas, ...options }) => {
  const { keeper } = await world.open()
  const sides = Object.keys(schemas ?? {}).map((side) => [side, SHORT])
  const queue: Queue = keeper.queue(
    'checked',
    schemas ? { ...options, schemas: { run: Object.fromEntries(sides) } } : options,
  )
  await queue.worker({ run: (text) => text + text, other: (text) => text })
  for (const [name, size] of [
    ['other', 1],
    ...[1, 3, 98, 99, 16_000, 32_766, 32_767, 300_000].map((one) => ['run', one]),
  ]) {
    const before = world.filesStored
    const task = await queue.add(String(name), 'x'.repeat(Number(size))).catch(() => null)
    const outcome =
      task === null
        ? 'refused'
        : await task.result().then(
            ({ length }) => length,
            () => 'failed',
          )
    world.trace.set(`${name} of ${size}`, { outcome, files: world.filesStored - before })
  }
}

const setSchedule = (queue: Queue, { cron, tz, timezone, start, every, ...task }: Options): Promise<void> => {
  const times = Object.entries({ cron, tz, timezone, start, every }).filter(([, value]) => value !== undefined)
  return queue.schedule('id', Object.fromEntries(times) as never, { name: 'run', input: { label: 'task' }, ...task })
}

const scheduled: Scene = async (world, options) => {
  const { queue } = await world.open()
  await queue.worker({ ...handlers(world), other: () => world.mark('starts of the other') }, { slots: 4 })
  await world.until(500)
  await setSchedule(queue, options)
  const [info] = await queue.schedules()
  world.trace.set('seconds to the next time', Math.round((Number(info?.next) - world.time.wallTime()) / 1000 + 0.25))
  await world.until(20_000)
  // Setting the same schedule again changes nothing.
  await setSchedule(queue, options)
  await world.until(40_000)
}

/** The leader is away for three times of the schedule, and returns `lateBy` after the last. */
const missing =
  (lateBy: number): Scene =>
  async (world: World, options) => {
    const { queue } = await world.open()
    await queue.worker(handlers(world))
    await setSchedule(queue, { every: 2 * MINUTE, ...options })
    await world.until(1000)
    await world.shutDownFor(6 * MINUTE + lateBy - 1000)
    await world.until(9 * MINUTE)
  }

/** The first task of an ordered group has the options. */
const leadingGroup: Scene = async (world, options) => {
  const { queue } = await world.open()
  await queue.configure({ eachGroup: { ordered: true } })
  await add(world, queue, { label: 'subject' }, options)
  for (const at of numbers(3)) await add(world, queue, { label: `task ${at}` })
  await world.until(1000)
  await queue.worker(handlers(world), { slots: 4 })
  await world.until(10_000)
}

/** A task fails by its options, and is then retried by hand. */
const retriedByHand: Scene = async (world, options) => {
  const { queue } = await world.open()
  await queue.worker(handlers(world))
  const task = await queue.add('run', { label: 'subject', ms: 3000, fails: true }, options)
  await world.until(20_000)
  await task.retry()
  await timed(world, 'the result', () => task.result())
}

const rate = { limit: 2, per: 5000 }
const wide = limited(12)
const narrow = limited(1)
const start = (ms: number): Made => new Made(`the Date at ${ms}`, ({ time }) => new Date(time.wallTime() + ms))

const ofGroups = (key: 'eachGroup' | 'groups'): Case[] => [
  ...vary(
    'QueueAdmin.configure',
    { wide },
    {
      [key]: [{ concurrency: 1 }],
      [`${key}.concurrency`]: [2, 0, Infinity],
      [`${key}.rate`]: [rate],
      [`${key}.ordered`]: [true, false],
    },
  ),
  ...vary(
    'QueueAdmin.configure',
    { wide },
    { [`${key}.rate.limit`]: [1], [`${key}.rate.per`]: [3000] },
    { base: { [key]: { rate } } },
  ),
  ...vary(
    'QueueAdmin.configure',
    { wide },
    { [`${key}.stopOnFailure`]: [false, true] },
    { base: { [key]: { ordered: true } } },
  ),
]

export const QUEUES: readonly Case[] = [
  ...vary('QueueAdmin.configure', { wide }, { paused: [true, false], concurrency: [3, 1, 0, Infinity], rate: [rate] }),
  ...vary('QueueAdmin.configure', { wide }, { 'rate.limit': [1, Infinity], 'rate.per': [3000] }, { base: { rate } }),
  ...ofGroups('eachGroup'),
  ...ofGroups('groups'),
  // An entry of `groups` inherits from `eachGroup`.
  ...vary('QueueAdmin.configure', { wide }, {}, { base: { eachGroup: { concurrency: 1 }, groups: { weight: 1 } } }),
  ...vary('QueueAdmin.configure', { narrow }, { 'groups.weight': [3, 0.5, 1] }, { base: { concurrency: 1 } }),
  ...vary('QueueAdmin.configure', { narrow }, { 'eachGroup.weight': [3] }, { base: { concurrency: 1, groups: {} } }),
  ...vary('QueueAdmin.configure', { crowded }),
  ...vary(
    'QueueAdmin.configure',
    { filling: filling('add'), fillingAll: filling('addAll') },
    { maxPending: [3, 1, Infinity] },
  ),
  ...vary('QueueAdmin.configure', { scheduling: heldBack('schedule') }, { maxPending: [2], paused: [true] }),
  ...vary('QueueAdmin.pause', { scheduling: heldBack('schedule') }, {}, { base: { pause: { for: MINUTE } } }),
  ...vary('QueueAdmin.configure', { mapping: heldBack('job') }, { maxPending: [2] }),
  ...vary('QueueAdmin.configure', { changingLeader }, { rate: [rate] }),
  ...vary('TaskQueue.add', { throttling }, { 'dedup.throttle': [MINUTE] }, { base: { dedup: { key: 'key' } } }),
  ...vary(
    'QueueAdmin.configure',
    { retaining: retaining(4, ['done', 'failed']) },
    {
      keep: [2, 0, Infinity],
      keepFailed: [1, 0, Infinity],
      keepFor: [MINUTE, 0, Infinity],
    },
  ),
  ...vary('QueueAdmin.configure', { manyDone: retaining(1003, ['done']), manyFailed: retaining(1003, ['failed']) }),
  ...vary(
    'TaskQueue.add',
    { leadingGroup },
    {
      delay: [2500],
      runAt: [start(2500)],
      priority: [1],
      requires: [{ gpu: true }],
    },
  ),
  ...vary('TaskQueue.add', { leadingGroup }, {}, { base: { delay: 2500, dedup: { key: 'key', mode: 'debounce' } } }),
  ...vary('TaskQueue.add', { retriedByHand }, { expires: [2000], timeout: [2000], retry: [2], delay: [4000] }),
  ...vary('QueueAdmin.deadLetters', { deadLetters }, { max: [2, Infinity] }),
  ...vary('QueueAdmin.pause', { pausing: pausing(null, LONG) }, { for: [5000, 0, Infinity] }),
  ...vary('QueueAdmin.pause', { pausingAgain: pausing({ for: 8000 }, 20_000) }, { for: [3000, 12_000, 30_000] }),
  ...vary('QueueAdmin.pause', { paused: pausing({}, 20_000) }, {}, { base: { for: 3000 } }),
  ...vary('QueueAdmin.tasks', { listing: listing('tasks') }, QUERIES),
  ...vary('QueueAdmin.tasks', { listing: listing('tasks') }, {}, { base: { order: 'added', limit: 2, name: 'run' } }),
  ...vary('QueueAdmin.tasks', { longList }),
  ...vary('QueueAdmin.watchTasks', { listing: listing('watchTasks') }, QUERIES),
  ...vary(
    'Keeper.queue',
    { checking },
    {
      names: [['run'], []],
      valueBytesMax: [100, 262_144, Infinity],
      schemas: [{ in: 'short', out: 'short' }],
      'schemas.in': ['short'],
      'schemas.out': ['short'],
    },
  ),
  ...vary(
    'TaskQueue.schedule',
    { scheduled },
    {
      every: [11_000],
      start: [start(9000), start(-3000)],
      name: ['other'],
      input: [{ label: 'changed' }],
      options: [{ delay: 2000 }],
    },
    { base: { every: 7000 } },
  ),
  ...vary(
    'TaskQueue.schedule',
    { scheduled },
    { overlap: ['skip', 'allow'] },
    { base: { every: 7000, input: { label: 'long', ms: 10_000 } } },
  ),
  ...vary(
    'TaskQueue.schedule',
    { scheduled },
    {
      cron: ['*/15 * * * * *', '@weekly', '0 0 15 * MON', '0 0 L * *'],
      tz: ['Asia/Kolkata'],
      timezone: ['America/New_York'],
      start: [start(3 * DAY)],
    },
    { base: { cron: '0 9 * * *' } },
  ),
  ...vary('TaskQueue.schedule', { missing: missing(65_000) }, { missed: ['skip', 'all', 'once'] }),
  ...vary('TaskQueue.schedule', { justMissing: missing(55_000) }, {}, { base: { missed: 'skip' } }),
]
