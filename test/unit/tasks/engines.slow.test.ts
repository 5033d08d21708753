// Runs generated jobs on engines that are poisoned by a bad input, wear out, or do not load.
import { beforeEach, expect, test } from 'vitest'
import { sleep } from '../../../src/recipes/deadline.ts'
import type { TaskContext } from '../../../src/task-model/task-types.ts'
import { cases, fc } from '../../fixtures/fast-check.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'
import { RELEASE_0_6, type Release } from '../../simulation/tasks/releases.ts'
import { ExecutorTabs, numbers, PLACES, type Place } from './executor-tabs.ts'

beforeEach(() => void captureWarnings())

const devices = fc.record({ place: fc.constantFrom(...PLACES), slots: fc.integer({ min: 1, max: 3 }) })
const plans = fc.record({
  size: fc.integer({ min: 40, max: 70 }),
  // The first 16 items are never batched. Each entry is a row of bad inputs.
  bad: fc.array(fc.record({ at: fc.nat(36), count: fc.integer({ min: 1, max: 4 }) }), { maxLength: 3 }),
  isPoisoned: fc.boolean(),
  /** The number of calls after which an engine traps. */
  lastsFor: fc.constantFrom(Number.POSITIVE_INFINITY, 7, 30),
  /** For how many milliseconds every download fails. */
  outage: fc.constantFrom(0, 0, 3000, 29_000),
  able: fc.array(devices, { minLength: 1, maxLength: 2 }),
  /** A device on which the model never loads. */
  unable: fc.option(devices, { freq: 2 }),
  batches: fc.boolean(),
  retry: fc.integer({ min: 0, max: 1 }),
  duration: fc.constantFrom(0, 100),
})
type Plan = typeof plans extends fc.Arbitrary<infer T> ? T : never

const isGuest = ({ place }: { readonly place: Place }): boolean => place.endsWith('guest')

async function runJob(plan: Plan, release?: Release): Promise<void> {
  const tabs = new ExecutorTabs()
  tabs.isInLeadersProcess = true
  tabs.step = 100
  await tabs.dispatch()
  const { tab, queue } = await tabs.page()
  const bad = new Set(plan.bad.flatMap(({ at, count }) => numbers(count).map((n) => at + n)))
  const seen = { loads: 0, failedLoads: 0, badRuns: 0, goodRuns: 0, traps: 0 }
  let outageEnds = Number.POSITIVE_INFINITY
  const engine = (place: Place, canLoad: boolean) => () => {
    // Only a runner can be replaced, so an engine in a page never breaks.
    const isInRunner = place.startsWith('Web Worker')
    let calls = 0
    let isBroken = false
    let loading: Promise<void> | undefined
    const download = async (): Promise<void> => {
      const fails = !canLoad || tabs.server.now < outageEnds
      seen[fails ? 'failedLoads' : 'loads']++
      if (fails) throw new Error('no available backend')
    }
    const load = (): Promise<void> => {
      if (!isInRunner) return download()
      loading ??= download()
      return loading
    }
    const work = async (n: number, { setup }: TaskContext): Promise<number> => {
      await setup(load)
      if (plan.duration > 0) await sleep(tab.clock, plan.duration)
      seen[bad.has(n) ? 'badRuns' : 'goodRuns']++
      if (isInRunner && ++calls > plan.lastsFor) {
        seen.traps++
        throw new WebAssembly.RuntimeError('memory access out of bounds')
      }
      isBroken ||= bad.has(n) && isInRunner && plan.isPoisoned
      if (isBroken || bad.has(n)) throw new Error('invalid dimensions')
      return n
    }
    return { work }
  }
  const all = plan.unable === null ? plan.able : [...plan.able, plan.unable]
  for (const [at, { place, slots }] of all.entries())
    await tabs.work(place, engine(place, at < plan.able.length), { slots, release })
  outageEnds = tabs.server.now + plan.outage
  const retry = plan.retry > 0 ? { max: plan.retry, backoff: 50 } : 0
  const job = await tabs.until(queue.map('work', numbers(plan.size), { batches: plan.batches, retry }))
  await tabs.until(job.added)
  const waiting = all.every(isGuest) ? bad.size : 0
  const began = tabs.server.now
  while ((await tabs.until(job.progress())).open > waiting && tabs.server.now < began + 400_000) await tabs.pass(2000)
  await tabs.pass(2000)
  const { done, open } = await tabs.until(job.progress())
  const failed = (await tabs.until(job.failures())).map(({ index }) => index)
  const seconds = (tabs.server.now - began) / 1000
  await tabs.close()
  expect({ done, open, failed }, 'the outcome').toEqual({
    done: plan.size - bad.size,
    open: waiting,
    failed: numbers(plan.size).filter((n) => bad.has(n) && waiting === 0),
  })
  // A bad input is one incident for each attempt that it may fail, and for each guest.
  const badAttempts = bad.size * (1 + plan.retry + all.filter(isGuest).length)
  const incidents = badAttempts + seen.traps
  const slots = all.reduce((sum, one) => sum + one.slots, 0)
  expect(seen.traps).toBeLessThanOrEqual((seen.goodRuns + seen.badRuns) / plan.lastsFor)
  expect(seen.badRuns, 'the runs of bad inputs').toBeLessThanOrEqual(badAttempts + bad.size + seen.traps)
  expect(seen.goodRuns - done, 'the extra runs of good inputs').toBeLessThanOrEqual(incidents)
  // An incident replaces a runner, and the extra run may need another one.
  expect(seen.loads, 'the loads').toBeLessThanOrEqual(slots + 2 * incidents)
  expect(seen.failedLoads, 'the failed loads').toBeLessThanOrEqual(slots * (2 + seconds / 10))
  expect(tabs.problems).toEqual([])
}

const SOUND: Plan = {
  size: 60,
  bad: [],
  isPoisoned: false,
  lastsFor: Number.POSITIVE_INFINITY,
  outage: 0,
  able: [{ place: 'Web Worker', slots: 1 }],
  unable: null,
  batches: true,
  retry: 0,
  duration: 0,
}
const INCIDENTS: Readonly<Record<string, Partial<Plan>>> = {
  'a poisoned engine': { bad: [{ at: 30, count: 1 }], isPoisoned: true },
  'a worn engine': { lastsFor: 30 },
  'an outage': { outage: 3000 },
  'a device without the model': { unable: { place: 'page', slots: 1 }, duration: 100 },
}
const numRuns = cases({ ci: 20, nightly: 300 })

test('exactly the bad items fail, at a cost that the incidents bound', { timeout: numRuns * 30_000 }, () => {
  const examples = Object.values(INCIDENTS).map((incident): [Plan] => [{ ...SOUND, ...incident }])
  return fc.assert(
    fc.asyncProperty(plans, (plan) => runJob(plan)),
    { numRuns, examples, endOnFailure: true },
  )
})

test('release 0.6 passes without an incident', () => runJob(SOUND, RELEASE_0_6))

test.each(Object.entries(INCIDENTS))('release 0.6 fails good items after %s', (_, incident) =>
  expect(runJob({ ...SOUND, ...incident }, RELEASE_0_6)).rejects.toThrow('the outcome'),
)
