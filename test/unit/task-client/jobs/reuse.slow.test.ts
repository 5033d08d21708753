// A job takes the results of an earlier one for the inputs whose keys are unchanged.
import { afterEach, beforeEach, describe, expect, expectTypeOf, test, vi } from 'vitest'
import { childrenOf } from '../../../../src/client/retrying/nodes.ts'
import { announceHolder } from '../../../../src/files/holders.ts'
import { removeUnused } from '../../../../src/files/maintenance.ts'
import { sleep } from '../../../../src/recipes/deadline.ts'
import { storedKey } from '../../../../src/task-client/jobs/input-keys.ts'
import type { Job, MapOptions } from '../../../../src/task-client/jobs/job-types.ts'
import { taskIds } from '../../../../src/task-model/job-nodes.ts'
import { QueuePaths } from '../../../../src/task-model/queue-paths.ts'
import type { AnyTasks, TaskContext, TaskType } from '../../../../src/task-model/task-types.ts'
import { splitJsonArray } from '../../../../src/task-model/values/batch-results.ts'
import { lazyQueue, QueueCode } from '../../../../src/tasks/lazy-queue.ts'
import { openQueue } from '../../../../src/tasks/queue-chunk.ts'
import { TaskQueue } from '../../../../src/tasks/task-queue.ts'
import { fc } from '../../../fixtures/fast-check.ts'
import { captureWarnings } from '../../../fixtures/warnings.ts'
import { Browser, link } from '../../files/stage.ts'
import { Gate } from '../../tasks/ageing-tabs.ts'
import { type FilePage, FileQueueTabs, type OpenedPage } from '../../tasks/file-queue-tabs.ts'

let tabs: FileQueueTabs
let here: OpenedPage
/** The inputs for which a handler has run. */
let ran: string[]
beforeEach(async () => {
  tabs = new FileQueueTabs()
  here = await tabs.page()
  ran = []
  await tabs.dispatch()
})
afterEach(async () => {
  await tabs.close()
  vi.restoreAllMocks()
  expect(tabs.problems).toEqual([])
})

type Inputs = Iterable<unknown> | AsyncIterable<unknown>
type Result = (input: string) => unknown

const paths = new QueuePaths('q')
const words = (length: number, prefix = 'w'): string[] => Array.from({ length }, (_, at) => `${prefix}${at}`)
const key = (input: unknown): string => String(input)
const WITHOUT_KEY = { key: undefined as never }
const upper: Result = (input) => input.toUpperCase()
const asFile: Result = (input) => new File([input.repeat(300)], `${input}.txt`, { type: 'a/b', lastModified: 7 })

/** Each kind of result has another stored form. */
const RESULTS: Readonly<Record<string, Result>> = {
  JSON: upper,
  'long texts': (input) => input.repeat(2000),
  'long texts beyond JSON': (input) => [input.repeat(100), 1n],
  files: asFile,
  'typed arrays': (input) => new Float32Array(400).fill(Number(input.slice(1))),
  'mixed values': (input) => {
    const kinds = [undefined, null, [input], new Map([[input, 1n]]), new Uint8Array([input.length]), asFile(input)]
    return kinds[Number(input.slice(1)) % kinds.length]
  },
}

async function shown(value: unknown): Promise<unknown> {
  if (Array.isArray(value)) return Promise.all(value.map(shown))
  if (!(value instanceof Blob)) return value
  const { name, type, lastModified } = value as File
  return { name, type, lastModified, text: await value.text() }
}

function work(result: (input: string) => unknown = upper, { queue }: Pick<FilePage, 'queue'> = here) {
  const run = (input: string): unknown => {
    ran.push(input)
    return result(input)
  }
  return tabs.until(queue.worker({ run, other: run }, { slots: 2 }))
}

const map = (inputs: Inputs, options: MapOptions = {}, { queue }: Pick<FilePage, 'queue'> = here) =>
  tabs.until(queue.map('run', inputs, { key, ...options }))
const resultOf = async (job: Job<unknown>): Promise<unknown> => shown(await tabs.until(job.result()))
const find = async (id: string, { queue }: Pick<FilePage, 'queue'> = here): Promise<Job<unknown>> =>
  (await tabs.until(queue.job(id))) ?? expect.unreachable()

/** Runs a job to its end, and forgets which handlers have run. */
async function finish(inputs: Inputs, options: MapOptions = {}, page: Pick<FilePage, 'queue'> = here) {
  const job = await map(inputs, options, page)
  await tabs.until(job.result())
  ran = []
  return job
}

/** Deletes the job, and the files that no task needs any more. */
async function discard(job: Job<unknown>, { tab }: FilePage = here, { store } = tabs.browser): Promise<void> {
  await tabs.until(job.delete())
  await tabs.until(removeUnused(tab.client, store, [...store.files.keys()]))
}

/** Counts what the queue's tasks and this browser's files take. */
async function storage(): Promise<{ readonly bytes: number; readonly nodes: number }> {
  const { client } = here.tab
  const ids = await tabs.until(taskIds(client, paths, ''))
  const files = (await tabs.fileNodes(here)).map((name) => `/tk/files/${name}`)
  const stats = await tabs.until(
    Promise.all([...ids.map((id) => paths.record(id)), ...files].map((path) => client.exists(path))),
  )
  const inTree = stats.reduce((sum, stat) => sum + (stat?.dataLength ?? 0), 0)
  return {
    bytes: inTree + (await here.tab.host.held()).bytes,
    nodes: stats.reduce((sum, stat) => sum + 1 + (stat?.numChildren ?? 0), 0),
  }
}

/** Stops the page where it looks for the files of the earlier results, until the gate opens. */
function stallLookups({ tab }: FilePage): Gate {
  const gate = new Gate()
  vi.spyOn(tab.host, 'has').mockReturnValue(gate.promise.then(() => true))
  return gate
}

/** Ends the page's session once it has written so many tasks. */
function dieAfterWrites({ tab }: Pick<FilePage, 'tab'>, writes: number): void {
  const multi = tab.client.multi.bind(tab.client)
  let left = writes
  vi.spyOn(tab.client, 'multi').mockImplementation((ops) => {
    if (left-- === 0) tab.expire()
    return multi(ops)
  })
}

describe.each(Object.entries(RESULTS))('with %s as results', (_, result) => {
  test('only new inputs run, however the others have moved, and the earlier job may go', async () => {
    const before = words(120)
    const worker = await work(result)
    const earlier = await finish(before)
    await tabs.until(worker.close())
    const inputs = [
      'n0',
      ...before.slice(60, 100),
      'n1',
      ...before.slice(0, 30).reverse(),
      ...before.slice(101),
      'n2',
      'w70',
    ]
    const job = await map(inputs, { reuse: earlier })
    await discard(earlier)
    await work(result)
    const results = await resultOf(job)
    expect(ran.toSorted()).toEqual(['n0', 'n1', 'n2'])
    expect(results).toStrictEqual(await resultOf(await map(inputs, WITHOUT_KEY)))
    await discard(job)
  })

  test('repeated passes do not make storage grow, and leave nothing behind', async () => {
    const inputs = words(100)
    await work(result)
    let job = await finish(inputs)
    await discard(await finish([]))
    const first = await storage()
    for (let pass = 1; pass <= 8; pass++) {
      for (const at of [7 * pass, 99 - 3 * pass]) inputs[at] = `${String.fromCharCode(96 + pass)}${at}`
      const earlier = job
      job = await finish(inputs, { reuse: earlier })
      await discard(earlier)
      const now = await storage()
      expect(now.bytes).toBeLessThan(1.05 * first.bytes)
      expect(now.nodes).toBeLessThanOrEqual(1.5 * first.nodes)
    }
    expect(await resultOf(job)).toStrictEqual(await shown(inputs.map(result)))
    await discard(job)
    expect(await storage()).toEqual({ bytes: 0, nodes: 0 })
  })
})

test('any sequence of passes has the results of the plain path, and runs only the new inputs', async () => {
  const result: Result = (input) => (Number(input.slice(1)) % 40 < 20 ? upper(input) : asFile(input))
  await work(result)
  const runs = fc.array(fc.tuple(fc.nat(80), fc.nat(25)), { maxLength: 5 })
  const passes = fc.array(fc.tuple(runs, fc.boolean()), { minLength: 2, maxLength: 4 })
  const property = fc.property(passes, async (all) => {
    let reuse: Job<unknown> | null = null
    let known: string[] = []
    for (const [spans, batches] of all) {
      const inputs = spans.flatMap(([from, count]) => words(from + count).slice(from))
      ran = []
      const job: Job<unknown> = await map(inputs, { reuse, batches })
      if (reuse !== null) await discard(reuse)
      expect(await resultOf(job)).toStrictEqual(await shown(inputs.map(result)))
      expect(ran.toSorted()).toEqual(inputs.filter((input) => !known.includes(input)).sort())
      reuse = job
      known = inputs
    }
  })
  await fc.assert(property, { seed: 1, numRuns: 5 })
})

test('a list in JSON is split as the parser would split it', async () => {
  const awkward = fc.string({ unit: fc.constantFrom(...'"\\,[]{}a') })
  const property = fc.property(
    fc.array(fc.oneof(fc.jsonValue(), awkward, fc.dictionary(awkward, awkward))),
    (values) => {
      expect(splitJsonArray(JSON.stringify(values))).toEqual(values.map((value) => JSON.stringify(value)))
    },
  )
  await fc.assert(property, { numRuns: 300 })
})

test('of many files with ten edits, ten run, and no other is read or stored', async () => {
  const count = Number(process.env['REUSE_FILES'] ?? 300)
  const files = words(count).map((name) => new File([name.repeat(100)], name, { lastModified: 1 }))
  const options = { key: (file: unknown) => `${(file as File).name}|${(file as File).lastModified}` }
  const run = vi.fn(async (file: File) => new Blob([(await file.text()).toUpperCase()]))
  await tabs.until(here.queue.worker({ run }, { slots: 2 }))
  const earlier = await finish(files, { ...options, id: 'first', reuse: undefined })
  expect(run).toHaveBeenCalledTimes(count)
  run.mockClear()
  const edited = files.map((file, at) =>
    at % (count / 10) === 5 ? new File(['new'], file.name, { lastModified: 2 }) : file,
  )
  const expected = await Promise.all(edited.map(async (file) => (await file.text()).toUpperCase()))
  const reads = files.flatMap((file) => [vi.spyOn(file, 'arrayBuffer'), vi.spyOn(file, 'slice')])
  const job = await map(edited, { ...options, id: 'second', reuse: earlier })
  await discard(earlier)
  expect(await Promise.all((await tabs.until(job.result())).map((blob: Blob) => blob.text()))).toEqual(expected)
  expect(run).toHaveBeenCalledTimes(10)
  expect(reads.filter(({ mock }) => mock.calls.length > 0)).toEqual([])
})

test('a large result is shared and not copied, and stays until its last job has gone', async () => {
  await work((input) => new Blob([input, new Uint8Array(600_000)]))
  const first = await finish(['a', 'b'])
  const ids = [...tabs.browser.store.files.keys()]
  const second = await finish(['b', 'a'], { reuse: first })
  await discard(await finish(['a', 'b'], { reuse: first }))
  const users = () => tabs.until(childrenOf(here.tab.client, `/tk/files/${ids[0]}`))
  expect(await users()).toHaveLength(1)
  await discard(first)
  expect([...tabs.browser.store.files.keys()]).toEqual(ids)
  const results = await tabs.until(second.result())
  expect(await Promise.all(results.map((blob: Blob) => blob.slice(0, 1).text()))).toEqual(['b', 'a'])
  await discard(second)
  expect(tabs.held).toBe(0)
})

describe('what must be equal', () => {
  const model = (text: string, name = 'model'): File => new File([text], name)
  const cyclic = (n: number): object => {
    const value = { n, self: {} }
    return Object.assign(value, { self: value })
  }
  test.each<[string, () => unknown, () => unknown, boolean]>([
    ['none', () => undefined, () => undefined, true],
    ['keys in another order', () => ({ a: 1, b: [new Date(1)] }), () => ({ b: [new Date(1)], a: 1 }), true],
    ['a file with the same content', () => ({ file: model('x') }), () => ({ file: model('x') }), true],
    ['an equal cycle', () => cyclic(1), () => cyclic(1), true],
    ['an equal long text', () => 'x'.repeat(300_000), () => 'x'.repeat(300_000), true],
    ['another long text', () => 'x'.repeat(300_000), () => `${'x'.repeat(299_999)}y`, false],
    ['another cycle', () => cyclic(1), () => cyclic(2), false],
    ['a file with other content', () => ({ file: model('x') }), () => ({ file: model('y') }), false],
    ['a file with another name', () => model('x'), () => model('x', 'other'), false],
    ['swapped files', () => ({ a: model('x'), b: model('y') }), () => ({ b: model('x'), a: model('y') }), false],
    ['null for undefined', () => undefined, () => null, false],
    ['another date', () => new Date(1), () => new Date(2), false],
    ['another map', () => new Map([[1, 2]]), () => new Map([[1, 3]]), false],
    ['other bytes', () => new Uint8Array([1]), () => new Uint8Array([2]), false],
    ['another type of array', () => [new Uint8Array([1])], () => [new Int8Array([1])], false],
    ['a further field', () => ({ a: 1 }), () => ({ a: 1, b: 1 }), false],
  ])('shared: %s', async (_, before, after, isEqual) => {
    await work()
    const reuse = await finish(['a'], { shared: before() })
    expect(await resultOf(await map(['a'], { reuse, shared: after() }))).toEqual(['A'])
    expect(ran).toEqual(isEqual ? [] : ['a'])
  })

  test('the name of the task', async () => {
    await work()
    const reuse = await finish(['a'])
    await resultOf(await tabs.until(here.queue.map('other', ['a'], { key, reuse })))
    expect(ran).toEqual(['a'])
  })

  test('the key, exactly, and not the input', async () => {
    await work()
    const long = 'k'.repeat(100_000)
    const before = ['\ud800', `${long}1`, 'é', '']
    const after = ['\ud801', `${long}2`, 'e\u0301', '']
    const reuse = await finish(['a', 'b', 'c', 'd'], { key: (_, index) => before[index] as string })
    const job = await map(['a', 'b', 'c', 'other'], { key: (_, index) => after[index] as string, reuse })
    expect(await resultOf(job)).toEqual(['A', 'B', 'C', 'D'])
    expect(ran.toSorted()).toEqual(['a', 'b', 'c'])
  })

  test('the stored form of a key never changes', () => {
    expect(storedKey('a')).toBe('rI2DQruyNi0T8KVZo2IbtAcB')
  })
})

describe('all items run', () => {
  test.each<[string, () => Promise<Job<unknown> | null | undefined>]>([
    ['with undefined', async () => undefined],
    ['with null', () => tabs.until(here.queue.job('none'))],
    ['after a job without keys', () => finish(words(40), WITHOUT_KEY)],
    ['after a job that is gone', () => finish(words(40)).then((job) => discard(job).then(() => job))],
  ])('%s', async (_, earlier) => {
    await work()
    const job = await map(words(40), { reuse: await earlier() })
    expect(await resultOf(job)).toEqual(words(40).map(upper))
    expect(ran).toHaveLength(40)
  })
})

describe('refusals', () => {
  const file = (text: string): File => new File([text], 'name')
  const same = (): string => 'k'

  test.each<[string, unknown, unknown]>([
    ['values', { n: 1 }, { n: 2 }],
    ['files with one name and size', file('x'), file('y')],
    ['files with other names', file('x'), new File(['x'], 'other')],
    ['typed arrays', new Uint8Array(999), new Uint8Array(999).fill(1, 998)],
  ])('different %s with one key are refused, and nothing is added', async (_, one, other) => {
    for (const inputs of [[one, other], [one, other].values()]) {
      expect(await tabs.errorOf(here.queue.map('run', inputs, { key: same, id: 'j' }))).toMatchObject({
        code: 'BadArguments',
        path: 'key',
        message: expect.stringContaining('"k" for both inputs[0] and inputs[1]'),
      })
    }
    expect(await tabs.until(here.queue.job('j'))).toBeNull()
  })

  test('equal inputs may have one key', async () => {
    await work(() => 1)
    const reuse = await finish(
      [
        { a: 1, file: file('x') },
        { file: file('x'), a: 1 },
      ],
      { key: same },
    )
    expect(await resultOf(await map([0, 0, 0], { key: same, reuse }))).toEqual([1, 1, 1])
    expect(ran).toEqual([])
  })

  test('wrong arguments are named', async () => {
    const job = await map([])
    function* endless(): Generator<number> {
      for (;;) yield 0
    }
    const calls: readonly (readonly [Inputs, object, string, string])[] = [
      [[1], { key: () => undefined }, 'key', 'inputs[0] it has returned undefined'],
      [[1], { key: async () => 'k' }, 'key', 'a promise'],
      [[1], { reuse: job }, 'reuse', 'needs the option key'],
      [[1], { key, reuse: Promise.resolve(job) }, 'reuse', 'await queue.job(id)'],
      [[1], { key, reuse: await map([], {}, { queue: here.another('far') }) }, 'reuse', 'queue far'],
      [job, { key }, 'key', 'await job.result()'],
      [endless(), { key, readAhead: 5 }, 'readAhead', 'read to its end'],
      [endless(), { key: same }, 'inputs', 'must end'],
    ]
    for (const [inputs, options, path, text] of calls) {
      const error = await tabs.errorOf(here.queue.map('run', inputs, options))
      expect(error).toMatchObject({ code: 'BadArguments', path, message: expect.stringContaining(text) })
    }
  })

  test('a known id with other keys is refused', async () => {
    await work()
    const reuse = await finish(words(40))
    await finish(words(40), { id: 'j', reuse })
    const error = await tabs.errorOf(here.queue.map('run', words(40), { id: 'j', key: (word) => `2${word}`, reuse }))
    expect(error).toMatchObject({ code: 'NodeExists', path: 'inputs' })
    expect(await resultOf(await map(words(40), { id: 'j', reuse }))).toEqual(words(40).map(upper))
    expect(ran).toEqual([])
  })

  test.each([
    ['the same', words(3)],
    ['other', words(4)],
  ])('a job cannot reuse itself for %s inputs, since its deletion would follow', async (_, inputs) => {
    await work()
    const reuse = await finish(words(3), { id: 'my notes' })
    expect(await tabs.errorOf(here.queue.map('run', inputs, { id: 'my notes', key, reuse }))).toMatchObject({
      code: 'BadArguments',
      path: 'reuse',
      message: expect.stringContaining('another id'),
    })
    expect(await resultOf(reuse)).toEqual(words(3).map(upper))
  })

  test('without space for the reused results the call rejects, and the earlier job is whole', async () => {
    await work(asFile)
    const reuse = await finish(words(60), { id: 'first' })
    tabs.browser.store.free = 0
    expect(await tabs.codeOf(here.queue.map('run', words(60).reverse(), { key, reuse }))).toBe('QuotaExceeded')
    await tabs.pass(1000)
    expect((await tabs.until(taskIds(here.tab.client, paths, ''))).filter((id) => !id.startsWith('first'))).toEqual([])
    expect(await resultOf(reuse)).toEqual(await shown(words(60).map(asFile)))
  })
})

describe('inputs', () => {
  async function* slowly(inputs: readonly string[], ms: number): AsyncGenerator<string> {
    for (const input of inputs) yield sleep(here.tab.clock, ms).then(() => input)
  }

  test('a slow iterator loses no result to the deletion of the earlier job', async () => {
    await work(asFile)
    const reuse = await finish(slowly(words(30), 10))
    const job = await map(slowly(['new', ...words(30)], 200), { reuse })
    await discard(reuse)
    expect(await resultOf(job)).toEqual(await shown(['new', ...words(30)].map(asFile)))
    expect(ran).toEqual(['new'])
  })

  test('an iterator cannot change the shared value of its call', async () => {
    await tabs.until(here.queue.worker({ run: (_: unknown, { shared }: TaskContext) => shared }))
    const shared = new Set(['at the call'])
    function* inputs(): Generator<string> {
      shared.clear()
      yield 'a'
    }
    expect(await resultOf(await map(inputs(), { shared }))).toEqual([new Set(['at the call'])])
  })

  test('an iterator that does not end causes a warning, and the signal ends the wait', async () => {
    const warn = captureWarnings()
    const stop = new AbortController()
    const mapping = here.queue.map('run', slowly(['a', 'b'], 25_000), { key, signal: stop.signal })
    await tabs.pass(31_000, 1000)
    expect(warn).toHaveBeenCalledWith(expect.stringContaining('has read 1 inputs, and waits'))
    stop.abort()
    expect(await tabs.codeOf(mapping)).toBe('Aborted')
  })

  test('the key is that of the original input at the call, also while the code is loading', async () => {
    class Note {
      text = 'a'
      label(): string {
        return this.text
      }
    }
    await tabs.until(here.queue.worker({ run: ({ text }: Note) => text }))
    const code = new QueueCode(async () => {
      return (...given) => openQueue(here.tab, ...given)
    })
    const note = new Note()
    const mapping = lazyQueue<AnyTasks>('q', undefined, code).map('run', [note], { key: (one) => one.label() })
    note.text = 'b'
    const reuse = await tabs.until(mapping)
    await resultOf(reuse)
    expect(await resultOf(await map([{ text: 'unused' }], { key: () => 'a', reuse }))).toEqual(['a'])
  })

  test('the key has the type of the inputs', async () => {
    const queue = new TaskQueue<{ run: TaskType<{ n: number }, string> }>(here.tab, 'q')
    const key = (input: { n: number }): string => String(input.n)
    const reuse = await tabs.until(queue.map('run', [], { key: (input) => key(input) }))
    expectTypeOf(await tabs.until(queue.map('run', [], { key, reuse }))).toEqualTypeOf<Job<string>>()
  })
})

describe('the rest of a job', () => {
  test('failed, cancelled and open items of the earlier job run again, and its split batches count', async () => {
    const inputs = words(80)
    const run = async (input: string, { signal }: TaskContext): Promise<unknown> => {
      if (input === 'w3' || input === 'w50') throw new Error('no')
      await sleep(here.tab.clock, input === 'w70' ? 1e6 : 200, signal)
      return upper(input)
    }
    const worker = await tabs.until(here.queue.worker({ run }, { slots: 2 }))
    const reuse = await map(inputs, { retry: 0 })
    await tabs.pass(40_000)
    await tabs.until(worker.close({ timeout: 0 }))
    const done: number[] = []
    await tabs.until(
      (async () => {
        for await (const { index } of reuse.results({ wait: false })) done.push(index)
      })(),
    )
    const missing = inputs.filter((_, at) => !done.includes(at)).sort()
    expect(missing).toEqual(expect.arrayContaining(['w3', 'w50', 'w70']))
    expect(missing.length).toBeLessThan(12)
    await tabs.until(reuse.pause())
    await work()
    for (const end of [() => undefined, () => tabs.until(reuse.cancel())]) {
      await end()
      ran = []
      expect(await resultOf(await map(inputs, { reuse }))).toEqual(inputs.map(upper))
      expect(ran.toSorted()).toEqual(missing)
    }
  })

  test('progress, the list of jobs, retry and after count the reused items', async () => {
    const worker = await work()
    const reuse = await finish(words(50))
    const { by } = await tabs.until(reuse.progress())
    await tabs.until(worker.close())
    const inputs = ['bad', ...words(50), 'new']
    const job = await map(inputs, { id: 'j', reuse, retry: 0 })
    await discard(reuse)
    await tabs.until(job.added)
    const progress = { total: 52, done: 50, open: 2, failed: 0, collected: 0, inputs: 'stored', by }
    expect(await tabs.until(job.progress())).toMatchObject(progress)
    const lists = here.queue.watchJobs()
    expect((await tabs.until(lists.next())).value).toMatchObject([{ progress }])
    await tabs.until(lists.return())

    let isBroken = true
    await work((input) => (input === 'bad' && isBroken ? Promise.reject(new Error('no')) : upper(input)))
    await tabs.until(here.queue.drained())
    expect(await tabs.until(job.progress())).toMatchObject({ done: 51, failed: 1, open: 0 })
    isBroken = false
    expect(await tabs.until(job.retry())).toBe(1)
    await tabs.until(here.queue.worker({ merge: async (_: unknown, { after }: TaskContext) => (await after())[0] }))
    const merge = (after: Job<unknown>) =>
      tabs.until(here.queue.add('merge', 0, { after: [after] }).then((task) => task.result()))
    expect(await merge(job)).toEqual(inputs.map(upper))
    expect(await merge(await map(inputs, { reuse: job }))).toEqual(inputs.map(upper))
    expect(ran.toSorted()).toEqual(['bad', 'bad', 'new'])
  })

  test('events, counts and loops show the reused items as done', async () => {
    await work()
    const reuse = await finish(['a', 'b'])
    const done: string[] = []
    const stop = new AbortController()
    const listening = (async () => {
      for await (const event of here.queue.events({ signal: stop.signal }))
        if (event.kind === 'done' && event.name === 'run') done.push(event.id)
    })()
    await tabs.pass(500)
    const job = await map(['b', 'c', 'a'], { reuse, id: 'j' })
    await tabs.until(reuse.delete())
    const progress: unknown[] = []
    const values: unknown[] = []
    const follow = async (): Promise<void> => {
      for await (const one of job.events()) progress.push(one)
      for await (const { value } of job.results({ ordered: true })) values.push(value)
    }
    await tabs.until(follow())
    expect(progress.at(-1)).toMatchObject({ total: 3, done: 3, open: 0 })
    expect(values).toEqual(['B', 'C', 'A'])
    await tabs.pass(5000)
    stop.abort()
    await tabs.codeOf(listening)
    expect(done.toSorted()).toEqual([0, 1, 2].map((index) => expect.stringMatching(`^j:.*:${index}$`)))
    expect(await tabs.until(here.queue.stats())).toMatchObject({ waiting: 0, blocked: 0, running: 0, done: 3 })
  })

  test('reused items need no room in a full queue, and an ordered group keeps its order', async () => {
    const worker = await work()
    const reuse = await finish(words(40))
    await tabs.until(worker.close())
    await tabs.until(here.queue.configure({ maxPending: 2, groups: { g: { ordered: true } } }))
    const inputs = words(40).flatMap((word, at) => (at % 8 === 0 ? [`n${at}`, word] : word))
    const job = await map(inputs, { reuse, group: 'g' })
    await discard(reuse)
    await work()
    expect(await resultOf(job)).toEqual(inputs.map(upper))
    expect(ran).toEqual(['n0', 'n8', 'n16', 'n24', 'n32'])
    ran = []
    await resultOf(await map(inputs, { reuse: job }))
    expect(ran).toEqual([])
  })

  test('a client without a file store reuses what is in the tree', async () => {
    const worker = await work((input) => (input === 'w1' ? asFile(input) : upper(input)))
    await finish(words(40), { id: 'first' })
    await tabs.until(worker.close())
    const client = { queue: new TaskQueue<AnyTasks>(await tabs.open(), 'q') }
    await work(upper, client)
    const job = await map(words(40).reverse(), { reuse: await find('first', client) }, client)
    expect(await resultOf(job)).toEqual(words(40).reverse().map(upper))
    expect(ran).toEqual(['w1'])
  })
})

describe('a page that stops in the middle', () => {
  const inputs = words(60).flatMap((word, at) => (at % 10 === 0 ? [`n${at}`] : word))
  const fresh = inputs.filter((input) => input.startsWith('n'))

  test.each([1, 3, 6, 12])('is resumed by the same call after %i writes', async (writes) => {
    await work(asFile)
    await finish(words(60), { id: 'first' })
    const dying = await tabs.page()
    const reuse = await find('first', dying)
    dieAfterWrites(dying, writes)
    const outcome = await tabs.codeOf(dying.queue.map('run', inputs, { id: 'j', key, reuse }))
    // Once `map` has resolved, the application may have deleted the earlier job.
    if (outcome === 'resolved') await discard(await find('first'))
    await tabs.pass(500)
    const job = await map(inputs, { id: 'j', reuse: await tabs.until(here.queue.job('first')) })
    expect(await resultOf(job)).toEqual(await shown(inputs.map(asFile)))
    expect(ran.toSorted()).toEqual(fresh)
  })

  test('continues in its next session', async () => {
    await work()
    await finish(words(60), { id: 'first' })
    const tab = await tabs.openLasting()
    const page = { queue: new TaskQueue<AnyTasks>(tab, 'q') }
    const reuse = await find('first', page)
    dieAfterWrites({ tab } as never, 3)
    const job = await map(inputs, { reuse }, page)
    await discard(reuse)
    expect(await resultOf(job)).toEqual(inputs.map(upper))
    expect(ran.toSorted()).toEqual(fresh)
  })

  test.each(['continues', 'dies'])('holds back the same call of another page until it %s', async (how) => {
    await work(asFile)
    const reuse = await finish(words(60), { id: 'first' })
    const slow = await tabs.page()
    const stall = stallLookups(slow)
    void tabs.codeOf(slow.queue.map('run', inputs, { id: 'j', key, reuse }))
    await tabs.pass(500)
    const onResolved = vi.fn()
    const mapping = here.queue.map('run', inputs, { id: 'j', key, reuse }).finally(onResolved)
    await tabs.pass(2000)
    expect(onResolved).not.toHaveBeenCalled()
    if (how === 'dies') slow.tab.expire()
    stall.resolve()
    const job = await tabs.until(mapping)
    await discard(reuse)
    expect(await resultOf(job)).toEqual(await shown(inputs.map(asFile)))
    expect(ran.toSorted()).toEqual(fresh)
  })

  test.each(['first', 'j'])('gives no wrong result if the job %s is deleted meanwhile', async (id) => {
    await work(asFile)
    const reuse = await finish(words(60), { id: 'first' })
    const slow = await tabs.page()
    const stall = stallLookups(slow)
    const mapping = slow.queue.map('run', inputs, { id: 'j', key, reuse })
    const failure = mapping.catch((error: unknown) => error)
    await tabs.pass(500)
    await discard(await find(id))
    stall.resolve()
    if (id === 'j') expect(await tabs.until(failure)).toMatchObject({ name: 'TaskCancelledError' })
    else expect(await resultOf(await tabs.until(mapping))).toEqual(await shown(inputs.map(asFile)))
  })
})

describe('a job that is changed while it takes over the results', () => {
  const inputs = ['new', ...words(40)]
  let reuse: Job<unknown>
  let stall: Gate
  let mapping: Promise<Job<unknown>>

  beforeEach(async () => {
    await work(asFile)
    reuse = await finish(words(40))
    const slow = await tabs.page()
    stall = stallLookups(slow)
    mapping = slow.queue.map('run', inputs, { id: 'j', key, reuse })
    await tabs.pass(500)
  })

  test('gets them during a pause, which holds back the other items', async () => {
    await tabs.until((await find('j')).pause())
    stall.resolve()
    const job = await tabs.until(mapping)
    await discard(reuse)
    await tabs.pass(2000)
    expect(await tabs.until(job.progress())).toMatchObject({ done: 40, open: 1, paused: true })
    await tabs.until(job.resume())
    expect(await resultOf(job)).toEqual(await shown(inputs.map(asFile)))
    expect(ran).toEqual(['new'])
  })

  test.each(['cancel', 'delete'] as const)(
    'rejects after %s, so that its caller keeps the earlier job',
    async (end) => {
      const failure = mapping.catch((error: unknown) => error)
      await tabs.until((await find('j'))[end]())
      expect(await tabs.until(failure)).toMatchObject({ name: 'TaskCancelledError' })
      stall.resolve()
      await tabs.pass(500)
      expect((await tabs.until(taskIds(here.tab.client, paths, ''))).filter((id) => id.startsWith('j:'))).toEqual([])
      expect(await resultOf(reuse)).toEqual(await shown(words(40).map(asFile)))
      expect(ran).toEqual([])
    },
  )

  test('is refused again after cancel, until it is deleted', async () => {
    const failure = mapping.catch((error: unknown) => error)
    await tabs.until((await find('j')).cancel())
    await tabs.until(failure)
    stall.resolve()
    const again = () => here.queue.map('run', inputs, { id: 'j', key, reuse })
    expect(await tabs.errorOf(again())).toMatchObject({ name: 'TaskCancelledError' })
    await discard(await find('j'))
    expect(await resultOf(await tabs.until(again()))).toEqual(await shown(inputs.map(asFile)))
    expect(ran).toEqual(['new'])
  })
})

describe('a second device', () => {
  let there: Browser
  let phone: FilePage
  const inputs = ['new', ...words(60)]
  const announce = ({ tab }: FilePage, { name }: Browser) => {
    const holder = { browser: name, replica: tab.replica, room: 1e9, lasting: false }
    return tabs.until(announceHolder(tab.client, holder, new AbortController().signal))
  }

  /** The phone does the first job while it is alone. */
  beforeEach(async () => {
    there = new Browser(tabs, 'b2')
    phone = await tabs.page({}, there)
    const worker = await work(asFile, phone)
    await finish(words(60), { id: 'first' }, phone)
    await tabs.until(worker.close())
    await announce(phone, there)
    await work(asFile)
  })

  test('gives its results, and may then close', async () => {
    link([here.tab, tabs.browser], [phone.tab, there])
    const reuse = await find('first')
    const job = await map(inputs, { reuse })
    phone.tab.host.close()
    await tabs.until(phone.tab.client.close())
    await discard(reuse)
    expect(await resultOf(job)).toEqual(await shown(inputs.map(asFile)))
    expect(ran).toEqual(['new'])
    expect((await tabs.until(job.progress())).by).toMatchObject([{ device: 'device b2', done: 60 }, { done: 1 }])
  })

  test('has a second copy of each reused result once the job is added', async () => {
    await announce(here, tabs.browser)
    link([here.tab, tabs.browser], [phone.tab, there])
    const job = await map(words(60).slice(1), { reuse: await find('first', phone) }, phone)
    await tabs.until(job.added)
    expect(await tabs.until(job.progress())).toMatchObject({ done: 59, onlyHere: 0 })
  })

  test.each(['after map', 'during map'])('that closes %s takes no result with it', async (when) => {
    await announce(here, tabs.browser)
    // The phone's link fails together with its session.
    const isOpen = (): boolean => phone.tab.client.state === 'connected'
    link([here.tab, tabs.browser], [phone.tab, there], (frame) => (isOpen() ? frame : null))
    const reuse = await find('first')
    await resultOf(reuse)
    const reversed = words(60).reverse()
    const multi = phone.tab.client.multi.bind(phone.tab.client)
    vi.spyOn(phone.tab.client, 'multi').mockImplementation(async (ops) => {
      const results = await multi(ops)
      if (when === 'during map' && ops.some(({ path }) => path.includes('/j:'))) phone.tab.expire()
      return results
    })
    await tabs.codeOf(phone.queue.map('run', reversed, { id: 'j', key, reuse }).finally(() => phone.tab.expire()))
    phone.tab.host.close()
    const job = await map(reversed, { id: 'j', reuse })
    await discard(reuse)
    expect(await shown(await tabs.until(job.result({ timeout: 20_000 })))).toEqual(await shown(reversed.map(asFile)))
    expect(ran).toEqual([])
  })

  test.each(['has closed', 'is listed as open but does not answer'])('that %s has its items run again', async (how) => {
    if (how === 'has closed') await tabs.until(phone.tab.client.close())
    const job = await map(inputs, { reuse: await find('first') })
    expect(await resultOf(job)).toEqual(await shown(inputs.map(asFile)))
    expect(ran).toHaveLength(61)
  })
})
