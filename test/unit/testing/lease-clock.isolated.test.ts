import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { Keeper } from '../../../src/index.ts'
import { TestEnsemble } from '../../../src/testing/index.ts'

const HOUR = 3_600_000
const ensemble = new TestEnsemble()
let holder: Keeper
let other: Keeper

beforeEach(async () => {
  vi.useFakeTimers()
  ;[holder, other] = [await ensemble.open(), await ensemble.open()]
  await holder.leases.obtain('printer', 30_000)
})
afterEach(async () => {
  await ensemble.close()
  vi.useRealTimers()
})

async function isFreeAfter(ms: number): Promise<boolean> {
  await vi.advanceTimersByTimeAsync(ms)
  return (await other.leases.obtain('printer', 30_000)) !== null
}

test.each([HOUR, -HOUR])('a lease lasts its duration when the wall clock is set by %i ms', async (step) => {
  vi.setSystemTime(Date.now() + step)
  expect([await isFreeAfter(29_000), await isFreeAfter(1100)]).toEqual([false, true])
})

test('the lease of a page that is gone does not last an hour when the clock is set back', async () => {
  await ensemble.crash(holder)
  vi.setSystemTime(Date.now() - HOUR)
  expect([await isFreeAfter(0), await isFreeAfter(29_000), await isFreeAfter(1100)]).toEqual([false, false, true])
})
