import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { captureWarnings } from '../../fixtures/warnings.ts'
import { QueueTabs } from '../tasks/queue-tabs.ts'

let tabs: QueueTabs
beforeEach(() => {
  tabs = new QueueTabs(11)
})
afterEach(() => tabs.close())

class Doubler extends EventTarget {
  readonly #factor = 2
  readonly unit = 'px'
  double(n: number): number {
    return n * this.#factor
  }
}

const double = (n: number): number => 2 * n
/** Like a browser's Worker, this has a built-in class, and no methods of its own. */
const startedWorker = Object.defineProperty(new Date(), 'postMessage', { get: () => double })

describe('unambiguous handler arguments are accepted', () => {
  test.each([
    ['an instance of a class offers its methods', new Doubler()],
    ['one of a class that inherits them, too', new (class extends Doubler {})()],
    ['a Map is functions by name', new Map([['double', double]])],
    ['so is an object without a prototype, as a module is', Object.assign(Object.create(null), { double })],
  ])('%s', async (_, handlers) => {
    await tabs.dispatch()
    const { queue } = await tabs.openQueue()
    await tabs.until(queue.worker(handlers as never))
    const task = await tabs.until(queue.add('double', 21))
    expect(await tabs.until(task.result())).toBe(42)
  })

  test.each([
    ['retry: 2', 2 as never, 3],
    ['retry: { max: 1, backoff: 1 }', { max: 1, backoff: 1 }, 2],
  ])('%s', async (_, retry, attempts) => {
    await tabs.dispatch()
    const { queue } = await tabs.openQueue()
    const slow = vi.fn(() => Promise.reject(new Error('no')))
    await tabs.until(queue.worker({ slow }))
    const task = await tabs.until(queue.add('slow', '', { retry }))
    expect(await tabs.codeOf(task.result())).toBe('TaskFailed')
    expect(slow).toHaveBeenCalledTimes(attempts)
  })
})

test.each([
  ['a Promise', Promise.resolve({ double })],
  ['a list', [double]],
  ['an instance without methods', new (class {})()],
  ['a Date', new Date()],
  ['a text', 'double'],
  ['an object with something else', { double: 2 }],
])('%s is refused as handlers', async (_, handlers) => {
  const { queue } = await tabs.openQueue()
  expect(await tabs.errorOf(queue.worker(handlers as never))).toMatchObject({ code: 'BadArguments', path: 'handlers' })
})

test.each([
  ['a name and a function', ['double', double], 'worker({ "double": handler })'],
  ['a Worker that has been started', [startedWorker], '() => new Worker(…)'],
])('the error for %s shows the right call', async (_, [handlers, options], remedy) => {
  const { queue } = await tabs.openQueue()
  expect(await tabs.errorOf(queue.worker(handlers as never, options as never))).toMatchObject({
    code: 'BadArguments',
    path: 'handlers',
    message: expect.stringContaining(remedy),
  })
})

test("a failed item's error names its index and its job", async () => {
  await tabs.dispatch()
  const { queue } = await tabs.openQueue()
  await tabs.until(queue.worker({ double: (n) => (n === 7 ? Promise.reject(new Error('no')) : n) }))
  const job = await tabs.until(queue.map('double', [5, 6, 7], { id: 'rows' }))
  expect(await tabs.errorOf(job.result())).toMatchObject({ message: 'item 2 of the job rows failed: Error: no' })
})

test.each([
  ['an object', {}],
  ['a Map', new Map()],
])('a worker without handlers opens with a warning: %s', async (_, handlers) => {
  const warn = captureWarnings()
  const { queue } = await tabs.openQueue()
  await tabs.until(queue.worker(handlers as never))
  expect(warn.mock.calls).toEqual([[expect.stringContaining('no handlers')]])
})

test.each([
  ['id', { id: 'mine' }],
  ['runAt', { runAt: 1 }],
  ['after', { after: ['x'] }],
  ['dedup', { dedup: { key: 'k' } }],
  ['onDuplicate', { onDuplicate: 'reject' }],
])('a schedule refuses %s, which it could not honour', async (path, options) => {
  const { queue } = await tabs.openQueue()
  const scheduled = queue.schedule('s', { every: 1000 }, { name: 'double', input: 1, options: options as never })
  expect(await tabs.errorOf(scheduled)).toMatchObject({ code: 'BadArguments', path })
  expect(await tabs.until(queue.schedules())).toEqual([])
})
