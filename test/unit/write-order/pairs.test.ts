// Calls of different methods or objects that write to one thing, and that are not awaited.
import { afterEach, beforeEach, expect, test } from 'vitest'
import { textOrEmpty, utf8 } from '../../../src/base/bytes.ts'
import type { AnyTasks, TaskContext } from '../../../src/index.ts'
import type { Calls } from '../../../src/recipes/calls.ts'
import { Services } from '../../../src/recipes/services.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import { LOADED_EXTRAS } from '../../../src/testing/loaded-extras.ts'
import { codeOf } from '../recipes/lossy.ts'
import type { LastingTab } from '../recipes/tabs.ts'
import { QueueTabs } from '../tasks/queue-tabs.ts'

let tabs: QueueTabs
let tab: LastingTab
let queue: TaskQueue<AnyTasks>

beforeEach(async () => {
  tabs = new QueueTabs()
  tabs.step = 20
  await tabs.dispatch({}, 600_000, true)
  const page = await tabs.openLasting(4000)
  tab = page
  queue = new TaskQueue(page, 'q')
  tabs.lag = () => 20
})
afterEach(() => tabs.close())

const stateOf = (id: string): Promise<unknown> => tabs.until(codeOf(queue.handle('work', id).state()))

/** Makes `map` and `schedule` slow enough to be overtaken. */
function loadCodeLate(): void {
  const late = async <T>(code: Promise<T>): Promise<T> => {
    await new Promise<void>((resolve) => tab.clock.after(2000, resolve))
    return code
  }
  const { jobs, schedules } = LOADED_EXTRAS
  const extras = { ...LOADED_EXTRAS, jobs: () => late(jobs()), schedules: () => late(schedules()) }
  queue = new TaskQueue({ ...tab, extras }, 'q')
}

async function storedIds(): Promise<string[]> {
  const ids: string[] = []
  for await (const { id } of queue.tasks()) ids.push(id)
  return ids
}

test('what is added after `queue.delete` goes into a new queue, without the old limits', async () => {
  await tabs.until(queue.configure({ maxPending: 1 }))
  await tabs.until(queue.add('work', 0, { id: 'old' }))
  const calls = [
    queue.delete(),
    queue.add('work', 1, { id: 'new' }),
    queue.map('work', [1, 2], { id: 'job' }).then(({ added }) => added),
    queue.schedule('hourly', { every: 3_600_000 }, { name: 'work', input: 1 }),
  ]
  await tabs.until(Promise.all(calls))
  expect([await stateOf('old'), await stateOf('new')]).toEqual(['NoNode', 'resolved'])
  expect(await tabs.until(queue.job('job').then((job) => job?.progress()))).toMatchObject({ total: 2, open: 2 })
  expect(await tabs.until(queue.schedules())).toHaveLength(1)
})

test('`queue.delete` removes the tasks of earlier calls, also from a new queue', async () => {
  const add = (id: string) => queue.add('work', 1, { id })
  const [, first, , second] = await tabs.until(
    Promise.all([add('a'), queue.delete(), add('b'), queue.delete(), add('c')]),
  )
  expect([first, second]).toEqual([true, true])
  expect([await stateOf('a'), await stateOf('b'), await stateOf('c')]).toEqual(['NoNode', 'NoNode', 'resolved'])
})

test.each<[string, () => Promise<unknown>]>([
  ['map', () => queue.map('work', [1, 2], { id: 'old' })],
  ['map without an id', () => queue.map('work', [1, 2])],
  ['schedule', () => queue.schedule('hourly', { every: 3_600_000 }, { name: 'work', input: 1 })],
  [
    'add behind a job in an ordered group',
    () => Promise.all([queue.map('work', [1, 2], { group: 'g' }), queue.add('work', 1, { group: 'g' })]),
  ],
  ['map with many inputs', () => queue.map('work', Array(200).keys(), { batches: false })],
  [
    'addAll with dependencies',
    () =>
      queue.addAll([
        { name: 'work', input: 1, options: { id: 'first' } },
        { name: 'work', input: 2, options: { id: 'second', after: ['first'] } },
      ]),
  ],
])('`queue.delete` comes between an earlier %s and a later add', async (_, call) => {
  loadCodeLate()
  await tabs.until(queue.configure({ groups: { g: { ordered: true } } }))
  const calls = [call(), queue.delete(), queue.add('work', 3, { id: 'new' })]
  await tabs.until(Promise.all(calls))
  await tabs.pass(1000)
  expect(await tabs.until(storedIds())).toEqual(['new'])
  expect(await tabs.until(Promise.all([queue.jobs(), queue.schedules()]))).toEqual([[], []])
})

test('`queue.delete` does not wait for a `map` that waits for space', async () => {
  await tabs.until(queue.configure({ maxPending: 1 }))
  await tabs.until(queue.add('work', 0, { id: 'old' }))
  await tabs.until(Promise.all([queue.map('work', [1]), queue.delete()]))
  expect(await stateOf('old')).toBe('NoNode')
})

test('`queue.delete` ends the wait of an `add` for a `map` that waits for space', async () => {
  loadCodeLate()
  await tabs.until(queue.configure({ maxPending: 2 }))
  const calls = [queue.map('work', [1], { id: 'job' }), queue.add('work', 2, { id: 'next', after: ['job'] })]
  await tabs.until(queue.add('work', 3))
  await tabs.until(queue.configure({ maxPending: 1 }))
  await tabs.pass(5000)
  await tabs.until(Promise.all([...calls, queue.delete()]))
  expect(await tabs.until(storedIds())).toEqual([])
})

test('`job.delete` after `map` with its id leaves no job', async () => {
  const old = await tabs.until(queue.map('work', [1, 2], { id: 'one' }))
  await tabs.until(old.added)
  await tabs.until(Promise.all([queue.map('work', [1, 2], { id: 'one' }), old.delete()]))
  await tabs.pass(1000)
  expect(await tabs.until(queue.jobs())).toEqual([])
})

test('a refused `queue.delete` fails no later call', async () => {
  await tabs.until(queue.worker({ other: () => null }))
  const calls = [queue.delete(), queue.add('work', 1)].map((call) => codeOf(call))
  expect(await tabs.until(Promise.all(calls))).toEqual(['NotEmpty', 'resolved'])
})

// The deletion waits for the handler, and `add` for the deletion, until the worker abandons the run.
test('a handler can add its own id again while its task is being deleted', async () => {
  let added: Promise<unknown> | undefined
  const work = async (_: unknown, { signal }: TaskContext): Promise<void> => {
    if (added !== undefined) return
    await new Promise((resolve) => signal.addEventListener('abort', resolve))
    added = queue.add('work', 2, { id: 'one' })
    await added
  }
  await tabs.until(queue.worker({ work }))
  const task = await tabs.until(queue.add('work', 1, { id: 'one' }))
  await tabs.pass(1000)
  tabs.step = 200
  expect(await tabs.until(task.delete(), 120_000)).toBe(true)
  expect(await tabs.until(added as Promise<unknown>)).toMatchObject({ id: 'one' })
})

test.each(['task', 'job'])('`alsoCommit` in a %s keeps the bytes that it was called with', async (kind) => {
  const work = (n: number, { alsoCommit }: TaskContext): void => {
    if (n !== 30) return
    const data = utf8('kept')
    alsoCommit([{ op: 'create', path: '/row', data }])
    data.fill(63)
  }
  await tabs.until(queue.worker({ work }))
  const inputs = Array.from({ length: 60 }, (_, n) => n)
  const started = kind === 'task' ? queue.add('work', 30) : queue.map('work', inputs)
  await tabs.until(started.then((one): Promise<unknown> => one.result()))
  expect(textOrEmpty((await tabs.until(tab.client.getData('/row'))).data)).toBe('kept')
})

test('`map` after `job.delete` starts a new job with that id', async () => {
  const old = await tabs.until(queue.map('work', [1, 2], { id: 'one' }))
  await tabs.until(old.added)
  for (const inputs of [[1, 2], [3]]) {
    const found = await tabs.until(queue.job('one'))
    // The deletion has to wait for these earlier changes.
    const ended = Promise.all([...Array.from({ length: 10 }, () => found?.retry()), found?.delete()])
    const [, job] = await tabs.until(Promise.all([ended, queue.map('work', inputs, { id: 'one' })]))
    await tabs.until(job.added)
    expect(await tabs.until(job.progress())).toMatchObject({ total: inputs.length, open: inputs.length })
  }
})

test('the later of two offers with one id wins, also if the earlier one must load code', async () => {
  const calls = { offer: () => () => undefined } as unknown as Calls
  const services = new Services(tab, () => new Promise((resolve) => tab.clock.after(300, () => resolve(calls))))
  const offer = (payload: object) => services.offer('print', payload, { id: 'me' })
  await tabs.until(Promise.all([offer({ n: 1, print: () => null }), offer({ n: 2 })]))
  expect(await tabs.until(services.instances('print'))).toMatchObject([{ payload: { n: 2 } }])
  await tabs.until(Promise.all([offer({ n: 3 }), offer({ n: 4, print: () => null })]))
  expect(await tabs.until(services.instances('print'))).toMatchObject([{ payload: { n: 4 }, functions: ['print'] }])
})
