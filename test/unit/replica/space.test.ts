import { expect, test } from 'vitest'
import { Space, type SpaceParts } from '../../../src/replica/space.ts'

test.each([
  { free: 1e9, burst: 200_000, waits: false },
  { free: 1e9, burst: 2_000_000, waits: true },
  { free: 10e6, burst: 200_000, waits: true },
])('a minute after $free bytes were free, a burst of $burst waits: $waits', async ({ free, burst, waits }) => {
  let now = 0
  const answers: ((free: number) => void)[] = []
  const parts = {
    log: { freeSpace: () => new Promise((resolve) => answers.push(resolve)) },
    server: { status: () => ({ znodes: 1, dataBytes: 0 }) },
    peer: { links: new Map(), history: { configs: [] } },
    now: () => now,
    onMeasured: () => {},
  }
  const space = new Space(parts as unknown as SpaceParts, 0)
  // The first burst always waits, or else every reload could take a part of the reserve.
  space.received(200_000)
  expect(space.isUnknown).toBe(true)
  answers[0]?.(free)
  await expect.poll(() => space.isUnknown).toBe(false)

  now += 60_000
  space.received(burst)
  expect(answers).toHaveLength(2)
  expect(space.isUnknown).toBe(waits)
})
