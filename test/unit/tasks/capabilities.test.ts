import { afterEach, beforeEach, expect, test } from 'vitest'
import { newRecord } from '../../../src/tasks/queue/new-task.ts'
import { QueuePaths } from '../../../src/tasks/queue-paths.ts'
import { readsEveryValue } from '../../../src/tasks/records/capabilities.ts'
import { decodeRecord, encodeRecord, type TaskRecord } from '../../../src/tasks/records/task-record.ts'
import { decodeWorker } from '../../../src/tasks/records/worker-record.ts'
import type { TaskContext } from '../../../src/tasks/task-types.ts'
import { fromValue, toValue } from '../../../src/tasks/values/value.ts'
import { UnfitError } from '../../../src/tasks/worker/unfit-error.ts'
import { QueueTabs } from './queue-tabs.ts'

let tabs: QueueTabs
beforeEach(() => {
  tabs = new QueueTabs()
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

const paths = new QueuePaths('q')
const text = (bytes: Uint8Array): string => new TextDecoder().decode(bytes)

test('JSON and bytes are written as earlier builds do, and of any other value those get an error, no wrong value', () => {
  const at = { a: [1, null, 'ä'], b: { c: true } }
  expect(toValue('input', at, 100)).toEqual({ kind: 'json', bytes: new TextEncoder().encode(JSON.stringify(at)) })
  expect(toValue('input', new Uint8Array([1, 2]), 100)).toEqual({ kind: 'bytes', bytes: new Uint8Array([1, 2]) })
  // Earlier builds call `JSON.parse` with what is marked as JSON.
  const { kind, bytes } = toValue('input', { at: new Map([[1, -0]]) }, 100)
  expect(kind).toBe('json')
  expect(() => JSON.parse(text(bytes))).toThrow(SyntaxError)
  // -0 is JSON, although `JSON.stringify` does not write it.
  expect(text(toValue('input', { x: [-0] }, 100).bytes)).toBe('{"x":[-0]}')
})

test('a task whose input is more than JSON is not given to a worker of an earlier build, and its report says so', async () => {
  await tabs.dispatch()
  const { tab, queue } = await tabs.openQueue()
  // It has a second slot, which stays free.
  const earlier = { v: 1, slots: 2, labels: {}, names: ['slow'] }
  await tabs.until(queue.add('slow', 'x'))
  await tabs.until(
    tab.client.multi([
      { op: 'create', path: paths.mailbox('old') },
      { op: 'create', path: paths.worker('old'), data: JSON.stringify(earlier), mode: 'ephemeral' },
    ]),
  )
  await tabs.pass(200)
  const task = await tabs.until(queue.add('slow', new Set(['x']) as never))
  await tabs.pass(500)
  expect((await tabs.until(tab.client.getChildren(paths.mailbox('old')))).children).toHaveLength(1)
  expect(await tabs.until(task.report())).toMatchObject({
    state: 'waiting',
    reason: expect.stringMatching(/earlier build/),
  })
  await tabs.until(queue.worker({ slow: (input) => input }))
  expect(await tabs.until(task.result())).toEqual(new Set(['x']))
})

test('after a checkpoint that is more than JSON, the next attempt needs a worker that can read it', async () => {
  await tabs.dispatch()
  const { tab, queue } = await tabs.openQueue()
  const checkpoints: unknown[] = []
  const slow = async (_: string, { attempt, checkpoint, saveCheckpoint }: TaskContext): Promise<string> => {
    checkpoints.push(checkpoint)
    await saveCheckpoint(attempt === 0 ? { seen: new Set([1]) } : 'plain')
    if (attempt < 2) throw new Error('again')
    return 'done'
  }
  await tabs.until(queue.worker({ slow }))
  const task = await tabs.until(queue.add('slow', 'x', { retry: { max: 2, backoff: { delay: 1000 } } }))
  const requires = async () => {
    const { data } = await tabs.until(tab.client.getData(paths.record(task.id)))
    return decodeRecord(data).requires
  }
  await tabs.pass(500)
  expect(await requires()).toEqual({ 'tabkeeper:values': true })
  await tabs.pass(1500)
  expect(await requires()).toEqual({})
  expect(await tabs.until(task.result())).toBe('done')
  expect(checkpoints).toEqual([undefined, { seen: new Set([1]) }, 'plain'])
})

test('a page of an earlier build gets results that it can read', async () => {
  await tabs.dispatch()
  const { tab, queue } = await tabs.openQueue()
  const values = { map: new Map([[1, 2]]), mean: Number.NaN, list: [undefined], when: new Date(0) }
  const slow = (_: string, context: TaskContext): never => {
    context.progress(values)
    return values as never
  }
  await tabs.until(queue.worker({ slow }))
  const add = async (id: string, change: Partial<TaskRecord>): Promise<unknown> => {
    const record = { ...newRecord('slow', toValue('input', 'x', 100), 'nonce', {}), ...change }
    await tabs.until(tab.client.create(paths.record(id), encodeRecord(record)))
    const result = await tabs.until(queue.handle('slow', id).result())
    expect((await tabs.until(queue.handle('slow', id).report())).progress).toEqual(result)
    return result
  }
  // Progress and results are written for the page that added the task. The nonces of this build end
  // with a `+`, those of earlier builds do not. A Date becomes text for both.
  const date = '1970-01-01T00:00:00.000Z'
  expect(await add('today', {})).toEqual({ ...values, when: date })
  expect(await add('earlier', { nonce: 'nonce' })).toEqual({ map: {}, mean: null, list: [null], when: date })
})

test('workers that get a task again which they cannot do leave it to others when it is due, and go on with the rest', async () => {
  const { tab, queue } = await tabs.openQueue()
  const slow = (): never => {
    throw new UnfitError('its schema is another one')
  }
  const open = async () => (await tabs.until(queue.worker({ slow, double: (n) => 2 * n }))).id
  const wids = [await open(), await open()]
  const { id } = await tabs.until(queue.add('slow', 'x'))
  const read = async () => {
    const { data, stat } = await tabs.until(tab.client.getData(paths.record(id)))
    return { ...decodeRecord(data), mtime: stat.mtime }
  }
  const names = (wid: string) =>
    tabs.until(tab.client.getData(paths.worker(wid)).then(({ data }) => decodeWorker(data).names))
  // As a dispatcher of an earlier build, which does not know that these workers cannot do it.
  for (const wid of [...wids, ...wids]) {
    await tabs.until(tab.client.create(paths.lease(wid, id, (await read()).attempt)))
    await tabs.pass(1100)
    expect(await names(wid)).toEqual(['slow', 'double'])
  }
  const { mtime, delay, state, fails, crashes } = await read()
  expect({ state, fails, crashes }).toEqual({ state: 'wait', fails: 0, crashes: 0 })
  await tabs.pass(mtime + delay - tab.wallTime())
  for (const wid of wids) expect(await names(wid)).toEqual(['double'])
  await tabs.pass(5000)
  for (const wid of wids) expect(await names(wid)).toEqual(['slow', 'double'])
})

/** The fields of a record's header that the first released build knows. */
const EARLIER_FIELDS =
  'v state name nonce priority delay attempt waitsAt fails crashes retry maxCrashes timeout requires group runAt expires after waitsFor onDepFail affinity dedup throttle progress checkpoint log failure by value'

/** What is left of a stored record when an earlier build reads it and writes it again. */
function rewriteAsEarlierBuild(record: Uint8Array): Uint8Array {
  const valueAt = 4 + new DataView(record.buffer, record.byteOffset).getUint32(0)
  const header = Object.entries(JSON.parse(text(record.subarray(4, valueAt))) as object)
  const known = header.filter(([name]) => EARLIER_FIELDS.split(' ').includes(name))
  const bytes = new TextEncoder().encode(JSON.stringify(Object.fromEntries(known)))
  const rewritten = new Uint8Array([0, 0, 0, 0, ...bytes, ...record.subarray(valueAt)])
  new DataView(rewritten.buffer).setUint32(0, bytes.length)
  return rewritten
}

test('a record that an earlier build has rewritten still says what it needs of a worker, and what its page can read', () => {
  const record = newRecord('slow', toValue('input', new Map([[1, 2]]), 100), 'nonce', { requires: { gpu: true } })
  const rewritten = decodeRecord(rewriteAsEarlierBuild(encodeRecord(record)))
  expect(rewritten.requires).toEqual({ gpu: true, 'tabkeeper:values': true })
  expect(readsEveryValue(rewritten)).toBe(true)
  expect(fromValue(rewritten.value)).toEqual(new Map([[1, 2]]))
})

test('with 32 labels of its own, a worker does not get the label of this build, and a task is refused if its input is more than JSON', async () => {
  const { tab, queue } = await tabs.openQueue()
  const labels = Object.fromEntries(Array.from({ length: 32 }, (_, i) => [`l${i}`, true]))
  const { id } = await tabs.until(queue.worker({ slow: (text) => text }, { labels }))
  const { data } = await tabs.until(tab.client.getData(paths.worker(id)))
  expect(decodeWorker(data).labels).toEqual(labels)
  expect(await tabs.errorOf(queue.add('slow', new Set() as never, { requires: labels }))).toMatchObject({
    code: 'BadArguments',
    path: 'requires',
  })
  // Text is JSON.
  await tabs.until(queue.add('slow', 'x', { requires: labels }))
})
