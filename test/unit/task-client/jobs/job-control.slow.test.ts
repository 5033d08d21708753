// Pausing a job, reading its results so far, and what a batch must not ignore.

import { afterEach, beforeEach, describe, expect, type Mock, test, vi } from 'vitest'
import { sleep } from '../../../../src/recipes/deadline.ts'
import type { JobProgress } from '../../../../src/task-client/jobs/job-types.ts'
import { pausedJobsOf } from '../../../../src/task-model/records/paused-jobs.ts'
import type { TaskContext } from '../../../../src/task-model/task-types.ts'
import { captureWarnings } from '../../../fixtures/warnings.ts'
import type { Tab } from '../../recipes/tabs.ts'
import { ExecutorTabs, numbers, PLACES } from '../../tasks/executor-tabs.ts'
import type { FilePage } from '../../tasks/file-queue-tabs.ts'
import { loadTree } from '../../tasks/tree-recording.ts'

let tabs: ExecutorTabs
let here: FilePage
let leader: Tab
let warn: Mock<(text: string) => void>
beforeEach(async () => {
  warn = captureWarnings()
  tabs = new ExecutorTabs()
  tabs.isInLeadersProcess = true
  leader = (await tabs.dispatch()).tab
  here = await tabs.page()
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

/** Replaces the pages with one that opens a recording, and resolves with its notes. */
async function reopen<Notes>(release: string, scene: string): Promise<Notes> {
  await tabs.close()
  tabs = new ExecutorTabs()
  tabs.isInLeadersProcess = true
  const notes = loadTree<Notes>(tabs, release, scene)
  here = await tabs.page()
  leader = (await tabs.dispatch()).tab
  return notes
}

const taking = (ms: number) => vi.fn((n: number) => sleep(here.tab.clock, ms).then(() => n))
const map = (...call: Parameters<FilePage['queue']['map']>) => tabs.until(here.queue.map(...call))
const storedPauses = async (): Promise<number> =>
  pausedJobsOf(await tabs.until(here.tab.client.getData('/tk/q/q'))).size

async function all<T>(values: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = []
  for await (const value of values) found.push(value)
  return found
}

describe('pause', () => {
  test.each(PLACES)('stops one job in a %s, and no finished item runs again', async (place) => {
    const work = taking(50)
    await tabs.work(place, () => ({ work, other: (n) => n }), { slots: 2 })
    const job = await map('work', numbers(200))
    await tabs.pass(1500)
    await tabs.until(job.pause())
    await tabs.pass(1500)
    const done = work.mock.calls.length
    expect(await tabs.until((await map('other', numbers(40))).result())).toEqual(numbers(40))
    leader.expire()
    await tabs.dispatch()
    await tabs.pass(5000)
    expect(done).toBeLessThan(150)
    expect(work).toHaveBeenCalledTimes(done)
    const report = await tabs.until(job.report())
    expect(report).toMatchObject({ done, paused: true, reason: 'paused: resume() continues the job' })
    const waiting = await tabs.until(all(here.queue.tasks({ state: 'waiting' })))
    expect(new Set(waiting.map(({ reason }) => reason))).toEqual(new Set(['its job is paused']))
    await tabs.until(job.resume())
    expect(await tabs.until(job.result())).toEqual(numbers(200))
    expect(work).toHaveBeenCalledTimes(200)
    expect(await tabs.until(job.progress())).not.toHaveProperty('paused')
  })

  test('keeps a prefetched item from starting', async () => {
    tabs.step = 10
    tabs.lag = () => 20
    const versions: number[] = []
    const work = (_: number, { token }: TaskContext) => {
      versions.push(token.version)
      return sleep(here.tab.clock, 200)
    }
    await tabs.work('page', () => ({ work }))
    const job = await map('work', numbers(100), { batches: false })
    for (let round = 0; round < 8; round++) {
      await tabs.pass(1500 + 30 * round, 10)
      await tabs.until(job.pause())
      const started = versions.length
      await tabs.pass(1000, 10)
      expect(versions).toHaveLength(started)
      await tabs.until(job.resume())
    }
    // The lease of a prefetched task has the version 1.
    expect(versions).toContain(1)
  })

  test('lets another page add and configure', async () => {
    const { queue } = await tabs.page()
    async function* slowly(): AsyncGenerator<number> {
      for (const n of numbers(5)) yield sleep(here.tab.clock, 500).then(() => n)
    }
    const { added } = await tabs.until(queue.map('work', slowly(), { id: 'j' }))
    const job = await tabs.until(here.queue.job('j'))
    await tabs.until(Promise.resolve(job?.pause()))
    const work = taking(0)
    await tabs.work('page', () => ({ work }))
    await tabs.until(added)
    expect(await tabs.until(queue.configure({ keep: 5 }))).toEqual({ keep: 5 })
    await tabs.until(queue.resume())
    await tabs.pass(1000)
    expect(work).not.toHaveBeenCalled()
    expect(await tabs.until(Promise.resolve(job?.progress()))).toMatchObject({ open: 5, paused: true })
  })

  test('shows in events and in the list of jobs', async () => {
    const job = await map('work', [1])
    await tabs.until(job.added)
    const [events, lists] = [job.events(), here.queue.watchJobs()]
    const next = async (): Promise<unknown[]> => {
      const [event, list] = await tabs.until(Promise.all([events.next(), lists.next()]))
      return [(event.value as JobProgress).paused, list.value?.[0]?.progress.paused]
    }
    expect(await next()).toEqual([undefined, undefined])
    await tabs.until(job.pause())
    expect(await next()).toEqual([true, true])
    await tabs.until(job.resume())
    expect(await next()).toEqual([undefined, undefined])
    await tabs.until(Promise.all([events.return(), lists.return()]))
  })

  test('takes effect in the order of the calls, and leaves a timed pause its end', async () => {
    const work = taking(0)
    await tabs.until(here.queue.pause({ for: 5000 }))
    await tabs.work('page', () => ({ work }))
    const [one, two] = [await map('work', [1]), await map('work', [2])]
    await tabs.pass(3000)
    await tabs.until(Promise.all([one.pause(), two.resume(), one.resume(), two.pause(), two.pause()]))
    await tabs.pass(500)
    expect(work).not.toHaveBeenCalled()
    await tabs.pass(2500)
    expect(work.mock.calls.map(([n]) => n)).toEqual([1])
  })

  test('keeps the whole job despite its keepFor, until it is resumed', async () => {
    await tabs.until(here.queue.configure({ keep: 0 }))
    await tabs.work('page', () => ({ work: taking(400) }))
    const ended = await map('work', [1], { keepFor: 0 })
    const open = await map('work', numbers(12), { keepFor: 0 })
    await tabs.pass(2500)
    await tabs.until(Promise.all([ended.pause(), open.pause()]))
    await tabs.pass(1000)
    const before = await tabs.until(open.progress())
    await tabs.pass(60_000, 500)
    expect(before.done).toBeGreaterThan(0)
    expect(await tabs.until(open.progress())).toEqual(before)
    expect(await tabs.until(ended.result())).toEqual([1])
    await tabs.until(Promise.all([ended.resume(), open.resume()]))
    await tabs.pass(60_000, 500)
    expect([await tabs.codeOf(ended.pause()), await tabs.codeOf(open.resume())]).toEqual(['NoNode', 'NoNode'])
  })

  test('ends with cancel and delete', async () => {
    const [one, two] = [await map('work', [1]), await map('work', [2])]
    await tabs.until(Promise.all([one.pause(), two.pause()]))
    await tabs.until(Promise.all([one.cancel(), two.delete()]))
    expect(await storedPauses()).toBe(0)
  })

  test('of a job that 0.8 has deleted does not pass to a new job with the id', async () => {
    await reopen('0.8', 'deleted-paused-job')
    expect(await storedPauses()).toBe(1)
    const job = await map('work', [3], { id: 'again' })
    expect(await tabs.until(job.progress())).not.toHaveProperty('paused')
    await tabs.until(job.pause())
    expect(await tabs.until(job.progress())).toMatchObject({ paused: true })
  })

  test('is pruned if the page that has deleted its job could not drop it', async () => {
    const { client } = here.tab
    for (let round = 0; round < 33; round++) {
      const job = await map('work', [3], { id: 'again' })
      expect(await tabs.until(job.progress())).not.toHaveProperty('paused')
      await tabs.until(job.pause())
      const { data } = await tabs.until(client.getData('/tk/q/q'))
      await tabs.until(job.delete())
      await tabs.until(client.setData('/tk/q/q', data))
    }
    expect(await storedPauses()).toBe(1)
  })

  test('ends with a cancellation that follows it without a wait', async () => {
    const job = await map('work', [1])
    await tabs.until(Promise.all([job.pause(), job.cancel()]))
    expect(await storedPauses()).toBe(0)
  })

  test.each(['cancel', 'delete'] as const)('does not make the %s calls of other jobs take turns', async (ending) => {
    const jobs = await tabs.until(Promise.all(numbers(41).map((n) => here.queue.map('work', [n]))))
    await tabs.until(Promise.all(jobs.map(({ added }) => added)))
    tabs.step = 10
    tabs.lag = () => 50
    const timeOf = async (some: typeof jobs): Promise<number> => {
      const since = here.tab.clock.now()
      await tabs.until(Promise.all(some.map((job) => job[ending]())))
      return here.tab.clock.now() - since
    }
    const one = await timeOf(jobs.slice(0, 1))
    expect(await timeOf(jobs.slice(1))).toBeLessThan(2 * one)
  })
})

describe('the results so far', () => {
  test('skip open and failed items, and come in order on request', async () => {
    const work = (n: number) => (n === 2 ? Promise.reject(new Error('bad')) : taking(n === 1 ? 60_000 : 0)(n))
    const job = await map('work', numbers(60))
    expect(await tabs.until(all(job.results({ wait: false })))).toEqual([])
    await tabs.work('page', () => ({ work }), { slots: 2 })
    await tabs.pass(3000)
    const found = await tabs.until(all(job.results({ wait: false, ordered: true })))
    expect(found.map(({ index, value }) => [index, value])).toEqual([0, ...numbers(60).slice(3)].map((n) => [n, n]))
    expect(() => job.results({ wait: 0 as never })).toThrow('wait must be true or false')
    await tabs.until(job.delete())
    expect(await tabs.codeOf(all(job.results({ wait: false })))).toBe('NoNode')
  })

  test('have their files, and do not wait for an absent device', async () => {
    const { adding: there } = await tabs.apart()
    const work = (n: number) => new Blob([String(n)])
    await tabs.until(there.queue.worker({ work }))
    const job = await map('work', [0], { id: 'far', waitForCopy: false })
    await tabs.pass(3000)
    const read = async ({ queue }: FilePage): Promise<string[]> => {
      const results = await all(((await queue.job('far')) as typeof job).results({ wait: false }))
      return Promise.all(results.map(({ value }) => value.text()))
    }
    expect(await tabs.until(read(there))).toEqual(['0'])
    there.tab.expire()
    expect(await tabs.codeOf(read(here))).toBe('Unreachable')
  })
})

describe('a batch', () => {
  test('obeys a rate that is set after map, and wastes none of its starts', async () => {
    const job = await map('work', numbers(300))
    await tabs.until(job.added)
    await tabs.until(here.queue.configure({ rate: { limit: 5, per: 1000 } }))
    const work = taking(10)
    await tabs.work('page', () => ({ work }), { slots: 4 })
    await tabs.pass(9500)
    expect(work).toHaveBeenCalledTimes(50)
    await tabs.until(here.queue.configure({ rate: undefined }))
    expect(await tabs.until(job.result())).toEqual(numbers(300))
  })

  test('obeys weights that are set after map', async () => {
    await tabs.until((await map('work', Array(300).fill(1), { group: 'batched' })).added)
    await tabs.until((await map('work', Array(300).fill(2), { group: 'single', batches: false })).added)
    await tabs.until(here.queue.configure({ groups: { single: { weight: 2 } } }))
    const work = taking(10)
    await tabs.work('page', () => ({ work }))
    await tabs.until(Promise.all((await tabs.until(here.queue.jobs())).map((job) => job.result())))
    expect(work.mock.calls.slice(0, 300).filter(([n]) => n === 1)).toHaveLength(100)
  })

  test('keeps an order that is set after map, and stops at a failure', async () => {
    const job = await map('work', numbers(100), { group: 'g' })
    await tabs.until(job.added)
    await tabs.until(here.queue.configure({ groups: { g: { ordered: true, stopOnFailure: true } } }))
    const work = vi.fn((n: number) => (n === 83 ? Promise.reject(new Error('bad')) : taking(100)(n)))
    await tabs.work('page', () => ({ work }), { slots: 4 })
    await tabs.pass(15_000)
    expect(work.mock.calls.map(([n]) => n)).toEqual(numbers(84))
  })

  test('stays one task while its items are short, whatever they report', async () => {
    const job = await map('work', numbers(300))
    await tabs.until(job.added)
    await tabs.until(here.queue.configure({ concurrency: 1 }))
    const tasks = (await tabs.until(all(here.queue.tasks()))).map(({ id }) => id)
    const work = async (n: number, { progress, saveCheckpoint }: TaskContext): Promise<void> => {
      progress(0.5)
      if (n >= 16) await saveCheckpoint(n)
    }
    await tabs.work('page', () => ({ work }))
    await tabs.until(job.result())
    expect((await tabs.until(all(here.queue.tasks()))).map(({ id }) => id).sort()).toEqual(tasks.sort())
  })

  /**
   * Starts a job whose item 43 saves a checkpoint and reports progress immediately, and then hangs.
   */
  async function withLongItem(place: 'page' | 'Web Worker') {
    const work = async (n: number, { progress, saveCheckpoint, signal }: TaskContext): Promise<null> => {
      if (n !== 43) return null
      await saveCheckpoint({ at: new Set([n]) })
      progress(0.25)
      await sleep(here.tab.clock, 1e6, signal)
      return null
    }
    await tabs.work(place, () => ({ work }))
    const job = await map('work', numbers(60))
    await tabs.pass(2000)
    const running = await tabs.until(all(here.queue.tasks({ state: 'running' })))
    expect(running).toMatchObject([{ id: expect.stringMatching(/:\d+-\d+$/), progress: 0.25 }])
    await tabs.until(Promise.all(tabs.workers.map((worker) => worker.close({ timeout: 0 }))))
    return job
  }
  const resumed = () => ({ work: (_: number, { checkpoint }: TaskContext) => checkpoint ?? null })

  test.each(['page', 'Web Worker'] as const)('lets a long item of a %s resume in another worker', async (place) => {
    const job = await withLongItem(place)
    await tabs.work('page', resumed)
    expect(await tabs.until(job.result())).toEqual(numbers(60).map((n) => (n === 43 ? { at: new Set([43]) } : null)))
  })
})

describe('a wait for a name that no worker has', () => {
  const waits = {
    'a task': async () => (await here.queue.add('resise', 1)).result(),
    'a list of tasks': async () => (await here.queue.addAll([{ name: 'resise', input: 1 }])).result(),
    'a job': async () => (await here.queue.map('resise', [1, 2])).result(),
    'the results of a job': async () => all(await here.queue.map('resise', [1, 2])),
    'the events of a job': async () => all((await here.queue.map('resise', [1, 2])).events()),
  }

  test.each(Object.entries(waits))('for %s warns once after ten seconds, and continues', async (_, wait) => {
    await tabs.work('page', () => ({ resize: (n) => n }))
    const waiting = Promise.all([wait(), wait()])
    await tabs.pass(9000)
    expect(warn).not.toHaveBeenCalled()
    await tabs.pass(2000)
    expect(warn).toHaveBeenCalled()
    await tabs.pass(30_000, 500)
    expect(warn.mock.calls).toEqual([
      [expect.stringContaining('no worker has a handler for resise: did you mean resize?')],
    ])
    await tabs.work('page', () => ({ resise: (n) => n }))
    await tabs.until(waiting)
  })

  test('warns once a delayed task is due', async () => {
    const task = await tabs.until(here.queue.add('later', 1, { delay: 30_000 }))
    const waiting = task.result({ timeout: 40_000 })
    await tabs.pass(28_000, 500)
    expect(warn).not.toHaveBeenCalled()
    expect(await tabs.codeOf(waiting)).toBe('Timeout')
    expect(warn).toHaveBeenCalledOnce()
  })

  test('does not warn of another cause, and warns once the last worker has left', async () => {
    await tabs.work('page', () => ({ slow: (_, { signal }) => sleep(here.tab.clock, 1e6, signal) }))
    const stop = new AbortController()
    const paused = await map('held', [1])
    await tabs.until(paused.pause())
    await tabs.until(here.queue.add('unawaited', 1))
    const tasks = await tabs.until(Promise.all([here.queue.add('slow', 1), here.queue.add('later', 1, { delay: 1e6 })]))
    const waiting = Promise.allSettled([paused, ...tasks].map((one) => one.result({ signal: stop.signal })))
    await tabs.pass(40_000, 500)
    await tabs.until(Promise.all(tabs.workers.map((worker) => worker.close({ timeout: 0 }))))
    await tabs.pass(9000)
    expect(warn).not.toHaveBeenCalled()
    await tabs.pass(2000)
    expect(warn.mock.calls).toEqual([[expect.stringContaining('for slow: start one with queue.worker')]])
    stop.abort()
    await waiting
  })
})
