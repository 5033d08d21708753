// Runs generated jobs on engines that are poisoned by a bad input, wear out, or do not load.
// Some inputs fail without harm to the engine, and devices pause or leave.
import { beforeEach, expect, test } from 'vitest'
import { sleep } from '../../../../src/recipes/deadline.ts'
import type { JobProgress } from '../../../../src/task-client/jobs/job-types.ts'
import type { TaskContext } from '../../../../src/task-model/task-types.ts'
import { reportCost } from '../../../fixtures/costs.ts'
import { cases, fc } from '../../../fixtures/fast-check.ts'
import { captureWarnings } from '../../../fixtures/warnings.ts'
import { Browser } from '../../files/stage.ts'
import { ExecutorTabs, numbers, PLACES, type Place } from '../../tasks/executor-tabs.ts'

beforeEach(() => void captureWarnings())

const devices = fc.record({ place: fc.constantFrom(...PLACES), slots: fc.integer({ min: 1, max: 3 }) })
const plans = fc.record({
  size: fc.integer({ min: 40, max: 70 }),
  // The first 16 items are never batched. Each entry is a row of bad inputs.
  bad: fc.array(fc.record({ at: fc.nat(36), count: fc.integer({ min: 1, max: 4 }) }), { maxLength: 3 }),
  isPoisoned: fc.boolean(),
  /** True if two inputs in five fail with an error that leaves the engine sound. */
  hasHarmless: fc.boolean(),
  /** What the members that can load the model do for 80 s, once the job has a result. */
  absence: fc.constantFrom('none', 'pause', 'leave'),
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

interface BadRun {
  readonly input: number
  /** True if the runner was worn out, so that the run has trapped. */
  readonly isWorn: boolean
}

/** What the handlers of all devices have counted. */
interface Seen {
  harmlessRuns: number
  loads: number
  failedLoads: number
  goodRuns: number
  traps: number
}

interface Played {
  readonly seen: Readonly<Seen>
  readonly bad: ReadonlySet<number>
  readonly harmless: ReadonlySet<number>
  readonly badRuns: readonly BadRun[]
  readonly seconds: number
}

/**
 * Asserts generous bounds on the runs and loads. The nightly run also reports on close estimates.
 */
function checkCosts(plan: Plan, { seen, bad, harmless, badRuns, seconds }: Played): void {
  const check = (what: string, actual: number, { estimate, bound }: { estimate: number; bound: number }): void => {
    expect(actual, what).toBeLessThanOrEqual(bound)
    reportCost(what, actual, estimate, plan)
  }
  const all = plan.unable === null ? plan.able : [...plan.able, plan.unable]
  const slots = all.reduce((sum, one) => sum + one.slots, 0) * (plan.absence === 'leave' ? 2 : 1)
  // An input that throws runs once for each attempt that it may fail, and for each guest.
  const attempts = 1 + plan.retry + all.filter(isGuest).length
  const thrown = badRuns.filter(({ isWorn }) => !isWorn)
  for (const n of bad)
    expect(thrown.filter(({ input }) => input === n).length, `the runs of the bad input ${n}`).toBeLessThanOrEqual(
      attempts,
    )
  expect(seen.harmlessRuns, 'the runs of harmless inputs').toBeLessThanOrEqual(harmless.size * attempts)
  const repeats = seen.goodRuns - (plan.size - bad.size - harmless.size)
  check('the repeated runs of good inputs', repeats, { estimate: seen.traps, bound: 3 * seen.traps })
  // A paused worker ends its idle Web Workers after a minute, except for one.
  const paused = plan.absence === 'pause' ? plan.able.filter(({ place }) => place === 'Web Worker') : []
  const ended = paused.reduce((sum, one) => sum + one.slots - 1, 0)
  // An error replaces its runner. So does a trap, whose task may then displace another one.
  const replaced = thrown.length + seen.harmlessRuns + 2 * seen.traps
  check('the loads', seen.loads, { estimate: slots + ended + replaced, bound: 3 * slots + replaced + seen.traps })
  const failedLoads = slots * (2 + seconds / 10)
  check('the failed loads', seen.failedLoads, { estimate: failedLoads, bound: 2 * failedLoads })
}

async function runJob(plan: Plan): Promise<Seen> {
  const tabs = new ExecutorTabs()
  tabs.isInLeadersProcess = true
  tabs.step = 100
  await tabs.dispatch()
  const { tab, queue } = await tabs.page()
  const bad = new Set(plan.bad.flatMap(({ at, count }) => numbers(count).map((n) => at + n)))
  const harmless = new Set(numbers(plan.size).filter((n) => plan.hasHarmless && !bad.has(n) && (n === 1 || n % 5 > 2)))
  const seen: Seen = { harmlessRuns: 0, loads: 0, failedLoads: 0, goodRuns: 0, traps: 0 }
  const badRuns: BadRun[] = []
  let outageEnds = Number.POSITIVE_INFINITY
  let absentSince: number | undefined
  let members: typeof tabs.workers = []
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
      if (harmless.has(n)) {
        seen.harmlessRuns++
        throw new Error('no face found')
      }
      const isWorn = isInRunner && ++calls > plan.lastsFor
      if (bad.has(n)) badRuns.push({ input: n, isWorn })
      else seen.goodRuns++
      if (isWorn) {
        seen.traps++
        throw new WebAssembly.RuntimeError('memory access out of bounds')
      }
      isBroken ||= bad.has(n) && isInRunner && plan.isPoisoned
      if (isBroken || bad.has(n)) throw new Error('invalid dimensions')
      if (plan.absence !== 'none' && absentSince === undefined) {
        absentSince = tabs.server.now
        for (const member of members) void (plan.absence === 'pause' ? member.pause() : member.close())
      }
      return n
    }
    return { work }
  }
  const start = ({ place, slots }: Plan['able'][number], canLoad: boolean): Promise<void> =>
    tabs.work(place, engine(place, canLoad), {
      slots,
      browser: canLoad ? tabs.browser : new Browser(tabs, 'b2'),
    })
  for (const device of plan.able) await start(device, true)
  members = [...tabs.workers]
  if (plan.unable !== null) await start(plan.unable, false)
  outageEnds = tabs.server.now + plan.outage
  const retry = plan.retry > 0 ? { max: plan.retry, backoff: 50 } : 0
  const job = await tabs.until(queue.map('work', numbers(plan.size), { batches: plan.batches, retry }))
  await tabs.until(job.added)
  const refused = bad.size + harmless.size
  // A guest fails no item, and neither does a device that has completed none.
  const waiting = plan.able.every(isGuest) ? refused : 0
  const began = tabs.server.now
  if (plan.absence !== 'none') {
    await tabs.pass(plan.outage + 80_000)
    if (plan.absence === 'pause') for (const member of members) member.resume()
    else for (const device of plan.able) if (!isGuest(device)) await start(device, true)
  }
  const isAtWork = ({ done, open }: JobProgress): boolean => open > waiting || done < plan.size - refused
  while (isAtWork(await tabs.until(job.progress())) && tabs.server.now < began + 400_000) await tabs.pass(2000)
  await tabs.pass(2000)
  const { done, open } = await tabs.until(job.progress())
  const failed = (await tabs.until(job.failures())).map(({ index }) => index)
  const seconds = (tabs.server.now - began) / 1000
  await tabs.close()
  // After a long outage, a member's load has failed for 30 s before the job has a result. Until
  // that result, the member fails the items that the guests have refused.
  const mayFailEarly = plan.outage > 20_000 && plan.unable !== null && !isGuest(plan.unable)
  const mustFail = (n: number): boolean => waiting === 0 || (mayFailEarly && failed.includes(n))
  const expected = numbers(plan.size).filter((n) => (bad.has(n) || harmless.has(n)) && mustFail(n))
  expect({ done, open, failed }, 'the outcome').toEqual({
    done: plan.size - refused,
    open: refused - expected.length,
    failed: expected,
  })
  expect(tabs.problems).toEqual([])
  // A runner that has trapped gets no further call.
  expect(seen.traps).toBeLessThanOrEqual((seen.goodRuns + badRuns.length) / plan.lastsFor)
  checkCosts(plan, { seen, bad, harmless, badRuns, seconds })
  return seen
}

const SOUND: Plan = {
  size: 60,
  bad: [],
  isPoisoned: false,
  hasHarmless: false,
  absence: 'none',
  lastsFor: Number.POSITIVE_INFINITY,
  outage: 0,
  able: [{ place: 'Web Worker', slots: 1 }],
  unable: null,
  batches: true,
  retry: 0,
  duration: 0,
}
const POISONED = { bad: [{ at: 30, count: 1 }], isPoisoned: true }
const PHONE = { unable: { place: 'page', slots: 1 }, duration: 100, size: 20 } as const
const INCIDENTS: Readonly<Record<string, Partial<Plan>>> = {
  'a poisoned engine': POISONED,
  'a worn engine': { lastsFor: 30 },
  'an outage': { outage: 3000 },
  'a device without the model': { ...PHONE, size: 60 },
  'a device that pauses': { ...PHONE, absence: 'pause' },
  'a device that leaves': { ...PHONE, absence: 'leave' },
  'harmless errors beside a harmful one': { ...POISONED, hasHarmless: true },
}
const numRuns = cases({ ci: 20, nightly: 300 })

test('exactly the bad items fail, at a cost that the incidents bound', {
  tags: 'full',
  timeout: Math.max(1_800_000, numRuns * 30_000),
}, () => {
  const examples = Object.values(INCIDENTS).map((incident): [Plan] => [{ ...SOUND, ...incident }])
  return fc.assert(
    fc.property(plans, async (plan) => void (await runJob(plan))),
    { numRuns, examples, endOnFailure: true },
  )
})

test('a pause costs only the loads of the Web Workers that have ended', async () => {
  const { loads } = await runJob({
    ...SOUND,
    absence: 'pause',
    able: [{ place: 'Web Worker', slots: 2 }],
    duration: 100,
  })
  // Both Web Workers load the model, and the pause ends one of them.
  expect(loads).toBeLessThanOrEqual(3)
})

test('an input that throws runs once at each guest', () =>
  runJob({
    ...SOUND,
    size: 69,
    hasHarmless: true,
    able: [
      { place: 'Web Worker of a guest', slots: 1 },
      { place: 'Web Worker of a guest', slots: 2 },
    ],
    unable: { place: 'page', slots: 2 },
    duration: 100,
  }))

test('a bad input runs once at a guest, and uses its retries at a member', () =>
  runJob({
    ...SOUND,
    size: 69,
    bad: [{ at: 36, count: 2 }],
    absence: 'leave',
    outage: 3000,
    able: [
      { place: 'Web Worker', slots: 2 },
      { place: 'Web Worker of a guest', slots: 1 },
    ],
    retry: 1,
    duration: 100,
  }))

test('bad inputs meet worn engines at a guest and at a member', () =>
  runJob({
    ...SOUND,
    size: 67,
    bad: [{ at: 32, count: 4 }],
    lastsFor: 30,
    able: [
      { place: 'Web Worker of a guest', slots: 2 },
      { place: 'Web Worker', slots: 1 },
    ],
    batches: false,
  }))

test('after a long outage, a member without the model fails only what the guests have refused', () =>
  runJob({
    ...SOUND,
    size: 41,
    bad: [{ at: 0, count: 7 }],
    outage: 29_000,
    able: [{ place: 'Web Worker of a guest', slots: 2 }],
    unable: { place: 'page', slots: 1 },
  }))
