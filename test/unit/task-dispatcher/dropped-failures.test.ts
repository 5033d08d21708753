import { expect, test } from 'vitest'
import {
  DroppedNotices,
  encodeDropped,
  FAILED_FOR,
  NONE_DROPPED,
  readDropped,
} from '../../../src/base/dropped-failures.ts'

test('notices gather a burst, are ten seconds apart, and add up to all deletions', () => {
  const notices = new DroppedNotices({ total: 5, queue: 'mail' })
  const countAt = (now: number, total: number) => notices.next({ total, queue: 'mail' }, now)?.split(' ')[0]
  expect(countAt(0, 5)).toBeUndefined()
  expect(countAt(1000, 69)).toBeUndefined()
  expect(countAt(3000, 505)).toBe('500')
  expect(countAt(4000, 506)).toBeUndefined()
  expect(countAt(12_000, 507)).toBeUndefined()
  expect(countAt(13_000, 507)).toBe('2')
  expect(countAt(60_000, 507)).toBeUndefined()
  // The count has restarted.
  expect(countAt(70_000, 3)).toBeUndefined()
  expect(countAt(72_000, 3)).toBe('3')
})

test('a count that is over a week old, or invalid, reports nothing', () => {
  const dropped = { total: 7, queue: 'mail' }
  const stat = { mtime: 0 }
  expect(readDropped({ data: encodeDropped(dropped), stat }, FAILED_FOR)).toEqual(dropped)
  expect(readDropped({ data: encodeDropped(dropped), stat }, FAILED_FOR + 1)).toBe(NONE_DROPPED)
  for (const data of [null, new Uint8Array([255, 32, 255]), new Uint8Array(1_000_000)])
    expect(readDropped({ data, stat }, 0)).toBe(NONE_DROPPED)
})
