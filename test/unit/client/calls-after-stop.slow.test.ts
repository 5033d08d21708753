// @module-tag full
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import type { Clock } from '../../../src/client/clock.ts'
import type { SessionHost } from '../../../src/client/hold-deadline.ts'
import { Sessions } from '../../../src/client/sessions.ts'
import type { Keeper, KeeperError } from '../../../src/index.ts'
import { revoke } from '../../../src/keeper/joining/invitation.ts'
import type { KeeperParts } from '../../../src/keeper/parts.ts'
import { LeaseRecipe } from '../../../src/recipes/lease.ts'
import { dispatch } from '../../../src/task-dispatcher/page-dispatcher.ts'
import type { AnyTasks } from '../../../src/task-model/task-types.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import { MemoryFiles } from '../../../src/testing/memory-files.ts'
import { keeperOf } from '../keeper/keeper-of.ts'
import { OfflineDevice, SESSION_TIMEOUT } from '../keeper/offline-device.ts'
import { codeOf } from '../recipes/lossy.ts'
import { type LastingTab, Tabs } from '../recipes/tabs.ts'

let tabs: Tabs
let page: LastingTab
let keeper: Keeper
let queue: TaskQueue<AnyTasks>
/** The same in a page that keeps running. */
let other: Keeper
let otherQueue: TaskQueue<AnyTasks>
let stopDispatching: () => Promise<void>

beforeEach(async () => {
  tabs = new Tabs()
  tabs.step = 100
  const files = new MemoryFiles()
  page = Object.assign(await tabs.openLasting(), { files })
  const running = Object.assign(await tabs.openLasting(), { files })
  keeper = keeperOf(page)
  other = keeperOf(running)
  queue = new TaskQueue(page, 'q')
  otherQueue = new TaskQueue(running, 'q')
  stopDispatching = dispatch(running, () => tabs.server.now)
})
afterEach(async () => {
  await tabs.until(stopDispatching())
  await tabs.close()
})

/** Longer than the session timeout, and long enough to be noticed but shorter than the timeout. */
const [LONG, SHORT] = [12_000, 6000]

/** Stops the page, and makes the call before the page has heard anything of what it has missed. */
async function afterStop<T>(ms: number, call: () => Promise<T>): Promise<T> {
  await tabs.pass(300)
  page.freeze()
  await tabs.pass(ms, 500)
  const made = call()
  made.catch(() => undefined)
  await tabs.pass(100)
  page.thaw()
  return tabs.until(made)
}

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = []
  for await (const item of items) found.push(item)
  return found
}
const first = async <T>(items: AsyncIterable<T>): Promise<T | undefined> => {
  for await (const item of items) return item
  return undefined
}
const count = async (items: Promise<readonly unknown[]>): Promise<number> => (await items).length
const text = ({ data }: { readonly data: Uint8Array | null }): string => new TextDecoder().decode(data ?? undefined)
const ignore = (): void => undefined
const forever = (): Promise<never> => new Promise(ignore)
const echo = () => otherQueue.worker({ t: (input: unknown) => input })
const failing = () => otherQueue.worker({ t: () => Promise.reject(new Error('no')) })
const addTask = (options = {}) => queue.add('t', 1, { id: 'a', retry: 0, ...options })
const task = () => queue.handle('t', 'a')
const taskCount = () => count(all(otherQueue.tasks()))
const startJob = async () => {
  const job = await queue.map('t', [1, 2], { id: 'j', shared: 'common', retry: 0 })
  await job.added
  return job
}
const SCHEDULE = ['s', { every: 3_600_000 }, { name: 't', input: 1 }] as const

interface Case {
  readonly name: string
  /** Runs before the stop, and resolves with the call to make after it. */
  readonly prepare: () => Promise<() => Promise<unknown>>
  readonly expected: unknown
}

/** `call` gets the result of `before`. Its own result shows that it was applied exactly once. */
function given<T>(
  name: string,
  before: () => T,
  call: (made: Awaited<T>) => Promise<unknown>,
  expected: unknown,
): Case {
  const prepare = async () => {
    const made = await before()
    return () => call(made)
  }
  return { name, prepare, expected }
}
const simply = (name: string, call: () => Promise<unknown>, expected: unknown): Case =>
  given(name, ignore, call, expected)

const cell = () => keeper.cell<number>('c')
const setCell = () => cell().set(1)
const plain = () => keeper.plainQueue('p')
const lease = () => new LeaseRecipe(page).obtain('l', 600_000)

/** These calls change the application's data. */
const WRITES: readonly Case[] = [
  simply('create', async () => (await keeper.create('/n')).path, '/n'),
  simply('an ephemeral create', async () => (await keeper.create('/n', null, { mode: 'ephemeral' })).path, '/n'),
  simply('cell.set', async () => (await setCell()).version, 0),
  simply('cell.set of a first value', async () => (await cell().set(1, { ifVersion: null })).version, 0),
  given('cell.set with a version', setCell, async () => (await cell().set(2, { ifVersion: 0 })).version, 1),
  given('cell.update', setCell, async () => (await cell().update((n = 0) => n + 1)).value, 2),
  given(
    'cell.delete',
    setCell,
    () =>
      cell()
        .delete(0)
        .then(() => cell().get()),
    null,
  ),
  simply('counter.add', () => keeper.counter('n').add(1), 1),
  simply('ids.next', () => keeper.ids('n').next(), 1),
  simply('latch.countDown', () => keeper.latch('l', 3).countDown(), 2),
  simply('latch.reset', () => keeper.latch('l', 3).reset(), undefined),
  simply(
    'barrier.close',
    () =>
      keeper
        .barrier('b')
        .close()
        .then(() => codeOf(other.barrier('b').wait({ timeout: 300 }))),
    'Timeout',
  ),
  given(
    'barrier.open',
    () => keeper.barrier('b').close(),
    () =>
      keeper
        .barrier('b')
        .open()
        .then(() => other.barrier('b').wait()),
    undefined,
  ),
  simply(
    'plainQueue.put',
    () =>
      plain()
        .put('x')
        .then(() => plain().size()),
    1,
  ),
  given(
    'plainQueue.take',
    () => plain().put('x'),
    () => plain().take().then(text),
    'x',
  ),
  given(
    'plainQueue.process',
    () => plain().put('x'),
    () => plain().process(text),
    'x',
  ),
  given(
    'locks.revoke',
    () => other.locks.acquire('x'),
    () => keeper.locks.revoke('x').then(() => keeper.locks.query('x')),
    { held: [], pending: [] },
  ),
  simply('keeper.revoke', () => revoke({ context: page } as unknown as KeeperParts, '0'.repeat(32)), undefined),
  simply('queue.add', () => queue.add('t', 1).then(taskCount), 1),
  simply('queue.add with a key', () => queue.add('t', 1, { dedup: { key: 'k' } }).then(taskCount), 1),
  simply('queue.addAll', () => queue.addAll([1, 2].map((input) => ({ name: 't', input }))).then(taskCount), 2),
  simply('queue.configure', async () => (await queue.configure({ maxPending: 5 })).maxPending, 5),
  simply('queue.pause', () => queue.pause().then(async () => (await queue.config()).paused), true),
  simply('queue.resume', () => queue.resume(), undefined),
  simply('queue.schedule', () => queue.schedule(...SCHEDULE).then(() => count(queue.schedules())), 1),
  given(
    'queue.unschedule',
    () => queue.schedule(...SCHEDULE),
    () => queue.unschedule('s'),
    true,
  ),
  given('queue.delete', addTask, () => queue.delete(), true),
  given(
    'queue.retryDeadLetters',
    () => failing().then(() => addTask()),
    () => queue.retryDeadLetters(),
    1,
  ),
  given('task.cancel', addTask, (handle) => handle.cancel(), 'cancelled'),
  given(
    'task.retry',
    () => failing().then(() => addTask()),
    (handle) => handle.retry(),
    true,
  ),
  given(
    'task.runNow',
    () => addTask({ delay: 600_000 }),
    (handle) => handle.runNow(),
    true,
  ),
  given('task.delete', addTask, (handle) => handle.delete(), true),
  given(
    'job.retry',
    () => failing().then(startJob),
    (job) => job.retry(),
    2,
  ),
]

const OTHERS: readonly Case[] = [
  given('cell.get', setCell, async () => (await cell().get())?.value, 1),
  given('cell.watch', setCell, async () => (await first(cell().watch()))?.value, 1),
  simply('counter.get', () => keeper.counter('n').get(), 0),
  simply('latch.remaining', () => keeper.latch('l', 3).remaining(), 3),
  given(
    'latch.wait',
    () => other.latch('l', 1).countDown(),
    () => keeper.latch('l', 1).wait(),
    undefined,
  ),
  simply('barrier.wait', () => keeper.barrier('b').wait(), undefined),
  simply('doubleBarrier.enter', async () => (await keeper.doubleBarrier('b', 1).enter()).round, 1),
  given(
    'attendance.leave',
    () => keeper.doubleBarrier('b', 1).enter(),
    (round) => round.leave(),
    undefined,
  ),
  simply('locks.request', () => keeper.locks.request('x', (hold) => hold.signal.aborted), false),
  simply(
    'locks.request if available',
    () => keeper.locks.request('x', { ifAvailable: true }, (hold) => hold?.name),
    'x',
  ),
  simply('locks.acquire', async () => (await keeper.locks.acquire('x', { steal: true })).name, 'x'),
  simply('locks.acquireAll', async () => (await keeper.locks.acquireAll(['x', 'y'])).holds.length, 2),
  simply('locks.query', () => keeper.locks.query('x'), { held: [], pending: [] }),
  given(
    'hold.release',
    () => keeper.locks.acquire('x'),
    (hold) => hold.release(),
    undefined,
  ),
  simply('semaphore.request', () => keeper.semaphore('s', 2).request(() => keeper.semaphore('s', 2).used()), 1),
  simply('semaphore.used', () => keeper.semaphore('s', 2).used(), 0),
  simply('election.lead', () => keeper.election('e').lead(({ id }) => id), 'page'),
  simply('election.leader', () => keeper.election('e').leader(), null),
  simply('election.observe', () => first(keeper.election('e').observe()), null),
  simply(
    'partition.run',
    () =>
      new Promise((resolve, reject) =>
        keeper
          .partition('p', ['x'])
          .run(({ item }) => resolve(item))
          .catch(reject),
      ),
    'x',
  ),
  simply(
    'membership.join',
    () =>
      keeper
        .membership('g')
        .join()
        .then(() => count(other.membership('g').members())),
    1,
  ),
  simply('membership.members', () => keeper.membership('g').members(), []),
  given(
    'membership.update',
    () => keeper.membership('g').join(),
    (member) => member.update('x'),
    undefined,
  ),
  given(
    'membership.leave',
    () => keeper.membership('g').join(),
    (member) => member.leave(),
    undefined,
  ),
  simply('presence', () => keeper.presence('/me', 'x').then(() => other.getData('/me').then(text)), 'x'),
  simply('services.offer', () => keeper.services.offer('s', 1).then(() => count(other.services.instances('s'))), 1),
  simply('services.instances', () => keeper.services.instances('s'), []),
  simply('services.provider', async () => (await keeper.services.provider('s')).pick(), null),
  simply('cache.ready', async () => (await keeper.cache('/none').ready()).nodes.size, 0),
  simply('plainQueue.size', () => plain().size(), 0),
  simply('leases.obtain', async () => (await lease()) !== null, true),
  given('lease.renew', lease, async (held) => (await held?.renew()) !== null, true),
  given('lease.release', lease, async (held) => held?.release().then(async () => (await lease()) !== null), true),
  simply(
    'queue.add with a file',
    () => queue.add('t', new Blob([new Uint8Array(300_000)]), { id: 'a' }).then(taskCount),
    1,
  ),
  simply(
    'queue.worker',
    () => queue.worker({ t: () => 'ran' }).then(async () => (await otherQueue.add('t', 1)).result()),
    'ran',
  ),
  given(
    'queue.close',
    () => queue.worker({ t: ignore }),
    () => queue.close(),
    undefined,
  ),
  simply('queue.config', () => queue.config(), {}),
  given('queue.stats', addTask, async () => (await queue.stats()).waiting, 1),
  simply('queue.drained', () => queue.drained(), undefined),
  given('queue.tasks', addTask, () => count(all(queue.tasks())), 1),
  given('queue.watchTasks', addTask, async () => (await first(queue.watchTasks()))?.length, 1),
  simply('queue.deadLetters', () => queue.deadLetters(), []),
  simply('queue.schedules', () => queue.schedules(), []),
  simply('queue.guests', () => queue.guests(), []),
  given('queue.job', startJob, async () => (await queue.job('j'))?.name, 't'),
  given('queue.jobs', startJob, () => count(queue.jobs()), 1),
  given('queue.watchJobs', startJob, async () => (await first(queue.watchJobs()))?.length, 1),
  given('queue.map', echo, async () => (await startJob()).result(), [1, 2]),
  given(
    'task.result',
    () => echo().then(() => addTask()),
    () => task().result(),
    1,
  ),
  given('task.state', addTask, () => task().state(), 'waiting'),
  given('task.report', addTask, async () => (await task().report()).state, 'waiting'),
  given('task.events', addTask, async () => (await first(task().events()))?.state, 'waiting'),
  given('task.input', addTask, () => task().input(), 1),
  given('task.preview', addTask, () => task().preview(), '1'),
  given(
    'batch.progress',
    () => queue.addAll([{ name: 't', input: 1 }]),
    async (batch) => (await batch.progress()).open,
    1,
  ),
  given(
    'batch.events',
    () => queue.addAll([{ name: 't', input: 1 }]),
    async (batch) => (await first(batch.events()))?.open,
    1,
  ),
  given(
    'job.result',
    () => echo().then(startJob),
    (job) => job.result(),
    [1, 2],
  ),
  given(
    'job.results so far',
    () => echo().then(startJob),
    (job) => count(all(job.results({ wait: false }))),
    2,
  ),
  given('job.shared', startJob, (job) => job.shared(), 'common'),
  given('job.progress', startJob, async (job) => (await job.progress()).total, 2),
  given('job.report', startJob, async (job) => (await job.report()).total, 2),
  given('job.events', startJob, async (job) => (await first(job.events()))?.total, 2),
  given('job.failures', startJob, (job) => job.failures(), []),
  given('job.pause', startJob, (job) => job.pause(), undefined),
  given('job.resume', startJob, (job) => job.resume(), undefined),
  given('job.cancel', startJob, (job) => job.cancel(), undefined),
  given('job.delete', startJob, (job) => job.delete().then(() => queue.job('j')), null),
]

/** These writes have a version or replace nothing, so a lost lock does not concern them. */
const SAFE = WRITES.filter(({ name }) => /^(cell\.set .*|cell\.delete|ids\.next)$/.test(name))
const UNSAFE = WRITES.filter((one) => !SAFE.includes(one))
const refusalOf = (name: string) => ({
  code: /^(cell|counter)\./.test(name) ? 'LockLost' : 'SessionExpired',
  outcome: 'not-applied',
})

describe('the first call of a woken page', () => {
  test.each([...WRITES, ...OTHERS])('$name runs in the next session', async ({ prepare, expected }) => {
    expect(await afterStop(LONG, await tabs.until(prepare()))).toEqual(expected)
  })

  test.each([...WRITES, ...OTHERS])('$name runs in a session that has survived', async ({ prepare, expected }) => {
    const { sessionId } = keeper
    const hold = await tabs.until(keeper.locks.acquire('held', { lossPolicy: 'lost' }))
    expect(await afterStop(SHORT, await tabs.until(prepare()))).toEqual(expected)
    expect([keeper.sessionId, hold.signal.aborted]).toEqual([sessionId, false])
  })

  test.each(UNSAFE)('$name is refused if the page held a lock', async ({ name, prepare }) => {
    await tabs.until(keeper.locks.acquire('held'))
    const refused = afterStop(LONG, await tabs.until(prepare()))
    await expect(refused).rejects.toMatchObject(refusalOf(name))
  })

  test.each(SAFE)('$name is refused if the page held a presence', async ({ prepare }) => {
    await tabs.until(keeper.presence('/me'))
    const refused = afterStop(LONG, await tabs.until(prepare()))
    await expect(refused).rejects.toMatchObject({ code: 'SessionExpired', outcome: 'not-applied' })
  })

  test.each([...SAFE, ...OTHERS])('$name runs although the page held a lock', async ({ prepare, expected }) => {
    await tabs.until(keeper.locks.acquire('held'))
    expect(await afterStop(LONG, await tabs.until(prepare()))).toEqual(expected)
  })
})

describe('a call of a running page without a connection', () => {
  const TIMEOUT = 10_000
  const REFUSED = { code: 'SessionExpired', outcome: 'not-applied' }

  /** Starts an outage of `ms` milliseconds, and returns when `passed` of them are over. */
  async function outage(ms: number, passed: number): Promise<void> {
    await tabs.pass(300)
    page.goOffline(ms)
    await tabs.server.settled()
    await tabs.pass(passed, 500)
    expect(keeper.state).toBe('suspended')
  }
  /** The page gives up its session just after the call, before it has reconnected. */
  const beforeGivingUp = () => outage(TIMEOUT + 100, TIMEOUT - 100)
  const beforeLearningOfExpiry = async (): Promise<void> => {
    await outage(3000, 2900)
    page.expire()
  }

  describe.each([
    { end: 'the page gives up its session', disturb: beforeGivingUp },
    { end: 'the leader reports that the session has expired', disturb: beforeLearningOfExpiry },
  ])('just before $end', ({ disturb }) => {
    test.each([...WRITES, ...OTHERS])('$name runs in the next session', async ({ prepare, expected }) => {
      const call = await tabs.until(prepare())
      await disturb()
      expect(await tabs.until(call())).toEqual(expected)
    })

    test.each(UNSAFE)('$name is refused if the page held a lock', async ({ name, prepare }) => {
      await tabs.until(keeper.locks.acquire('held'))
      const call = await tabs.until(prepare())
      await disturb()
      await expect(tabs.until(call())).rejects.toMatchObject(refusalOf(name))
    })

    test('is not overtaken by the calls that are made for the next session', async () => {
      await tabs.until(keeper.create('/n'))
      await disturb()
      const write = (value: string) => Promise.all([keeper.setData('/n', value), plain().put(value)])
      const writes = [write('a')]
      keeper.onState(({ state }) => {
        if (state === 'lost' || state === 'connecting') writes.push(write(state))
      })
      await tabs.until(keeper.sync('/').then(() => Promise.all(writes)))
      const items = await tabs.until(Promise.all(writes.map(() => plain().take().then(text))))
      expect(items).toEqual(['a', 'lost', 'connecting'])
      expect(text(await tabs.until(keeper.getData('/n')))).toBe('connecting')
    })
  })

  test.each(WRITES)('$name rejects one session timeout later if the outage lasts', async ({ prepare }) => {
    const call = await tabs.until(prepare())
    await outage(3 * TIMEOUT, 6000)
    const calledAt = tabs.server.now
    await expect(tabs.until(call())).rejects.toMatchObject(REFUSED)
    expect(tabs.server.now - calledAt).toBe(TIMEOUT)
  })

  test.each(OTHERS)('$name rejects within a session timeout, or outlasts the outage', async ({ prepare }) => {
    const call = await tabs.until(prepare())
    await outage(3 * TIMEOUT, 6000)
    let code: unknown = 'pending'
    void codeOf(call()).then((settled) => {
      code = settled
    })
    await tabs.server.settled()
    await tabs.pass(TIMEOUT, 500)
    const afterTimeout = code
    await tabs.pass(TIMEOUT + 1000, 500)
    expect(code).toBe(afterTimeout)
  })

  test('is never sent after it has rejected', async () => {
    await outage(TIMEOUT + 7000, 6000)
    const codes = await tabs.until(Promise.all([keeper.create('/n'), setCell(), addTask()].map(codeOf)))
    await tabs.until(keeper.connected())
    await tabs.pass(1000)
    const left = await tabs.until(Promise.all([other.exists('/n'), cell().get(), taskCount()]))
    expect({ codes, left }).toEqual({ codes: Array(3).fill('SessionExpired'), left: [null, null, 0] })
  })

  test('runs in the next session with the option `offline` too, and reads do not wait for it', async () => {
    await tabs.until(other.cell('c').set(1))
    const device = new OfflineDevice(tabs.server, page)
    const offline = device.open()
    await tabs.until(offline.connected())
    device.disconnect()
    await tabs.pass(SESSION_TIMEOUT - 500)
    const calls = [offline.cell('c').set(2), offline.create('/n'), offline.locks.request('x', ignore)].map(codeOf)
    await tabs.pass(1000)
    expect(offline.state).toBe('connecting')
    expect(await tabs.until(offline.cell('c').get(), 500)).toMatchObject({ value: 1 })
    device.reconnect()
    expect(await tabs.until(Promise.all(calls))).toEqual(Array(3).fill('resolved'))
  })
})

describe.each([
  { session: 'has ended', ms: LONG },
  { session: 'has survived', ms: SHORT },
])('if the session $session', ({ ms }) => {
  test('lock requests join in the order of their calls, with or without a signal', async () => {
    const granted: number[] = []
    const request = (n: number) =>
      keeper.locks.request('x', n % 2 === 0 ? { signal: new AbortController().signal } : {}, () => granted.push(n))
    let late: Promise<unknown> | undefined
    keeper.onState(({ state }) => {
      if (state === 'connecting') late ??= request(4)
    })
    await afterStop(ms, () => Promise.all([0, 1, 2, 3].map(request)))
    await tabs.until(late ?? request(4))
    expect(granted).toEqual([0, 1, 2, 3, 4])
  })

  test("the keeper's own calls keep their order", async () => {
    const [, , read] = await afterStop(ms, () =>
      Promise.all([
        keeper.create('/n/m', '', { parents: false }).catch(ignore),
        keeper.create('/n', 'a').then(ignore),
        keeper.setData('/n', 'b').then(() => keeper.getData('/n')),
      ]),
    )
    expect([text(read), await tabs.until(keeper.exists('/n/m'))]).toEqual(['b', null])
  })

  test('a write is not overtaken by the release of the lock that guards it', async () => {
    const hold = await tabs.until(keeper.locks.acquire('x', { lossPolicy: 'lost' }))
    const [written] = await afterStop(ms, () =>
      Promise.all([codeOf(keeper.multi([hold.guard(), { op: 'create', path: '/n' }])), hold.release()]),
    )
    expect(written).toBe(ms === LONG ? 'SessionExpired' : 'resolved')
  })

  test('items, tasks and the changes of a barrier keep their order', async () => {
    await tabs.until(queue.configure({ groups: { g: { ordered: true } } }))
    const barrier = keeper.barrier('b')
    const [, , , waited] = await afterStop(ms, () =>
      Promise.all([
        Promise.all(['a', 'b', 'c'].map((item) => plain().put(item))),
        Promise.all([1, 2, 3].map((n) => queue.add('t', n, { group: 'g' }))),
        Promise.all([barrier.wait(), barrier.close(), barrier.open(), barrier.close()]),
        codeOf(barrier.wait({ timeout: 5000 })),
      ]),
    )
    const ran: unknown[] = []
    await tabs.until(otherQueue.worker({ t: (n: unknown) => ran.push(n) }).then(() => otherQueue.drained()))
    const items = await tabs.until(Promise.all([0, 1, 2].map(() => plain().take().then(text))))
    expect({ items, ran, waited }).toEqual({ items: ['a', 'b', 'c'], ran: [1, 2, 3], waited: 'Timeout' })
  })

  test('signals and timeouts end the wait, and such calls are never applied', async () => {
    page.freeze()
    await tabs.pass(ms, 500)
    // The page learns nothing before the timeouts.
    page.deafen(3000)
    tabs.lag = () => 1500
    const stop = new AbortController()
    const { signal } = stop
    const calls = [
      keeper.counter('n').add(1, { timeout: 200 }),
      keeper.locks.acquire('x', { timeout: 200 }),
      keeper.counter('n').add(1, { signal }),
      keeper.create('/n', null, { signal }),
      queue.add('t', 1, { signal }),
    ].map(codeOf)
    stop.abort()
    page.thaw()
    expect(await tabs.until(Promise.all(calls), 500)).toEqual(['Timeout', 'Timeout', 'Aborted', 'Aborted', 'Aborted'])
    tabs.lag = () => 0
    await tabs.pass(5000)
    const left = [keeper.counter('n').get(), keeper.exists('/n'), keeper.locks.query(), taskCount()]
    expect(await tabs.until(Promise.all(left))).toEqual([0, null, { held: [], pending: [] }, 0])
  })

  test('closing the keeper settles the calls that wait', async () => {
    const [added] = await afterStop(ms, () => Promise.all([codeOf(keeper.counter('n').add(1)), keeper.close()]))
    expect(['Closed', 'SessionExpired']).toContain(added)
    expect(await tabs.until(other.counter('n').get())).toBe(0)
  })
})

test('a write is held back although the connection outlives the stop', async () => {
  page.freeze()
  await tabs.pass(LONG, 500)
  let sent = ''
  tabs.fate = (frame) => {
    if (keeper.state === 'connected' && keeper.sessionId === sessionId) sent += new TextDecoder().decode(frame)
    return 'passes'
  }
  const { sessionId } = keeper
  await afterStop(0, () => keeper.create('/held-back'))
  expect(sent).not.toContain('/held-back')
})

test('the release of a lease that has waited behind another one runs although the page held a lock', async () => {
  const leases = new LeaseRecipe(page)
  const held = await tabs.until(Promise.all(['k', 'l'].map((name) => leases.obtain(name, 600_000))))
  await tabs.until(keeper.locks.acquire('x'))
  page.freeze()
  const releases = held.map(async (one) => one?.release()).map(codeOf)
  await tabs.pass(LONG, 500)
  page.thaw()
  expect((await tabs.until(Promise.all(releases)))[1]).toBe('resolved')
  expect(await tabs.until(lease())).not.toBeNull()
})

test('a read under a lost lock resolves after its signal has aborted, and later writes are refused', async () => {
  await tabs.until(Promise.all([setCell(), keeper.create('/n')]))
  const hold = await tabs.until(keeper.locks.acquire('x', { lossPolicy: 'lost' }))
  const outcomes = await afterStop(LONG, async () => {
    await cell().get()
    const guarded = keeper.multi([hold.guard(), { op: 'delete', path: '/n' }])
    return Promise.all([hold.signal.aborted, codeOf(guarded), codeOf(cell().set(2))])
  })
  expect(outcomes).toEqual([true, 'NoNode', 'LockLost'])
})

test('the calls of a page that is blocked again and again make progress between the blocks', async () => {
  await tabs.until(setCell())
  tabs.lag = () => 10
  const block = async (): Promise<void> => {
    page.freeze()
    await tabs.pass(SHORT, 500)
    page.thaw()
  }
  const applied: string[] = []
  await block()
  keeper.create('/n').then(() => applied.push('create'), ignore)
  setCell().then(() => applied.push('set'), ignore)
  for (let blocks = 0; blocks < 8; blocks++) {
    await tabs.server.settled()
    await block()
  }
  expect(applied).toEqual(['create', 'set'])
})

test('a probe that was answered before a second stop does not release the calls after that stop', async () => {
  tabs.lag = () => 10
  page.freeze()
  await tabs.pass(SHORT, 500)
  page.thaw()
  const early = codeOf(keeper.create('/early'))
  await tabs.server.settled()
  page.freeze()
  await tabs.pass(LONG, 500)
  tabs.lag = () => 0
  const late = await afterStop(0, () => Promise.all([keeper.create('/late'), setCell()].map(codeOf)))
  expect(late).toEqual(['resolved', 'resolved'])
  await tabs.until(early)
})

test('an addition that was in flight at the stop is not repeated', async () => {
  await tabs.until(keeper.counter('n').add(1))
  tabs.fate = (frame) => {
    if (!new TextDecoder().decode(frame).includes('/tk/marks/')) return 'passes'
    page.freeze()
    return 'cut after'
  }
  const adding = keeper
    .counter('n')
    .add(1)
    .catch((error: unknown) => error)
  await tabs.pass(LONG, 500)
  tabs.fate = () => 'passes'
  page.thaw()
  expect(await tabs.until(adding)).toMatchObject({ code: 'SessionExpired', outcome: 'unknown' })
  expect(await tabs.until(keeper.counter('n').get())).toBe(2)
})

test('a page that wakes offline answers reads, and gives up its writes after a session timeout', async () => {
  await tabs.until(other.cell('c').set(1))
  const device = new OfflineDevice(tabs.server, page)
  const offline = device.open()
  await tabs.until(offline.connected())
  page.freeze()
  await tabs.pass(LONG, 500)
  const write = codeOf(offline.cell('c').set(2))
  const reads = Promise.all([offline.cell('c').get(), offline.barrier('b').wait(), offline.queue('q').config()])
  device.disconnect()
  page.thaw()
  expect(await tabs.until(reads, 500)).toMatchObject([{ value: 1 }, undefined, {}])
  expect(await tabs.until(write, SESSION_TIMEOUT + 500)).toBe('SessionExpired')
})

describe('a write of a woken page', () => {
  const group = () => keeper.membership('g')
  /** Starts a call that never resolves, and gives it time to take its place. */
  const pending = (call: Promise<unknown>): void => void call.catch(ignore)
  const joinTwice = async () => group().join(null, { id: (await group().join()).id })
  const abortCreate = (path: string, ms: number) => {
    const stop = new AbortController()
    page.deafen(200)
    page.clock.after(ms, () => stop.abort())
    if (ms === 0) queueMicrotask(() => stop.abort())
    return codeOf(keeper.create(path, null, { mode: 'ephemeral', signal: stop.signal }))
  }

  async function outcomes(before: () => unknown): Promise<unknown[]> {
    await tabs.until(Promise.resolve(before()))
    await tabs.pass(500)
    return afterStop(LONG, () => Promise.all([keeper.create('/w'), setCell(), addTask()].map(codeOf)))
  }

  describe.each<[string, () => Promise<() => Promise<void>>, string]>([
    ['a lock', async () => (await keeper.locks.acquire('x', { lossPolicy: 'lost' })).release, 'LockLost'],
    ['an explicit id', async () => (await group().join(null, { id: 'me' })).leave, 'SessionExpired'],
  ])('that gives up %s without an answer', (_, hold, refusal) => {
    test('succeeds if it did so before the stop', async () => {
      const release = await tabs.until(hold())
      pending(release())
      page.freeze()
      expect(await afterStop(LONG, () => codeOf(setCell()))).toBe('resolved')
    })

    test('is refused if it did so after waking', async () => {
      const release = await tabs.until(hold())
      const [written] = await afterStop(LONG, () => Promise.all([codeOf(setCell()), release()]))
      expect(written).toBe(refusal)
    })

    test('is refused if it did so without a connection', async () => {
      const release = await tabs.until(hold())
      page.cut()
      await tabs.server.settled()
      page.expire()
      const [written] = await tabs.until(Promise.all([codeOf(keeper.create('/w')), release()]))
      expect(written).toBe('SessionExpired')
    })
  })

  test.each<[string, () => unknown]>([
    ['a shared lock', () => keeper.locks.acquire('x', { mode: 'shared' })],
    ['a lock that it had stolen', () => keeper.locks.acquire('x', { steal: true })],
    ['all permits', () => keeper.semaphore('s', 2).acquire({ permits: 2 })],
    ['a term', () => pending(keeper.election('e').lead(forever))],
  ])('is refused if it worked under %s', async (_, before) => {
    expect(await outcomes(before)).toEqual(['SessionExpired', 'LockLost', 'SessionExpired'])
  })

  test('succeeds if it replaces data, and the page has released its lock on waking', async () => {
    const hold = await tabs.until(keeper.locks.acquire('x'))
    const [, written] = await afterStop(LONG, () => Promise.all([hold.release(), codeOf(setCell())]))
    expect(written).toBe('resolved')
  })

  test.each<[string, () => unknown]>([
    ['a partition', () => pending(keeper.partition('p', ['x']).run(ignore))],
    [
      'the item of `process`',
      () =>
        plain()
          .put('x')
          .then(() => pending(plain().process(forever))),
    ],
    ['a presence', () => keeper.presence('/me')],
    ['a member with an explicit id', () => group().join(null, { id: 'me' })],
    ['a random id that it had also joined with explicitly', joinTwice],
    ['a service with an explicit id', () => keeper.services.offer('s', 1, { id: 'me' })],
    ['an ephemeral node', () => keeper.create('/n', null, { mode: 'ephemeral' })],
    ['a node whose creation it had aborted too late', () => abortCreate('/n', 100)],
  ])('is refused if it held %s', async (_, before) => {
    expect(await outcomes(before)).toEqual(Array(3).fill('SessionExpired'))
  })

  test.each<[string, () => unknown]>([
    ['one of several permits', () => keeper.semaphore('s', 2).acquire()],
    ['a waiting lock request', () => other.locks.acquire('x').then(() => pending(keeper.locks.acquire('x')))],
    [
      'a request for permits that waits',
      () =>
        other
          .semaphore('s', 1)
          .acquire()
          .then(() => pending(keeper.semaphore('s', 1).acquire())),
    ],
    [
      'a waiting candidate',
      () =>
        new Promise((leads) => pending(other.election('e').lead(() => new Promise(() => leads(null))))).then(() =>
          pending(keeper.election('e').lead(forever)),
        ),
    ],
    [
      'a request that had timed out',
      () => other.locks.acquire('x').then(() => codeOf(keeper.locks.acquire('x', { timeout: 200 }))),
    ],
    [
      'a lock that it had released after a theft',
      async () => {
        const hold = await keeper.locks.acquire('x')
        await other.locks.acquire('x', { steal: true })
        await hold.release()
      },
    ],
    ['a place before a double barrier', () => pending(keeper.doubleBarrier('b', 2).enter())],
    ['a place in a round', () => keeper.doubleBarrier('b', 1).enter()],
    ['a pending take', () => pending(plain().take())],
    [
      'a finished `process`',
      () =>
        plain()
          .put('x')
          .then(() => plain().process(ignore)),
    ],
    ['a member with a random id', () => group().join()],
    ['left under the explicit one of two equal ids', () => joinTwice().then((member) => member.leave())],
    [
      'failed to join with a taken id',
      () =>
        other
          .membership('g')
          .join(null, { id: 'me' })
          .then(() => codeOf(group().join(null, { id: 'me' }))),
    ],
    ['a service with a random id', () => keeper.services.offer('s', 1)],
    ['a lease', lease],
    ['a task worker and a job', () => queue.worker({ t: forever }).then(startJob)],
    ['aborted a creation before it was sent', () => abortCreate('/n', 0)],
    ['aborted a creation that then failed', () => abortCreate('/missing/n', 100)],
  ])('succeeds if it had %s', async (_, before) => {
    expect(await outcomes(before)).toEqual(Array(3).fill('resolved'))
  })

  test('succeeds if it had released a lock, and was stopped before the reply', async () => {
    const hold = await tabs.until(keeper.locks.acquire('x'))
    void hold.release()
    page.freeze()
    expect(await afterStop(LONG, () => codeOf(keeper.create('/w')))).toBe('resolved')
  })

  test('does not overwrite the next holder if it was still waiting to be sent when its lock was released', async () => {
    await tabs.until(keeper.create('/n'))
    const hold = await tabs.until(keeper.locks.acquire('x'))
    // The connection takes only some of these writes at a time.
    const writes = Array.from({ length: 12 }, () => codeOf(keeper.setData('/n', new Uint8Array(900_000))))
    pending(hold.release())
    page.freeze()
    await tabs.until(other.locks.request('x', () => other.setData('/n', 'next holder')))
    // The writes that were sent have an unknown outcome.
    expect(new Set(await afterStop(0, () => Promise.all(writes)))).toEqual(new Set(['SessionExpired', 'LockLost']))
    expect(text(await tabs.until(other.getData('/n')))).toBe('next holder')
  })

  describe.each<[string, () => Promise<() => Promise<unknown>>, string]>([
    ['counter.add', async () => () => keeper.counter('n').add(1), 'LockLost'],
    [
      'plainQueue.put',
      async (items = plain()) =>
        () =>
          items.put('a'),
      'SessionExpired',
    ],
    [
      'cell.delete',
      async (one = cell()) =>
        () =>
          one.delete(),
      'LockLost',
    ],
  ])('that has waited behind another %s since before the stop', (_, prepare, refusal) => {
    async function laterOutcomes(): Promise<unknown[]> {
      const write = await prepare()
      page.freeze()
      const writes = [write(), write(), write()].map(codeOf)
      await tabs.pass(LONG, 500)
      page.thaw()
      return (await tabs.until(Promise.all(writes))).slice(1)
    }

    test('is refused if the page held a lock', async () => {
      await tabs.until(keeper.locks.acquire('x'))
      expect(await laterOutcomes()).toEqual([refusal, refusal])
    })

    test('runs in the next session otherwise', async () => {
      expect(await laterOutcomes()).toEqual(['resolved', 'resolved'])
    })
  })

  test('is refused if it releases its lock only after waking', async () => {
    const hold = await tabs.until(keeper.locks.acquire('x', { lossPolicy: 'lost' }))
    const [written] = await afterStop(LONG, () => Promise.all([codeOf(keeper.create('/w')), hold.release()]))
    expect(written).toBe('SessionExpired')
  })
})

describe.each([
  { server: 'a replica', isPlain: false, fate: 'passes' },
  { server: 'a replica', isPlain: false, fate: 'cut after' },
  { server: 'a ZooKeeper server', isPlain: true, fate: 'cut after' },
] as const)('a call that was in flight to $server at the stop ($fate)', ({ isPlain, fate }) => {
  type Write = (from: Keeper, tasks: TaskQueue<AnyTasks>, name: string) => Promise<unknown>
  test.each<[string, Write, (name: string) => Promise<number>]>([
    ['counter.add', (from, _, name) => from.counter(name).add(1), (name) => other.counter(name).get()],
    ['plainQueue.put', (from, _, name) => from.plainQueue(name).put('x'), (name) => other.plainQueue(name).size()],
    ...[{}, { dedup: { key: 'k' } }].map((options): [string, Write, (name: string) => Promise<number>] => [
      `queue.add with ${JSON.stringify(options)}`,
      (_, tasks, name) => tasks.add(name, 1, 'dedup' in options ? { dedup: { key: name } } : {}),
      async (name) => (await all(otherQueue.tasks())).filter((report) => report.name === name).length,
    ]),
  ])('%s is applied at most once, and not at all if its error says so', async (_, write, applied) => {
    tabs.plain = isPlain
    // With the queue in place, each call needs the same frames.
    await tabs.until(otherQueue.add('first', 1))
    // The page stops after the first frame, then after the second one, until the call is faster.
    for (let frames = 1, hasStopped = true; hasStopped; frames++) {
      const name = `n${frames}`
      const writer = await tabs.openLasting()
      let left = frames
      hasStopped = false
      tabs.fate = () => {
        if (--left !== 0) return 'passes'
        hasStopped = true
        writer.freeze()
        return fate
      }
      const outcome = write(keeperOf(writer), new TaskQueue(writer, 'q'), name).then(
        () => 'applied' as const,
        (error: KeeperError) => error.outcome,
      )
      await tabs.pass(200)
      tabs.fate = () => 'passes'
      if (hasStopped) {
        writer.cut()
        await tabs.pass(LONG, 500)
        writer.thaw()
      }
      const allowed = { applied: [1], unknown: [0, 1], 'not-applied': [0] }[await tabs.until(outcome)]
      expect(allowed, `after ${frames} frames`).toContain(await tabs.until(applied(name)))
      await tabs.until(writer.sessions.close())
    }
  })
})

test.each([
  { ticks: true, writes: 0 },
  { ticks: false, writes: 1 },
])(
  'a page with throttled timers probes its session $writes times if its host ticks: $ticks',
  async ({ ticks, writes }) => {
    const host: SessionHost = { deadline: null, keepSession: ignore }
    const clock: Clock = { now: page.clock.now, after: (ms, then) => page.clock.after(Math.max(ms, 7000), then) }
    const options = { clock, random: tabs.draw, host, keptByHost: true, detectsStops: true }
    const sessions = new Sessions(() => tabs.server.connect(), options)
    tabs.clients.push(sessions)
    await tabs.until(sessions.connected())
    const probe = vi.spyOn(sessions.client, 'probe')
    for (let second = 0; second < 8; second++) {
      await tabs.pass(1000)
      if (ticks) host.onticked?.()
    }
    expect(probe).toHaveBeenCalledTimes(writes)
  },
)
