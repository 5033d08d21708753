// What a second `map` does with a job whose `keepFor` has passed, and whose tasks are deleted.

import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { MapOptions } from '../../../../src/task-client/jobs/job-types.ts'
import { difference, includes, indexesOf, union } from '../../../../src/task-client/jobs/spans.ts'
import type { TaskContext } from '../../../../src/task-model/task-types.ts'
import { fc } from '../../../fixtures/fast-check.ts'
import { type FilePage, FileQueueTabs, photo } from '../../tasks/file-queue-tabs.ts'
import { loadTree } from '../../tasks/tree-recording.ts'

let tabs: FileQueueTabs
let here: FilePage
beforeEach(async () => {
  tabs = new FileQueueTabs()
  tabs.isInLeadersProcess = true
  here = await tabs.page()
  booked = []
})
afterEach(async () => {
  vi.restoreAllMocks()
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

const sleep = (ms: number): Promise<void> => new Promise((resolve) => void here.tab.clock.after(ms, resolve))
const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at)
const DAY = 86_400_000
const OTHER_INPUTS = { code: 'NodeExists', path: 'inputs' }

let booked: unknown[]
const map = (inputs: Iterable<unknown> | AsyncIterable<unknown>, options: MapOptions = {}) =>
  tabs.until(here.queue.map('book', inputs, { id: 'j', keepFor: 0, ...options }))
const exists = async (id = 'j'): Promise<boolean> => (await tabs.until(here.queue.job(id))) !== null
const ledgerNodes = async (): Promise<string[]> =>
  (await tabs.until(here.tab.client.getChildren('/tk/q/q'))).children.filter((name) => name.startsWith('+'))

/** Lets the dispatcher delete what retention allows, after the wall clock has advanced. */
async function collect(jump = 0): Promise<void> {
  tabs.server.wall += jump
  await tabs.pass(25_000, 250)
}

async function serve(): Promise<void> {
  await tabs.dispatch()
  await tabs.until(here.queue.configure({ keep: 0 }))
  const book = (row: unknown, { shared }: TaskContext): unknown => {
    booked.push(shared ?? row)
    return row === 'slow' ? sleep(1e6) : row
  }
  await tabs.until(here.queue.worker({ book, sum: async (_, { after }) => (await after())[0] }, { slots: 2 }))
}

function* stopping(inputs: readonly unknown[]): Generator<unknown> {
  yield* inputs
  throw new Error('the page is lost')
}

/** Stores these inputs, and lets their items end and be deleted. */
async function interrupt(inputs: readonly unknown[] = numbers(40), options: MapOptions = {}) {
  const job = await map(stopping(inputs), options)
  await tabs.errorOf(job.added)
  await collect()
  return job
}

/** Replaces the pages with one that opens a recording, and resolves with its notes. */
async function reopen<Notes>(release: string, scene: string): Promise<Notes> {
  await tabs.close()
  tabs = new FileQueueTabs()
  tabs.isInLeadersProcess = true
  const notes = loadTree<Notes>(tabs, release, scene)
  here = await tabs.page()
  return notes
}

test('a refused import says how to start again', async () => {
  await serve()
  await interrupt(['header', 'a'])
  const message = expect.stringContaining('To start again, await (await queue.job("j")).delete()')
  await expect(map(['header', 'b'])).rejects.toMatchObject({ ...OTHER_INPUTS, message })
  await tabs.until(here.queue.job('j').then((job) => job?.delete()))
  expect(await tabs.until((await map(['header', 'b'])).result())).toEqual(['header', 'b'])
})

test('an import is resumed after 29 days', async () => {
  await serve()
  await interrupt()
  await collect(29 * DAY)
  // Only the job itself is left, without any item.
  expect(await tabs.until(here.queue.jobs())).toMatchObject([{ id: 'j' }])
  expect((await tabs.until(here.queue.tasks().next())).done).toBe(true)
  await tabs.until((await map(numbers(60))).added)
  await collect()
  expect([booked.sort((a, b) => Number(a) - Number(b)), await exists()]).toEqual([numbers(60), false])
})

test.each([
  ['collections', () => [7, 8]],
  ['iterators', () => [7, 8].values()],
])('two pages that replace a job with the same %s both get its results', async (_, inputs) => {
  await serve()
  await interrupt()
  const results = [await tabs.page(), await tabs.page()].map(async ({ queue }) => {
    const job = await queue.map('book', inputs(), { id: 'j', keepFor: 0 })
    await job.progress()
    return job.result()
  })
  expect([...(await tabs.until(Promise.all(results))), booked.slice(40)]).toEqual(Array(3).fill([7, 8]))
})

test('an incomplete job stays for a longer keepFor, and not if it is cancelled or has no id', async () => {
  await serve()
  await interrupt([1], { id: 'long', keepFor: 40 * DAY })
  await tabs.until((await interrupt()).cancel())
  const { id } = await tabs.until(here.queue.map('book', stopping([1]), { keepFor: 0 }))
  await collect()
  expect([await exists(), await exists(id)]).toEqual([false, false])
  await collect(39 * DAY)
  expect(await exists('long')).toBe(true)
  await collect(DAY)
  expect([await exists('long'), await ledgerNodes()]).toEqual([false, []])
})

test.each([
  ['a later input differs', numbers(60).with(25, -1)],
  ['two inputs are swapped', numbers(60).with(25, 26).with(26, 25)],
  ['there are fewer inputs', numbers(39)],
])('a call is refused if %s', async (_, inputs) => {
  await serve()
  await interrupt()
  await expect(map(inputs)).rejects.toMatchObject(OTHER_INPUTS)
  expect(await tabs.errorOf((await map(inputs.values())).added)).toMatchObject(OTHER_INPUTS)
  expect(booked).toHaveLength(40)
})

test.each([
  ['a collection', () => [7, 1, 2]],
  ['an iterator', () => [7, 1, 2].values()],
])('%s with another first input starts a new job, with its own options', async (_, inputs) => {
  await serve()
  const old = await interrupt()
  await collect(DAY)
  const job = await map(inputs(), { shared: 'new', keepFor: DAY / 2 })
  const [, sum] = await tabs.until(Promise.all([job.progress(), here.queue.add('sum', 0, { after: [job] })]))
  expect(await tabs.until(Promise.all([job.result(), sum.result()]))).toEqual([[...inputs()], [...inputs()]])
  expect([booked.slice(40), await tabs.codeOf(old.progress())]).toEqual([['new', 'new', 'new'], 'NoNode'])
  await collect()
  expect([await exists(), await ledgerNodes()]).toEqual([true, []])
  await collect(DAY / 2)
  expect(await exists()).toBe(false)
})

test.each(['result', 'cancel', 'delete'] as const)(
  'map does not wait for the first input, and %s works',
  async (call) => {
    await serve()
    await interrupt()
    async function* late(): AsyncGenerator<number> {
      await sleep(100_000)
      yield 7
    }
    const job = await map(late())
    expect(await tabs.until(job.progress())).toMatchObject({ inputs: 'adding' })
    expect(await tabs.until<unknown>(job[call](), 200_000)).toEqual(call === 'result' ? [7] : undefined)
    expect(await tabs.codeOf(job.added)).toBe(call === 'result' ? 'resolved' : 'TaskCancelled')
  },
)

test('delete reaches the job that is just replacing an expired one', async () => {
  await serve()
  await interrupt()
  const multi = here.tab.client.multi.bind(here.tab.client)
  const job = await map({ [Symbol.asyncIterator]: () => ({ next: () => sleep(1000).then(() => ({ value: 7 })) }) })
  let deleting: Promise<void> | undefined
  vi.spyOn(here.tab.client, 'multi').mockImplementationOnce((ops) => {
    const replacing = multi(ops)
    deleting = job.delete()
    return replacing
  })
  expect(await tabs.codeOf(job.added)).toBe('TaskCancelled')
  await tabs.until(deleting ?? expect.unreachable())
  expect(await exists()).toBe(false)
})

test('another first input is refused before keepFor has passed, and while an item is open', async () => {
  await serve()
  await interrupt([1, 2], { id: 'kept', keepFor: DAY })
  await interrupt([1, 'slow'])
  await expect(map([7, 2], { id: 'kept' })).rejects.toMatchObject(OTHER_INPUTS)
  await expect(map([7, 'slow'])).rejects.toMatchObject(OTHER_INPUTS)
})

test('a complete job compares the inputs whose tasks are deleted', async () => {
  await serve()
  await map([1, 2, 'slow'])
  await collect()
  await expect(map([1, 7, 'slow'])).rejects.toMatchObject(OTHER_INPUTS)
  await tabs.until((await map([1, 2, 'slow'])).added)
})

test('a file that was unreadable may differ, although the tasks around it are deleted', async () => {
  const gone = photo('bb')
  const fail = () => Promise.reject(new DOMException('gone', 'NotFoundError'))
  Object.assign(gone, { slice: () => gone, arrayBuffer: fail, stream: () => new ReadableStream({ pull: fail }) })
  await serve()
  await map([1, gone, 3, 'slow'])
  await collect()
  expect(await tabs.errorOf((await map([1, photo('changed'), 7, 'slow'].values())).added)).toMatchObject(OTHER_INPUTS)
  await tabs.until((await map([1, photo('changed'), 3, 'slow'])).added)
  await tabs.pass(1000)
  expect(booked).toHaveLength(4)
})

test('an import whose unreadable item was deleted is resumed', async () => {
  const gone = photo('bb')
  const fail = () => Promise.reject(new DOMException('gone', 'NotFoundError'))
  Object.assign(gone, { slice: () => gone, arrayBuffer: fail, stream: () => new ReadableStream({ pull: fail }) })
  await serve()
  await tabs.until(here.queue.configure({ keep: 0, keepFailed: 0 }))
  await tabs.errorOf((await map([1, gone, 3, () => 'cannot be sent'])).added)
  await collect()
  await tabs.until((await map([1, gone, 3, 4])).added)
  await tabs.pass(1000)
  expect(booked).toEqual([1, 3, 4])
})

test('a first file that has become unreadable does not start an import again', async () => {
  const gone = photo('a')
  Object.assign(gone, { arrayBuffer: () => Promise.reject(new DOMException('gone', 'NotFoundError')) })
  await serve()
  await interrupt([photo('a'), 'paid'])
  await expect(map([gone, 'paid', 'next'])).rejects.toThrow('cannot be read, and may differ')
  await tabs.until((await map([photo('a'), 'paid', 'next'])).added)
  await tabs.pass(1000)
  expect(booked.filter((row) => typeof row === 'string')).toEqual(['paid', 'next'])
})

test('an import that 0.6 has begun goes with its keepFor, since nothing could be compared', async () => {
  await reopen('0.6', 'begun-import')
  await serve()
  await collect()
  expect(await tabs.until((await map([7])).result())).toEqual([7])
})

test('an import that 0.6 has continued is refused once no task remains', async () => {
  await reopen('0.6', 'continued-import')
  await serve()
  await collect()
  await expect(map(numbers(60))).rejects.toThrow(/cannot be resumed.*To start again, await .*delete\(\)/)
})

test('spans behave like sets', async () => {
  const set = fc.uniqueArray(fc.nat(20))
  const spansOf = (indexes: number[]) => union(indexes.map((index) => [index, index + 1]))
  const property = fc.property(set, set, (a, b) => {
    const left = difference(spansOf(a), spansOf(b))
    const expected = numbers(22).filter((index) => a.includes(index) && !b.includes(index))
    expect([[...indexesOf(left)], numbers(22).filter((index) => includes(left, index))]).toEqual([expected, expected])
  })
  await fc.assert(property)
})
