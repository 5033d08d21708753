// An id names one call: the same call resumes, and any other is refused.

import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { digestOfValue } from '../../../../src/task-client/jobs/input-digest.ts'
import type { Job, MapOptions } from '../../../../src/task-client/jobs/job-types.ts'
import type { AddOptions, AnyTasks, TaskContext } from '../../../../src/task-model/task-types.ts'
import { TaskQueue } from '../../../../src/tasks/task-queue.ts'
import { type FilePage, FileQueueTabs, photo } from '../../tasks/file-queue-tabs.ts'
import { loadTree } from '../../tasks/tree-recording.ts'

let tabs: FileQueueTabs
let here: FilePage
let runs: number
async function open(load?: () => void): Promise<void> {
  tabs = new FileQueueTabs()
  tabs.isInLeadersProcess = true
  load?.()
  here = await tabs.page()
  runs = 0
  await tabs.dispatch()
  const run = (input: unknown): unknown => {
    runs++
    return input instanceof Blob ? input.text() : input
  }
  const combine = async (_: unknown, { after }: TaskContext): Promise<string> => String(await after())
  await tabs.until(here.queue.worker({ run, combine }, { slots: 2, labels: { gpu: true } }))
}
beforeEach(() => open())
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

type Inputs = Iterable<unknown> | AsyncIterable<unknown>

const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at)
const sleep = (ms: number): Promise<void> => new Promise((resolve) => void here.tab.clock.after(ms, resolve))
const file = (text: string, lastModified = 1): File => new File([text], 'invoice.txt', { lastModified })
const add = (input: unknown, options: AddOptions = {}, name = 'run') =>
  tabs.until(here.queue.add(name, input, { id: 't', ...options }))
const map = (inputs: Inputs, options: MapOptions = {}, { queue } = here) =>
  tabs.until(queue.map('run', inputs, { id: 'j', ...options }))
const resultOf = async (job: Promise<{ result(): Promise<unknown> }>) => tabs.until((await job).result())
const refusal = (path: string, remedy: string) => ({
  code: 'NodeExists',
  path,
  message: expect.stringContaining(remedy),
})
const otherTask = (path: string) => refusal(path, 'queue.handle("run", "t")')
const otherJob = (path: string) => refusal(path, 'queue.job("j")')
const STALLED = { code: 'Timeout', path: 'after', message: expect.stringContaining('job.added') }

async function* slowly(inputs: readonly unknown[], pause = 50): AsyncGenerator<unknown> {
  for (const input of inputs) yield sleep(pause).then(() => input)
}

/** Runs a loop, and resolves with its values and its error. */
async function read(results: AsyncIterable<{ readonly value: unknown }>): Promise<[unknown[], unknown]> {
  const values: unknown[] = []
  const loop = async (): Promise<void> => {
    for await (const { value } of results) values.push(value)
  }
  return [values, await tabs.errorOf(loop())]
}

/** Functions that make an input and a similar one. */
const PAIRS: [string, (isOther: boolean) => unknown][] = [
  ['a field', (isOther) => ({ width: isOther ? 200 : 800 })],
  ['the content of a file', (isOther) => file(isOther ? 'pay 900' : 'pay 100')],
  ['the end of a long Blob', (isOther) => ({ scan: new Blob([new Uint8Array(2_100_001), isOther ? 'b' : 'a']) })],
  ['the places of Blobs', (isOther) => ({ [isOther ? 'a' : 'b']: file('1'), [isOther ? 'b' : 'a']: file('2') })],
  ['a long array', (isOther) => new Float32Array(50_000).with(40_000, Number(isOther))],
  ['the type of an array', (isOther) => (isOther ? new Int32Array(4) : new Float32Array(4))],
  ['a RegExp', (isOther) => (isOther ? /a/i : /a/)],
  ['an Error', (isOther) => new Error(isOther ? 'b' : 'a')],
  ['a Date and its text', (isOther) => (isOther ? new Date(5).toJSON() : new Date(5))],
  ['a Map and an object', (isOther) => (isOther ? new Map([['a', 1]]) : { a: 1 })],
  ['a bigint and a number', (isOther) => (isOther ? 1n : 1)],
  ['a payer and a payee', (isOther) => (isOther ? { bob: ['ann'] } : { ann: ['bob'] })],
  ['lists that repeat their beginning', (isOther) => (isOther ? [2, [2]] : [1, [1]])],
  ['the signs of two samples', (isOther) => new Float32Array(isOther ? [-1, -1.0078125] : [1, 1])],
]

test.each(PAIRS)('add, map and shared tell apart %s', async (_, make) => {
  await resultOf(add(make(false)))
  await resultOf(map([make(false)], { shared: make(false) }))
  await expect(add(make(true))).rejects.toMatchObject(otherTask('input'))
  await expect(map([make(true)], { shared: make(false) })).rejects.toMatchObject(otherJob('inputs'))
  await expect(map([make(false)], { shared: make(true) })).rejects.toMatchObject(otherJob('shared'))
  await resultOf(add(make(false)))
  await resultOf(map([make(false)], { shared: make(false) }))
  expect(runs).toBe(2)
})

// Stored tasks and jobs have these digests, so a change would refuse their calls.
test('the full digest of a value never changes', () => {
  const value = [null, 'a', -0, 1n, new Date(5), /a/i, { a: [1] }, new Map([[1, new Set([2])]]), new Error('a')]
  expect([digestOfValue(value), digestOfValue(Uint8Array.from(numbers(7)))]).toMatchInlineSnapshot(`
    [
      944007405,
      -1523476145,
    ]
  `)
})

describe('add', () => {
  test.each<[string, AddOptions]>([
    ['a plain task', {}],
    ['a task with a key', { dedup: { key: 'k', mode: 'rerun' } }],
    ['a task in an ordered group', { group: 'line' }],
    ['a task with a key in an ordered group', { group: 'line', dedup: { key: 'k' } }],
  ])('%s is compared while it waits and when it is done', async (_, options) => {
    await tabs.until(here.queue.configure({ groups: { line: { ordered: true } } }))
    const first = await add({ a: 1, b: 2 }, { ...options, delay: 5000 })
    for (const _ of ['waiting', 'done']) {
      await expect(add({ a: 2, b: 1 }, options)).rejects.toMatchObject(otherTask('input'))
      const requires = { gpu: true }
      await expect(add({ a: 1, b: 2 }, { ...options, requires })).rejects.toMatchObject(otherTask('requires'))
      expect(await resultOf(add({ b: 2, a: 1 }, { ...options, priority: 3 }))).toEqual(await tabs.until(first.result()))
    }
    expect(runs).toBe(1)
  })

  test.each(['', 'line'])('addAll in the group "%s" refuses only the entry that differs', async (group) => {
    await tabs.until(here.queue.configure({ groups: { line: { ordered: true } } }))
    await add(0, { id: 'base' })
    const options = (id: string): AddOptions => (group === '' ? { id } : { id, group, after: ['base'] })
    const addAll = (inputs: Record<string, number>) =>
      tabs.until(
        here.queue.addAll(Object.entries(inputs).map(([id, input]) => ({ name: 'run', input, options: options(id) }))),
      )
    await addAll({ s: 1, t: 2 })
    await expect(addAll({ s: 1, t: 9, u: 3 })).rejects.toMatchObject(otherTask('input'))
    expect(await resultOf(addAll({ s: 1, t: 2, u: 3 }))).toEqual([1, 2, 3])
    expect(runs).toBe(4)
  })

  test('another holder of the key does not hide a difference', async () => {
    await resultOf(add(1))
    await add(2, { id: 'holder', dedup: { key: 'k' }, delay: 60_000 })
    await expect(add(3, { dedup: { key: 'k' } })).rejects.toMatchObject(otherTask('input'))
  })

  test('the input is the same whether or not it is sent as a file', async () => {
    const input = { samples: new Float32Array(20_000).fill(1), text: 'x'.repeat(40_000) }
    await add(input)
    const { queue } = await tabs.page({ valueBytesMax: 256 * 1024 })
    expect(await resultOf(tabs.until(queue.add('run', input, { id: 't' })))).toEqual(input)
  })

  test('another dependency, or one that was replaced, is refused', async () => {
    const combine = (after: NonNullable<AddOptions['after']>) => add(null, { after }, 'combine')
    const job = await map(['one', 'two'])
    const other = await add('other', { id: 'other' })
    for (const _ of ['first', 'again']) expect(await resultOf(combine([job]))).toBe('one,two')
    const differs = refusal('after', 'queue.handle("combine", "t")')
    for (const after of [[other], [job, other], []]) await expect(combine(after)).rejects.toMatchObject(differs)
    await tabs.until(job.delete())
    await expect(combine([await map(['good', 'night'])])).rejects.toThrow('its dependency j was replaced')
  })

  test.each(['', 'line'])('a call in the group "%s" resumes after its dependency was deleted', async (group) => {
    await tabs.until(here.queue.configure({ groups: { line: { ordered: true } } }))
    const base = await add(0, { id: 'base' })
    const options = (id: string): AddOptions => ({ id, after: ['base'], ...(group === '' ? {} : { group }) })
    const addAll = (ids: readonly string[], input = 1) =>
      tabs.until(here.queue.addAll(ids.map((id) => ({ name: 'run', input, options: options(id) }))))
    await resultOf(addAll(['t', 'u']))
    await tabs.until(base.delete())
    expect(await resultOf(addAll(['t', 'u']))).toEqual([1, 1])
    await expect(addAll(['t', 'u'], 2)).rejects.toMatchObject(otherTask('input'))
    await expect(addAll(['t', 'new'])).rejects.toMatchObject({ code: 'NoNode', path: 'after' })
    expect(runs).toBe(3)
  })

  test('a job that has overwritten an expired one is a replaced dependency', async () => {
    await tabs.until(here.queue.configure({ keep: 0 }))
    const stop = new AbortController()
    const job = await map(slowly([1, 2], 500), { keepFor: 0, signal: stop.signal })
    await tabs.pass(700)
    stop.abort()
    const combine = () => add(null, { after: ['j'], dedup: { key: 'k', throttle: 1e6 } }, 'combine')
    await tabs.errorOf((await combine()).result())
    await tabs.pass(15_000, 250)
    expect((await map([3], { keepFor: 0 })).addedAt).toBeGreaterThan(job.addedAt)
    await expect(combine()).rejects.toThrow('its dependency j was replaced')
  })

  test('the error for an id of the other kind names the right lookup', async () => {
    await add(1)
    await map([1])
    await expect(add(1, { id: 'j' })).rejects.toMatchObject(otherJob('id'))
    await expect(map([1], { id: 't' })).rejects.toMatchObject(otherTask('id'))
  })
})

describe('map', () => {
  test('files with new dates resume a task and a job, and an edited file in a pack does not', async () => {
    const texts = numbers(100).map((n) => `${n}`.padStart(3))
    const files = (date: number, of = texts): File[] => of.map((text) => file(text, date))
    for (const date of [1, 2]) {
      expect(await resultOf(add(file('pay', date)))).toBe('pay')
      expect(await resultOf(map(files(date)))).toEqual(texts)
      expect(await resultOf(map(files(date).values()))).toEqual(texts)
    }
    await expect(map(files(1, texts.with(70, 'new')))).rejects.toMatchObject(otherJob('inputs'))
    expect(runs).toBe(101)
  })

  test('other labels are refused, also by a job without items', async () => {
    await resultOf(map([], { requires: { gpu: true } }))
    await expect(map([])).rejects.toMatchObject(otherJob('requires'))
    expect(await resultOf(map([], { requires: { gpu: true } }))).toEqual([])
  })

  test.each([
    ['another input', numbers(40).with(39, -1)],
    ['fewer inputs', numbers(39)],
    ['more inputs', numbers(41)],
  ])('an iterator or a source job with %s gets no result of a complete job', async (_, other) => {
    const source = (inputs: number[]) => tabs.until(here.queue.map('run', inputs))
    const check = async (job: Job<unknown>, expected: object): Promise<void> => {
      const task = here.queue.add('combine', null, { after: [job] })
      expect(await tabs.errorOf(task)).toMatchObject(expected)
      for (const wait of [true, false]) expect(await read(job.results({ wait }))).toMatchObject([[], expected])
      for (const promise of [job.result(), job.added]) expect(await tabs.errorOf(promise)).toMatchObject(expected)
    }
    await resultOf(map(numbers(40).values()))
    for (const inputs of [other.values(), slowly(other)]) await check(await map(inputs), otherJob('inputs'))
    const first = await source(numbers(40))
    const results = await resultOf(map(first, { id: 'next' }))
    await check(await map(await source(other), { id: 'next' }), refusal('inputs', 'queue.job("next")'))
    const before = runs
    expect(await resultOf(map(slowly(numbers(40))))).toEqual(numbers(40))
    expect([await resultOf(map(first, { id: 'next' })), runs]).toEqual([results, before])
  })

  test.each([
    ['a collection', (inputs: number[]): Inputs => inputs],
    ['an iterator', (inputs: number[]): Inputs => inputs.values()],
  ])('while another page adds, %s gets results until it differs', async (_, make) => {
    async function* endless(): AsyncGenerator<unknown> {
      yield* slowly(numbers(5), 1000)
      await sleep(1e9)
    }
    await map(endless(), {}, await tabs.page())
    const job = await map(make([0, 1, 2, -1, 4]))
    expect(await read(job.results())).toMatchObject([[0, 1, 2], otherJob('inputs')])
  })

  test.each([
    ['a collection', (inputs: number[]): Inputs => inputs],
    ['an iterator', (inputs: number[]): Inputs => inputs.values()],
  ])('%s is refused if the page that adds ends the job with fewer inputs', async (_, make) => {
    async function* endingLate(): AsyncGenerator<unknown> {
      yield* numbers(3)
      await sleep(5000)
    }
    await map(endingLate(), {}, await tabs.page())
    const job = await map(make(numbers(4)))
    const result = job.result().catch((error: unknown) => error)
    expect(await read(job.results({ ordered: true }))).toMatchObject([[0, 1, 2], otherJob('inputs')])
    expect(await tabs.until(result)).toMatchObject(otherJob('inputs'))
  })

  describe.each([
    ['a collection', (inputs: number[]): Inputs => inputs],
    ['an iterator', (inputs: number[]): Inputs => inputs.values()],
  ])('a task after %s, while another page adds,', (_, make) => {
    const combine = async (inputs: number[], pause: number) => {
      await map(slowly([0, 1, 2], pause), {}, await tabs.page())
      return here.queue.add('combine', null, { id: 't', after: [await map(make(inputs))] })
    }
    const settled = (adding: Promise<unknown>) =>
      tabs.until(
        adding.catch((error: unknown) => error),
        200_000,
      )

    test('gets the results of the same inputs, however long adding takes', async () => {
      expect(await resultOf(tabs.until(combine([0, 1, 2], 15_000), 200_000))).toBe('0,1,2')
    })

    test('is refused if a later input differs', async () => {
      expect(await settled(combine([0, 1, -2], 1000))).toMatchObject(otherJob('inputs'))
    })

    test('is refused if that page stalls', async () => {
      expect(await settled(combine([0, 1, 2], 1e9))).toMatchObject(STALLED)
    })
  })

  test.each(['is complete', 'is being added', 'was completed after the call'])(
    'a task does not wait forever for a silent iterator, if the job %s',
    async (state) => {
      const first = await map(slowly([0, 1], state === 'is complete' ? 1 : 2000), {}, await tabs.page())
      await tabs.pass(3000)
      const job = await map(slowly([7, 8], 1e9))
      if (state === 'was completed after the call') await tabs.until(first.added.then(() => sleep(1000)))
      const adding = here.queue.add('combine', null, { id: 't', after: [job] }).catch((error: unknown) => error)
      expect(await tabs.until(adding, 200_000)).toMatchObject(STALLED)
      expect(await resultOf(add(null, { after: [job.id] }, 'combine'))).toBe('0,1')
    },
  )

  test('a page that has slept gets no result for the other inputs that were added meanwhile', async () => {
    const tab = await tabs.openLasting()
    async function* late(): AsyncGenerator<unknown> {
      yield* [0, 1]
      await sleep(60_000)
      yield* [2, 3]
    }
    const job = await tabs.until(new TaskQueue<AnyTasks>(tab, 'q').map('run', late(), { id: 'j' }))
    const values: unknown[] = []
    const loop = (async (): Promise<void> => {
      for await (const { value } of job) values.push(value)
    })().catch((error: unknown) => error)
    await tabs.pass(2000)
    tab.freeze()
    await tabs.pass(20_000)
    await resultOf(map([0, 1, -2, -3]))
    tab.thaw()
    expect([await tabs.until(loop, 120_000), values.sort()]).toMatchObject([otherJob('inputs'), [0, 1]])
  })

  test('a cancelled job gives its results only to its own inputs', async () => {
    const job = await map(slowly([1, 2], 1000))
    await tabs.pass(1500)
    await tabs.until(job.cancel())
    expect(await read((await map([1, 2].values())).results())).toMatchObject([[1], { code: 'TaskCancelled' }])
    expect(await read((await map([3, 4].values())).results())).toMatchObject([[], otherJob('inputs')])
  })

  test('a file that is unreadable only once does not spoil the digest', async () => {
    const flaky = file('pay')
    vi.spyOn(flaky, 'arrayBuffer').mockRejectedValueOnce(new DOMException('busy', 'NotReadableError'))
    for (const input of [flaky, file('pay')]) expect(await resultOf(map([input]))).toEqual(['pay'])
  })

  test('resuming 3,000 files reads each once, and fewer bytes at a time than adding them', async () => {
    const sizes = numbers(3000).map((n): number => (n % 500 === 499 ? 5_000_000 : 10))
    /** Adds the job with new File objects, and resolves with the statistics of their reads. */
    const readsOfMap = async (): Promise<{ all: number; most: number }> => {
      const bytes = { all: 0, now: 0, most: 0 }
      const { arrayBuffer } = Blob.prototype
      const spy = vi.spyOn(Blob.prototype, 'arrayBuffer').mockImplementation(function (this: Blob) {
        bytes.all += this.size
        bytes.now += this.size
        bytes.most = Math.max(bytes.most, bytes.now)
        return arrayBuffer.call(this).finally(() => (bytes.now -= this.size))
      })
      await tabs.until((await map(sizes.map((size, n) => file(`${n}`.padEnd(size))))).added)
      spy.mockRestore()
      return bytes
    }
    await tabs.until(here.queue.pause())
    const adding = await readsOfMap()
    const resuming = await readsOfMap()
    expect(resuming.all).toBe(sizes.reduce((sum, size) => sum + size))
    expect(resuming.most).toBeLessThanOrEqual(Math.min(adding.most, 5 * 1024 * 1024))
  })

  test('resuming reads only a few files at a time', async () => {
    const files = (): File[] => numbers(40).map((n) => file(`${n}`.padEnd(100_000)))
    await tabs.until(here.queue.pause())
    await tabs.until((await map(files())).added)
    const reads = { all: 0, now: 0, most: 0 }
    const { arrayBuffer } = Blob.prototype
    const spy = vi.spyOn(Blob.prototype, 'arrayBuffer').mockImplementation(async function (this: Blob) {
      reads.all++
      reads.most = Math.max(reads.most, ++reads.now)
      await sleep(10)
      return arrayBuffer.call(this).finally(() => reads.now--)
    })
    await tabs.until((await map(files())).added)
    spy.mockRestore()
    expect(reads.all).toBe(40)
    expect(reads.most).toBeLessThanOrEqual(8)
  })

  test('without an id, no file is read for a digest', async () => {
    await tabs.until(here.queue.pause())
    const files = [file('a'), file('b'), file('c')] as const
    const reads = files.map((one) => vi.spyOn(one, 'arrayBuffer'))
    await tabs.until(here.queue.add('run', files[0]))
    await tabs.until((await tabs.until(here.queue.map('run', [files[1]], { shared: files[2] }))).added)
    expect(reads.map(({ mock }) => mock.calls.length)).toEqual([1, 1, 1])
  })
})

test('the tasks and jobs of 0.9 resume, although they have no digests of contents', async () => {
  await tabs.close()
  await open(() => loadTree(tabs, '0.9', 'queues'))
  const queueOf = async (name: string) => (await tabs.page()).another(name)
  const waiting = await queueOf('open')
  await tabs.until(waiting.add('run', photo(), { id: 'file', requires: { gpu: 1 } }))
  await tabs.until(waiting.add('join', null, { id: 'dependent', after: ['keyed'] }))
  expect(await tabs.errorOf(waiting.add('run', photo(), { id: 'file' }))).toMatchObject({ path: 'requires' })
  const jobs = await queueOf('jobs')
  const photos = numbers(60).map((n) => photo(`${n}`))
  const resume = (inputs: Inputs, options: MapOptions = {}) =>
    jobs.map('read', inputs, { id: 'unfinished', shared: 'settings', ...options }).then(({ added }) => added)
  for (const inputs of [photos, photos.values()]) await tabs.until(resume(inputs))
  expect(await tabs.errorOf(resume(photos.slice(1).values()))).toMatchObject({ path: 'inputs' })
  expect(await tabs.errorOf(resume(photos, { shared: 'other' }))).toMatchObject({ path: 'shared' })
  expect(await tabs.errorOf(resume(photos, { requires: { gpu: 1 } }))).toMatchObject({ path: 'requires' })
})
