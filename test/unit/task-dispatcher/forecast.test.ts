// What the dispatcher concludes from the pace of its workers.
import { describe, expect, test } from 'vitest'
import { Forecast, type ForecastRun } from '../../../src/task-dispatcher/forecast.ts'
import { DispatcherState } from '../../../src/task-dispatcher/state.ts'
import { decodeWorker, encodeWorker, type WorkerPace } from '../../../src/task-model/records/worker-record.ts'
import type { TaskFacts } from '../../../src/task-model/task-facts.ts'
import { PaceMeter } from '../../../src/task-worker/pace-meter.ts'
import { newFacts } from '../tasks/task-facts.ts'

const PACE: WorkerPace = { duration: 1000, lag: 40, fetch: 0, deliver: 100 }
const MB = 1_000_000
const WORKER = { slots: 1, labels: {}, names: ['a'] }

/** Returns when a worker with one slot and these leases, all from the time 0, gets its next one. */
function dueAt(pace: WorkerPace | undefined, ...leases: (readonly [ForecastRun['state'], bytes?: number])[]): number {
  const forecast = new Forecast()
  forecast.worker('w', { ...WORKER, pace })
  for (const [at, [state, bytes]] of leases.entries())
    forecast.leased({ wid: 'w', id: `t${at}`, attempt: 0 }, state, bytes)
  return forecast.lineOf('w')?.dueAt ?? Number.NaN
}
const NEVER = Number.POSITIVE_INFINITY
const started = (count: number) => Array.from({ length: count }, () => ['started'] as const)

test('a lease leaves earlier by the time of a fetch and its margin', () => {
  expect(dueAt(PACE, ['started']) - dueAt({ ...PACE, fetch: 400 }, ['started'])).toBe(500)
})

test('a run that delivers its result has no slot, but only a few results may pile up', () => {
  expect(dueAt(PACE, ...started(4))).toBe(dueAt(PACE, ['started']))
  expect(dueAt(PACE, ...started(5))).toBe(NEVER)
})

test('a worker fetches for one task more than it has slots, or for more if their files are small', () => {
  const pace = { ...PACE, fetch: 5000 }
  expect(dueAt(pace, ['started'], ['prefetched', 3 * MB])).toBeLessThan(NEVER)
  expect(dueAt(pace, ['started'], ['prefetched', 3 * MB], ['prefetched', 3 * MB])).toBe(NEVER)
  expect(dueAt(pace, ['started'], ['prefetched', 1000], ['prefetched', 1000])).toBeLessThan(NEVER)
})

test('a new worker gets a second lease when its first staged one starts, and no third', () => {
  expect(dueAt(undefined, ['prefetched', MB])).toBe(NEVER)
  expect(dueAt(undefined, ['started', MB])).toBe(0)
  expect(dueAt(undefined, ['started', MB], ['started', MB])).toBe(NEVER)
  expect(dueAt(undefined, ['started'])).toBe(NEVER)
})

test.each([
  ['fetch', undefined, 'slow'],
  ['fetch', [{ id: 'f', size: MB }], undefined],
  ['deliver', undefined, undefined],
])('a slow %s keeps the last task, with the files %j, from a free worker if it applies', (part, files, wid) => {
  const state = new DispatcherState(null)
  state.worker('fast', { ...WORKER, pace: PACE }, 0)
  state.worker('slow', { ...WORKER, pace: { ...PACE, [part]: 10_000 } }, 0)
  state.record(newFacts('first', 1))
  state.lease({ wid: 'fast', id: 'first', attempt: 0 })
  state.record({ ...newFacts('last', 2), files })
  expect(state.orders(0).assigns[0]?.wid).toBe(wid)
})

test.each([
  [500, ['new']],
  [10_000, []],
])('after a first fetch of %i ms, the last task goes to %j', (fetch, wids) => {
  const state = new DispatcherState(null, true)
  const add = (id: string, order: number): void =>
    void state.record({ ...newFacts(id, order), files: [{ id, size: MB }], mayPrefetch: true })
  const lease = { wid: 'new', id: 'first', attempt: 0 }
  state.worker('new', WORKER, 0)
  add('first', 1)
  state.orders(0)
  state.lease(lease, true)
  state.tick(fetch)
  state.worker('fast', { ...WORKER, pace: PACE }, 0)
  add('second', 2)
  state.lease({ wid: 'fast', id: 'second', attempt: 0 })
  state.leaseStarted(lease)
  add('last', 3)
  expect(state.orders(fetch).assigns.map(({ wid }) => wid)).toEqual(wids)
})

test('a worker gets none of the last tasks while earlier results would hold it up', () => {
  const state = new DispatcherState(null)
  state.worker('fast', { ...WORKER, pace: PACE }, 0)
  state.worker('slow', { ...WORKER, slots: 4, pace: { ...PACE, deliver: 3000 } }, 0)
  for (let at = 1; at <= 5; at++) state.record(newFacts(`t${at}`, at))
  expect(state.orders(0).assigns.filter(({ wid }) => wid === 'slow')).toHaveLength(2)
})

test('an unusually large input takes longer to fetch, until such inputs are usual', () => {
  const forecast = new Forecast()
  const lease = { wid: 'w', id: 't', attempt: 0 }
  forecast.worker('w', { ...WORKER, pace: { ...PACE, fetch: 300 } })
  expect([0, 1000, 200 * 2 ** 20].map((bytes) => forecast.timeFor('w', bytes))).toEqual([1100, 1400, 31_100])
  forecast.leased(lease, 'prefetched', 200 * 2 ** 20)
  forecast.started(lease)
  expect(forecast.timeFor('w', 200 * 2 ** 20)).toBe(1400)
})

describe('a prefetched lease that a new dispatcher finds', () => {
  const lease = { wid: 'w', id: 't', attempt: 0 }
  function load(files?: TaskFacts['files']) {
    const state = new DispatcherState(null, true)
    state.lease(lease, true)
    state.worker('w', WORKER, 0)
    state.record({ ...newFacts('t', 1), files, mayPrefetch: true })
    const ordersAt = (now: number): number[] => {
      state.tick(now)
      const { asks, recalls } = state.timedOrders()
      return [asks.length, recalls.length]
    }
    return { state, ordersAt }
  }

  test('stays while its worker fetches', () => {
    expect(load([{ id: 'f', size: MB }]).ordersAt(60_000)).toEqual([0, 0])
  })

  test('is recalled only after a request that was committed', () => {
    const { state, ordersAt } = load()
    expect(ordersAt(2000)).toEqual([1, 0])
    state.notAsked(lease)
    expect(ordersAt(4000)).toEqual([1, 0])
    expect(ordersAt(6000)).toEqual([0, 1])
  })

  test('is followed by a regular one if its worker has returned it unasked', () => {
    const files = [{ id: 'f', size: MB }]
    const { state } = load(files)
    state.leaseGone(lease)
    state.record({ ...newFacts('t', 1), files, mayPrefetch: true, attempt: 1, version: 1 })
    expect(state.orders(0).assigns).toMatchObject([{ wid: 'w', isPrefetched: false }])
  })
})

test('of two free workers, the one with the better pace gets a task', () => {
  const state = new DispatcherState(null)
  state.worker('fast', { ...WORKER, pace: PACE }, 0)
  state.worker('slower', { ...WORKER, pace: { ...PACE, duration: 1300 } }, 0)
  state.record(newFacts('task', 1))
  expect(state.orders(0).assigns[0]?.wid).toBe('fast')
})

test('the meter keeps handler, fetch and delivery apart, and a run without a fetch changes no fetch', () => {
  let now = 0
  const meter = new PaceMeter({ now: () => now, after: () => () => undefined })
  meter.wrote(40)
  meter.ran({ duration: 1000, fetch: 5000, deliver: 100 })
  now += 1000
  expect(meter.ran({ duration: 1000, deliver: 100 })).toBe(false)
  expect(meter.pace).toEqual({ ...PACE, fetch: 5000 })
})

test('a worker publishes its whole pace', () => {
  const pace = { ...PACE, fetch: 5000 }
  const data = encodeWorker({ ...WORKER, pace })
  expect(decodeWorker(data).pace).toEqual(pace)
})
