import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { childrenOf } from '../../../../src/client/retrying/nodes.ts'
import { taskIds } from '../../../../src/task-model/job-nodes.ts'
import { QueuePaths } from '../../../../src/task-model/queue-paths.ts'
import { NonRetryable, NotOnThisDevice, RetryAfter } from '../../../../src/task-model/task-error.ts'
import type { TaskContext } from '../../../../src/task-model/task-types.ts'
import { type FilePage, FileQueueTabs, photo } from '../../tasks/file-queue-tabs.ts'

let tabs: FileQueueTabs
let here: FilePage
beforeEach(async () => {
  tabs = new FileQueueTabs()
  here = await tabs.page()
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at)
const double = (n: number): number => 2 * n
const sleep = (ms: number): Promise<void> => new Promise((resolve) => void here.tab.clock.after(ms, resolve))
const allTasks = (): Promise<string[]> => tabs.until(taskIds(here.tab.client, new QueuePaths('q'), ''))

async function collect<T>(stream: AsyncIterable<T>): Promise<{ readonly items: T[]; readonly error: unknown }> {
  const items: T[] = []
  const read = async (): Promise<void> => {
    for await (const item of stream) items.push(item)
  }
  const error = await tabs.errorOf(read())
  return { items, error: error === 'resolved' ? null : error }
}

test('short items share tasks, and any page gets each result once, and all in order', async () => {
  await tabs.dispatch()
  await tabs.until(here.queue.worker({ double }, { slots: 4 }))
  const job = await tabs.until(here.queue.map('double', numbers(5000), { id: 'j' }))
  const { items, error } = await collect(job)
  expect([items.length, new Set(items.map(({ index }) => index)).size, error]).toEqual([5000, 5000, null])
  expect(items.every(({ index, value }) => value === 2 * index)).toBe(true)
  expect((await allTasks()).length).toBeLessThan(100)
  const { queue } = await tabs.page()
  const same = await tabs.until(queue.job('j'))
  expect(await tabs.until(same?.result() ?? Promise.reject())).toEqual(numbers(5000).map(double))
  expect(await tabs.until(job.progress())).toEqual({
    total: 5000,
    open: 0,
    done: 5000,
    failed: 0,
    cancelled: 0,
    collected: 0,
    onlyHere: 0,
    inputs: 'stored',
    by: [{ id: tabs.browser.name, device: null, isGuest: false, done: 5000 }],
  })
  expect([(await tabs.until(queue.jobs())).map(({ id }) => id), await tabs.until(queue.job('none'))]).toEqual([
    ['j'],
    null,
  ])
  expect(await tabs.until((await tabs.until(queue.map('double', []))).result())).toEqual([])
})

test('long items are spread over all slots although they were added in batches', async () => {
  await tabs.dispatch()
  const job = await tabs.until(here.queue.map('slow', numbers(200)))
  await tabs.until(job.added)
  await tabs.until(here.queue.worker({ slow: (n: number) => sleep(2000).then(() => n) }, { slots: 20 }))
  const began = tabs.server.now
  expect(await tabs.until(job.result())).toEqual(numbers(200))
  expect(tabs.server.now - began).toBeLessThan(1.2 * ((200 * 2000) / 20))
})

test('values of every kind pass through a batch as they do through a task', async () => {
  await tabs.dispatch()
  const reused = { n: 0 }
  const same = (value: unknown): unknown => (typeof value === 'number' ? Object.assign(reused, { n: value }) : value)
  await tabs.until(here.queue.worker({ same }))
  const kinds = [undefined, null, 'a\n"b"', 1n, new Map([[1, new Set([2])]]), new Uint8Array([1]), 'x'.repeat(40_000)]
  const results = await tabs.until(
    (await tabs.until(here.queue.map('same', [...numbers(100), ...kinds, ...kinds]))).result(),
  )
  expect(results).toEqual([...numbers(100).map((n) => ({ n })), ...kinds, ...kinds])
})

test('errors, retries, checkpoints and operations belong to single items of a batch', async () => {
  await tabs.dispatch()
  await tabs.until(here.tab.client.create('/done'))
  const runs: number[] = []
  const work = async (n: number, context: TaskContext): Promise<unknown> => {
    runs[n] = (runs[n] ?? 0) + 1
    expect([context.index, context.id.endsWith(`:${n}`)]).toEqual([n, true])
    context.alsoCommit([{ op: 'create', path: `/done/${n}-`, mode: 'persistentSequential' }])
    if (n === 150) throw new Error('always')
    if (n === 160) throw new NonRetryable('never again')
    if (n !== 170 || context.checkpoint !== undefined) return context.checkpoint ?? n
    await context.saveCheckpoint('half')
    throw new Error('once')
  }
  await tabs.until(here.queue.worker({ work }))
  const job = await tabs.until(here.queue.map('work', numbers(200), { retry: { max: 2, backoff: 100 } }))
  const { items, error } = await collect(job)
  expect([items.length, items.find(({ index }) => index === 170)?.value]).toEqual([198, 'half'])
  expect(error).toMatchObject({ code: 'TaskFailed' })
  expect(runs).toEqual(numbers(200).map((n) => ({ 150: 3, 170: 2 })[n] ?? 1))
  const failures = await tabs.until(job.failures())
  expect(failures.map(({ index, failure }) => [index, failure.message])).toEqual([
    [150, 'always'],
    [160, 'never again'],
  ])
  expect(await tabs.until(childrenOf(here.tab.client, '/done'))).toHaveLength(198)
  expect(await tabs.until(here.queue.deadLetters())).toHaveLength(2)
  expect(await tabs.codeOf(job.result())).toBe('TaskFailed')
})

test('a timeout, a result that cannot be sent, and a refused operation fail only their own item', async () => {
  await tabs.dispatch()
  const work = (n: number, { signal, alsoCommit }: TaskContext): unknown => {
    if (n === 100) return new Promise((_, reject) => signal.addEventListener('abort', reject))
    if (n === 150) alsoCommit([{ op: 'delete', path: '/none' }])
    return n === 120 ? () => n : n
  }
  await tabs.until(here.queue.worker({ work }, { slots: 2 }))
  const job = await tabs.until(here.queue.map('work', numbers(200), { timeout: 1000 }))
  expect((await collect(job)).items).toHaveLength(197)
  expect((await tabs.until(job.failures())).map(({ index }) => index)).toEqual([100, 120, 150])
})

test('shared is stored once and is one object, and the whole job stays for keepFor', async () => {
  await tabs.dispatch()
  await tabs.until(here.queue.configure({ keep: 0 }))
  const job = await tabs.until(
    here.queue.map('run', numbers(100), { shared: { model: photo('weights') }, keepFor: 300_000 }),
  )
  await tabs.pass(60_000)
  const seen = new Set<unknown>()
  const run = async (n: number, { shared }: TaskContext): Promise<string> =>
    seen.add(shared) && `${await shared.model.text()} ${n}`
  await tabs.until(here.queue.worker({ run }, { slots: 3 }))
  await tabs.until(here.queue.drained())
  await tabs.pass(120_000)
  expect(await tabs.until(job.result())).toEqual(numbers(100).map((n) => `weights ${n}`))
  expect([seen.size, tabs.held]).toEqual([1, 1])
  await tabs.pass(150_000)
  // The dispatcher deletes ended tasks when it has something to do.
  await tabs.until(here.queue.add('other', 1))
  await tabs.pass(30_000)
  expect([await tabs.codeOf(job.result()), tabs.held]).toEqual(['NoNode', 0])
})

test('inputs are read with backpressure, and results arrive before the last one is read', async () => {
  await tabs.dispatch()
  await tabs.until(here.queue.configure({ maxPending: 50 }))
  let read = 0
  async function* inputs(): AsyncGenerator<File> {
    for (;;) yield photo(String(read++))
  }
  const job = await tabs.until(here.queue.map('read', inputs()))
  await tabs.pass(5000)
  expect(read).toBeLessThan(200)
  // The handler must take time, or the endless job would keep virtual time from advancing.
  await tabs.until(here.queue.worker({ read: (file: File) => sleep(10).then(() => file.text()) }))
  const leave = async (): Promise<unknown> => {
    for await (const { index, value } of job) return value === String(index)
    return null
  }
  expect([await tabs.until(leave()), (await tabs.until(job.progress())).inputs]).toEqual([true, 'adding'])
  await tabs.until((await tabs.page()).queue.job(job.id).then((same) => same?.cancel('enough')))
  expect(await tabs.errorOf(job.added)).toMatchObject({ code: 'TaskCancelled', reason: 'enough' })
  expect(await tabs.until(job.progress())).toMatchObject({ open: 0, inputs: 'incomplete' })
})

test('a job reports that its page has died, and repeating the call completes it', async () => {
  await tabs.dispatch()
  const work = vi.fn(double)
  await tabs.until(here.queue.worker({ work }))
  const dying = await tabs.page()
  async function* inputs(): AsyncGenerator<number> {
    yield* numbers(100)
    await new Promise(() => {})
  }
  await tabs.until(dying.queue.map('work', inputs(), { id: 'j' }))
  await tabs.pass(500)
  dying.tab.freeze()
  const job = await tabs.until(here.queue.job('j'))
  if (job === null) throw new Error('no job')
  const { items, error } = await collect(job)
  expect([items.length, error, await tabs.codeOf(job.added)]).toMatchObject([
    100,
    { code: 'JobIncomplete' },
    'JobIncomplete',
  ])
  for (let again = 0; again < 2; again++) {
    const same = await tabs.until(here.queue.map('work', numbers(300), { id: 'j' }))
    expect(await tabs.until(same.result())).toEqual(numbers(300).map(double))
  }
  expect(work).toHaveBeenCalledTimes(300)
  dying.tab.thaw()
})

test('bad arguments are refused by name, and a bad input stops the job after those before it', async () => {
  await tabs.dispatch()
  await tabs.until(here.queue.worker({ double }))
  await tabs.until(here.queue.add('double', 1, { id: 'task' }))
  expect(await tabs.errorOf(here.queue.map('double', 'text' as never))).toMatchObject({
    code: 'BadArguments',
    path: 'inputs',
  })
  expect(await tabs.errorOf(here.queue.map('double', [], { shared: () => 1 }))).toMatchObject({ path: 'shared' })
  expect(await tabs.codeOf(here.queue.map('double', [], { id: 'task' }))).toBe('NodeExists')
  const job = await tabs.until(here.queue.map('double', [1, 2, () => 3, 4], { id: 'j' }))
  expect(String(await tabs.errorOf(job.added))).toContain('inputs[2] is a function')
  expect(await collect(job)).toMatchObject({
    items: { length: 2 },
    error: { code: 'JobIncomplete', cause: { code: 'BadArguments' } },
  })
  expect(await tabs.codeOf(here.queue.map('other', [], { id: 'j' }))).toBe('NodeExists')
})

test('delete removes a job that runs, with its files and dead letters, and frees its id', async () => {
  await tabs.dispatch()
  const work = (n: number, { signal }: TaskContext): unknown =>
    n === 0 ? Promise.reject(new Error('bad')) : new Promise((resolve) => signal.addEventListener('abort', resolve))
  await tabs.until(here.queue.worker({ work, double }, { slots: 2 }))
  const job = await tabs.until(here.queue.map('work', numbers(100), { id: 'j', shared: photo() }))
  await tabs.pass(500)
  await tabs.until(job.delete())
  await tabs.pass(25_000)
  expect([await allTasks(), await tabs.until(here.queue.deadLetters()), tabs.held]).toEqual([[], [], 0])
  const next = await tabs.until(here.queue.map('double', [1], { id: 'j' }))
  await tabs.until(job.delete())
  expect([await tabs.codeOf(job.progress()), await tabs.until(next.result())]).toEqual(['NoNode', [2]])
})

test('a task that depends on a job and other tasks gets their results, even with a single slot', async () => {
  await tabs.dispatch()
  const slow = (n: number): Promise<number> => (n < 0 ? Promise.reject(new Error('bad')) : sleep(100).then(() => n))
  const sum = async (_: unknown, { after }: TaskContext): Promise<unknown> =>
    (await after()).map((one) => (Array.isArray(one) ? one.reduce((a, b) => a + b) : (one.code ?? one)))
  const job = await tabs.until(here.queue.map('slow', numbers(100)))
  const many = await tabs.until(here.queue.addAll(numbers(200).map((input) => ({ name: 'double', input }))))
  const reduce = await tabs.until(here.queue.add('sum', undefined, { after: [job, ...many] }))
  await tabs.until(here.queue.worker({ slow, double, sum }))
  expect(await tabs.until(reduce.result())).toEqual([4950, ...numbers(200).map(double)])

  const broken = await tabs.until(here.queue.map('slow', [...numbers(30), -1]))
  const strict = await tabs.until(here.queue.add('sum', undefined, { after: [broken] }))
  const lenient = await tabs.until(here.queue.add('sum', undefined, { after: [broken], onDepFail: 'run' }))
  expect(await tabs.errorOf(strict.result())).toMatchObject({ failure: { name: 'DependencyFailed' } })
  expect(await tabs.until(lenient.result())).toEqual(['TaskFailed'])
})

test.each([
  ['its id', (id: string) => id],
  ['an object with its id', (id: string) => ({ id })],
])('a task waits for a job that `after` names by %s, and fails with it', async (_, named) => {
  await tabs.dispatch()
  let finished = 0
  const slow = async (n: number): Promise<void> => {
    if (n < 0) throw new Error('bad')
    await sleep(100)
    finished++
  }
  await tabs.until(here.queue.worker({ slow, count: () => finished }, { slots: 2 }))
  const job = await tabs.until(here.queue.map('slow', numbers(100)))
  const count = await tabs.until(here.queue.add('count', undefined, { after: [named(job.id)] }))
  expect(await tabs.until(count.result())).toBe(100)

  const broken = await tabs.until(here.queue.map('slow', [1, -1]))
  const strict = await tabs.until(here.queue.add('count', undefined, { after: [named(broken.id)] }))
  expect(await tabs.errorOf(strict.result())).toMatchObject({ failure: { name: 'DependencyFailed' } })
})

test('a batch yields results as they finish, and protects unread ones from deletion', async () => {
  await tabs.dispatch()
  await tabs.until(here.queue.configure({ keep: 0 }))
  await tabs.until(
    here.queue.worker({ wait: (ms: number) => sleep(ms).then(() => (ms > 0 ? ms : photo())) }, { slots: 3 }),
  )
  const batch = await tabs.until(here.queue.addAll([900, 1, 500].map((input) => ({ name: 'wait', input }))))
  const unread = await tabs.until(here.queue.addAll([1, 0].map((input) => ({ name: 'wait', input }))))
  expect((await collect(batch.results())).items.map(({ index }) => index)).toEqual([1, 2, 0])
  await tabs.pass(20_000)
  await tabs.until(here.queue.add('other', 1))
  await tabs.pass(20_000)
  expect((await tabs.until(unread.progress())).collected).toBe(2)
  const [one, file] = await tabs.until(unread.result())
  expect([one, await file.text(), (await collect(unread.results())).items.length]).toEqual([1, 'pixels', 2])
})

test('a handler can reschedule or decline its task without using a retry, and runNow ends a delay', async () => {
  await tabs.dispatch()
  await tabs.until(here.queue.worker({ send: () => Promise.reject(new NotOnThisDevice('no GPU')) }))
  const task = await tabs.until(here.queue.add('send', { to: 'a', photo: photo() }))
  await tabs.pass(500)
  expect((await tabs.until(task.report())).reason).toContain('no GPU')
  expect(await tabs.until(task.preview())).toBe('{"to":"a","photo":"<the file me.jpg>"}')
  const send = vi
    .fn()
    .mockRejectedValueOnce(new RetryAfter(3000))
    .mockRejectedValueOnce(new RetryAfter(3_600_000, 'offline'))
    .mockResolvedValue('sent')
  await tabs.until((await tabs.page()).queue.worker({ send }))
  await tabs.pass(2000)
  expect(send).toHaveBeenCalledTimes(1)
  await tabs.pass(2000)
  expect(await tabs.until(task.report())).toMatchObject({
    state: 'delayed',
    fails: 0,
    reason: expect.stringContaining('offline'),
  })
  expect([
    await tabs.until(task.runNow()),
    await tabs.until(task.result(), 1000),
    await tabs.until(task.runNow()),
  ]).toEqual([true, 'sent', false])
  const later = await tabs.until(here.queue.add('send', 1, { runAt: tabs.server.wall + 3_600_000 }))
  expect([await tabs.until(later.runNow()), await tabs.until(later.result(), 1000)]).toEqual([true, 'sent'])
})

test("a failed item's error names its file, alone and in a batch", async () => {
  await tabs.dispatch()
  const read = (_: unknown, { index }: TaskContext): void => {
    if (index === 1 || index === 40) throw new NonRetryable('damaged')
  }
  await tabs.until(here.queue.worker({ read }))
  const job = await tabs.until(
    here.queue.map(
      'read',
      numbers(60).map((n) => ({ photo: new File(['x'], `${n}.jpg`) })),
    ),
  )
  expect(String((await collect(job)).error)).toMatch(/\(\d+\.jpg\) failed: NonRetryable: damaged/)
  expect((await tabs.until(job.failures())).map(({ failure }) => failure.file)).toEqual(['1.jpg', '40.jpg'])
})
