import { afterEach, beforeEach, expect, test, vi } from 'vitest'

const LOCK = `tabkeeper:${'a'.repeat(32)}:session:${'0'.repeat(16)}`

/** Loads the module again, as another page does. */
async function page(): Promise<typeof import('../../../src/tab/session-marks.ts')> {
  vi.resetModules()
  return import('../../../src/tab/session-marks.ts')
}

beforeEach(() => {
  const items = new Map<string, string>([['tabkeeper:theme', 'dark']])
  vi.stubGlobal('localStorage', {
    get length() {
      return items.size
    },
    key: (at: number) => [...items.keys()][at] ?? null,
    getItem: (name: string) => items.get(name) ?? null,
    setItem: (name: string, value: string) => items.set(name, value),
    removeItem: (name: string) => items.delete(name),
  })
})
afterEach(() => vi.unstubAllGlobals())

test('a page learns of the sessions of other pages until they are forgotten, and never of its own', async () => {
  const first = await page()
  first.markSession(LOCK, 'open')
  expect(first.sessionsOfOthers()).toEqual([])
  const second = await page()
  expect(second.sessionsOfOthers()).toEqual([{ lock: LOCK, left: false }])
  first.markSession(LOCK, 'left')
  expect(second.sessionsOfOthers()).toEqual([{ lock: LOCK, left: true }])
  second.forgetSessions([LOCK])
  expect((await page()).sessionsOfOthers()).toEqual([])
})

test("a closed keeper's record is left to the next keeper of the same page, and a sign-out still removes it", async () => {
  const marks = await page()
  marks.markSession(LOCK, 'left')
  marks.disownSession(LOCK)
  expect(marks.sessionsOfOthers()).toEqual([{ lock: LOCK, left: true }])
  marks.forgetOwnSession('0'.repeat(16))
  expect(marks.markOf(LOCK)).toBeNull()
})

test('a page that may not use localStorage learns of no sessions', async () => {
  vi.stubGlobal('localStorage', undefined)
  const { markSession, sessionsOfOthers } = await page()
  markSession(LOCK, 'open')
  expect(sessionsOfOthers()).toEqual([])
})
