import { describe, expect, test } from 'vitest'
import type { Zxid } from '../../../src/base/zxid.ts'
import { DispatcherState } from '../../../src/task-dispatcher/state.ts'
import { newFacts as task } from '../tasks/task-facts.ts'

const worker = (slots: number, names = ['a'], labels = {}) => ({ slots, names, labels })
const assigned = (state: DispatcherState, now = 1): string[] =>
  state.orders(now).assigns.map(({ id, wid }) => `${id}>${wid}`)

describe('task assignment', () => {
  test('by priority, then in the order of arrival, to the worker with most free slots', () => {
    const state = new DispatcherState(10)
    state.worker('w1', worker(1), 0)
    state.worker('w2', worker(3), 0)
    state.record(task('late', 9))
    state.record(task('first', 3))
    state.record(task('urgent', 8, { priority: -1 }))
    state.record(task('more', 10))
    state.record(task('never', 11))
    expect(assigned(state)).toEqual(['urgent>w2', 'first>w2', 'late>w1', 'more>w2'])
    expect(assigned(state)).toEqual([])
    expect(state.stats()).toMatchObject({ waiting: 1, running: 4, workers: 2 })
  })

  test('a task whose demand no worker meets does not hold up the others', () => {
    const state = new DispatcherState(10)
    state.worker('w1', worker(9), 0)
    state.record(task('gpu', 1, { requires: { gpu: true } }))
    state.record(task('other', 2, { name: 'b' }))
    state.record(task('plain', 3))
    expect(assigned(state)).toEqual(['plain>w1'])
    state.worker('w2', worker(1, ['b', 'a'], { gpu: true }), 0)
    expect(assigned(state)).toEqual(['gpu>w2'])
  })

  test('round-robin across groups, however many kinds of tasks one of them has', () => {
    const state = new DispatcherState(10)
    const kinds = Array.from({ length: 20 }, (_, i) => `kind${i}`)
    state.worker('w1', worker(12, [...kinds, 'a']), 0)
    for (const [i, name] of kinds.entries()) state.record(task(`many${i}`, i + 1, { group: 'many', name }))
    for (let i = 0; i < 20; i++) state.record(task(`one${i}`, 100 + i, { group: 'one' }))
    expect(assigned(state).filter((assign) => assign.startsWith('one'))).toHaveLength(6)
  })

  test.each(['fail', 'run'] as const)(
    'a task that was retried with the one that it waits for does not %s if its own record is read first',
    (onDepFail) => {
      const state = new DispatcherState(10)
      state.worker('w1', worker(9), 0)
      state.record(task('first', 1, { state: 'failed', attempt: 1, mzxid: 3 as Zxid }))
      state.record(task('next', 2, { after: ['first'], onDepFail, attempt: 2, mzxid: 6 as Zxid }))
      state.record(task('first', 1, { attempt: 2, mzxid: 5 as Zxid }))
      expect(state.orders(1)).toMatchObject({ assigns: [{ id: 'first' }], endings: [] })
    },
  )

  test('a batch has at most 32 assignments', () => {
    const state = new DispatcherState(10)
    state.worker('w1', worker(100), 0)
    for (let i = 0; i < 50; i++) state.record(task(`t${i}`, i + 1))
    expect(assigned(state)).toHaveLength(32)
    expect(state.nextAssigns()).toHaveLength(18)
  })

  test('a delayed task waits for its time', () => {
    const state = new DispatcherState(10)
    state.worker('w1', worker(9), 0)
    expect(assigned(state, 100)).toEqual([])
    state.record(task('later', 1, { due: 500 }))
    const orders = state.orders(499)
    expect(orders.assigns).toEqual([])
    expect(orders.wakeAt).toBe(500)
    expect(state.stats()).toMatchObject({ delayed: 1, waiting: 0 })
    expect(assigned(state, 500)).toEqual(['later>w1'])
  })

  test('a refused assignment may be retried, but one with an unknown outcome may not', () => {
    const state = new DispatcherState(10)
    state.worker('w1', worker(1), 0)
    state.record(task('x', 1))
    const [assign] = state.orders(1).assigns
    expect(assigned(state)).toEqual([])
    if (assign !== undefined) state.notAssigned(assign)
    expect(assigned(state)).toEqual(['x>w1'])
  })
})

describe('when a lease is deleted', () => {
  test('the task waits until its record was read again', () => {
    const state = new DispatcherState(10)
    state.worker('w1', worker(1), 0)
    state.record(task('x', 1))
    expect(assigned(state)).toEqual(['x>w1'])
    state.leaseGone({ wid: 'w1', id: 'x', attempt: 0 })
    const orders = state.orders(2)
    expect([orders.assigns, orders.reads]).toEqual([[], ['x']])
    state.record(task('x', 1, { attempt: 1, version: 1, mzxid: 5 as Zxid }))
    expect(state.orders(3).assigns).toEqual([
      { id: 'x', wid: 'w1', attempt: 1, taskVersion: 1, workerVersion: 0, isPrefetched: false },
    ])
  })

  test('a record with the next attempt also releases the task, and the late notification is ignored', () => {
    const state = new DispatcherState(10)
    state.worker('w1', worker(1), 0)
    state.record(task('x', 1))
    assigned(state)
    state.record(task('x', 1, { attempt: 1, version: 1, mzxid: 5 as Zxid }))
    expect(assigned(state)).toEqual(['x>w1'])
    state.leaseGone({ wid: 'w1', id: 'x', attempt: 0 })
    expect(state.stats()).toMatchObject({ running: 1 })
  })
})

describe('an assignment that was refused', () => {
  test('has no effect on the same attempt at another worker, neither by its timeout nor by its end', () => {
    const state = new DispatcherState(10)
    state.worker('w1', worker(1), 0)
    state.record(task('x', 1, { timeout: 100 }))
    const [refused] = state.orders(1).assigns
    if (refused === undefined) throw new Error('nothing was assigned')
    state.notAssigned(refused)
    state.workerGone('w1')
    state.worker('w2', worker(1), 0)
    expect(assigned(state, 2000)).toEqual(['x>w2'])
    // The first assignment would have timed out by now, the second has not.
    expect(state.orders(2150).endings).toEqual([])
    state.leaseGone({ wid: 'w1', id: 'x', attempt: 0 })
    expect(state.orders(2160)).toMatchObject({ assigns: [], reads: [] })
    expect(state.stats()).toMatchObject({ running: 1 })
    expect(state.orders(9000).endings).toMatchObject([{ id: 'x', kind: 'Timeout', lease: { wid: 'w2', attempt: 0 } }])
  })
})

describe('retention', () => {
  const ended = (state: DispatcherState, id: string, zxid: number): void =>
    state.record(task(id, zxid, { state: 'done', mtime: 500 }))
  const collected = (state: DispatcherState, now = 20_000): string[] => state.orders(now).collects.map(({ id }) => id)

  test('continues, however many older tasks are kept because others depend on them', () => {
    const state = new DispatcherState(0)
    for (let i = 0; i < 100; i++) {
      ended(state, `needed${i}`, i + 1)
      state.record(task(`waits${i}`, 1000 + i, { after: [`needed${i}`] }))
    }
    ended(state, 'other', 500)
    expect(collected(state)).toEqual(['other'])
    state.record(task('waits7', 1007, { state: 'cancelled', version: 1, mzxid: 2000 as Zxid, mtime: 20_000 }))
    expect(collected(state, 25_000)).toEqual(['needed7'])
  })

  test('remembers that a deleted task had succeeded: one that was added just before, and waits for it, runs', () => {
    const state = new DispatcherState(0)
    state.worker('w1', worker(1), 0)
    ended(state, 'done', 1)
    expect(collected(state)).toEqual(['done'])
    state.record(task('next', 2, { after: ['done'] }))
    // The task that is read now does not exist any more.
    for (const id of state.orders(20_001).reads) state.noRecord(id)
    expect(state.orders(20_002).endings).toEqual([])
    expect(state.stats()).toMatchObject({ running: 1 })
  })

  test('keeps a task that still has a lease: its run could complete another task with the same id', () => {
    const state = new DispatcherState(0)
    state.worker('w1', worker(1), 0)
    state.record(task('x', 1))
    expect(assigned(state)).toEqual(['x>w1'])
    const cancelled = task('x', 1, { state: 'cancelled', version: 1, mzxid: 2 as Zxid })
    state.record(cancelled)
    expect(collected(state)).toEqual([])
    state.leaseGone({ wid: 'w1', id: 'x', attempt: 0 })
    expect(state.orders(20_001).reads).toEqual(['x'])
    state.record(cancelled)
    expect(collected(state, 25_001)).toEqual(['x'])
  })
})

describe('cleanup', () => {
  test('leases of a dead worker are revoked once, then its mailbox is deleted', () => {
    const state = new DispatcherState(10)
    state.worker('w1', worker(2), 0)
    state.record(task('x', 1))
    assigned(state)
    state.workerGone('w1')
    const orders = state.orders(2)
    expect([orders.revokes, orders.emptyMailboxes]).toEqual([[{ wid: 'w1', id: 'x', attempt: 0 }], []])
    expect(state.orders(3).revokes).toEqual([])
    state.orderAgain({ wid: 'w1', id: 'x', attempt: 0 })
    expect(state.orders(4).revokes).toHaveLength(1)
    state.leaseGone({ wid: 'w1', id: 'x', attempt: 0 })
    expect(state.orders(5).emptyMailboxes).toEqual(['w1'])
    expect(state.orders(6).emptyMailboxes).toEqual([])
  })

  test('a new dispatcher cleans up orphaned mailboxes and their leases', () => {
    const state = new DispatcherState(10)
    state.lease({ wid: 'dead', id: 'x', attempt: 2 })
    state.lease({ wid: 'w1', id: 'y', attempt: 0 })
    state.worker('w1', worker(1), 0)
    for (const wid of ['dead', 'empty']) state.workerGone(wid)
    state.record(task('x', 1, { attempt: 2 }))
    state.record(task('y', 2))
    state.record(task('z', 3))
    const orders = state.orders(1)
    expect(orders.revokes).toEqual([{ wid: 'dead', id: 'x', attempt: 2 }])
    expect(orders.emptyMailboxes).toEqual(['empty'])
    expect(orders.assigns).toEqual([])
  })

  test('a lease of a task that was cancelled is stopped', () => {
    const state = new DispatcherState(10)
    state.worker('w1', worker(1), 0)
    state.record(task('x', 1))
    assigned(state)
    state.record(task('x', 1, { state: 'cancelled', version: 1, mzxid: 4 as Zxid }))
    expect(state.orders(2).stops).toEqual([{ wid: 'w1', id: 'x', attempt: 0 }])
    expect(state.orders(3).stops).toEqual([])
    expect(state.stats()).toMatchObject({ cancelled: 1, running: 0 })
  })

  test('a task expires at its own time, not at that of an earlier task with its id', () => {
    const state = new DispatcherState(0)
    const expired = (now: number): string[] => state.orders(now).endings.map(({ id }) => id)
    state.record(task('x', 1, { expiresAt: 50_000 }))
    state.record(task('x', 1, { state: 'done', version: 1, mzxid: 2 as Zxid }))
    expect(state.orders(20_000).collects).toHaveLength(1)
    state.record(task('x', 3, { expiresAt: 70_000 }))
    expect([expired(50_000), expired(69_999), expired(70_000)]).toEqual([[], [], ['x']])
  })

  test('an attempt times out at its own time, not at that of an earlier task with its id', () => {
    const state = new DispatcherState(0)
    state.worker('w1', worker(1), 0)
    state.record(task('x', 1, { timeout: 50_000 }))
    expect(assigned(state)).toEqual(['x>w1'])
    state.leaseGone({ wid: 'w1', id: 'x', attempt: 0 })
    state.record(task('x', 1, { state: 'done', version: 1, mzxid: 2 as Zxid }))
    expect(state.orders(20_000).collects).toHaveLength(1)
    state.record(task('x', 3, { timeout: 50_000 }))
    expect(assigned(state, 40_000)).toEqual(['x>w1'])
    expect(state.orders(60_000).endings).toEqual([])
    expect(state.orders(92_000).endings).toHaveLength(1)
  })

  test('ended tasks that the queue need not keep are deleted, the oldest first', () => {
    const state = new DispatcherState(2)
    for (const i of [3, 1, 0, 2]) state.record(task(`t${i}`, i + 1, { state: 'done', mtime: 500 }))
    expect(state.orders(10_000).collects).toEqual([])
    expect(state.orders(20_000).collects.map(({ id }) => id)).toEqual(['t0', 't1'])
    expect(state.orders(20_001).collects).toEqual([])
    expect(state.stats()).toMatchObject({ done: 2 })
  })
})

test('100,000 waiting tasks are indexed and assigned in their order within seconds', () => {
  const state = new DispatcherState(10)
  state.worker('w1', worker(1000), 0)
  for (let i = 0; i < 100_000; i++) state.record(task(`t${i}`, 100_000 - i, { priority: i % 3 }))
  const first = state.orders(1).assigns.map(({ id }) => Number(id.slice(1)))
  expect(first.every((i) => i % 3 === 0)).toBe(true)
  expect(first).toEqual([...first].sort((a, b) => b - a))
})

test('an ordered group continues after a refused assignment', () => {
  const state = new DispatcherState(10)
  state.config({ eachGroup: { ordered: true, concurrency: 1 } })
  state.worker('w1', worker(1), 0)
  state.record(task('x', 1))
  for (const assign of state.orders(1).assigns) state.notAssigned(assign)
  expect(assigned(state)).toEqual(['x>w1'])
})
