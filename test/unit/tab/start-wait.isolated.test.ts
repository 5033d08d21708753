import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { reportWait, type WaitReason } from '../../../src/tab/start-wait.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

test('each reason is reported once, and none after the end', () => {
  const told: string[] = []
  let what: WaitReason = 'script'
  const stop = reportWait(
    'e',
    () => what,
    (message) => told.push(message),
  )
  vi.advanceTimersByTime(2900)
  expect(told).toEqual([])
  vi.advanceTimersByTime(9000)
  expect(told).toEqual([expect.stringContaining('still being loaded')])
  vi.advanceTimersByTime(60_000)
  expect(told.splice(0)).toEqual([expect.anything(), expect.stringContaining('Content-Security-Policy')])
  what = 'tab'
  vi.advanceTimersByTime(3000)
  what = 'storage'
  vi.advanceTimersByTime(15_000)
  expect(told).toEqual([expect.stringContaining('another tab'), expect.stringContaining('disk is slow')])
  stop()
  what = 'tab'
  vi.advanceTimersByTime(30_000)
  expect(told).toHaveLength(2)
})

test('a frozen tab is suspected only once the tabs ahead have stopped taking turns', () => {
  const tell = vi.fn()
  let queuedAt = 0
  const stop = reportWait(
    'e',
    () => 'tab',
    tell,
    undefined,
    () => queuedAt + 2500,
  )
  for (let turn = 0; turn < 6; turn++) {
    queuedAt = performance.now()
    vi.advanceTimersByTime(2000)
  }
  expect(tell).not.toHaveBeenCalled()
  vi.advanceTimersByTime(6000)
  expect(tell.mock.calls).toEqual([[expect.stringContaining('may be frozen')]])
  stop()
})
