import { expect, test } from 'vitest'
import { fromCellData, toCellText } from '../../../src/recipes/cell-value.ts'
import { jsonOf, textOf, toJson } from '../../../src/recipes/json.ts'

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)

class Label {
  readonly text?: string
  readonly #hidden = 1
  get sum(): number {
    return this.#hidden
  }
}

test.each([
  ['Set', new Set([1])],
  ['Map', new Map([[1, 2]])],
  ['Uint8Array', new Uint8Array([7])],
  ['Uint8Array', new Uint8Array()],
  ['DataView', new DataView(new ArrayBuffer(1))],
  ['ArrayBuffer', new ArrayBuffer(1)],
  ['Error', new RangeError('no')],
  ['Blob', new Blob(['x'])],
  ['File', new File(['x'], 'x')],
])('%s is refused by name, also within a value', (kind, value) => {
  expect(() => toJson(value)).toThrow(new RegExp(`value cannot be written as JSON: it is of type ${kind};`))
  expect(() => toJson({ list: [{ tags: value }] }, 'payload')).toThrow(
    new RegExp(`payload .*: tags is of type ${kind};`),
  )
  expect(() => toJson(value)).toThrow(expect.objectContaining({ code: 'BadArguments', path: 'value' }))
})

test('values that survive serialization are written as before', () => {
  const usable = {
    url: new URL('https://example.org/'),
    empty: {},
    none: Object.create(null),
    label: new Label(),
    node: Buffer.from('x'),
    failure: Object.assign(new Error('no'), { code: 'ENOENT' }),
    text: '{} {"0":1}',
    record: { 0: 'first' },
    missing: undefined,
  }
  expect(toJson(usable)).toBe(JSON.stringify(usable))
  expect(toJson(null)).toBe('null')
})

test('what JSON cannot hold is refused, with the cause', () => {
  const circle: { self?: unknown } = {}
  circle.self = circle
  for (const value of [circle, 1n, undefined, () => 1])
    expect(() => toJson(value)).toThrow(expect.objectContaining({ code: 'BadArguments' }))
  expect(() => toJson(1n)).toThrow(/BigInt/)
})

test('an undefined array item is refused, because it would arrive as null', () => {
  for (const list of [[1, undefined], new Array(2).fill(1, 0, 1)])
    expect(() => toJson({ list })).toThrow('value cannot be written as JSON: item 1 of an array is undefined; use null')
})

test.each([toJson, toCellText])('functions and symbols are refused, because they would be dropped', (write) => {
  const refusal = (text: string): unknown =>
    expect.objectContaining({ code: 'BadArguments', message: expect.stringContaining(`${text}; leave it out`) })
  expect(() => write({ at: 1, user: { save: () => 1 } })).toThrow(refusal('save is a function'))
  expect(() => write([1, () => 1])).toThrow(refusal('1 is a function'))
  expect(() => write({ kind: Symbol('a') })).toThrow(refusal('kind is a symbol'))
  expect(write({ toJSON: () => 1 })).toBe('1')
})

test.each([toJson, toCellText])('an instance is copied without its methods, unless it has nothing else', (write) => {
  class Clicks {
    #count = 0
    readonly add = (): number => ++this.#count
  }
  expect(() => write(new Clicks())).toThrow('add is a function')
  expect(write(Object.assign(new Clicks(), { name: 'ok' }))).toBe('{"name":"ok"}')
})

test('a boxed primitive is treated like the primitive', () => {
  const at = new Date(5)
  const boxed = { at, color: Object('#fff'), ratio: Object(Number.NaN), isOn: Object(false) }
  expect(fromCellData(toCellText(boxed))).toEqual({ at, color: '#fff', ratio: Number.NaN, isOn: false })
  expect(toJson([Object(''), Object(1), Object(false)])).toBe('["",1,false]')
  expect(() => toJson({ ratio: boxed.ratio })).toThrow('ratio is NaN')
})

test('texts and values are read from data, and from what has them', () => {
  expect(textOf(bytes('Hällo'))).toBe('Hällo')
  expect(textOf({ data: bytes('Hällo') })).toBe('Hällo')
  expect([textOf(null), textOf(undefined), textOf({ data: null }), textOf(bytes(''))]).toEqual(['', '', '', ''])
  expect(jsonOf<{ a: number }>({ data: bytes('{"a":1}') })?.a).toBe(1)
  expect([jsonOf(null), jsonOf(bytes(''))]).toEqual([undefined, undefined])
  expect(() => textOf(new Uint8Array([255]))).toThrow(expect.objectContaining({ code: 'MarshallingError' }))
  expect(() => jsonOf(bytes('no'))).toThrow(expect.objectContaining({ code: 'MarshallingError' }))
})
