// When a runner is replaced, and which task gets an extra run in a new one.
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { sleep } from '../../../src/recipes/deadline.ts'
import { NonRetryable, NotOnThisDevice, RetryAfter } from '../../../src/task-model/task-error.ts'
import type { AddOptions, TaskContext } from '../../../src/task-model/task-types.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'
import { ExecutorTabs, numbers, type Place } from './executor-tabs.ts'
import type { FilePage } from './file-queue-tabs.ts'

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
      if (input === 'cached') return input
      if (String(input).startsWith('no ')) throw new Error(String(input))
      if (inputs.includes('poison') || input === 'bad') throw new Error('invalid dimensions')
      if (input === 'unsaved') await saveCheckpoint('x'.repeat(20_000))
      if (input === 'final') throw new NonRetryable('corrupt')
      if (input === 'later' && attempt === 0) throw new RetryAfter(10)
      if (input === 'declined') throw new NotOnThisDevice('too large')
      if (input === 'caught' || input === 'stuck') uncaught('unreadable image')
      if (input === 'slow' || input === 'stuck') await sleep(here.tab.clock, 20_000, signal)
      return input
    }
    return { work: handler, other: handler }
  })
}

/** Runs these tasks one after another, and returns the state and the number of failures of each. */
async function run(inputs: readonly string[], options: AddOptions = {}, name = 'work'): Promise<string[]> {
  const ends: string[] = []
  for (const input of inputs) {
    const task = await tabs.until(here.queue.add(name, input, options))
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
  test('a single bad input runs once, and costs no reload', async () => {
    await work(place)
    expect(await run(['a', 'bad', 'b', 'bad'])).toEqual(['done 0', failed, 'done 0', failed])
    expect(runners).toEqual([['a', 'bad', 'b', 'bad']])
  })

  test('the task after one that has broken the engine runs again in a new runner', async () => {
    await work(place)
    expect(await run(['poison', 'a', 'bad', 'b'])).toEqual([failed, 'done 0', failed, 'done 0'])
    expect(runners).toEqual([
      ['poison', 'a'],
      ['a', 'bad', 'b'],
    ])
  })

  test('a row of bad inputs causes one extra run', async () => {
    await work(place)
    expect(await run(['bad', 'bad', 'bad', 'poison', 'a', 'bad', 'b'])).toContain('done 0')
    expect(runners).toEqual([['bad', 'bad'], ['bad'], ['bad'], ['poison'], ['a', 'bad', 'b']])
  })

  test('a trap is charged to its task only in a new runner', async () => {
    await work(place, 2)
    expect(await run(['a', 'b', 'c', 'trap', 'trap'])).toEqual(['done 0', 'done 0', 'done 0', failed, failed])
    expect(runners).toEqual([['a', 'b', 'c'], ['c', 'trap'], ['trap'], ['trap']])
  })

  test('a task with maxCrashes: 0 gets no extra run', async () => {
    await work(place)
    await run(['poison', 'a', 'b', 'trap', 'c'], { maxCrashes: 0 })
    expect(runners).toEqual([['poison', 'a'], ['b', 'trap'], ['c']])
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

test('a second failure that is not final replaces the runner, and uses a retry', async () => {
  await work()
  await run(['poison'])
  expect(await run(['a'], { retry: { max: 1, backoff: 0 } })).toEqual(['done 1'])
  expect(runners).toEqual([['poison', 'a'], ['a']])
})

test('five failures of one task replace the runner, and all count', async () => {
  await work()
  expect(await run(['bad'], { retry: { max: 6, backoff: 0 } })).toEqual(['failed 7'])
  expect(runners.map(({ length }) => length)).toEqual([5, 2])
})

test('deliberate errors, refused calls, timeouts and the failures of another handler are no evidence', async () => {
  await work()
  await run(['bad'], {}, 'other')
  await run(['bad', 'final', 'final', 'unsaved', 'declined', 'slow', 'slow', 'later'], { timeout: 500 })
  expect(runners).toHaveLength(1)
})

test('the extra run gets a new runner at another worker too, and is the only one', async () => {
  await work()
  await work()
  await tabs.until(here.queue.map('work', numbers(8), { batches: false }).then((job) => job.result()))
  expect(await run(['trap'])).toEqual(['failed 1'])
  expect(runners.filter((one) => one.includes('trap')).map((one) => one[0] === 'trap')).toEqual([false, true])
})

const times = (count: number, input: string): string[] => numbers(count).map(() => input)

describe.each([2, 3])('with %i slots', (slots) => {
  /** Runs a job whose items overlap, and returns the number of results and of extra runs. */
  async function runTogether(inputs: readonly string[]): Promise<{ done: number; extraRuns: number }> {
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
    return { done, extraRuns: runs - inputs.length }
  }

  // Until the extra runs end, a worker cannot distinguish these two jobs.
  test('each broken runner costs a good input an extra run', async () => {
    const inputs = [...times(slots, 'poison'), ...times(slots, 'a')]
    expect(await runTogether(inputs)).toEqual({ done: slots, extraRuns: slots })
  })

  test('a row of bad inputs causes one extra run for each slot', async () => {
    expect(await runTogether(times(5 * slots, 'poison'))).toEqual({ done: 0, extraRuns: slots })
  })
})

/** Returns the number of inputs that each runner has got. */
const lengths = (): number[] => runners.map(({ length }) => length)
const repeat = (count: number, ...inputs: string[]): string[] => numbers(count).flatMap(() => inputs)

test('a harmless error is tested in a new runner at growing intervals', async () => {
  await work()
  await run(['no face', 'a', ...repeat(26, 'no face', 'no face', 'a')])
  expect(lengths()).toEqual([10, 13, 19, 37, 5])
})

test('a harmless error that never follows a failure costs no runner', async () => {
  await work()
  await run(repeat(20, 'no face', 'a'))
  expect(lengths()).toEqual([40])
})

test('an error is harmless again only once a new runner has thrown it', async () => {
  await work()
  await run(['no face', 'a', ...repeat(4, 'no face', 'no face', 'a')], { maxCrashes: 0 })
  expect(lengths()).toEqual([10, 3, 1])
})

test('a long row of harmless errors causes one extra run', async () => {
  await work()
  await run(['no face', 'a', ...times(40, 'no face')])
  expect(runners.flat()).toHaveLength(43)
})

test('after an extra run, each failure costs a runner until a run succeeds', async () => {
  await work()
  await run([...times(4, 'no face'), 'a', 'no face', 'b', ...times(4, 'no face')])
  expect(runners.map(({ length }) => length)).toEqual([2, 1, 1, 1, 7])
})

test('an error that has only seemed harmless counts again', async () => {
  await work()
  await run(['poison', 'cached'])
  expect(await run(times(5, 'a'))).toEqual([...times(4, 'failed 1'), 'done 0'])
  expect(await run(['poison', 'cached', 'a', 'b'])).toEqual(['failed 1', 'done 0', 'failed 1', 'done 0'])
})

test('a broken engine does not outlast a long interval, which then starts to grow again', async () => {
  await work()
  await run(['bad', 'a', ...repeat(26, 'bad', 'bad', 'a')])
  const ends = await run(['poison', ...times(10, 'a')])
  expect(ends.indexOf('done 0')).toBeGreaterThan(4)
  expect(ends.slice(8)).toEqual(times(3, 'done 0'))
  await run(['bad', 'bad', 'a'])
  expect(await run(['poison', ...times(4, 'a')])).toEqual([...times(4, 'failed 1'), 'done 0'])
})

test('a harmless error does not hide one that has broken the engine', async () => {
  await work()
  expect((await run(['no face', 'a', 'poison', 'no face', 'b'])).at(-1)).toBe('done 0')
})

test('only the latest errors are harmless, and only for their handler', async () => {
  await work()
  await run([...numbers(9).flatMap((n) => [`no ${n}`, 'a']), 'no 1', 'no 1'])
  expect(runners).toHaveLength(1)
  await run(['no 0', 'no 0', 'a'])
  expect(runners).toHaveLength(3)
  await run(['no 8', 'no 8'], {}, 'other')
  expect(runners).toHaveLength(4)
})
