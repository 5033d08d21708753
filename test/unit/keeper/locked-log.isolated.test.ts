import { afterEach, expect, it, vi } from 'vitest'
import { reportWait } from '../../../src/tab/start-wait.ts'

afterEach(() => void vi.useRealTimers())

it('a log is called locked only when reading it makes no progress', () => {
  vi.useFakeTimers()
  const told: string[] = []
  let bytes = 0
  const stop = reportWait(
    'e',
    () => 'storage',
    (message) => told.push(message),
    () => bytes,
  )
  for (; bytes < 60; bytes++) vi.advanceTimersByTime(1000)
  expect(told).toEqual([expect.stringContaining('its log is being read')])
  vi.advanceTimersByTime(20_000)
  expect(told.slice(1)).toEqual([expect.stringMatching(/probably locked.*close the tabs/)])
  stop()
})
