// What a guest's trouble with one task does to its other tasks, its connection and its row.
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { VERSION } from '../../../../src/base/build.ts'
import { memoryPipe } from '../../../../src/client/memory-pipe.ts'
import { sleep } from '../../../../src/recipes/deadline.ts'
import type { TaskQueueOptions } from '../../../../src/task-client/queue-options.ts'
import { createLink, listLinks } from '../../../../src/task-model/guest-links.ts'
import type { GuestNetwork, GuestTerms, ServeGuestsOptions } from '../../../../src/task-model/guest-types.ts'
import type { StandardSchema } from '../../../../src/task-model/schemas.ts'
import type { AnyTasks, TaskContext } from '../../../../src/task-model/task-types.ts'
import { type FromGuest, GuestChannel, type ToGuest } from '../../../../src/task-worker/guests/guest-channel.ts'
import { GuestRunner } from '../../../../src/task-worker/guests/guest-runner.ts'
import { PageExecutor } from '../../../../src/task-worker/runners/page-executor.ts'
import { TaskQueue } from '../../../../src/tasks/task-queue.ts'
import { captureWarnings } from '../../../fixtures/warnings.ts'
import { ExecutorTabs, numbers } from '../../tasks/executor-tabs.ts'
import type { FilePage } from '../../tasks/file-queue-tabs.ts'

let tabs: ExecutorTabs
let here: FilePage
beforeEach(async () => {
  captureWarnings()
  tabs = new ExecutorTabs()
  tabs.isInLeadersProcess = true
  await tabs.dispatch()
  here = await tabs.page()
})
afterEach(() => tabs.close())

type Work = (input: number, context: TaskContext) => unknown

const ignore = (): void => undefined
const never = (): Promise<never> => new Promise(ignore)
const wait = (ms: number, signal?: AbortSignal): Promise<void> => sleep(here.tab.clock, ms, signal)
const rows = () => tabs.until(here.queue.guests())
const invite = (terms: Partial<GuestTerms> = {}) =>
  tabs.until(createLink(here.tab, { queue: 'q', tasks: ['work'], ...terms }, 'e'))

/** Opens a serving page. Its guests use the link that was created last before that. */
async function serve(options: ServeGuestsOptions & TaskQueueOptions<AnyTasks> = {}) {
  const { schemas, ...own } = options
  const tab = await tabs.browser.tab()
  let accept: Parameters<GuestNetwork['listen']>[1] = ignore
  const listen: GuestNetwork['listen'] = (_, given) => {
    accept = given
  }
  const guestNetwork = async () => ({ ensemble: 'e', listen })
  const context = { ...tab, files: tab.host, guestNetwork }
  await tabs.until(
    new TaskQueue<AnyTasks>(context, 'q', schemas && { schemas }).serveGuests({ check: () => true, ...own }),
  )
  const connect = (page?: string) => {
    const [near, far] = memoryPipe()
    accept(far, undefined, page)
    return near
  }
  const guest = (work: Work, slots = 1, page?: string): GuestRunner => {
    const { clock } = here.tab
    const executor = new PageExecutor({ work }, clock)
    const parts = { clock, executor, slots, nextTurn: queueMicrotask, welcomed: ignore }
    return new GuestRunner(connect(page), parts)
  }
  return { tab, connect, guest }
}

const nested = (depth: number): unknown => (depth === 0 ? 0 : [nested(depth - 1)])
const NUMBER: StandardSchema = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value) => (typeof value === 'number' ? { value } : { issues: [{ message: 'not a number' }] }),
  },
}

interface Trouble {
  readonly bad: (context: TaskContext) => unknown
  readonly options?: Parameters<typeof serve>[0]
  readonly reason: RegExp
  readonly counts?: 'failed'
}

const TROUBLES: Readonly<Record<string, Trouble>> = {
  'is refused by check': { bad: () => -1, options: { check: ({ result }) => result !== -1 }, reason: /`check`/ },
  'is refused by the schema': {
    bad: () => 'text',
    options: { schemas: { work: { out: NUMBER } } },
    reason: /output of work: not a number/,
  },
  'has too much JSON': { bad: () => 'ü'.repeat(600_000), reason: /1 MiB of JSON/ },
  'has too many bytes': { bad: () => new Uint8Array(9000), options: { resultBytesMax: 5000 }, reason: /are 5000/ },
  'has too many parts': { bad: () => numbers(1025).map(() => new Uint8Array(1)), reason: /1025 files or byte/ },
  'has too long names': { bad: () => numbers(2).map(() => new File([], 'n'.repeat(70_000))), reason: /too many/ },
  'is too deep': { bad: () => nested(70), reason: /64 levels/ },
  'is late': { bad: ({ signal }) => wait(1e6, signal), reason: /5000 ms, the timeout of its link/, counts: 'failed' },
  'never comes': { bad: never, reason: /the timeout of its link/, counts: 'failed' },
}

describe.each(Object.entries(TROUBLES))('a result that %s', (_, { bad, options, reason, counts = 'refused' }) => {
  test.each([
    ['as a single task', 12, 0, 3000],
    ['in a batch', 80, 50, 10],
  ])('holds up only its own item, %s', async (_, length, badItem, duration) => {
    await invite({ timeout: 5000 })
    const runs = numbers(length).map(() => 0)
    const work: Work = (n, context) => {
      runs[n] = (runs[n] ?? 0) + 1
      return n === badItem ? bad(context) : wait(duration).then(() => n)
    }
    ;(await serve(options)).guest(work, 4)
    const job = await tabs.until(here.queue.map('work', numbers(length)))
    await tabs.pass(20_000)
    expect(await tabs.until(job.report())).toMatchObject({ done: length - 1, reason: expect.stringMatching(reason) })
    // A batch that times out is split, because any of its items may be the slow one.
    if (badItem === 0) expect(runs).toEqual(runs.map(() => 1))
    else expect(runs[badItem]).toBeLessThanOrEqual(counts === 'failed' ? 2 : 1)
    expect(await rows()).toMatchObject([{ [counts]: runs[badItem], ended: null }])
    await tabs.until(here.queue.worker({ work: (n) => n }))
    expect(await tabs.until(job.result())).toEqual(numbers(length))
  })
})

test("a batch in a guest's Web Worker keeps the results before one that is too large", async () => {
  const work = (n: unknown) => new Uint8Array(n === 50 ? 9000 : 1)
  await tabs.work('Web Worker of a guest', () => ({ work }), { resultBytesMax: 5000 })
  const job = await tabs.until(here.queue.map('work', numbers(80)))
  await tabs.pass(5000)
  expect(await tabs.until(job.report())).toMatchObject({ done: 79, reason: expect.stringMatching(/50: .*are 5000/) })
  expect(await rows()).toMatchObject([{ done: 79, refused: 1, ended: null }])
})

test('if a guest is lost in a batch, the earlier results of that batch are kept', async () => {
  await invite()
  const pipe = (await serve()).connect()
  tabs.lag = () => 50
  const { clock } = here.tab
  const work = (n: unknown) => wait(10).then(() => (n === 43 ? pipe.close() : new Blob([new Uint8Array(1)])))
  const executor = new PageExecutor({ work }, clock)
  new GuestRunner(pipe, { clock, executor, slots: 1, nextTurn: queueMicrotask, welcomed: ignore })
  const job = await tabs.until(here.queue.map('work', numbers(44), { timeout: 5000 }))
  await tabs.pass(20_000)
  expect(await tabs.until(job.progress())).toMatchObject({ done: 43, open: 1 })
})

test('an input with too many parts for a guest waits for a member', async () => {
  await invite()
  ;(await serve()).guest(() => 'guest')
  const vectors = numbers(1025).map(() => new Uint8Array(1024))
  const task = await tabs.until(here.queue.add('work', vectors), 600_000)
  await tabs.pass(5000)
  expect((await tabs.until(task.report())).reason).toMatch(/the input has 1025 files or byte arrays/)
  expect(await rows()).toMatchObject([{ ended: null }])
})

test('a guest whose results keep being refused gets few tasks, and `shared` once', async () => {
  await invite()
  const { guest } = await serve({ check: ({ input, result }) => result === input })
  const shares: unknown[] = []
  guest((_, { shared }) => shares.push(shared) && 'wrong')
  guest((n) => wait(500).then(() => n))
  const job = await tabs.until(here.queue.map('work', numbers(60), { shared: { model: 1 } }))
  expect(await tabs.until(job.result())).toEqual(numbers(60))
  expect(shares.length).toBeGreaterThan(3)
  expect(shares.length).toBeLessThan(15)
  expect(new Set(shares).size).toBe(1)
})

test('a handler that ignores the timeout gives up its slot after a minute, and its late result is ignored', async () => {
  await invite({ timeout: 2000 })
  ;(await serve()).guest((n) => (n === 0 ? wait(100_000).then(() => n) : n))
  const late = await tabs.until(here.queue.add('work', 0))
  const next = await tabs.until(here.queue.add('work', 1))
  await tabs.pass(65_000)
  expect(await tabs.until(next.report())).toMatchObject({ state: 'done' })
  await tabs.pass(125_000)
  expect(await tabs.until(late.report())).toMatchObject({ reasonCode: 'worker-unfit' })
  expect(await rows()).toMatchObject([{ done: 1, failed: 1, ended: null }])
})

test('a guest that never gives a task up is dropped, and does not get that task when it returns', async () => {
  await invite({ timeout: 2000 })
  const { connect, guest } = await serve()
  const listener = { announced: ignore, received: ignore, closed: ignore, pinged: () => channel.ping() }
  const channel: GuestChannel<ToGuest, FromGuest> = new GuestChannel(connect('page'), here.tab.clock, listener)
  channel.send({ kind: 'hello', names: ['work'], slots: 1, version: VERSION })
  const task = await tabs.until(here.queue.add('work', 0))
  await tabs.pass(185_000)
  expect(await rows()).toMatchObject([{ ended: expect.stringContaining('not given up') }])
  const work = vi.fn(never)
  guest(work, 1, 'page')
  await tabs.pass(2000)
  expect(work).not.toHaveBeenCalled()
  expect((await tabs.until(task.report())).reason).toContain('the timeout of its link')
})

test('a guest that never gives a task up is also dropped if its link has no timeout', async () => {
  await invite({ timeout: Number.POSITIVE_INFINITY })
  const { connect } = await serve()
  const listener = { announced: ignore, received: ignore, closed: ignore, pinged: () => channel.ping() }
  const channel: GuestChannel<ToGuest, FromGuest> = new GuestChannel(connect('page'), here.tab.clock, listener)
  channel.send({ kind: 'hello', names: ['work'], slots: 1, version: VERSION })
  await tabs.until(here.queue.add('work', 0, { timeout: 2000 }))
  await tabs.pass(185_000)
  expect(await rows()).toMatchObject([{ ended: expect.stringContaining('not given up') }])
})

test('a page has one row, however often it connects, and to whichever serving page', async () => {
  await invite({ slots: 2 })
  const first = await serve()
  const second = await serve()
  let runner: GuestRunner | undefined
  for (const serving of [first, first, second, first, second]) {
    runner?.close({ reason: 'cut' })
    runner = serving.guest((n) => n, 2, 'page')
    await tabs.until(here.queue.add('work', 1).then((task) => task.result()))
  }
  // A connection whose end was not noticed must not keep the link's slots.
  second.guest((n) => n, 2, 'page')
  await tabs.pass(2000)
  expect(await rows()).toMatchObject([{ done: 5, slots: 2, ended: null }])
})

test.each([true, false])("with speculative: %s, an idle worker finishes a slow guest's item", async (speculative) => {
  await invite()
  ;(await serve({ speculative })).guest((n) => wait(200_000).then(() => n))
  const job = await tabs.until(here.queue.map('work', numbers(8)))
  await tabs.pass(500)
  await tabs.until(here.queue.worker({ work: (n) => wait(400).then(() => n) }, { slots: 2, speculative: true }))
  await tabs.pass(10_000)
  expect(await tabs.until(job.progress())).toMatchObject({ done: speculative ? 8 : 7 })
})

test('a Buffer arrives as bytes at any depth', async () => {
  await invite()
  const bytes = (n: number) => Buffer.from([n])
  ;(await serve()).guest((n) => (n % 2 ? bytes(n) : { list: [{ deep: bytes(n) }], own: { toJSON: () => [bytes(n)] } }))
  const job = await tabs.until(here.queue.map('work', numbers(60)))
  const expected = numbers(60).map((n) => {
    const own = new Uint8Array([n])
    return n % 2 ? own : { list: [{ deep: own }], own: [own] }
  })
  expect(await tabs.until(job.result())).toEqual(expected)
})

describe('at a serving page', () => {
  test('a result that is too large leaves the guest connected', async () => {
    await invite()
    ;(await serve({ resultBytesMax: 5000 })).guest((n) => (n === 50 ? new Uint8Array(9000) : n), 2)
    const job = await tabs.until(here.queue.map('work', numbers(80)))
    await tabs.pass(5000)
    expect(await tabs.until(job.report())).toMatchObject({ done: 79, reason: expect.stringContaining('are 5000') })
    expect(await rows()).toMatchObject([{ ended: null }])
  })

  test('deleting the queue ends the links of an idle and a busy guest', async () => {
    await invite()
    const { guest } = await serve()
    const ends = [guest(never).ended, guest(never).ended]
    await tabs.until(here.queue.add('work', 0))
    await tabs.pass(500)
    expect(await tabs.until(here.queue.delete())).toBe(true)
    expect(await tabs.until(Promise.all(ends))).toMatchObject([{ ends: 'revoked' }, { ends: 'revoked' }])
    await tabs.pass(2000)
    expect(await tabs.until(here.queue.delete())).toBe(false)
  })
})

test("a member's worker prevents a deletion and keeps the links, and a deaf serving page only prevents it", async () => {
  await invite()
  const { tab, guest } = await serve()
  guest(never)
  const worker = await tabs.until(here.queue.worker({ other: ignore }))
  await expect(tabs.until(here.queue.delete())).rejects.toThrow(/workers: worker \w+ in this page, for other\. Call/)
  expect(await tabs.until(listLinks(here.tab, 'e'))).toHaveLength(1)
  await tabs.until(worker.close())
  tab.deafen(20_000)
  await expect(tabs.until(here.queue.delete())).rejects.toThrow(/of a guest in another page/)
  expect(await tabs.until(listLinks(here.tab, 'e'))).toEqual([])
})
