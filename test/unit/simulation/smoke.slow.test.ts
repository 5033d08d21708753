import { expect, test } from 'vitest'
import { cases } from '../../fixtures/fast-check.ts'
import { live } from '../../simulation/run.ts'

const seeds = Array.from({ length: cases({ ci: 2, nightly: 8 }) }, (_, i) => i + 1)

test.each(seeds)('seed %d breaks no rule, and runs the same way twice', async (seed) => {
  const once = await live(seed)
  expect(once.failure).toBe(null)
  expect(once.committed).toBeGreaterThan(0)
  const again = await live(seed)
  expect([again.trace, again.events, again.committed]).toEqual([once.trace, once.events, once.committed])
})
