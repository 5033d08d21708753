import { afterEach, beforeEach, expect, test } from 'vitest'
import type { FromPool, ToPool } from '../../../src/task-worker/runners/pool-message.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'
import { doneMessage, readyMessage } from '../tasks/pool-messages.ts'
import { type QueueTab, QueueTabs } from '../tasks/queue-tabs.ts'

let tabs: QueueTabs
let warnings: string[]
beforeEach(async () => {
  warnings = []
  captureWarnings().mockImplementation((text) => warnings.push(text))
  tabs = new QueueTabs()
  tabs.isInLeadersProcess = true
  await tabs.dispatch()
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

const later = ({ tab }: QueueTab, ms: number): Promise<void> => new Promise((done) => tab.clock.after(ms, done))

/** Web Workers that return their input after `takes` milliseconds, and load for `loads`. */
class Workshop {
  readonly all: Bench[] = []
  /** False: the module cannot be loaded. */
  isOnline = true
  loads = 0
  takes = 0
  readonly page: QueueTab

  constructor(page: QueueTab) {
    this.page = page
  }

  readonly start = (): Worker => {
    const bench = new Bench(this)
    this.all.push(bench)
    return bench as unknown as Worker
  }

  get alive(): number {
    return this.all.filter(({ isDead }) => !isDead).length
  }
}

class Bench extends EventTarget {
  readonly #shop: Workshop
  isDead = false

  constructor(shop: Workshop) {
    super()
    this.#shop = shop
    const { isOnline, loads, page } = shop
    void later(page, loads).then(() => (isOnline ? this.#say(readyMessage('slow')) : this.fail()))
  }

  #say(data: FromPool): void {
    if (!this.isDead) this.dispatchEvent(new MessageEvent('message', { data }))
  }

  fail(message?: string): void {
    if (!this.isDead) this.dispatchEvent(Object.assign(new Event('error'), { message }))
  }

  postMessage(order: ToPool): void {
    if (order.kind !== 'run' || order.input === 'hangs') return
    if (order.input === 'breaks') return queueMicrotask(() => this.fail('bad luck'))
    const { page, takes } = this.#shop
    void later(page, takes).then(() => this.#say(doneMessage(order.input)))
  }

  terminate(): void {
    this.isDead = true
  }
}

test('a handler that ignores its signal keeps its slot until it ends, for a minute at most, and a warning names its task', async () => {
  const page = await tabs.openQueue()
  let running = 0
  const slow = async (text: string): Promise<string> => {
    running++
    await (text === 'never ends' ? new Promise(() => {}) : later(page, 20_000))
    running--
    return text
  }
  const worker = await tabs.until(page.queue.worker({ slow }, { slots: 2 }))
  const late = await tabs.until(page.queue.add('slow', 'late', { timeout: 1000 }))
  const never = await tabs.until(page.queue.add('slow', 'never ends', { timeout: 1000 }))
  await tabs.pass(3000)
  // Their attempts have failed all the same, so that others can repeat them.
  expect(await tabs.until(Promise.all([late.state(), never.state()]))).toEqual(['failed', 'failed'])
  expect([worker.slots, worker.running, running]).toEqual([0, 0, 2])
  expect(warnings).toHaveLength(2)
  expect(warnings[0]).toContain(`the handler of the task ${late.id} still runs`)
  await tabs.pass(20_000)
  expect([worker.slots, running]).toEqual([1, 1])
  await tabs.pass(45_000)
  expect([worker.slots, running]).toEqual([2, 1])
  expect(warnings[2]).toContain(`the handler of the task ${never.id} still runs`)
  const next = await tabs.until(page.queue.add('slow', 'next'))
  expect(await tabs.until(next.result())).toBe('next')
})

test('the handler of a cancelled task that never ends releases its slot after a minute', async () => {
  const { queue } = await tabs.openQueue()
  const slow = (text: string): Promise<string> | string => (text === 'next' ? text : new Promise(() => {}))
  await tabs.until(queue.worker({ slow }))
  const task = await tabs.until(queue.add('slow', 'never ends'))
  await tabs.pass(500)
  await tabs.until(task.cancel())
  const next = await tabs.until(queue.add('slow', 'next'))
  await tabs.pass(50_000)
  expect(await tabs.until(next.state())).toBe('waiting')
  expect(await tabs.until(next.result(), 15_000)).toBe('next')
  expect(warnings).toMatchObject([expect.stringContaining(task.id)])
})

test('a handler that honours its signal releases its slot immediately, without a warning', async () => {
  const { queue } = await tabs.openQueue()
  await tabs.until(
    queue.worker({
      slow: (text, { signal }) =>
        text === 'next'
          ? text
          : new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason))),
    }),
  )
  await tabs.until(queue.add('slow', 'late', { timeout: 1000 }))
  await tabs.pass(1200)
  expect(await tabs.until((await tabs.until(queue.add('slow', 'next'))).result(), 1000)).toBe('next')
  expect(warnings).toEqual([])
})

test('all idle Web Workers but one terminate after a minute', async () => {
  const page = await tabs.openQueue()
  const shop = new Workshop(page)
  shop.takes = 1000
  await tabs.until(page.queue.worker(shop.start, { slots: 4 }))
  const items = Array.from({ length: 8 }, () => ({ name: 'slow', input: 'x' }) as const)
  await tabs.until((await tabs.until(page.queue.addAll(items))).result())
  expect(shop.alive).toBe(4)
  await tabs.pass(50_000)
  expect(shop.alive).toBe(4)
  await tabs.pass(15_000)
  expect(shop.alive).toBe(1)
  await tabs.until((await tabs.until(page.queue.addAll(items))).result())
  expect(shop.alive).toBe(4)
})

test('a task does not fail because an earlier task broke its Web Worker, but does fail on its own error', async () => {
  const page = await tabs.openQueue()
  const shop = new Workshop(page)
  shop.takes = 1000
  await tabs.until(page.queue.worker(shop.start))
  await tabs.until((await tabs.until(page.queue.add('slow', 'first'))).result())
  const second = await tabs.until(page.queue.add('slow', 'second'))
  await tabs.pass(500)
  shop.all[0]?.fail('left behind by the first')
  expect(await tabs.until(second.result())).toBe('second')
  expect(await tabs.until(second.report())).toMatchObject({ fails: 0, crashes: 0 })
  const broken = await tabs.until(page.queue.add('slow', 'breaks'))
  expect(await tabs.errorOf(broken.result())).toMatchObject({
    failure: { name: 'KeeperError', message: expect.stringContaining('bad luck') },
  })
})

test('the only tab runs its tasks after its Web Worker temporarily failed to load', async () => {
  const page = await tabs.openQueue()
  const shop = new Workshop(page)
  const worker = await tabs.until(page.queue.worker(shop.start, { slots: 3 }))
  await tabs.until(page.queue.add('slow', 'hangs', { timeout: 1000 }))
  shop.isOnline = false
  await tabs.pass(2000)
  const batch = await tabs.until(
    page.queue.addAll(Array.from({ length: 9 }, () => ({ name: 'slow', input: 'x' }) as const)),
  )
  await tabs.pass(60_000)
  expect(worker.slots).toBe(0)
  // It tries again and again, with one at a time.
  expect(shop.all.length).toBeLessThan(10)
  expect(await tabs.until(batch.progress())).toMatchObject({ open: 9, failed: 0 })
  shop.isOnline = true
  await tabs.until(batch.result(), 60_000)
  expect(worker.slots).toBe(3)
})

test("the time to load a Web Worker does not count towards a task's timeout", async () => {
  const page = await tabs.openQueue()
  const shop = new Workshop(page)
  Object.assign(shop, { loads: 9000, takes: 3000 })
  await tabs.until(page.queue.worker(shop.start, { slots: 2 }))
  await tabs.until(page.queue.add('slow', 'hangs', { timeout: 3100 }))
  const items = Array.from({ length: 4 }, () => ({ name: 'slow', input: 'x', options: { timeout: 3100 } }) as const)
  await tabs.until((await tabs.until(page.queue.addAll(items))).result())
})

test('a handler error during page unload does not count as a failure, unless the page stays', async () => {
  const { tab } = await tabs.openQueue()
  const changes = new EventTarget()
  let staying: Promise<void> | null = null
  const page = {
    state: 'visible' as 'visible' | 'frozen',
    onChange: (listener: () => void) => changes.addEventListener('change', listener),
    watchLeaving: () => () => staying,
  }
  const { TaskQueue } = await import('../../../src/tasks/task-queue.ts')
  const queue = new TaskQueue({ ...tab, page }, 'q')
  await tabs.until(
    queue.worker({
      upload: async () => {
        await later({ tab } as QueueTab, 1000)
        throw new TypeError('NetworkError when attempting to fetch resource.')
      },
    }),
  )
  const stays = await tabs.until(queue.add('upload', 1))
  await tabs.pass(500)
  staying = later({ tab } as QueueTab, 15_000).then(() => {
    staying = null
  })
  await tabs.pass(10_000)
  expect(await tabs.until(stays.state())).toBe('running')
  await tabs.pass(6000)
  // The address was a download.
  expect(await tabs.until(stays.report())).toMatchObject({ state: 'failed', fails: 1 })
  const goes = await tabs.until(queue.add('upload', 2))
  await tabs.pass(500)
  staying = new Promise(() => {})
  await tabs.pass(1000)
  page.state = 'frozen'
  changes.dispatchEvent(new Event('change'))
  await tabs.pass(500)
  expect(await tabs.until(goes.report())).toMatchObject({ state: 'waiting', fails: 0, crashes: 0 })
})

test('the time for which its page is frozen does not count against an aborted handler', async () => {
  const here = await tabs.openQueue()
  const { clock } = here.tab
  let resumed = Promise.resolve()
  const freezing = {
    now: () => clock.now(),
    after: (ms: number, then: () => void) => clock.after(ms, () => void resumed.then(then)),
  }
  const changes = new EventTarget()
  const page = {
    state: 'visible' as 'visible' | 'frozen',
    onChange: (listener: () => void) => changes.addEventListener('change', listener),
  }
  const { TaskQueue } = await import('../../../src/tasks/task-queue.ts')
  const queue = new TaskQueue({ ...here.tab, clock: freezing, page }, 'q')
  // The overdue timers fire before the handler learns that its request was aborted.
  const request = new Promise((resolve) => page.onChange(() => resolve(later(here, 5050))))
  await tabs.until(queue.worker({ upload: () => request }))
  const task = await tabs.until(queue.add('upload', 1))
  await tabs.pass(500)
  expect(await tabs.until(task.state())).toBe('running')
  resumed = later(here, 5000)
  page.state = 'frozen'
  changes.dispatchEvent(new Event('change'))
  await tabs.pass(6000)
  expect(warnings).toEqual([])
})
