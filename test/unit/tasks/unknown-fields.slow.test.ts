// A later release may add a field to any record. These tests add one, and follow it through
// everything that rewrites the record.
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { concat, fromUtf8, utf8 } from '../../../src/base/bytes.ts'
import { QueuePaths } from '../../../src/task-model/queue-paths.ts'
import { decodeNonce, encodeNonce } from '../../../src/task-model/records/nonce.ts'
import { decodeRecord, encodeRecord, type TaskRecord } from '../../../src/task-model/records/task-record.ts'
import type { TaskContext } from '../../../src/task-model/task-types.ts'
import * as transitions from '../../../src/task-model/transitions.ts'
import { NO_VALUE } from '../../../src/task-model/values/value.ts'
import { fc } from '../../fixtures/fast-check.ts'
import { releasesSince } from '../../simulation/tasks/releases.ts'
import { FileQueueTabs, type OpenedPage, photo } from './file-queue-tabs.ts'

const paths = new QueuePaths('q')
const FIELD = { later: { deadline: 7 } }

let tabs: FileQueueTabs
let page: OpenedPage
beforeEach(async () => {
  tabs = new FileQueueTabs()
  await tabs.dispatch()
  page = await tabs.page()
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

/** Tasks and schedules have a header with a length. The other records are plain JSON. */
function split(data: Uint8Array): { readonly fields: Record<string, unknown>; readonly rest: Uint8Array | null } {
  if (data[0] === '{'.charCodeAt(0)) return { fields: JSON.parse(fromUtf8(data)), rest: null }
  const end = 4 + new DataView(data.buffer, data.byteOffset).getUint32(0)
  return { fields: JSON.parse(fromUtf8(data.subarray(4, end))), rest: data.subarray(end) }
}

function withFields(data: Uint8Array, added: object): Uint8Array {
  const { fields, rest } = split(data)
  const header = utf8(JSON.stringify({ ...fields, ...added }))
  if (rest === null) return header
  const length = new Uint8Array(4)
  new DataView(length.buffer).setUint32(0, header.length)
  return concat([length, header, rest])
}

const dataAt = async (path: string): Promise<Uint8Array> =>
  (await tabs.until(page.tab.client.getData(path))).data as Uint8Array
const fieldsAt = async (path: string): Promise<object> => split(await dataAt(path)).fields
const addAt = async (path: string, added: object = FIELD): Promise<unknown> =>
  tabs.until(page.tab.client.setData(path, withFields(await dataAt(path), added)))
const taskIds = async (): Promise<string[]> => {
  const buckets = (await tabs.until(page.tab.client.getChildren(paths.tasks))).children
  const lists = await tabs.until(
    Promise.all(buckets.map((one) => page.tab.client.getChildren(`${paths.tasks}/${one}`))),
  )
  return lists.flatMap(({ children }) => children)
}
const never = (): Promise<never> => new Promise(() => undefined)

describe('a task keeps an unknown field', () => {
  const add = async (name: string, options: object = {}, input: unknown = 21) => {
    const task = await tabs.until(page.queue.add(name, input, { id: 't', ...options }))
    await addAt(paths.record('t'))
    return task
  }
  const expectKept = async (fields: object): Promise<void> =>
    expect(await fieldsAt(paths.record('t'))).toMatchObject({ ...fields, ...FIELD })

  test('in every record that a transition computes', async () => {
    await add('a')
    const record = decodeRecord(await dataAt(paths.record('t')))
    const failure = { name: 'Error', message: 'no' }
    const computed: Record<string, TaskRecord> = {
      doneRecord: transitions.doneRecord(record, 'w/t.0', NO_VALUE),
      failedRecord: transitions.failedRecord(record, null, failure, false, 0),
      failedBatchRecord: transitions.failedBatchRecord(record, failure),
      crashedRecord: transitions.crashedRecord(record),
      givenBackRecord: transitions.givenBackRecord(record),
      postponedRecord: transitions.postponedRecord(record, 1, failure),
      unstartedRecord: transitions.unstartedRecord(record),
      unfitRecord: transitions.unfitRecord(record, { worker: 'w', why: '' }),
      cancelledRecord: transitions.cancelledRecord(record, 'why'),
      endedRecord: transitions.endedRecord(record, failure),
      revivedRecord: transitions.revivedRecord(record, []),
    }
    // A new transition must be added above.
    expect(Object.keys(computed).sort()).toEqual(
      Object.keys(transitions)
        .filter((name) => name.endsWith('Record'))
        .sort(),
    )
    for (const [name, next] of Object.entries(computed))
      expect(split(encodeRecord(next)).fields, name).toMatchObject(FIELD)
  })

  test('through a checkpoint, a backoff, a failure, a manual retry and a completion with a file', async () => {
    const task = await add('a', { retry: 1 }, photo())
    let runs = 0
    const a = async (input: unknown, context: TaskContext): Promise<unknown> => {
      await context.saveCheckpoint(runs)
      if (runs++ < 2) throw new Error('not yet')
      return new Blob([input as Blob, '!'])
    }
    await tabs.until(page.queue.worker({ a }))
    await tabs.errorOf(task.result())
    await expectKept({ state: 'failed', fails: 2, checkpoint: 1 })
    await tabs.until(task.retry())
    await tabs.until(task.result())
    await tabs.pass(5000)
    await expectKept({ state: 'done' })
  })

  test('through runNow, a crash, a timeout and a cancellation', async () => {
    const task = await add('a', { delay: 3_600_000, timeout: 5000, retry: { max: 1, backoff: { delay: 60_000 } } })
    await tabs.until(task.runNow())
    await expectKept({ delay: 0 })
    const lost = await tabs.page()
    await tabs.until(lost.queue.worker({ a: never }))
    await tabs.pass(500)
    lost.tab.freeze()
    lost.tab.expire()
    await tabs.pass(500)
    await expectKept({ crashes: 1 })
    await tabs.until(page.queue.worker({ a: never }))
    await tabs.pass(20_000)
    await expectKept({ fails: 1, failure: { code: 'Timeout' } })
    await tabs.until(task.cancel())
    await expectKept({ state: 'cancelled' })
  })

  test('when it expires', async () => {
    await add('a', { expires: 1000 })
    await tabs.pass(3000)
    await expectKept({ state: 'failed' })
  })

  test.each([
    ['while it waits', { state: 'cancelled' }],
    ['while it runs', { state: 'wait', maxCrashes: 0 }],
  ])('when a newer task replaces it %s', async (when, fields) => {
    const options = { dedup: { key: 'k', mode: 'debounce' }, delay: 1000 } as const
    await add('a', options)
    await tabs.until(page.queue.worker({ a: never }))
    if (when === 'while it runs') await tabs.pass(2000)
    await tabs.until(page.queue.add('a', 22, options))
    await expectKept(fields)
  })

  test("in a job's head, in its batches, and in the tasks into which they split", async () => {
    const job = await tabs.until(page.queue.map('a', [...Array(100).keys()], { id: 'j' }))
    await tabs.until(job.added)
    const stored = await taskIds()
    for (const id of stored) await addAt(paths.record(id))
    const a = (n: unknown): unknown => (n === 95 ? never() : Number(n) % 7 === 0 ? Promise.reject(new Error('no')) : n)
    await tabs.until(page.queue.worker({ a }))
    await tabs.pass(5000)
    await tabs.until(job.cancel())
    const all = await taskIds()
    expect(all.length).toBeGreaterThan(stored.length)
    expect(await fieldsAt(paths.record('j'))).toHaveProperty('progress.cancelled')
    for (const id of all) expect(await fieldsAt(paths.record(id)), id).toMatchObject(FIELD)
  })
})

test('a schedule keeps an unknown field when it fires or is replaced, and its tasks get that of the template', async () => {
  const path = paths.schedule('s')
  const schedule = (every: number) => tabs.until(page.queue.schedule('s', { every }, { name: 'a', input: 1 }))
  await schedule(5000)
  const data = await dataAt(path)
  const template = split(data).rest as Uint8Array
  const header = data.subarray(0, data.length - template.length)
  await tabs.until(page.tab.client.setData(path, withFields(concat([header, withFields(template, FIELD)]), FIELD)))
  await tabs.pass(11_000)
  const ids = await taskIds()
  expect(ids).toHaveLength(2)
  for (const id of ids) expect(await fieldsAt(paths.record(id))).toMatchObject(FIELD)
  await schedule(7000)
  expect(await fieldsAt(path)).toMatchObject({ every: 7000, ...FIELD })
})

test("a queue's settings keep unknown fields, also within a setting that a change does not name", async () => {
  const { queue } = page
  await tabs.until(queue.configure({ keep: 5 }))
  const added = { ...FIELD, groups: { g: { weight: 2, ...FIELD } }, rate: { limit: 1, per: 1, ...FIELD } }
  await addAt(paths.root, added)
  for (const change of [
    () => queue.pause(),
    () => queue.resume(),
    () => queue.pause({ for: 1000 }),
    () => queue.configure({ keep: undefined, concurrency: 2 }),
  ]) {
    await tabs.until<unknown>(change())
    await tabs.pass(2000)
    expect(await fieldsAt(paths.root)).toMatchObject(added)
  }
  const config = await tabs.until(queue.configure({ groups: { h: {} }, rate: undefined }))
  expect(config).toEqual({ concurrency: 2, groups: { h: {} } })
  expect(await fieldsAt(paths.root)).toEqual({ ...config, ...FIELD })
})

test('a worker keeps an unknown field when it pauses and resumes', async () => {
  const worker = await tabs.until(page.queue.worker({ a: () => 1 }, { slots: 3 }))
  const path = paths.worker(worker.id)
  await addAt(path)
  await tabs.until(Promise.resolve(worker.pause()))
  await tabs.pass(500)
  expect(await fieldsAt(path)).toMatchObject({ slots: 0, ...FIELD })
  await tabs.until(Promise.resolve(worker.resume()))
  await tabs.pass(500)
  expect(await fieldsAt(path)).toMatchObject({ slots: 3, ...FIELD })
})

describe('the codec', () => {
  test('writes back any nonce unchanged', () => {
    const nonce = fc.string({ unit: fc.constantFrom(...'0az-~!+_ ') })
    fc.assert(
      fc.property(nonce, (text) => encodeNonce(decodeNonce(text)) === text),
      { numRuns: 5000 },
    )
  })

  test.each(releasesSince('0.4'))(
    'writes back what %s has stored, and finds no unknown field in it',
    async (_, release) => {
      const { queue } = await tabs.page({}, tabs.browser, release)
      const dedup = { key: 'k', mode: 'rerun' } as const
      await tabs.until(queue.worker({ runs: never }))
      await tabs.until(queue.add('runs', new Map(), { dedup, requires: {} }))
      await tabs.pass(500)
      await tabs.until(queue.add('runs', photo(), { dedup, requires: { gpu: 1 } }))
      const job = await tabs.until(
        queue.map(
          'a',
          Array.from({ length: 40 }, (__, n) => photo(`${n}`)),
        ),
      )
      await tabs.until(job.added)
      for (const id of await taskIds()) {
        const data = await dataAt(paths.record(id))
        const record = decodeRecord(data)
        expect(record.unknown).toBeUndefined()
        // Release 0.4 also stores the fields that have their default value.
        expect(split(data).fields).toMatchObject(split(encodeRecord(record)).fields)
        expect(decodeRecord(encodeRecord(record))).toEqual(record)
      }
    },
  )

  test.each([
    ['abc+', { series: 'abc', call: undefined, readsValues: true }],
    ['abc', { series: 'abc', readsValues: false, waitsForCopy: true, isDebounced: false }],
    ['abc~!-z+', { series: 'abc', isDebounced: true, waitsForCopy: false, call: 35, inputDigest: undefined }],
    ['abc!-0k3-10+', { series: 'abc', waitsForCopy: false, inputDigest: '0k3', call: 36 }],
  ])('reads the nonce %s', (nonce, fields) => {
    expect(decodeNonce(nonce)).toMatchObject(fields)
  })
})
