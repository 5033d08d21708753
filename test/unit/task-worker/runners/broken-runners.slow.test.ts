// When a runner is replaced, and which task is requeued for a new one.
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { sleep } from '../../../../src/recipes/deadline.ts'
import { errorOf } from '../../../../src/task-model/records/failure.ts'
import { NonRetryable, NotOnThisDevice, RetryAfter } from '../../../../src/task-model/task-error.ts'
import type { AddOptions, AnyTasks, TaskContext } from '../../../../src/task-model/task-types.ts'
import { TaskQueue } from '../../../../src/tasks/task-queue.ts'
import { captureWarnings } from '../../../fixtures/warnings.ts'
import { ExecutorTabs, numbers, type Place, webWorker } from '../../tasks/executor-tabs.ts'
import type { FilePage } from '../../tasks/file-queue-tabs.ts'

let tabs: ExecutorTabs
let here: FilePage
/** The inputs that each runner has got, in the order in which the runners were started. */
let runners: unknown[][]
beforeEach(async () => {
  captureWarnings()
  tabs = new ExecutorTabs()
  tabs.step = 100
  await tabs.dispatch()
  here = await tabs.page()
  runners = []
})
afterEach(() => tabs.close())

/** Starts a worker whose engine does what its input says. It stays broken after `poison`. */
function work(place: Place = 'Web Worker', lastsFor = Number.POSITIVE_INFINITY): Promise<void> {
  return tabs.work(place, (uncaught) => {
    const inputs: unknown[] = []
    runners.push(inputs)
    const handler = async (input: unknown, { attempt, signal, saveCheckpoint }: TaskContext): Promise<unknown> => {
      if (inputs.push(input) > lastsFor || input === 'trap') throw new WebAssembly.RuntimeError('out of bounds')
      if (Array.isArray(input)) throw errorOf(input[0])
      if (inputs.includes('poison') || input === 'bad') throw new Error('invalid dimensions')
      if (input === 'unsaved') await saveCheckpoint('x'.repeat(20_000))
      if (input === 'final') throw new NonRetryable('corrupt')
      if (input === 'later' && attempt === 0) throw new RetryAfter(10)
      if (input === 'declined') throw new NotOnThisDevice('too large')
      if (input === 'caught' || input === 'stuck') uncaught('unreadable image')
      if (input === 'slow' || input === 'stuck') await sleep(here.tab.clock, 20_000, signal)
      return input
    }
    return { work: handler }
  })
}

/** Runs these tasks one after another, and returns the state and the number of failures of each. */
async function run(inputs: readonly unknown[], options: AddOptions = {}): Promise<string[]> {
  const ends: string[] = []
  for (const input of inputs) {
    const task = await tabs.until(here.queue.add('work', input, options))
    await tabs.until(Promise.race([task.result().catch(String), sleep(here.tab.clock, 12_000)]))
    const { state, fails } = await tabs.until(task.report())
    ends.push(`${state} ${fails}`)
  }
  return ends
}

describe.each([
  ['Web Worker', 'failed 1'],
  ['Web Worker of a guest', 'waiting 0'],
] as const)('in a %s', (place, failed) => {
  test('each bad input runs once, costs one runner, and fails no good input', async () => {
    await work(place)
    const ends = await run(['a', 'bad', 'bad', 'b', 'poison', 'c'])
    expect(ends).toEqual(['done 0', failed, failed, 'done 0', failed, 'done 0'])
    expect(runners).toEqual([['a', 'bad'], ['bad'], ['b', 'poison'], ['c']])
  })

  test("the load of a new runner does not count towards the next task's timeout", async () => {
    const handler = (input: unknown): unknown => (input === 'bad' ? Promise.reject(new Error('HTTP 500')) : input)
    await tabs.work(place, () => ({ work: handler }), { loadTime: 4000 })
    expect(await run(['a', 'bad', 'b'], { timeout: 500 })).toEqual(['done 0', failed, 'done 0'])
  })

  test('the items of a batch that follow a bad one run in a new runner', async () => {
    await work(place)
    const inputs = numbers(60).map((n) => (n === 40 ? 'poison' : n))
    const job = await tabs.until(here.queue.map('work', inputs))
    await tabs.pass(5000)
    expect((await tabs.until(job.progress())).done).toBe(59)
    expect(runners.map((one) => one.at(-1) === 'poison')).toEqual([true, false])
    expect(runners.flat()).toHaveLength(60)
  })

  test('a trap is charged to its task only in a new runner', async () => {
    await work(place, 2)
    expect(await run(['a', 'b', 'c', 'trap', 'trap'])).toEqual(['done 0', 'done 0', 'done 0', failed, failed])
    expect(runners).toEqual([['a', 'b', 'c'], ['c', 'trap'], ['trap'], ['trap']])
  })

  test('a task with maxCrashes: 0 is not requeued after a trap', async () => {
    await work(place)
    expect(await run(['a', 'trap', 'b'], { maxCrashes: 0 })).toEqual(['done 0', failed, 'done 0'])
    expect(runners).toEqual([['a', 'trap'], ['b']])
  })

  test('a handler that catches an uncaught error succeeds, and its runner is replaced', async () => {
    await work(place)
    expect(await run(['a', 'caught', 'b'])).toEqual(['done 0', 'done 0', 'done 0'])
    expect(runners).toEqual([['a', 'caught'], ['b']])
  })

  test('a run that does not end after an uncaught error runs again only if its runner was used', async () => {
    await work(place)
    expect(await run(['a', 'stuck'])).toEqual(['done 0', failed])
    expect(runners).toEqual([['a', 'stuck'], ['stuck']])
  })

  test('an uncaught error ends a batch after its item', async () => {
    await work(place)
    const inputs = numbers(60).map((n) => (n === 40 ? 'caught' : n))
    expect(await tabs.until(here.queue.map('work', inputs).then((job) => job.result()))).toEqual(inputs)
    expect(runners.map((one) => one.at(-1) === 'caught')).toEqual([true, false])
    expect(runners.flat()).toHaveLength(60)
  })
})

test('each retry runs in a new runner, and only `retry` repeats an error', async () => {
  await work()
  expect(await run(['a', 'bad'], { retry: { max: 2, backoff: 0 } })).toEqual(['done 0', 'failed 3'])
  expect(runners).toEqual([['a', 'bad'], ['bad'], ['bad']])
})

test('the special errors and timeouts keep the runner', async () => {
  await work()
  await run(['final', 'final', 'declined', 'slow', 'slow', 'later'], { timeout: 500 })
  expect(runners).toHaveLength(1)
})

test('an error of the context that a handler passes on is an ordinary one', async () => {
  await work()
  expect(await run(['unsaved', 'a'])).toEqual(['failed 1', 'done 0'])
  expect(runners).toEqual([['unsaved'], ['a']])
})

test.each([
  [2, { name: 'Error', message: 'RuntimeError: memory access out of bounds' }],
  [2, { name: 'Error', message: 'Aborted(OOM)' }],
  [2, { name: 'Error', message: 'no thumbnail', cause: { name: 'RuntimeError', message: 'unreachable' } }],
  [1, { name: 'Error', message: 'RuntimeError: the payment has timed out' }],
  [1, { name: 'RuntimeError', message: 'the bank is unreachable' }],
])('a task runs %i times if it throws %j in a used runner', async (runs, failure) => {
  await work()
  expect(await run(['a', [failure]])).toEqual(['done 0', 'failed 1'])
  expect(runners.flat()).toHaveLength(1 + runs)
})

test('after a trap, a task gets a new runner at another worker too, and only one', async () => {
  await work()
  await work()
  await tabs.until(here.queue.map('work', numbers(8), { batches: false }).then((job) => job.result()))
  expect(await run(['trap'])).toEqual(['failed 1'])
  expect(runners.filter((one) => one.includes('trap')).map((one) => one[0] === 'trap')).toEqual([false, true])
})

const times = (count: number, input: string): string[] => numbers(count).map(() => input)

describe.each([2, 3])('with %i slots', (slots) => {
  /** Runs a job whose items overlap, and returns the number of results and of repeated runs. */
  async function runTogether(inputs: readonly string[]): Promise<{ done: number; repeats: number }> {
    let runs = 0
    const engine = () => {
      let isBroken = false
      const handler = async (input: unknown): Promise<unknown> => {
        runs++
        await sleep(here.tab.clock, 1000)
        isBroken ||= input === 'poison'
        if (isBroken) throw new Error('invalid dimensions')
        return input
      }
      return { work: handler }
    }
    await tabs.work('Web Worker', engine, { slots })
    const job = await tabs.until(here.queue.map('work', inputs, { batches: false }))
    await tabs.pass(20_000)
    const { done, open } = await tabs.until(job.progress())
    expect(open).toBe(0)
    return { done, repeats: runs - inputs.length }
  }

  test('broken runners fail no good input, and repeat no run', async () => {
    const inputs = [...times(slots, 'poison'), ...times(slots, 'a')]
    expect(await runTogether(inputs)).toEqual({ done: slots, repeats: 0 })
  })

  test('a row of bad inputs repeats no run', async () => {
    expect(await runTogether(times(5 * slots, 'poison'))).toEqual({ done: 0, repeats: 0 })
  })
})

test.each([
  ['keeps', true, 1],
  ['does not keep', false, 2],
])('an error while offline %s the runner if whileOnline is %s', async (_, whileOnline, count) => {
  const changes = new EventTarget()
  const page = {
    state: 'visible' as const,
    isOffline: false,
    onChange: (listener: () => void) => changes.addEventListener('change', listener),
  }
  const send = (_: unknown, { attempt }: TaskContext): void => {
    if (attempt > 0) return
    for (page.isOffline of [true, false]) changes.dispatchEvent(new Event('change'))
    throw new TypeError('Failed to fetch')
  }
  const start = vi.fn(() => webWorker(here.tab.clock, () => ({ work: send })))
  const queue = new TaskQueue<AnyTasks>({ ...here.tab, files: here.tab.host, page }, 'q')
  await tabs.until(queue.worker(start, { whileOnline }))
  expect(await run(['a'], { retry: { max: 1, backoff: 0 } })).toEqual([whileOnline ? 'done 0' : 'done 1'])
  expect(start).toHaveBeenCalledTimes(count)
})
