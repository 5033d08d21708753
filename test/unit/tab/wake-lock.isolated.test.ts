import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { keepAwake } from '../../../src/tab/page/wake-lock.ts'

const page = Object.assign(new EventTarget(), { visibilityState: 'visible' })
let locks: { released: boolean }[] = []
const request = vi.fn(async () => {
  const lock = { released: false, release: async (): Promise<void> => void Object.assign(lock, { released: true }) }
  locks.push(lock)
  return lock
})

const workFor = (ms: number): void => keepAwake(new Promise((_, reject) => setTimeout(reject, ms)))
const heldAfter = async (ms: number): Promise<boolean[]> => {
  await vi.advanceTimersByTimeAsync(ms)
  return locks.map(({ released }) => !released)
}
function become(visibilityState: string): void {
  if (visibilityState === 'hidden') for (const lock of locks) lock.released = true
  Object.assign(page, { visibilityState }).dispatchEvent(new Event('visibilitychange'))
}

beforeEach(() => {
  locks = []
  vi.useFakeTimers()
  vi.stubGlobal('document', page)
  vi.stubGlobal('navigator', { wakeLock: { request } })
})
afterEach(async () => {
  await vi.runAllTimersAsync()
  vi.useRealTimers()
  vi.unstubAllGlobals()
})

it('one lock covers overlapping work and short gaps, and is then released', async () => {
  workFor(1000)
  workFor(20_000)
  expect(await heldAfter(22_000)).toEqual([true])
  workFor(10_000)
  expect(await heldAfter(9000)).toEqual([true])
  expect(await heldAfter(7000)).toEqual([false])
})

it('a page that becomes visible takes the lock again, but only while it has work', async () => {
  workFor(1000)
  await heldAfter(1)
  become('hidden')
  expect(await heldAfter(1)).toEqual([false])
  become('visible')
  expect(await heldAfter(1)).toEqual([false, true])
  await heldAfter(10_000)
  become('visible')
  expect(await heldAfter(1)).toEqual([false, false])
})

it('after a refusal, the next tap takes the lock', async () => {
  request.mockRejectedValueOnce(new DOMException('no gesture', 'NotAllowedError'))
  workFor(1000)
  expect(await heldAfter(1)).toEqual([])
  for (let taps = 0; taps < 2; taps++) page.dispatchEvent(new Event('pointerup'))
  expect(await heldAfter(1)).toEqual([true])
})

it('a browser without wake locks is left alone', async () => {
  vi.stubGlobal('navigator', {})
  keepAwake(Promise.resolve())
  expect(await heldAfter(1)).toEqual([])
})
