import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { BatchProgress } from '../../../../src/task-client/adding/batch.ts'
import { type QueueTab, QueueTabs } from '../../tasks/queue-tabs.ts'

let tabs: QueueTabs
beforeEach(() => {
  tabs = new QueueTabs(23)
})
afterEach(() => tabs.close())

/** A queue whose worker doubles numbers, and throws for negative ones. */
async function queueWithWorker(): Promise<QueueTab> {
  await tabs.dispatch()
  const tab = await tabs.openQueue()
  const double = (n: number): number => {
    if (n < 0) throw new Error('negative')
    return 2 * n
  }
  await tabs.until(tab.queue.worker({ double }, { slots: 4 }))
  return tab
}

const doubles = (...inputs: readonly number[]) => inputs.map((input) => ({ name: 'double' as const, input }))

const counts = { open: 0, done: 0, failed: 0, cancelled: 0, collected: 0 }

test('a batch returns its results in item order, and reports its progress', async () => {
  const { queue } = await queueWithWorker()
  // The last item is done first.
  const items = doubles(3, 1, 2).map((item, i) => ({ ...item, options: { delay: 2000 * (3 - i) } }))
  const batch = await tabs.until(queue.addAll(items))
  const reported: BatchProgress[] = []
  const listening = (async () => {
    for await (const progress of batch.events()) reported.push(progress)
  })()
  expect(await tabs.until(batch.result())).toEqual([6, 2, 4])
  expect(await tabs.until(batch.progress())).toEqual({ ...counts, total: 3, done: 3 })
  await tabs.until(listening)
  expect(reported[0]).toEqual({ ...counts, total: 3, open: 3 })
  expect(reported.at(-1)).toEqual({ ...counts, total: 3, done: 3 })
  const open = reported.map((one) => one.open)
  expect(open).toEqual([...open].sort((a, b) => b - a))
})

test('a failed task rejects the result of the batch, while the other tasks continue', async () => {
  const { queue } = await queueWithWorker()
  const items = [
    ...doubles(1, -1),
    { name: 'double' as const, input: 5, options: { delay: 5000 } },
    { name: 'slow' as const, input: 'x' },
  ]
  const batch = await tabs.until(queue.addAll(items))
  expect(await tabs.codeOf(batch.result())).toBe('TaskFailed')
  expect(await tabs.until(batch.progress())).toMatchObject({ total: 4, open: 2, failed: 1 })
  await tabs.until((batch.at(-1) as (typeof batch)[0]).cancel())
  const ends = (async () => {
    let last: BatchProgress | undefined
    for await (const progress of batch.events()) last = progress
    return last
  })()
  expect(await tabs.until(ends)).toEqual({ ...counts, total: 4, done: 2, failed: 1, cancelled: 1 })
})

test('waiting for a batch can be aborted or time out', async () => {
  const { queue } = await tabs.openQueue()
  const batch = await tabs.until(queue.addAll(doubles(1, 2)))
  expect(await tabs.codeOf(batch.result({ timeout: 1000 }))).toBe('Timeout')
  const stop = new AbortController()
  const events = batch.events({ signal: stop.signal })
  await tabs.until(events.next())
  const next = tabs.codeOf(events.next())
  stop.abort()
  expect(await next).toBe('Aborted')
})

test('tasks that ended long ago count as collected', async () => {
  const { queue } = await queueWithWorker()
  await tabs.until(queue.configure({ keep: 1 }))
  const batch = await tabs.until(queue.addAll(doubles(1, 2, 3)))
  await tabs.until(batch.result())
  await tabs.pass(20_000)
  expect(await tabs.until(batch.progress())).toMatchObject({ total: 3, open: 0, done: 1, collected: 2 })
})

test('a batch is an ordinary list of handles', async () => {
  const { queue } = await queueWithWorker()
  const batch = await tabs.until(queue.addAll(doubles(1, 2)))
  expect(Array.isArray(batch)).toBe(true)
  expect(Object.keys(batch)).toEqual(['0', '1'])
  expect(batch).toStrictEqual([...batch])
  expect(batch.map(({ id }) => id)).toEqual([expect.any(String), expect.any(String)])
  const empty = await tabs.until(queue.addAll([]))
  expect(await tabs.until(empty.result())).toEqual([])
  expect(await tabs.until(empty.progress())).toEqual({ ...counts, total: 0 })
})

test('a large batch does not add one abort listener per task, which would take quadratic time', async () => {
  const { queue } = await queueWithWorker()
  const listeners = new Map<unknown, number>()
  const add = AbortSignal.prototype.addEventListener
  const adding = vi.spyOn(AbortSignal.prototype, 'addEventListener').mockImplementation(function (
    this: AbortSignal,
    ...of: unknown[]
  ) {
    listeners.set(this, (listeners.get(this) ?? 0) + 1)
    return Reflect.apply(add, this, of)
  })
  const most = async (count: number) => {
    const batch = await tabs.until(queue.addAll(doubles(...Array.from({ length: count }, (_, n) => n))))
    listeners.clear()
    expect(await tabs.until(batch.result(), 300_000)).toHaveLength(count)
    return Math.max(...listeners.values())
  }
  const few = await most(256)
  expect(few).toBeGreaterThan(0)
  expect(await most(700)).toBeLessThanOrEqual(few)
  adding.mockRestore()
})
