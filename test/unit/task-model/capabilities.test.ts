import { afterEach, beforeEach, expect, test } from 'vitest'
import { decodeRequirements, requiredLabels } from '../../../src/task-model/records/capabilities.ts'
import { decodeNonce } from '../../../src/task-model/records/nonce.ts'
import type { TaskContext } from '../../../src/task-model/task-types.ts'
import { toValue } from '../../../src/task-model/values/value.ts'
import { QueueTabs } from '../tasks/queue-tabs.ts'

let tabs: QueueTabs
beforeEach(() => {
  tabs = new QueueTabs()
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

const text = (bytes: Uint8Array): string => new TextDecoder().decode(bytes)

test('JSON and bytes are stored as they are, and no other value can be mistaken for JSON', () => {
  const at = { a: [1, null, 'ä'], b: { c: true } }
  expect(toValue('input', at, 100)).toEqual({ kind: 'text', bytes: new TextEncoder().encode(JSON.stringify(at)) })
  expect(toValue('input', new Uint8Array([1, 2]), 100)).toEqual({ kind: 'bytes', bytes: new Uint8Array([1, 2]) })
  const { kind, bytes } = toValue('input', { at: new Map([[1, -0]]) }, 100)
  expect(kind).toBe('text')
  expect(() => JSON.parse(text(bytes))).toThrow(SyntaxError)
  // -0 is JSON, although `JSON.stringify` does not write it.
  expect(text(toValue('input', { x: [-0] }, 100).bytes)).toBe('{"x":[-0]}')
})

test('the next attempt gets a checkpoint, whether it is JSON or not', async () => {
  await tabs.dispatch()
  const { queue } = await tabs.openQueue()
  const checkpoints: unknown[] = []
  const slow = async (_: string, { attempt, checkpoint, saveCheckpoint }: TaskContext): Promise<string> => {
    checkpoints.push(checkpoint)
    await saveCheckpoint(attempt === 0 ? { seen: new Set([1]) } : 'plain')
    if (attempt < 2) throw new Error('again')
    return 'done'
  }
  await tabs.until(queue.worker({ slow }))
  const task = await tabs.until(queue.add('slow', 'x', { retry: { max: 2, backoff: { delay: 1000 } } }))
  expect(await tabs.until(task.result())).toBe('done')
  expect(checkpoints).toEqual([undefined, { seen: new Set([1]) }, 'plain'])
})

test('a stored nonce that ends with + keeps its order, digest and options', () => {
  const fields = { series: 'ab12', call: 35, inputDigest: 'd1', isDebounced: false, waitsForCopy: false }
  expect(decodeNonce('ab12!-d1-z+')).toEqual(fields)
  expect(decodeNonce('ab12!-d1-z')).toEqual(fields)
})

test('of the internal labels of a stored task, a worker needs only that of files', () => {
  const internal = ['values', 'packs', 'revision2', 'rerun', 'files'].map((name) => [`tabkeeper:${name}`, true])
  const stored = decodeRequirements({ gpu: true, ...Object.fromEntries(internal) })
  expect(stored.needs).toEqual(['jobs', 'rerun', 'files'])
  expect(requiredLabels(stored)).toEqual({ gpu: true, 'tabkeeper:files': true })
})

test('a worker with 32 labels runs a task that requires them all and has non-JSON input', async () => {
  await tabs.dispatch()
  const { queue } = await tabs.openQueue()
  const labels = Object.fromEntries(Array.from({ length: 32 }, (_, i) => [`l${i}`, true]))
  await tabs.until(queue.worker({ slow: (text) => text }, { labels }))
  const task = await tabs.until(queue.add('slow', new Set(['x']) as never, { requires: labels }))
  expect(await tabs.until(task.result())).toEqual(new Set(['x']))
})
