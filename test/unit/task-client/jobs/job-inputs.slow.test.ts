// How a job takes its inputs, stores them in packs, ends, and reports on itself.

import { afterEach, beforeEach, describe, expect, expectTypeOf, test, vi } from 'vitest'
import { isBytesContent, toBlob } from '../../../../src/files/content.ts'
import { limitConcurrency } from '../../../../src/files/limit-concurrency.ts'
import { noRoom } from '../../../../src/files/store.ts'
import { outlineOf } from '../../../../src/task-client/jobs/input-digest.ts'
import type { Job, MapOptions } from '../../../../src/task-client/jobs/job-types.ts'
import { taskIds } from '../../../../src/task-model/job-nodes.ts'
import { QueuePaths } from '../../../../src/task-model/queue-paths.ts'
import type { AnyTasks, TaskContext } from '../../../../src/task-model/task-types.ts'
import { restoreFile } from '../../../../src/task-model/values/file-part.ts'
import { encodeItem } from '../../../../src/task-model/values/item.ts'
import { toOutgoing } from '../../../../src/task-model/values/outgoing.ts'
import { packOf, readPack } from '../../../../src/task-model/values/pack.ts'
import { TaskQueue } from '../../../../src/tasks/task-queue.ts'
import { fc } from '../../../fixtures/fast-check.ts'
import { captureWarnings } from '../../../fixtures/warnings.ts'
import { type FilePage, FileQueueTabs, photo } from '../../tasks/file-queue-tabs.ts'
import { loadTree } from '../../tasks/tree-recording.ts'

let tabs: FileQueueTabs
let here: FilePage
beforeEach(async () => {
  tabs = new FileQueueTabs()
  here = await tabs.page()
  await tabs.dispatch()
})
afterEach(async () => {
  await tabs.close()
  vi.restoreAllMocks()
  expect(tabs.problems).toEqual([])
})

type Inputs = Iterable<unknown> | AsyncIterable<unknown>

const paths = new QueuePaths('q')
const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at)
const photos = (length: number): File[] => numbers(length).map((n) => photo(String(n)))
const numbersIn = (files: readonly Blob[]): Promise<number[]> =>
  Promise.all(files.map(async (file) => Number(await file.text())))
const sleep = (ms: number): Promise<void> => new Promise((resolve) => void here.tab.clock.after(ms, resolve))
const work = ({ queue } = here) => tabs.until(queue.worker({ run: (input: unknown) => input }, { slots: 2 }))
const map = (inputs: Inputs, options: MapOptions = {}, { queue }: Pick<FilePage, 'queue'> = here) =>
  tabs.until(queue.map('run', inputs, { id: 'j', ...options }))
const find = async ({ queue }: FilePage): Promise<Job<Blob>> =>
  (await tabs.until(queue.job<Blob>('j'))) ?? expect.unreachable()
/** Replaces the pages with one that opens a recording, and resolves with its notes. */
async function reopen<Notes>(release: string, scene: string): Promise<Notes> {
  await tabs.close()
  tabs = new FileQueueTabs()

  const notes = loadTree<Notes>(tabs, release, scene)
  here = await tabs.page()
  await tabs.dispatch()
  return notes
}

const OTHER_INPUTS = { code: 'NodeExists', path: 'inputs' }

async function* slowly(count: number): AsyncGenerator<number> {
  for (const n of numbers(count)) yield sleep(50).then(() => n)
}

function* failing(inputs: readonly unknown[]): Generator<unknown> {
  yield* inputs
  throw new Error('no more')
}

function dieAfterOneWrite(page: FilePage): void {
  const multi = page.tab.client.multi.bind(page.tab.client)
  vi.spyOn(page.tab.client, 'multi').mockImplementation((ops) => multi(ops).finally(() => page.tab.expire()))
}

describe('packs', () => {
  test('a value arrives from a pack as it does alone', async () => {
    const bytes = fc.uint8Array({ maxLength: 600, size: 'max' })
    const file = fc
      .tuple(bytes, fc.string())
      .map(([content, name]) => new File([content], name, { type: 'a/b', lastModified: 7 }))
    const part = fc.oneof(
      bytes,
      bytes.map((one) => Float64Array.from(one).subarray(1)),
      bytes.map((one) => new Blob([one])),
      file,
      fc.bigInt(),
      fc.double(),
      fc.string(),
      fc.constant(undefined),
    )
    const shown = async (value: unknown): Promise<unknown> => {
      if (Array.isArray(value)) return Promise.all(value.map(shown))
      if (!(value instanceof Blob)) return value
      const { name, type, lastModified } = value as File
      return [name, type, lastModified, new Uint8Array(await value.arrayBuffer())]
    }
    const property = fc.property(fc.array(fc.oneof(part, fc.array(part))), async (some) => {
      const values = [...some, ...some.slice(0, 2)]
      const packed = await readPack(
        toBlob(
          packOf(
            null,
            values.map((value) => encodeItem('result', value)),
          ),
        ),
      )
      const alone = values.map((value) => toOutgoing('result', value, { bytes: 32_768, spills: true }).arriving())
      expect(await shown(packed)).toStrictEqual(await shown(await Promise.all(alone)))
    })
    await fc.assert(property, { seed: 1, numRuns: 40 })
  })

  test('a pack of typed arrays needs no Blob, because dead Blobs can fill the browser', async () => {
    const values = [new Float32Array(10_000).fill(0.5), new Uint8Array(999).fill(7)]
    const pack = packOf(
      null,
      values.map((value) => encodeItem('result', value)),
    )
    expect(isBytesContent(pack) && (await readPack(pack.bytes))).toEqual(values)
  })

  test('each kind of file is restored alike from its bytes and from a Blob', async () => {
    const bytes = new TextEncoder().encode('grüße!, and the digests').subarray(0, 8)
    const shown = async (value: unknown): Promise<unknown> =>
      value instanceof Blob ? [(value as File).name, value.type, await value.text()] : value
    for (const as of ['File', 'Blob', 'Text', 'ArrayBuffer', 'Float32Array']) {
      const restore = (content: Blob | typeof bytes): Promise<unknown> =>
        restoreFile({ as, name: 'a', modified: 1 }, content, 'text/plain').then(shown)
      expect(await restore(bytes)).toStrictEqual(await restore(new Blob([bytes])))
    }
  })

  test('a pack may be longer than what is read at once', async () => {
    const values = [new File([new Uint8Array(9_000_000), 'end'], 'large'), new Int32Array(100).fill(3)]
    const [file, array] = (await readPack(
      toBlob(
        packOf(
          null,
          values.map((value) => encodeItem('result', value)),
        ),
      ),
    )) as [File, unknown]
    expect([file.name, await file.slice(9_000_000).text(), array]).toEqual(['large', 'end', values[1]])
  })

  test('packed items wait for a later worker', async () => {
    const job = await map(photos(300))
    await tabs.until(job.added)
    expect(tabs.held).toBeLessThan(30)
    await work()
    expect(await numbersIn(await tabs.until(job.result()))).toEqual(numbers(300))
  })

  test.each(['before', 'after'])('a worker without a file store that starts %s map gets small arrays', async (when) => {
    const queue = new TaskQueue<AnyTasks>(await tabs.open(), 'q')
    const start = () => tabs.until(queue.worker({ run: ([first]: Float32Array) => first }))
    if (when === 'before') await start()
    const job = await map(numbers(40).map((n) => new Float32Array(256).fill(n)))
    await tabs.until(job.added)
    if (when === 'after') await start()
    expect(await tabs.until(job.result())).toEqual(numbers(40))
  })

  test('a result is stored before inputs that still wait', async () => {
    const limited = limitConcurrency(1)
    const order: string[] = []
    await Promise.all(
      ['input 1', 'input 2', 'result'].map((name) => limited(async () => order.push(name), 1, name !== 'result')),
    )
    expect(order).toEqual(['input 1', 'result', 'input 2'])
  })
})

describe('inputs', () => {
  test('a collection is taken at the call', async () => {
    await work()
    const set = new Set([1, 2])
    const array = new Int8Array([1, 2])
    const jobs = [set, array].map(async (inputs) => (await here.queue.map('run', inputs)).result())
    set.clear()
    array.fill(0)
    for (const job of jobs) expect(await tabs.until(job)).toEqual([1, 2])
  })

  test('a complete job refuses another collection, and resumes with an equal iterator', async () => {
    await work()
    await tabs.until((await map(numbers(100))).added)
    for (const other of [numbers(99), numbers(101), numbers(100).with(70, 0)]) {
      await expect(map(other)).rejects.toMatchObject(OTHER_INPUTS)
    }
    const iterator = numbers(100).values()
    for (const same of [numbers(100), iterator])
      expect(await tabs.until((await map(same)).result())).toEqual(numbers(100))
    expect([...iterator]).toEqual([])
  })

  test('an incomplete job refuses another order and fewer inputs, and resumes with more', async () => {
    await work()
    await tabs.errorOf((await map(failing(numbers(50)))).added)
    for (const other of [numbers(80).reverse(), numbers(49)]) {
      await expect(map(other)).rejects.toMatchObject(OTHER_INPUTS)
      expect(await tabs.errorOf((await map(other.values())).result())).toMatchObject(OTHER_INPUTS)
    }
    expect(await tabs.until((await map(numbers(80))).result())).toEqual(numbers(80))
  })

  test('a job of 0.4 resumes with any inputs', async () => {
    await reopen('0.4', 'interrupted-job')
    await work()
    for (const inputs of [[7, 8, 9], []]) expect(await tabs.until((await map(inputs)).result())).toEqual([1, 2, 9])
  })

  test('digests differ only if the inputs certainly do', () => {
    const digest = (value: unknown): number => outlineOf(encodeItem('input', value))
    expect(digest({ a: photo(), b: new Set([1, 2]) })).toBe(
      digest({ b: new Set([2, 1]), a: new File(['pixels'], 'me.jpg') }),
    )
    const zeros = new Float32Array(500)
    const others = [
      1,
      '1',
      [1, 2],
      [2, 1],
      { a: 1, b: 2 },
      { a: 2, b: 1 },
      photo(),
      photo('x'),
      zeros,
      zeros.with(301, 1),
    ]
    expect(new Set(others.map(digest)).size).toBe(others.length)
  })

  test.each([1, 100])('readAhead %i bounds the inputs that have not ended', async (readAhead) => {
    let read = 0
    function* counted(): Generator<number> {
      while (read < 3 * readAhead) yield read++
    }
    const job = await map(counted(), { readAhead })
    await tabs.pass(2000)
    expect(read).toBe(readAhead)
    let runs = 0
    await tabs.until(here.queue.worker({ run: () => read - runs++ }))
    const distances = await tabs.until(job.result())
    expect([distances.length, Math.max(...distances)]).toEqual([3 * readAhead, readAhead])
  })

  test('an iterator that is far ahead causes one warning', async () => {
    const warn = captureWarnings()
    await tabs.until((await map(Array(115_000).keys())).added)
    expect(warn.mock.calls).toEqual([[expect.stringContaining('readAhead')]])
  })
})

describe('adding and ending', () => {
  test('a second page takes over, and a reader never sees an incomplete job', async () => {
    await work()
    const first = await tabs.page()
    const second = await tabs.page()
    for (const page of [first, second]) await map(slowly(60), {}, page)
    const result = (await find(here)).result()
    await tabs.pass(1000)
    second.tab.deafen(1000)
    first.tab.expire()
    expect(await tabs.until(result)).toEqual(numbers(60))
  })

  test('a page continues in its next session, with the inputs that were in flight', async () => {
    await work()
    const tab = await tabs.openLasting()
    const result = (await map(slowly(60), {}, { queue: new TaskQueue<AnyTasks>(tab, 'q') })).result()
    await tabs.pass(500)
    tab.freeze()
    await tabs.pass(20_000)
    tab.thaw()
    expect(await tabs.until(result)).toEqual(numbers(60))
  })

  test('items whose second copy found no room still run', async () => {
    await tabs.until(here.queue.worker({ run: (file: Blob) => sleep(3000).then(() => file.size) }, { slots: 2 }))
    const copy = vi.spyOn(here.tab.host, 'copy').mockRejectedValue(noRoom(1))
    expect(await tabs.codeOf((await map(photos(4))).added)).toBe('resolved')
    copy.mockRestore()
    expect(await tabs.until((await map(photos(4))).result())).toEqual([1, 1, 1, 1])
  })

  test.each(['cancel', 'delete'] as const)('%s is completed although its page dies after one write', async (end) => {
    const page = await tabs.page()
    const job = await map(numbers(100), { batches: false }, page)
    await tabs.until(job.added)
    dieAfterOneWrite(page)
    expect(await tabs.codeOf(job[end]())).toBe('SessionExpired')
    const run = vi.fn()
    if (end === 'cancel') await tabs.until(here.queue.worker({ run }))
    else expect(await tabs.until(here.queue.jobs())).toEqual([])
    await tabs.pass(5000)
    if (end === 'cancel') expect(await tabs.until((await find(here)).progress())).toMatchObject({ cancelled: 100 })
    else expect(await tabs.until(taskIds(here.tab.client, paths, ''))).toEqual([])
    expect(run).not.toHaveBeenCalled()
  })

  test('a page that has not heard of a cancellation adds nothing after it', async () => {
    const page = await tabs.page()
    const { added } = await map(slowly(60), {}, page)
    const job = await find(here)
    await tabs.pass(100)
    page.tab.deafen(2000)
    await tabs.until(job.cancel())
    expect([await tabs.codeOf(added), (await tabs.until(job.progress())).open]).toEqual(['TaskCancelled', 0])
  })

  test('drained waits for a collection on any page, and for what an iterator has yielded', async () => {
    const run = vi.fn()
    await tabs.until(here.queue.worker({ run }))
    const other = await tabs.page()
    const store = other.tab.host.store.bind(other.tab.host)
    vi.spyOn(other.tab.host, 'store').mockImplementation((...given) => sleep(3000).then(() => store(...given)))
    await map(photos(3), {}, other)
    await tabs.until(here.queue.drained())
    expect(run).toHaveBeenCalledTimes(3)
    async function* paced(): AsyncGenerator<number> {
      for (const n of numbers(20)) {
        yield n
        await here.queue.drained()
        expect(run).toHaveBeenCalledTimes(4 + n)
      }
    }
    await tabs.until((await map(paced(), { id: 'paced' })).added)
  })
})

describe('reports', () => {
  test('a job says why it waits, and who has done its items', async () => {
    const { adding } = await tabs.apart()
    const job = await map(numbers(50))
    expect(String(await tabs.errorOf(job.result({ timeout: 1000 })))).toContain('no worker has a handler for run')
    await work(adding)
    await tabs.until(job.result())
    const by = { id: 'b2', device: 'device b2', isGuest: false }
    expect((await tabs.until(job.results().next())).value).toMatchObject({ by })
    expect(await tabs.until(job.report())).toMatchObject({ reason: 'done', by: [{ ...by, done: 50 }] })
  })

  test('a failed item has its details, leaves the other results in order, and can be retried', async () => {
    let isBroken = true
    async function download(n: number, { log }: TaskContext): Promise<number> {
      log(`item ${n}`)
      if (n % 30 === 0) await sleep(1000)
      if (n === 70 && isBroken) throw Object.assign(new Error('gone'), { status: 404, socket: new Map() })
      return n
    }
    const partial = async (_: unknown, { after }: TaskContext): Promise<unknown> => ({ ...(await after())[0] }).results
    await tabs.until(here.queue.worker({ run: download, partial }, { slots: 3 }))
    const job = await map(numbers(100))
    const seen: number[] = []
    const read = async (): Promise<void> => {
      for await (const { value } of job.results({ ordered: true })) seen.push(value)
    }
    const details = {
      index: 70,
      log: ['item 70'],
      failure: { stack: expect.stringContaining('download'), fields: { status: 404 } },
    }
    expect(await tabs.errorOf(read())).toMatchObject({ ...details, cause: { status: 404 } })
    expect(seen).toEqual(numbers(100).toSpliced(70, 1))
    expect(await tabs.until(job.failures())).toMatchObject([details])
    const task = await tabs.until(here.queue.add('partial', 0, { after: [job], onDepFail: 'run' }))
    expect(await tabs.until(task.result())).toEqual(numbers(100).map((n) => (n === 70 ? undefined : n)))
    isBroken = false
    expect([await tabs.until(job.retry()), await tabs.until(job.result())]).toEqual([1, numbers(100)])
  })

  test.each(['before', 'during', 'after'])(
    'a task fails with a deleted job, if its worker starts %s the deletion',
    async (when) => {
      const start = () =>
        tabs.until(here.queue.worker({ next: (_: unknown, context: TaskContext) => context.after().then(String) }))
      const page = await tabs.page()
      const job = await map([1], { shared: 'no result' }, page)
      const task = await tabs.until(here.queue.add('next', 0, { after: [job] }))
      const lenient = await tabs.until(here.queue.add('next', 0, { after: [job], onDepFail: 'run' }))
      if (when === 'before') await start()
      await tabs.pass(1000)
      if (when === 'during') dieAfterOneWrite(page)
      await tabs.errorOf(job.delete())
      if (when !== 'before') await start()
      expect(await tabs.errorOf(task.result())).toMatchObject({ failure: { name: 'DependencyFailed' } })
      if (when === 'during') expect(await tabs.until(lenient.result())).toContain('the job was deleted')
    },
  )

  test('shared has the type that its task declares', async () => {
    interface Typed {
      readonly scale: { readonly in: number; readonly out: number; readonly shared: { readonly factor: number } }
      readonly plain: { readonly in: number; readonly out: number }
    }
    const queue = new TaskQueue<Typed>(here.tab, 'q')
    await tabs.until(queue.worker({ scale: (n, { shared }) => n * shared.factor }))
    const job = await tabs.until(queue.map('scale', [2], { shared: { factor: 3 } }))
    expect(await tabs.until(job.result())).toEqual([6])
    expectTypeOf<{ shared: string }>().not.toExtend<Parameters<typeof queue.map<'scale'>>[2]>()
    type Checked = Parameters<NonNullable<NonNullable<Parameters<typeof queue.serveGuests>[0]>['check']>>[0]
    expectTypeOf<Extract<Checked, { name: 'scale' }>['shared']>().toEqualTypeOf<Typed['scale']['shared']>()
  })
})
