import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { AnyTasks, TaskContext } from '../../../../src/task-model/task-types.ts'
import { TaskQueue } from '../../../../src/tasks/task-queue.ts'
import { Browser } from '../../files/stage.ts'
import { type FilePage, FileQueueTabs, photo } from '../../tasks/file-queue-tabs.ts'
import { loadTree } from '../../tasks/tree-recording.ts'

let tabs: FileQueueTabs
let here: FilePage
beforeEach(async () => {
  tabs = new FileQueueTabs()
  tabs.isInLeadersProcess = true
  here = await tabs.page()
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

const sleep = (ms: number): Promise<void> => new Promise((resolve) => void here.tab.clock.after(ms, resolve))
const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at)
const ledgerNodes = async (): Promise<string[]> =>
  (await tabs.until(here.tab.client.getChildren('/tk/q/q'))).children.filter((name) => name.startsWith('+'))

async function work(runs: number[]): Promise<void> {
  await tabs.dispatch()
  await tabs.until(here.queue.configure({ keep: 0 }))
  await tabs.until(here.queue.worker({ book: (n: number) => runs.push(n) && n === 10 && sleep(20_000) }, { slots: 2 }))
}

/** Opens a recording of what `interrupted` leaves. Item 10 was interrupted too, and starts again. */
async function recorded(release: string, scene: string): Promise<number[]> {
  await tabs.close()
  tabs = new FileQueueTabs()
  tabs.isInLeadersProcess = true
  const { runs } = loadTree<{ runs: number[] }>(tabs, release, scene)
  here = await tabs.page()
  await work(runs)
  await tabs.pass(1000)
  return runs
}

/** Starts a job whose page crashes after 20 of its inputs, while item 10 runs. Returns the runs. */
async function interrupted(after: number): Promise<number[]> {
  const runs: number[] = []
  await work(runs)
  async function* inputs(): AsyncGenerator<number> {
    yield* numbers(20)
    await sleep(1e6)
  }
  const { queue, tab } = await tabs.page()
  await tabs.until(queue.map('book', inputs(), { id: 'j', keepFor: 0 }))
  await tabs.pass(after)
  tab.expire()
  return runs
}
const resume = (): Promise<void> => here.queue.map('book', numbers(30), { id: 'j' }).then(({ added }) => added)

test.each([
  ['whose finished items were deleted', () => interrupted(15_000)],
  ['of 0.6 whose finished items were deleted', () => recorded('0.6', 'import-with-gaps')],
  ['of 0.5 before anything can have been deleted', () => recorded('0.5', 'young-import')],
])('a resumed job %s runs each item once', async (_, open) => {
  const runs = await open()
  await tabs.until(resume().then(() => here.queue.drained()))
  expect([runs.sort((a, b) => a - b), await ledgerNodes()]).toEqual([numbers(30), []])
})

test('a job of 0.5 with gaps that retention may have made is not resumed', async () => {
  const runs = await recorded('0.5', 'import-with-gaps')
  expect(String(await tabs.errorOf(resume()))).toMatch(/cannot be resumed/)
  expect(runs).toHaveLength(20)
})

test.each(['retention', 'delete'])(
  'a job outlasts a pause of its source, and %s then leaves no ledger',
  async (how) => {
    await interrupted(45_000)
    const job = await tabs.until(here.queue.job('j'))
    expect([job?.id, (await ledgerNodes()).length > 0]).toEqual(['j', true])
    if (how === 'retention') tabs.server.wall += 30 * 86_400_000
    await (how === 'delete' ? tabs.until(Promise.resolve(job?.delete())) : tabs.pass(15_000))
    expect([await tabs.until(here.queue.job('j')), await ledgerNodes()]).toEqual([null, []])
  },
)

test('a second call adds the files that were unreadable, and no others', async () => {
  const size = vi.fn((file: File) => file.size)
  const gone = photo('bb')
  const fail = () => Promise.reject(new DOMException('gone', 'NotFoundError'))
  Object.assign(gone, { slice: () => gone, arrayBuffer: fail, stream: () => new ReadableStream({ pull: fail }) })
  await tabs.dispatch()
  await tabs.until(here.queue.worker({ size }))
  const first = await tabs.until(here.queue.map('size', [photo('a'), gone], { id: 'j' }))
  await tabs.until(first.added)
  expect(await tabs.until(first.failures())).toMatchObject([
    { index: 1, failure: { name: 'UnreadableInput', file: gone.name } },
  ])
  const second = await tabs.until(here.queue.map('size', [photo('a'), photo('bb')], { id: 'j' }))
  expect([await tabs.until(second.result()), size.mock.calls.length]).toEqual([[1, 2], 2])
})

test('a second call supplies the files that only an absent device has', async () => {
  const files = () => numbers(30).map((n) => photo('x'.repeat(n + 1)))
  await tabs.dispatch()
  const phone = await tabs.page({}, new Browser(tabs, 'b2'))
  await tabs.until(phone.queue.map('size', files(), { id: 'j', waitForCopy: false }).then(({ added }) => added))
  phone.tab.host.close()
  await tabs.until(here.queue.worker({ size: (file: File) => file.size - 1 }))
  await tabs.pass(15_000)
  const job = await tabs.until(here.queue.map('size', files(), { id: 'j' }))
  expect(await tabs.until(job.result())).toEqual(numbers(30))
})

test('a second call supplies a file although a worker returns its task meanwhile', async () => {
  await tabs.dispatch()
  const phone = await tabs.page({}, new Browser(tabs, 'b2'))
  await tabs.until(phone.queue.map('size', [photo()], { id: 'j', waitForCopy: false }).then(({ added }) => added))
  phone.tab.host.close()
  await tabs.pass(15_000)
  const { client } = here.tab
  const multi = client.multi.bind(client)
  let rewrites = 0
  client.multi = async (ops, options) => {
    const { path } = ops.find(({ op, path }) => op === 'setData' && /j:\w+:0$/.test(path)) ?? {}
    if (path !== undefined && rewrites++ === 0) await client.setData(path, (await client.getData(path)).data)
    return multi(ops, options)
  }
  const job = await tabs.until(here.queue.map('size', [photo()], { id: 'j' }))
  await tabs.until(job.added)
  expect(rewrites).toBe(2)
  await tabs.until(here.queue.worker({ size: (file: File) => file.size }))
  expect(await tabs.until(job.result())).toEqual([6])
})

test.each([
  ['a collection', () => numbers(3)],
  ['an iterator', () => numbers(3).values()],
])('a second call with %s supplies the files of shared', async (_, inputs) => {
  const map = ({ queue }: FilePage, logo: string) =>
    tabs.until(queue.map('stamp', inputs(), { id: 'j', shared: photo(logo), waitForCopy: false }))
  await tabs.dispatch()
  const phone = await tabs.page({}, new Browser(tabs, 'b2'))
  await tabs.until((await map(phone, 'logo')).added)
  phone.tab.host.close()
  const stamp = async (n: number, { shared }: TaskContext): Promise<string> => `${await shared.text()} ${n}`
  await tabs.until(here.queue.worker({ stamp }))
  await tabs.pass(15_000)
  await expect(map(here, 'LOGO')).rejects.toMatchObject({ code: 'NodeExists', path: 'shared' })
  expect(tabs.held).toBe(0)
  expect(await tabs.until((await map(here, 'logo')).result())).toEqual(['logo 0', 'logo 1', 'logo 2'])
})

test('a job with an id has the results of another job in the order of its inputs', async () => {
  await tabs.dispatch()
  await tabs.until(
    here.queue.worker({ wait: (ms: number) => sleep(ms).then(() => ms), pick: ({ value }) => value }, { slots: 3 }),
  )
  const first = await tabs.until(here.queue.map('wait', [900, 500, 100]))
  expect(await tabs.until(here.queue.map('pick', first, { id: 'j' }).then((job) => job.result()))).toEqual([
    900, 500, 100,
  ])
})

test('another shared value and the option after are refused', async () => {
  const map = (options: object) => tabs.until(here.queue.map('a', [1], { id: 'j', ...options }))
  await map({ shared: { width: 1, model: photo() } })
  await map({ shared: { model: photo(), width: 1 } })
  await expect(map({ shared: { width: 2, model: photo() } })).rejects.toThrow(/another shared value/)
  await expect(map({ after: [] })).rejects.toMatchObject({
    code: 'BadArguments',
    path: 'after',
    message: expect.stringContaining('start the job in its handler'),
  })
})

test('an iterator keeps no place in its ordered group after a reply was lost with the session', async () => {
  await tabs.dispatch()
  const tab = await tabs.openLasting()
  const queue = new TaskQueue<AnyTasks>(tab, 'q')
  await tabs.until(queue.configure({ groups: { g: { ordered: true } } }))
  async function* inputs(): AsyncGenerator<string> {
    await sleep(1000)
    yield 'MARKER'
    await sleep(1e6)
  }
  const job = await tabs.until(queue.map('book', inputs(), { group: 'g' }))
  tabs.fate = (frame) => {
    if (Buffer.from(frame).includes('MARKER')) tab.deafen(400)
    return 'passes'
  }
  await tabs.pass(1200)
  tab.expire()
  await tabs.pass(5000)
  await tabs.until(queue.add('book', 1, { group: 'g' }))
  expect(await tabs.until(job.progress())).toMatchObject({ total: 1, inputs: 'adding' })
})

test('a sized iterable may reuse its buffer', async () => {
  await tabs.dispatch()
  await tabs.until(here.queue.worker({ first: (frame: Float32Array) => frame[0] }))
  const frame = new Float32Array(128)
  const frames = {
    length: 3,
    *[Symbol.iterator]() {
      for (const n of numbers(3)) yield frame.fill(n)
    },
  }
  expect(await tabs.until(here.queue.map('first', frames).then((job) => job.result()))).toEqual([0, 1, 2])
})

test('maxPending leaves the worker of a job busy', async () => {
  await tabs.dispatch()
  await tabs.until(here.queue.configure({ maxPending: 10 }))
  await tabs.until(here.queue.worker({ same: (n: number) => n }))
  expect(
    await tabs.until(
      here.queue.map('same', numbers(200)).then((job) => job.result()),
      3000,
    ),
  ).toEqual(numbers(200))
})

test.each([false, true])(
  'six concurrent jobs rarely load their models, and none starves; in groups: %s',
  async (hasGroups) => {
    const load = vi.fn()
    const runs: unknown[] = []
    const label = async (_: number, { setup, shared }: TaskContext): Promise<void> => {
      runs.push(shared)
      await setup(load)
      await sleep(400)
    }
    await tabs.dispatch()
    await tabs.until(here.queue.worker({ label }))
    const run = (shared: number) =>
      here.queue
        .map('label', numbers(30), { shared, batches: false, group: hasGroups ? `${shared}` : 'g' })
        .then((job) => job.result())
    await tabs.until(Promise.all(numbers(6).map(run)), 200_000)
    expect(load.mock.calls.length).toBeLessThanOrEqual(18)
    // The loaded jobs still have items during these runs, and yet each job gets a turn.
    expect(new Set(runs.slice(10, 90)).size).toBe(6)
  },
)
