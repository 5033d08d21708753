import { isDeepStrictEqual } from 'node:util'
import { describe, expect, test } from 'vitest'
import type { TaskContext } from '../../../src/task-model/task-types.ts'
import { CopiedInput } from '../../../src/task-model/values/copier.ts'
import { fromJsonPart, fromValue, toJsonPart, toValue } from '../../../src/task-model/values/value.ts'
import { isPlainJson } from '../../../src/task-model/values/value-text.ts'
import { fc } from '../../fixtures/fast-check.ts'
import { QueueTabs } from '../tasks/queue-tabs.ts'
import { revoked } from '../tasks/revoked.ts'

const MAX = 1e9

/** Writes and reads a value, as an input or a result, and as a checkpoint or progress. */
const WAYS: Readonly<Record<string, (value: unknown) => unknown>> = {
  'an input or a result': (value) => fromValue(toValue('input', value, MAX)),
  'an input of a queue whose code is on its way': (value) => fromValue(toValue('input', new CopiedInput(value), MAX)),
  'a checkpoint or progress': (value) => {
    const part = toJsonPart('checkpoint', value, MAX)
    return fromJsonPart(part === undefined ? part : JSON.parse(JSON.stringify(part)))
  },
}

/** What a structured clone has, without properties that are undefined. */
function expected(value: unknown, seen = new Map<unknown, unknown>()): unknown {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value
  if (seen.has(value)) return seen.get(value)
  const keep = <T extends object>(made: T): T => {
    seen.set(value, made)
    return made
  }
  if (Array.isArray(value)) {
    const made = keep(new Array(value.length))
    for (const at of value.keys()) if (at in value) made[at] = expected(value[at], seen)
    return made
  }
  if (value instanceof Map) {
    const made = keep(new Map())
    for (const [key, one] of value) made.set(expected(key, seen), expected(one, seen))
    return made
  }
  if (value instanceof Set) {
    const made = keep(new Set())
    for (const one of value) made.add(expected(one, seen))
    return made
  }
  if (Object.getPrototypeOf(value) !== Object.prototype) return value
  const made = keep({})
  for (const [key, one] of Object.entries(value)) {
    if (one === undefined) continue
    Object.defineProperty(made, key, {
      value: expected(one, seen),
      enumerable: true,
      configurable: true,
      writable: true,
    })
  }
  return made
}

const bytes = fc.uint8Array({ maxLength: 32 })
const binary = fc.oneof(
  bytes,
  bytes.map((some) => some.slice().buffer),
  bytes.map((some) => new DataView(some.slice().buffer)),
  bytes.map((some) => some.subarray(1)),
  ...[fc.uint8ClampedArray(), fc.int8Array(), fc.uint16Array(), fc.int16Array(), fc.uint32Array(), fc.int32Array()],
  ...[fc.float32Array(), fc.float64Array(), fc.bigInt64Array(), fc.bigUint64Array()],
)
const leaf = fc.oneof(
  ...[fc.string({ unit: 'binary' }), fc.double(), fc.integer(), fc.bigInt(), fc.boolean()],
  fc.date({ noInvalidDate: true }),
  ...[fc.constantFrom(null, undefined, /a+/gi, -0), binary],
)
const { value: anything } = fc.letrec<{ value: unknown }>((tie) => ({
  value: fc.oneof(
    { maxDepth: 5, withCrossShrink: true },
    leaf,
    fc.array(tie('value'), { maxLength: 5 }),
    fc.dictionary(
      fc.string().filter((key) => key !== '__proto__'),
      tie('value'),
      { maxKeys: 5, noNullPrototype: true },
    ),
    fc.array(fc.tuple(tie('value'), tie('value')), { maxLength: 4 }).map((pairs) => new Map(pairs)),
    fc.array(tie('value'), { maxLength: 4 }).map((items) => new Set(items)),
    fc.sparseArray(tie('value'), { maxLength: 6, maxNumElements: 3 }),
  ),
}))

test('the fast check never mistakes another value for JSON, and terminates quickly on circular values', async () => {
  await fc.assert(
    fc.property(anything, (value) => {
      if (!isPlainJson(value)) return
      expect(isDeepStrictEqual(JSON.parse(JSON.stringify(value)), expected(structuredClone(value)))).toBe(true)
    }),
    { numRuns: 1000 },
  )
  await fc.assert(fc.property(fc.jsonValue(), (value) => isPlainJson(value) || JSON.stringify(value).includes('0')))
  const parent: { children: unknown[] } = { children: [] }
  for (let i = 0; i < 10; i++) parent.children.push({ parent, i })
  expect(isPlainJson(parent)).toBe(false)
  expect(fromValue(toValue('input', parent, MAX))).toEqual(parent)
})

describe.each(Object.entries(WAYS))('a value as %s', (_, carry) => {
  test('arrives as a structured clone would', async () => {
    await fc.assert(
      fc.property(anything, (value) => {
        const arrived = carry(value)
        expect(isDeepStrictEqual(arrived, expected(structuredClone(value)))).toBe(true)
      }),
      { numRuns: 1000 },
    )
  })

  test.each<[string, () => unknown]>([
    ['an Error', () => new Error('why')],
    ['a TypeError with a cause', () => new TypeError('why', { cause: new Map([[1, 'root']]) })],
    ['an AggregateError', () => new AggregateError([new Error('one'), 2n], 'both')],
    // These texts stand for -0 while JSON is written.
    ['-0 beside a key that looks like its mark', () => ({ '\u0000-0': 1, zero: -0 })],
    ['-0 beside a text that ends with its mark', () => ['"\u0000-0', -0]],
    [
      'an object that holds itself',
      () => {
        const loop: { name: string; self?: unknown; list?: unknown } = { name: 'loop' }
        loop.self = loop
        loop.list = [loop, new Set([loop])]
        return loop
      },
    ],
  ])('%s arrives', (_, make) => {
    const { stack } = make() as { readonly stack?: unknown }
    expect(carry(make())).toEqual(make())
    expect(typeof (carry(make()) as { readonly stack?: unknown }).stack).toBe(typeof stack)
  })

  test('an object with toJSON, other than a Date, arrives as what that returns, and an instance of a class as its properties', () => {
    class Point {
      x = 1
      get y() {
        return 2
      }
    }
    const date = new Date(0)
    expect(carry({ date, url: new URL('a:b'), never: new Date(Number.NaN) })).toEqual({
      date,
      url: 'a:b',
      never: new Date(Number.NaN),
    })
    expect(carry(new Map([[date, new Point()]]))).toEqual(new Map([[date, { x: 1 }]]))
    expect(carry({ toJSON: () => undefined })).toBeUndefined()
  })

  test('the pixels of an image arrive with its width and height', () => {
    // As browsers have it.
    class ImageData {
      readonly data = new Uint8ClampedArray([1, 2, 3, 4])
      get width() {
        return 1
      }
      get height() {
        return 1
      }
      get [Symbol.toStringTag]() {
        return 'ImageData'
      }
    }
    expect(carry({ image: new ImageData() })).toEqual({
      image: { data: new Uint8ClampedArray([1, 2, 3, 4]), width: 1, height: 1 },
    })
  })

  test.each<[string, unknown]>([
    ['is a function', () => 1],
    ['.frames[3] is a function', { frames: [1, 2, 3, () => 1] }],
    ['.on["key down"] is a function', { on: { 'key down': () => 1 } }],
    ['.a is a symbol', { a: Symbol('a') }],
    ['.file is a Blob', { file: new Blob(['text']) }],
    ['.later is a Promise', { later: Promise.resolve(1) }],
    ['.known.a is a WeakMap', { known: new Map([['a', new WeakMap()]]) }],
    ['[0] cannot be read', [revoked()]],
  ])('%s: rejected with its path', (what, value) => {
    expect(() => carry(value)).toThrow(what)
    expect(() => carry(value)).toThrow(expect.objectContaining({ code: 'BadArguments' }))
  })
})

test('an input reaches its handler, and comes back as checkpoint, progress and result', async () => {
  const tabs = new QueueTabs()
  await tabs.dispatch()
  const { queue } = await tabs.openQueue()
  const slow = async (input: unknown, { attempt, checkpoint, progress, saveCheckpoint }: TaskContext) => {
    progress(input)
    await saveCheckpoint(input)
    if (attempt === 0) throw new Error('once more')
    return { input, checkpoint }
  }
  await tabs.until(queue.worker({ slow: slow as never }, { slots: 8 }))
  const isSmall = (value: unknown): boolean => value !== undefined && toValue('input', value, MAX).bytes.length < 3000
  await fc.assert(
    fc.property(anything.filter(isSmall), async (value) => {
      const retry = { max: 1, backoff: { delay: 0 } }
      const task = await tabs.until(queue.add('slow', value as never, { retry }))
      const wanted = expected(structuredClone(value))
      expect(isDeepStrictEqual(await tabs.until(task.result()), { input: wanted, checkpoint: wanted })).toBe(true)
      expect(isDeepStrictEqual((await tabs.until(task.report())).progress, wanted)).toBe(true)
    }),
    { numRuns: 50 },
  )
  await tabs.close()
})
