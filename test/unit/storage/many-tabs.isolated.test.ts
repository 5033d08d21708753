import { afterEach, expect, it, vi } from 'vitest'
import { makeZxid, type Zxid } from '../../../src/base/zxid.ts'
import type { Claim } from '../../../src/storage/claim.ts'
import { storedReplicas } from '../../../src/storage/database.ts'
import { fc } from '../../fixtures/fast-check.ts'
import { browser } from './browser.ts'
import { MemoryLocks } from './locks.ts'

afterEach(() => void vi.useRealTimers())

/** Appends `count` entries of 10 kB to a log that was just opened. */
function append({ log, recovered }: Claim, count: number): Promise<void> {
  const last = Math.max(makeZxid(1, 0), recovered.entries.at(-1)?.zxid ?? 0)
  const entries = Array.from(
    { length: count },
    (_, i) => ({ zxid: (last + i + 1) as Zxid, kind: 'txn', bytes: new Uint8Array(10_000) }) as const,
  )
  return log.write([{ kind: 'append', entries }], { relaxed: false, committed: 0 as Zxid })
}

it('only the first start reads the logs of closed tabs', async () => {
  const { claim } = browser()
  for (const tab of await Promise.all(Array.from({ length: 6 }, () => claim()))) {
    await append(tab, 1)
    await tab.release()
  }
  const logsRead = async (): Promise<number> => {
    let bytes = 0
    await (await claim({ onRead: (more) => (bytes += more) })).release()
    return Math.round(bytes / 10_000)
  }
  // The chosen log is read once for the survey, and once when it is claimed.
  expect([await logsRead(), await logsRead()]).toEqual([7, 2])
})

it('tabs get the longest free logs, however the logs have grown since they were summarized', () => {
  const windows = fc.array(fc.array(fc.integer({ min: 1, max: 4 }), { maxLength: 3 }), { minLength: 3, maxLength: 5 })
  const property = fc.property(windows, async (all) => {
    const { claim } = browser()
    await claim()
    const lengths: number[] = []
    for (const counts of all) {
      lengths.sort((a, b) => b - a)
      const tabs: Claim[] = []
      for (const [i, count] of counts.entries()) {
        const tab = await claim()
        expect(tab.recovered.entries.length).toBe(lengths[i] ?? 0)
        await append(tab, count)
        lengths[i] = (lengths[i] ?? 0) + count
        tabs.push(tab)
      }
      for (const tab of tabs) await tab.release()
    }
  })
  return fc.assert(property, { numRuns: 10 })
})

it('a visible tab waits for at most one hidden tab', async () => {
  const { claim } = browser()
  const order: boolean[] = []
  const open = (isHidden: boolean) => claim({ isHidden }).then(() => order.push(isHidden))
  const hidden = Array.from({ length: 5 }, () => open(true))
  await new Promise(setImmediate)
  await Promise.all([...hidden, open(false)])
  expect(order.indexOf(false)).toBe(1)
})

it('a waiting tab reports again when the turn passes to another tab', async () => {
  const { claim } = browser()
  const onWaiting = vi.fn()
  await Promise.all([claim(), claim(), claim({ onWaiting })])
  expect(onWaiting).toHaveBeenCalledTimes(2)
})

it('an outdated summary does not cause the deletion of a longer log', async () => {
  const { claim, databases } = browser()
  const voter = await claim()
  await voter.log.write([], { relaxed: false, committed: makeZxid(0, 2) })
  const observer = await claim()
  await voter.release()
  // These locks do not know the observer, which continues to write after the survey.
  const locks = new MemoryLocks()
  await (await claim({ locks })).release()
  await append(observer, 2)
  await observer.release()
  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 8 * 24 * 3600 * 1000 })
  await claim({ locks })
  expect(await storedReplicas('shop', voter.recovered.ensemble, databases)).toHaveLength(2)
})
