import { afterEach, expect, test, vi } from 'vitest'
import type { EnsembleId } from '../../../src/base/ids.ts'
import { sessionLock } from '../../../src/base/liveness-locks.ts'
import { FrozenSessions } from '../../../src/tab/frozen-sessions.ts'

const ENSEMBLE = 'a'.repeat(32) as EnsembleId
const LOCK = sessionLock(ENSEMBLE, '1'.repeat(16))

afterEach(() => {
  vi.unstubAllGlobals()
  vi.useRealTimers()
})

/** Returns the times at which a page that opens at 0 ends a session with this mark. */
async function endings(mark: string, hasTasks: (items: Map<string, string>) => boolean): Promise<number[]> {
  vi.useFakeTimers({ now: 0 })
  const items = new Map([[LOCK, mark]])
  vi.stubGlobal('localStorage', {
    length: 1,
    key: (at: number) => [...items.keys()][at] ?? null,
    getItem: (name: string) => items.get(name) ?? null,
    removeItem: (name: string) => items.delete(name),
  })
  const times: number[] = []
  const sessions = new FrozenSessions(ENSEMBLE, {
    hasTasks: async () => hasTasks(items),
    sessionEnded: async () => void times.push(Date.now()),
  })
  sessions.lookSoon()
  setInterval(() => sessions.ticked(), 250)
  await vi.advanceTimersByTimeAsync(20_000)
  return times
}

test.each([
  ['that was frozen long ago ends promptly', '-60000', false, [250]],
  ['that was just frozen ends after its timeout', '10000', false, [10_250]],
  ['that is frozen with tasks ends at the second look', '10000', true, [1250]],
  ['that runs does not end', 'open', true, []],
])('the session of a page %s', async (_, mark, hasTasks, times) => {
  expect(await endings(mark, () => hasTasks)).toEqual(times)
})

test('a page that resumes while its tasks are looked up keeps its session', async () => {
  expect(await endings('10000', (items) => items.set(LOCK, 'open').has(LOCK))).toEqual([])
})
