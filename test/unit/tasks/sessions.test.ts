import { afterEach, beforeEach, expect, test } from 'vitest'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import { codeOf } from '../recipes/lossy.ts'
import { type Jobs, QueueTabs } from './queue-tabs.ts'

let tabs: QueueTabs
beforeEach(async () => {
  tabs = new QueueTabs()
  await tabs.dispatch()
})
afterEach(() => tabs.close())

/** A page with a queue, as a keeper makes it: it goes on in the next session. */
async function openPage() {
  const page = await tabs.openLasting()
  const queue = new TaskQueue<Jobs>(page, 'q')
  const sleep = async (): Promise<void> => {
    page.freeze()
    await tabs.pass(12_000)
    page.thaw()
    await tabs.pass(3000)
  }
  return { page, queue, sleep }
}

test('a worker takes tasks again after its page has slept; another attempt does what it was running', async () => {
  const { queue, sleep } = await openPage()
  const { queue: other } = await tabs.openQueue()
  const attempts: number[] = []
  const worker = await tabs.until(
    queue.worker({
      double: (n) => 2 * n,
      slow: (text, { attempt, signal }) => {
        attempts.push(attempt)
        return attempt > 0
          ? text
          : new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
      },
    }),
  )
  const [first, ended] = [worker.id, codeOf(worker.ended)]
  const slow = await tabs.until(other.add('slow', 'x'))
  await tabs.pass(500)
  await sleep()
  const double = await tabs.until(other.add('double', 4))
  expect(await tabs.until(Promise.all([slow.result(), double.result()]))).toEqual(['x', 8])
  expect(attempts).toEqual([0, 1])
  expect(worker.id).not.toBe(first)
  expect(await tabs.until(other.stats())).toMatchObject({ workers: 1 })
  await tabs.until(worker.close())
  expect(await ended).toBe('resolved')
  await sleep()
  expect(await tabs.until(other.stats())).toMatchObject({ workers: 0 })
})

test('a worker ends if its page gets no further session, also if it was closed meanwhile', async () => {
  for (const closes of [false, true]) {
    const { page, queue } = await openPage()
    const worker = await tabs.until(queue.worker({ double: (n) => 2 * n }))
    page.sessions.onState(({ state }) => {
      if (state !== 'lost') return
      if (closes) void worker.close()
      void page.sessions.close()
    })
    page.expire()
    expect(await tabs.until(codeOf(worker.ended))).toBe(closes ? 'resolved' : 'Closed')
  }
})

test('a worker whose close was refused continues in the next session', async () => {
  const { queue, sleep } = await openPage()
  const worker = await tabs.until(queue.worker({ double: (n) => 2 * n }))
  expect(await tabs.until(codeOf(worker.close({ timeout: -1 })))).toBe('BadArguments')
  await sleep()
  const task = await tabs.until(queue.add('double', 4))
  expect(await tabs.until(task.result({ timeout: 5000 }))).toBe(8)
})

test('tasks are added, and followed, in the next session as in the first', async () => {
  const { queue, sleep } = await openPage()
  const { queue: other } = await tabs.openQueue()
  const task = await tabs.until(queue.add('double', 4))
  const [kinds, states]: [string[], string[]] = [[], []]
  void (async () => {
    for await (const { kind } of queue.events()) kinds.push(kind)
  })().catch(() => {})
  void (async () => {
    for await (const { state } of task.events()) states.push(state)
  })().catch(() => {})
  await tabs.pass(500)
  await sleep()
  const later = await tabs.until(queue.add('double', 5))
  await tabs.until(other.worker({ double: (n) => 2 * n }))
  expect(await tabs.until(Promise.all([task.result(), later.result()]))).toEqual([8, 10])
  await tabs.pass(500)
  expect(kinds.slice(0, 2)).toEqual(['resync', 'waiting'])
  expect(kinds.filter((kind) => kind === 'done')).toHaveLength(2)
  expect(states.at(-1)).toBe('done')
})

test('a wait for results continues in the next session with its timeout, and ends if there is none', async () => {
  const { page, queue, sleep } = await openPage()
  const { queue: other } = await tabs.openQueue()
  const batch = await tabs.until(queue.addAll([1, 2].map((input) => ({ name: 'double', input }))))
  const results = batch.result()
  const short = codeOf((batch[0] as (typeof batch)[0]).result({ timeout: 20_000 }))
  const task = await tabs.until(queue.add('slow', 'never'))
  const [never, gone] = [codeOf(task.result()), queue.handle('double', 'gone')]
  await tabs.pass(500)
  await sleep()
  await sleep()
  expect(await tabs.until(short)).toBe('Timeout')
  // It ends while the page sleeps again.
  page.freeze()
  await tabs.until(other.worker({ double: (n) => 2 * n }))
  await tabs.pass(12_000)
  page.thaw()
  expect(await tabs.until(results)).toEqual([2, 4])
  expect(await tabs.until(codeOf(gone.result()))).toBe('NoNode')
  await tabs.until(page.sessions.close())
  expect(await tabs.until(never)).toBe('Closed')
})
