import { runInNewContext } from 'node:vm'
import { expect, test } from 'vitest'
import {
  concat,
  fromBase64,
  fromBase64Url,
  fromHex,
  Slab,
  toBase64,
  toBase64Url,
  toHex,
} from '../../../src/base/bytes.ts'

test('copies in a slab share memory, and none changes another', () => {
  const slab = new Slab()
  const sizes = Array.from({ length: 500 }, (_, at) => (at * 37) % 4000)
  const copies = sizes.map((size, at) => slab.copy(new Uint8Array(size).fill(at)))
  for (const [at, copy] of copies.entries())
    expect(Buffer.compare(copy, new Uint8Array(sizes[at] ?? 0).fill(at))).toBe(0)
  expect(new Set(copies.map(({ buffer }) => buffer)).size).toBeLessThan(400)
})

test('base64, base64url and hex agree with Node, also for arrays of another realm', () => {
  for (let length = 0; length < 70; length++) {
    const bytes = Uint8Array.from({ length }, (_, at) => 255 - at * 5)
    const foreign: Uint8Array = runInNewContext('Uint8Array.from(bytes)', { bytes })
    const buffer = Buffer.from(bytes)
    expect(toBase64(foreign)).toBe(buffer.toString('base64'))
    expect(toBase64Url(foreign)).toBe(buffer.toString('base64url'))
    expect(toHex(foreign)).toBe(buffer.toString('hex'))
    expect(fromBase64(buffer.toString('base64'))).toEqual(bytes)
    expect(fromBase64Url(buffer.toString('base64url'))).toEqual(bytes)
    expect(fromHex(buffer.toString('hex'))).toEqual(bytes)
  }
})

test.each(['A', 'AA=', 'A A=', 'ü==='])('%j is neither base64 nor base64url', (text) => {
  expect([fromBase64(text), fromBase64Url(text)]).toEqual([null, null])
})

test('concat joins more parts than a call can have arguments', () => {
  const parts = Array.from({ length: 300_001 }, (_, at) => Uint8Array.of(at))
  expect(Buffer.compare(concat(parts), Buffer.concat(parts))).toBe(0)
})
