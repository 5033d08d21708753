import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { EnsembleId } from '../../../src/base/ids.ts'
import { sessionLock } from '../../../src/base/liveness-locks.ts'
import { extendUptime, PROBE_MS, type Uptime } from '../../../src/base/uptime.ts'

const ENSEMBLE = 'a'.repeat(32) as EnsembleId
const ID = '1'.repeat(16)
const LOCK = sessionLock(ENSEMBLE, ID)
const TIMEOUT = 10_000

const items = new Map<string, string>()
let isFull = false

beforeEach(() => {
  vi.useFakeTimers({ now: 0 })
  items.clear()
  isFull = false
  vi.stubGlobal('navigator', { locks: { request: () => new Promise(() => undefined) } })
  vi.stubGlobal('localStorage', {
    get length() {
      return items.size
    },
    key: (at: number) => [...items.keys()][at] ?? null,
    getItem: (name: string) => items.get(name) ?? null,
    setItem: (name: string, value: string) => {
      if (isFull) throw new DOMException('full', 'QuotaExceededError')
      items.set(name, value)
    },
    removeItem: (name: string) => items.delete(name),
  })
})
afterEach(() => {
  vi.unstubAllGlobals()
  vi.useRealTimers()
})

/** A page that is hidden at 0, and does not run until the test calls `look`. */
async function hiddenPage({ isAlone = false } = {}) {
  vi.resetModules()
  const { HeldSession } = await import('../../../src/tab/held-session.ts')
  const { StopDetector } = await import('../../../src/tab/stop-detector.ts')
  const { marksOfOthers } = await import('../../../src/tab/session-marks.ts')
  const session = new HeldSession(ENSEMBLE, ID)
  session.mark('open')
  const detector = new StopDetector()
  const others = (): string => marksOfOthers(ENSEMBLE).join()
  const look = (worker: Uptime | null, mayBeStopped = true) =>
    detector.look(
      { session, timeout: TIMEOUT, mayBeStopped, isAlone, others, lull: 0, renewed: () => undefined },
      worker,
    )
  look(null)
  return { session, look, show: () => look(null, false) }
}

/** Runs another page for `ms` milliseconds. Returns the times at which it has ended the session. */
async function otherPage(ms: number, isSilent = (): boolean => true): Promise<number[]> {
  vi.resetModules()
  const { StoppedSessions } = await import('../../../src/tab/stopped-sessions.ts')
  const times: number[] = []
  const replica = {
    isSilent: () => new Promise<void>((resolve) => setTimeout(resolve, PROBE_MS)).then(isSilent),
    stir: async () => undefined,
    sessionEnded: async () => void times.push(Date.now()),
  }
  const sessions = new StoppedSessions(ENSEMBLE, replica, () => true)
  let uptime: Uptime | null = null
  setInterval(() => {
    uptime = extendUptime(uptime, Date.now())
    sessions.ticked(uptime)
  }, 250)
  await vi.advanceTimersByTimeAsync(ms)
  vi.clearAllTimers()
  return times
}

test('the session of a stopped page ends after its timeout and a probe, while other pages come and go', async () => {
  const { show } = await hiddenPage()
  expect([await otherPage(4000), await otherPage(4000), await otherPage(20_000)]).toEqual([[], [], [11_250]])
  expect(show()).toBe('endSession')
})

test('a hidden page keeps the mark `open`, which is the only one that 0.8 understands', async () => {
  const { session } = await hiddenPage()
  expect([...items.values()]).toEqual(['open', `${TIMEOUT}`])
  expect(items.get(LOCK)).toBe('open')
  session.replaced()
  expect(items.size).toBe(0)
})

test('a page cannot revive a session that another has begun to end', async () => {
  const { session, look } = await hiddenPage()
  await otherPage(12_000)
  session.mark('open')
  expect(look({ since: 12_000, until: 12_000 })).toBe('endSession')
})

test('a blocked page, whose worker answers, keeps its session and its holds', async () => {
  const { look } = await hiddenPage()
  expect(await otherPage(30_000, () => false)).toEqual([])
  for (let until = 0; until <= 30_000; until += 250) expect(look({ since: 0, until })).toBe('keep')
})

test('a tick that was queued before the stop does not hide it', async () => {
  const { look, show } = await hiddenPage()
  vi.advanceTimersByTime(30_000)
  look({ since: 0, until: 100 })
  expect(show()).toBe('abortHolds')
})

test.each([
  [TIMEOUT - 1500, 'keep'],
  [TIMEOUT - 500, 'abortHolds'],
])('a page that is shown after %i ms, shortly before the leader may expire it: %s', async (ms, verdict) => {
  const { show } = await hiddenPage()
  vi.advanceTimersByTime(ms)
  expect(show()).toBe(verdict)
})

test('a page that is shown during the probe keeps its session', async () => {
  const { show } = await hiddenPage()
  expect(await otherPage(30_000, () => show() !== 'endSession')).toEqual([])
})

test('a lone page keeps its holds through any stop, unless another page has run', async () => {
  const { look, show } = await hiddenPage({ isAlone: true })
  vi.advanceTimersByTime(3_600_000)
  expect(look({ since: Date.now(), until: Date.now() })).toBe('keep')
  vi.advanceTimersByTime(3_600_000)
  items.set(sessionLock(ENSEMBLE, '2'.repeat(16)), 'left')
  expect(show()).toBe('abortHolds')
})

test('a page that cannot renew its record leaves no outdated one', async () => {
  const { look } = await hiddenPage()
  vi.advanceTimersByTime(5000)
  isFull = true
  look({ since: 0, until: 5000 })
  isFull = false
  expect(await otherPage(30_000)).toEqual([])
})

test('an application that clears localStorage ends no session', async () => {
  const { look } = await hiddenPage()
  items.clear()
  expect(look({ since: 0, until: 0 })).toBe('keep')
})
