import { expect, test } from 'vitest'
import { pixelsOf, placesOf, printed } from '../fixtures/scans.ts'
import { LINES, read, scanned, write } from './searchable-pdf.ts'

test('a full black-and-white page grows by at most 20 kB, and keeps its pixels', async () => {
  const words = LINES.split(/\s/)
  const lineOf = (row: number) => Array.from({ length: 15 }, (_, at) => words[(((row + 3) * (at + 7) ** 2) % 101) % 11])
  const text = Array.from({ length: 50 }, (_, row) => lineOf(row).join(' ')).join('\n')
  const original = await scanned(await printed(text, [595, 842]))
  const searchable = await write(original, await read(original))
  expect(placesOf(searchable, 1).length).toBeGreaterThan(740)
  expect(searchable.length - original.length).toBeLessThanOrEqual(20_000)
  expect(pixelsOf(searchable)).toBe(pixelsOf(original))
})
