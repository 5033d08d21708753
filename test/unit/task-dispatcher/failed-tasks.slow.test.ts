// How long failed tasks stay by default, and which of them go when space is short.
import { afterEach, beforeEach, expect, test } from 'vitest'
import { DROPPED_FAILURES, readDropped } from '../../../src/base/dropped-failures.ts'
import type { ReplicaId } from '../../../src/base/ids.ts'
import { LIMITS } from '../../../src/base/limits.ts'
import { ensureNode } from '../../../src/client/retrying/nodes.ts'
import { announceHolder } from '../../../src/files/holders.ts'
import { Dispatcher } from '../../../src/task-dispatcher/dispatcher.ts'
import { FailureSpace } from '../../../src/task-dispatcher/failure-space.ts'
import { DispatcherState, RECENT_BYTES } from '../../../src/task-dispatcher/state.ts'
import { watchQueues } from '../../../src/task-dispatcher/watch-queues.ts'
import { readNode } from '../../../src/task-model/nodes.ts'
import type { DispatcherContext } from '../../../src/task-model/queue-context.ts'
import type { QueueConfig } from '../../../src/task-model/records/queue-config.ts'
import type { TaskFacts } from '../../../src/task-model/task-facts.ts'
import { AgeingTabs } from '../tasks/ageing-tabs.ts'
import { type OpenedPage, photo } from '../tasks/file-queue-tabs.ts'
import { newFacts } from '../tasks/task-facts.ts'

let tabs: AgeingTabs
let here: OpenedPage

beforeEach(async () => {
  tabs = new AgeingTabs()
  here = await tabs.page()
  await tabs.until(ensureNode(here.tab.client, '/tk', 'persistent'))
})

afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

function fail(): never {
  throw new Error('the mail server is down')
}

async function addFailing(inputs: readonly unknown[]): Promise<void> {
  await tabs.until(here.queue.addAll(inputs.map((input) => ({ name: 'fail', input }))))
  await tabs.until(here.queue.drained())
}

const countFailed = async (): Promise<number> => (await tabs.until(here.queue.stats())).failed

const countDropped = async (): Promise<number> =>
  readDropped(await tabs.until(readNode(here.tab.client, DROPPED_FAILURES)), tabs.server.wall).total

function announceRoom(browser: string, room: number): Promise<void> {
  const holder = { browser, replica: 1 as ReplicaId, room, lasting: false }
  return tabs.until(announceHolder(here.tab.client, holder, new AbortController().signal))
}

test('the failures of an outage stay until space is short, and then the latest 1000 do', async () => {
  let fullness = 0.4
  const context = { ...watchQueues(await tabs.open()), fullness: () => fullness }
  await tabs.until(new Dispatcher(context, { onProblem: (problem) => tabs.problems.push(problem) }).start())
  await tabs.until(here.queue.worker({ fail }, { slots: 100 }))
  const job = await tabs.until(here.queue.map('fail', [1], { retry: { max: 0 } }))
  await tabs.errorOf(job.result())
  await addFailing([photo('x'.repeat(100_000))])
  await addFailing(Array(1100).fill(0))
  await tabs.settle()
  expect([await countFailed(), await countDropped(), await tabs.countFiles(here)]).toEqual([1102, 0, 1])

  // The job keeps its item, and the oldest other task has the file.
  await announceRoom('phone', 50_000)
  await announceRoom('laptop', 1e9)
  await tabs.settle()
  expect([await countFailed(), await countDropped(), await tabs.countFiles(here)]).toEqual([1038, 64, 0])

  fullness = 0.5
  await tabs.settle()
  expect([await countFailed(), await countDropped()]).toEqual([1001, 101])
  expect(String(await tabs.errorOf(job.result()))).toContain('the mail server is down')
})

test.each(['tree', 'disk'])('results that only a retry needs go when the %s is short of space', async (short) => {
  let fullness = 0.4
  const { server } = tabs
  const asLeader = {
    followPrepared: server.followPrepared.bind(server),
    nodeAt: server.server.nodeAt.bind(server.server),
  }
  const context = { ...(await tabs.open()), ...asLeader, fullness: () => fullness }
  await tabs.until(new Dispatcher(context, { onProblem: (problem) => tabs.problems.push(problem) }).start())
  let isDown = true
  const handlers = { pack: () => photo('x'.repeat(100_000)), charge: () => (isDown ? fail() : 0), ship: () => 'sent' }
  await tabs.until(here.queue.worker(handlers))
  await tabs.until(here.queue.configure({ keep: 0 }))
  const add = (name: string, options = {}) => tabs.until(here.queue.add(name, 0, options))
  const packs = [await add('pack'), await add('pack')]
  const charge = await add('charge')
  const ship = await add('ship', { after: [...packs, charge] })
  const states = () => tabs.until(Promise.all(packs.map((pack) => pack.state().catch(({ code }) => code))))
  await tabs.settle()
  expect(await states()).toEqual(['done', 'done'])

  if (short === 'tree') fullness = 0.5
  else for (const [device, room] of Object.entries({ phone: 50_000, laptop: 1e9 })) await announceRoom(device, room)
  await tabs.settle()
  expect([await states(), await countFailed(), await countDropped()]).toEqual([['NoNode', 'NoNode'], 2, 0])
  isDown = false
  await tabs.until(here.queue.retryDeadLetters())
  expect(await tabs.until(ship.result())).toBe('sent')
})

/** Queues that exist only as their dispatcher's state, and share one FailureSpace. */
class Queues {
  readonly deleted: string[] = []
  readonly #space: FailureSpace

  constructor(context: Partial<DispatcherContext>) {
    this.#space = new FailureSpace({ ...watchQueues(here.tab), ...context })
  }

  /** Adds a queue whose task `<name><n>` has failed in the transaction `zxidOf(n)`. */
  add(name: string, count: number, zxidOf: (n: number) => number, more: Partial<TaskFacts> = {}): DispatcherState {
    const state = new DispatcherState(null)
    for (let n = 0; n < count; n++)
      state.record(newFacts(`${name}${n}`, zxidOf(n), { state: 'failed', mtime: zxidOf(n), ...more }))
    state.tick(60_000)
    const remove = async (tasks: readonly TaskFacts[]): Promise<boolean> => {
      this.deleted.push(...tasks.map(({ id }) => id))
      return true
    }
    this.#space.queues.add({ name, state, delete: remove })
    return state
  }

  async check(): Promise<void> {
    while (this.#space.takeTurn()) await tabs.until(this.#space.check())
  }
}

const ids = (name: string, count: number): string[] => Array.from({ length: count }, (_, n) => `${name}${n}`)

test('the oldest of all queues go first, and only until there is space', async () => {
  const queues: Queues = new Queues({ fullness: () => (queues.deleted.length < 100 ? 0.6 : 0.4) })
  queues.add('young', 1500, (n) => 9000 + n)
  queues.add('even', 1500, (n) => 2 + 2 * n)
  queues.add('odd', 1500, (n) => 3 + 2 * n)
  await queues.check()
  expect(queues.deleted.toSorted()).toEqual([...ids('even', 64), ...ids('odd', 64)].toSorted())
  expect(await countDropped()).toBe(128)
})

test.each<QueueConfig>([{ keepFailed: 2000 }, { keepFor: 1e9 }])(
  'a queue with %j has no spare tasks',
  async (config) => {
    const queues = new Queues({ fullness: () => 1 })
    const state = queues.add('a', 1100, (n) => 1 + n)
    state.config(config, 1)
    await queues.check()
    expect(queues.deleted).toEqual([])
    expect(state.orders(60_000).collects).toHaveLength(config.keepFailed === undefined ? 64 : 0)
  },
)

test('a task stays that stops its group, that another one needs, or that has only just failed', async () => {
  const queues = new Queues({ fullness: () => 1 })
  const state = queues.add('a', 1002, (n) => 10 + n)
  state.config({ groups: { g: { ordered: true, stopOnFailure: true } } }, 1)
  state.record(newFacts('stopper', 1, { state: 'failed', group: 'g' }))
  state.record(newFacts('dependency', 2, { state: 'failed' }))
  state.record(newFacts('user', 3, { after: ['dependency'], onDepFail: 'run' }))
  queues.add('fresh', 1100, (n) => 55_000 + n)
  await queues.check()
  expect(queues.deleted).toEqual(['a0', 'a1'])
})

test('a result for a retry goes after the spare tasks, and stays while an unfinished task needs it', async () => {
  const queues = new Queues({ fullness: () => 1 })
  const state = queues.add('a', 1001, (n) => 10 + n, { unmet: ['held', 'used'] })
  state.config({ keep: 0 }, 1)
  for (const id of ['held', 'used']) state.record(newFacts(id, 1, { state: 'done' }))
  expect(state.orders(60_000).collects).toEqual([])
  state.record(newFacts('user', 2000, { after: ['used'] }))
  await queues.check()
  expect(queues.deleted).toEqual(['a0', 'held'])
})

test.each([
  ['one device is full', [0, 1e9], ids('photo', 10)],
  ['all devices are full', [0, 0], [...ids('mail', 10), ...ids('photo', 10)]],
  ['all devices have space', [1e9, 1e9], []],
])('if %s', async (_, rooms, expected) => {
  for (const [at, room] of rooms.entries()) await announceRoom(`device${at}`, room)
  const queues = new Queues({ fullness: () => 0 })
  queues.add('mail', 1010, (n) => 1 + n, { bytes: 100 })
  queues.add('photo', 1010, (n) => 2000 + n, { bytes: 100, fileBytes: 100_000 })
  await queues.check()
  expect(queues.deleted).toEqual(expected)
})

test('the dead letters of a queue always fit into one reply', async () => {
  const queues = new Queues({ fullness: () => 0 })
  queues.add('short', 1100, (n) => 1 + n)
  const name = 'x'.repeat(200)
  const state = queues.add(name, 21_000, (n) => 2000 + n)
  await queues.check()
  expect(queues.deleted).toEqual(ids(name, 896))
  expect(state.failedSize.listBytes).toBeLessThanOrEqual(LIMITS.messageBytesMax / 2)
})

test('a client that dispatches keeps a fixed size for all queues, and tells its own page', async () => {
  const notices: string[] = []
  const queues = new Queues({ notice: ({ code, message }) => notices.push(`${code}: ${message}`) })
  queues.add('a', 1100, (n) => 1 + n, { bytes: RECENT_BYTES / 2150 })
  queues.add('b', 1100, (n) => 2000 + n, { bytes: RECENT_BYTES / 2150 })
  await queues.check()
  expect(queues.deleted).toEqual(ids('a', 64))
  await tabs.settle()
  await queues.check()
  expect(notices).toEqual([expect.stringMatching(/^FailedTasksDeleted: 64 failed tasks were deleted .* "a"/)])
})
