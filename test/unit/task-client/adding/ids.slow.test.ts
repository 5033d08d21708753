import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { isWord } from '../../../../src/task-model/names.ts'
import { parseMarkedRange, prefixFor } from '../../../../src/task-model/records/item-ids.ts'
import { idOfRange, parseRange } from '../../../../src/task-model/records/job-records.ts'
import { checkId, storedJobId, storedTaskId } from '../../../../src/task-model/task-ids.ts'
import type { TaskContext } from '../../../../src/task-model/task-types.ts'
import { lazyQueue, QueueCode } from '../../../../src/tasks/lazy-queue.ts'
import { fc } from '../../../fixtures/fast-check.ts'
import { FileQueueTabs, type OpenedPage, photo } from '../../tasks/file-queue-tabs.ts'

const NAME = 'Scan 2026-03-01 (1).pdf'
/** A task stores this id unchanged, and a job cannot. */
const LONG = 'x'.repeat(100)
const IDS = [NAME, 'Größe.pdf', 'taxes/2026.pdf', 'zookeeper', '..', '\0\n', '😀'.repeat(255), LONG]

describe('a stored id', () => {
  test('is the same in every release', () => {
    expect(storedTaskId('Größe.pdf')).toBe('Gr_e.pdf-da242dc9740c9ce8d84e647d9c1d9b32')
    expect(storedJobId(NAME)).toBe('Scan_2026-03-01_1_.pdf-b53b0dc5aa76b9f4c21bf87632aaca5e')
  })

  test('is unchanged if earlier releases have accepted it', () => {
    for (const id of ['a', '_', 'scan.pdf', 'a:b@c-d', 'x'.repeat(96)])
      expect([storedTaskId(id), storedJobId(id)]).toEqual([id, id])
    expect(storedTaskId('x'.repeat(128))).toBe('x'.repeat(128))
  })

  test('is valid, maps to itself, and differs for different ids', async () => {
    const ids = fc.oneof(fc.string({ unit: 'binary', minLength: 1, maxLength: 255 }), fc.constantFrom(...IDS))
    await fc.assert(
      fc.property(ids, (id) => {
        for (const stored of [storedTaskId, storedJobId]) {
          expect(isWord(stored(checkId('id', id)))).toBe(true)
          expect(stored(stored(id))).toBe(stored(id))
          expect(stored(`${id} `)).not.toBe(stored(`${id}/`))
        }
        const item = idOfRange({ prefix: `${storedJobId(id)}:0123abcd:`, first: 1e14, count: 1000 })
        expect(isWord(item)).toBe(true)
        expect(parseRange(item)?.job).toBe(storedJobId(id))
        const prefix = prefixFor(storedJobId(id), '0123abcd', { isMarked: true })
        const marked = idOfRange({ prefix, first: 2 ** 32, count: 1000 })
        expect(isWord(marked)).toBe(true)
        expect(parseMarkedRange(marked)?.job).toBe(storedJobId(id))
      }),
    )
  })
})

describe('in a queue', () => {
  let tabs: FileQueueTabs
  let page: OpenedPage
  beforeEach(async () => {
    tabs = new FileQueueTabs()
    page = await tabs.page()
  })
  afterEach(async () => {
    await tabs.close()
    expect(tabs.problems).toEqual([])
  })

  const handlers = {
    id: (_: unknown, context: TaskContext) => context.id,
    same: (input: unknown) => input,
    after: (_: unknown, context: TaskContext) => context.after(),
    fail: () => Promise.reject(new Error('no')),
  }
  const work = async (): Promise<void> => {
    await tabs.dispatch()
    await tabs.until(page.queue.worker(handlers))
  }
  const resultOf = (adding: Promise<{ result(): Promise<unknown> }>): Promise<unknown> =>
    tabs.until(adding.then((one) => one.result()))
  const listed = async (): Promise<string[]> => {
    const ids: string[] = []
    for await (const { id } of page.queue.tasks()) ids.push(id)
    return ids
  }

  test.each(IDS.map((id, i) => [i, id] as const))('a task takes both forms of id %i', async (_, id) => {
    await work()
    const { queue } = page
    const stored = storedTaskId(id)
    const task = await tabs.until(queue.add('id', null, { id }))
    expect(task.id).toBe(id)
    expect(await tabs.until(task.result())).toBe(stored)
    expect(await tabs.until(listed())).toEqual([stored])
    for (const form of [id, stored]) {
      expect((await tabs.until(queue.add('id', null, { id: form }))).id).toBe(form)
      expect(await tabs.codeOf(queue.add('id', null, { id: form, onDuplicate: 'reject' }))).toBe('NodeExists')
      expect(queue.handle('id', form).id).toBe(form)
      expect(await tabs.until(queue.handle('id', form).report())).toMatchObject({ id: stored, state: 'done' })
      expect(await resultOf(queue.add('after', null, { after: [form, task] }))).toEqual([stored])
    }
  })

  test.each(IDS.map((id, i) => [i, id] as const))('a job takes both forms of id %i', async (_, id) => {
    await work()
    const { queue } = page
    const stored = storedJobId(id)
    const job = await tabs.until(queue.map('same', [1, 2], { id }))
    expect(job.id).toBe(id)
    expect(await tabs.until(job.result())).toEqual([1, 2])
    expect((await tabs.until(queue.jobs())).map((one) => one.id)).toEqual([stored])
    for (const form of [id, stored]) {
      expect((await tabs.until(queue.map('same', [1, 2], { id: form }))).id).toBe(form)
      expect(await tabs.codeOf(queue.map('same', [3], { id: form }))).toBe('NodeExists')
      const found = await tabs.until(queue.job(form))
      expect(found?.id).toBe(form)
      await tabs.until(Promise.resolve(found?.added))
      expect(await resultOf(queue.add('after', null, { after: [form, job] }))).toEqual([[1, 2]])
    }
    expect(await tabs.until(job.report())).toMatchObject({ done: 2 })
    await tabs.until(job.delete())
    expect(await tabs.until(queue.job(id))).toBeNull()
    expect((await tabs.until(listed())).filter((one) => one.startsWith(stored))).toEqual([])
  })

  test("a job's errors name the id that was passed", async () => {
    await work()
    const id = "Ann's texts"
    const job = await tabs.until(page.queue.map('same', [1], { id }))
    expect(await tabs.errorOf(page.queue.map('same', [1, 2], { id }))).toMatchObject({
      message: expect.stringMatching(/the job Ann's texts has other inputs.*queue\.job\("Ann's texts"\)/),
    })
    const naming = { message: expect.stringContaining(`job ${id}`) }
    expect(await tabs.errorOf(page.queue.map('id', [1], { id }))).toMatchObject(naming)
    const found = await tabs.until(page.queue.job(id))
    await tabs.until(job.delete())
    for (const one of [job, found]) expect(await tabs.errorOf(Promise.resolve(one?.result()))).toMatchObject(naming)
  })

  test('a handle tells a job from a task with the same long id', async () => {
    await work()
    const job = await tabs.until(page.queue.map('same', [1], { id: LONG }))
    const task = await tabs.until(page.queue.add('same', 2, { id: LONG }))
    expect(await resultOf(page.queue.add('after', null, { after: [job, task] }))).toEqual([[1], 2])
  })

  test('a handle follows, retries, cancels and deletes its task, and errors name its id', async () => {
    await work()
    const task = await tabs.until(page.queue.add('fail', photo(), { id: NAME, dedup: { key: 'k' } }))
    expect(task.id).toBe(NAME)
    expect(await tabs.errorOf(task.result())).toMatchObject({ code: 'TaskFailed', taskId: NAME })
    expect(await tabs.until(task.input())).toBeInstanceOf(File)
    expect((await tabs.until(task.events().next())).value).toMatchObject({ id: storedTaskId(NAME), state: 'failed' })
    await tabs.until(page.queue.pause())
    expect(await tabs.until(task.retry())).toBe(true)
    const duplicate = await tabs.until(page.queue.add('fail', null, { id: 'an other', dedup: { key: 'k' } }))
    expect(duplicate.id).toBe(storedTaskId(NAME))
    expect(await tabs.until(task.cancel())).toBe('cancelled')
    expect(await tabs.until(task.delete())).toBe(true)
    expect(await tabs.until(listed())).toEqual([])
  })

  test('the entries of a batch depend on each other by either form', async () => {
    await work()
    const batch = await tabs.until(
      page.queue.addAll([
        { name: 'after', input: null, options: { id: 'c c', after: ['a a', storedTaskId('b b')] } },
        { name: 'same', input: 1, options: { id: storedTaskId('a a') } },
        { name: 'same', input: 2, options: { id: 'b b' } },
        { name: 'fail', input: null, options: { id: 'd d' } },
      ]),
    )
    const values: unknown[] = []
    const read = async (): Promise<void> => {
      for await (const { index, value } of batch.results()) values[index] = value
    }
    expect(await tabs.errorOf(read())).toMatchObject({ taskId: 'd d' })
    expect(values).toEqual([[1, 2], 1, 2])
    expect(await tabs.until(batch.progress())).toMatchObject({ done: 3, failed: 1, collected: 0 })
    const cycle = page.queue.addAll([{ name: 'same', input: 1, options: { id: 'e e', after: [storedTaskId('e e')] } }])
    expect(await tabs.errorOf(cycle)).toMatchObject({ code: 'BadArguments', path: 'after' })
  })

  test('a batch saves the result of a task that the queue deletes', async () => {
    await work()
    await tabs.until(page.queue.configure({ keep: 0 }))
    const batch = await tabs.until(page.queue.addAll([{ name: 'same', input: 1, options: { id: NAME } }]))
    await tabs.pass(30_000)
    expect(await tabs.until(listed())).toEqual([])
    expect(await tabs.until(batch.result())).toEqual([1])
  })

  test('runs under its stored id, and a task can depend on such a job', async () => {
    await tabs.dispatch()
    await tabs.until(page.queue.worker(handlers))
    const id = '😀 '.repeat(127)
    expect(await resultOf(page.queue.add('id', null, { id: NAME }))).toBe(storedTaskId(NAME))
    const job = await tabs.until(page.queue.map('same', [1, 2], { id }))
    expect(await resultOf(page.queue.add('after', null, { after: [job] }))).toEqual([[1, 2]])
  })

  test.each(['', 'x'.repeat(256), 'a\ud800', 7, null].map((id, i) => [i, id as string] as const))(
    'bad id %i is refused by name',
    async (_, id) => {
      const { queue } = page
      const handle = async () => queue.handle('id', id)
      for (const call of [queue.add('id', 1, { id }), queue.map('id', [], { id }), queue.job(id), handle()].map((one) =>
        one.catch((error: unknown) => error),
      ))
        expect(await tabs.until(call)).toMatchObject({ code: 'BadArguments', path: 'id' })
      expect(await tabs.errorOf(queue.add('id', 1, { after: [id] }))).toMatchObject({ path: 'after' })
    },
  )

  test('a queue whose code is still loading returns a handle with the given id', () => {
    const loading = lazyQueue('q', {}, new QueueCode(() => new Promise<never>(() => undefined)))
    expect(loading.handle('id', NAME).id).toBe(NAME)
  })
})
