// Calls in an ordered group share transactions. Generated programs must have the same outcomes and
// the same order as when each call is awaited, and therefore written alone.
// @module-tag full
import { expect, test, vi } from 'vitest'
import type { AddOptions, AnyTasks } from '../../../../src/task-model/task-types.ts'
import { TaskQueue } from '../../../../src/tasks/task-queue.ts'
import { Tabs } from '../../recipes/tabs.ts'
import { FileQueueTabs, photo } from '../../tasks/file-queue-tabs.ts'

const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at)
const SEEDS = numbers(6)
async function stage(seed: number) {
  const tabs = new FileQueueTabs(seed)
  tabs.isInLeadersProcess = true
  await tabs.dispatch({}, 10_000, true)
  const { queue } = await tabs.page()
  await tabs.until(queue.configure({ eachGroup: { ordered: true } }))
  /** Runs all tasks, closes the pages, and returns the inputs in the order of their runs. */
  async function finish(): Promise<unknown[]> {
    const runs: unknown[] = []
    const send = async (input: unknown) => runs.push(input instanceof Blob ? await input.text() : input)
    await tabs.until(queue.worker({ send }))
    await tabs.until(queue.drained())
    await tabs.close()
    expect(tabs.problems).toEqual([])
    return runs
  }
  return { tabs, finish }
}

async function trace(seed: number, calling: 'concurrently' | 'one by one') {
  const { tabs, finish } = await stage(seed)
  tabs.plain = seed % 2 === 1
  const { queue, tab } = await tabs.page()
  const { draw } = new Tabs(seed)
  const pick = <T>(all: readonly T[]): T => all[Math.floor(draw() * all.length)] as T
  const multi = tab.client.multi.bind(tab.client)
  vi.spyOn(tab.client, 'multi').mockImplementation((...args) => {
    // The next frame, or its reply, is lost.
    if (calling === 'concurrently' && tabs.draw() < 0.2)
      tabs.fate = () => {
        tabs.fate = () => 'passes'
        return tabs.draw() < 0.3 ? 'cut before' : 'cut after'
      }
    return multi(...args)
  })
  const call = async (n: number): Promise<string> => {
    const inputOf = (text: string): unknown => (draw() < 0.04 ? photo(text) : text)
    if (draw() < 0.05) {
      const job = await queue.map(
        'send',
        numbers(12).map((at) => inputOf(`${n}.${at}`)),
      )
      return job.added.then(() => 'added')
    }
    const key = `k${pick(numbers(15))}`
    const earlier = `t${pick(numbers(n))}`
    const options = pick<AddOptions>([
      {},
      { id: earlier },
      { id: earlier, onDuplicate: 'reject' },
      { id: earlier, dedup: { key } },
      { after: [pick([earlier, 'absent'])], onDepFail: 'run' },
      { dedup: { key, mode: 'debounce' }, delay: 100 },
      ...(['join', 'reject', 'replace', 'rerun'] as const).map((mode) => ({
        dedup: { key: mode === 'rerun' ? `r${key}` : key, mode },
      })),
    ])
    const input = Object.keys(options).length === 0 ? inputOf(`${n}`) : `${n}`
    return (await queue.add('send', input, { id: `t${n}`, ...options })).id
  }
  const calls: Promise<string>[] = []
  for (const n of numbers(80)) {
    calls.push(call(n).catch(({ code, path }) => `${code} ${path}`))
    if (calling === 'one by one') await tabs.until(Promise.all(calls))
  }
  return { outcomes: await tabs.until(Promise.all(calls)), runs: await finish() }
}

test.each(SEEDS)(
  'concurrent calls have the outcomes and the order of awaited ones, despite lost replies, seed %i',
  async (seed) => {
    expect(await trace(seed, 'concurrently')).toEqual(await trace(seed, 'one by one'))
  },
)

test.each(SEEDS)("a collection's items keep their order across a lost session, seed %i", async (seed) => {
  const { tabs, finish } = await stage(seed)
  const tab = await tabs.openLasting()
  tabs.lag = () => 50
  const job = await tabs.until(new TaskQueue<AnyTasks>(tab, 'q').map('send', numbers(140)))
  const multi = vi.spyOn(tab.client, 'multi')
  while (multi.mock.calls.length <= seed >> 1) await tabs.pass(50)
  // The session ends before the transaction arrives, or before its reply does.
  await tabs.pass(50 * (seed % 2))
  tab.expire()
  await tabs.until(job.added)
  tabs.lag = () => 0
  expect(await finish()).toEqual(numbers(140))
})

test.each(SEEDS)("an iterator's items keep their order across lost sessions, seed %i", async (seed) => {
  const { tabs, finish } = await stage(seed)
  const tab = await tabs.openLasting()
  const queue = new TaskQueue<AnyTasks>(tab, 'q')
  const calls: Promise<unknown>[] = []
  const inDoubt = new Set<unknown>()
  async function* inputs(): AsyncGenerator<number> {
    for (const n of numbers(80)) {
      if (tabs.draw() < 0.1) await new Promise<void>((resolve) => tab.clock.after(100, resolve))
      if (tabs.draw() < 0.03) tab.expire()
      if (tabs.draw() < 0.9) yield n
      else calls.push(queue.add('send', n, { dedup: { key: `k${n}` } }).catch(() => inDoubt.add(n)))
      if (tabs.draw() < 0.05) await calls.at(-1)
    }
  }
  tabs.lag = () => 50
  await tabs.until(
    queue.map('send', inputs()).then((job) => job.added),
    300_000,
  )
  await tabs.until(Promise.all(calls))
  tabs.lag = () => 0
  const runs = await finish()
  expect(runs).toEqual(numbers(80).filter((n) => !inDoubt.has(n) || runs.includes(n)))
})
