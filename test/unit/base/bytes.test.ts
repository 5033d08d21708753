import { expect, test } from 'vitest'
import { Slab } from '../../../src/base/bytes.ts'

test('copies in a slab share memory, and none changes another', () => {
  const slab = new Slab()
  const sizes = Array.from({ length: 500 }, (_, at) => (at * 37) % 4000)
  const copies = sizes.map((size, at) => slab.copy(new Uint8Array(size).fill(at)))
  for (const [at, copy] of copies.entries())
    expect(Buffer.compare(copy, new Uint8Array(sizes[at] ?? 0).fill(at))).toBe(0)
  expect(new Set(copies.map(({ buffer }) => buffer)).size).toBeLessThan(400)
})
