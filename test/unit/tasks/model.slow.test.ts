import { beforeEach, expect, test } from 'vitest'
import { cases, fc, IS_NIGHTLY } from '../../fixtures/fast-check.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'
import { RELEASE_0_5, RELEASE_0_6 } from '../../simulation/tasks/releases.ts'
import type { Rule } from './model/plain-queue.ts'
import { play } from './model/player.ts'
import { ADDING_PROGRAM, PROGRAM } from './model/programs.ts'

// Programs resume jobs with another `shared`, which causes a warning.
beforeEach(() => void captureWarnings())

/** The rules that release 0.6 breaks, each with what later releases do instead. */
const FAULTS_OF_0_6: Partial<Record<Rule, string>> = {
  'order of calls': 'A write that is delayed or repeated keeps its place in an ordered group.',
  order: "A job's items, and tasks with dependencies or a debounce, take their place at the call.",
  once: 'The head of an interrupted job outlasts `keepFor`, so that its rows are not booked again.',
  chain: 'A job over a job also takes the result of an item that was retried.',
}
/** Only the larger sample of the nightly run has programs in which release 0.6 breaks these too. */
const RARE_FAULTS_OF_0_6: readonly Rule[] = ['ends', 'kept', 'outcome', 'start']

test('the queue does only what a plain model of the guides allows', { timeout: 1_800_000 }, async () => {
  const programs = fc.oneof(PROGRAM, ADDING_PROGRAM)
  const property = fc.asyncProperty(programs, async (program) => void expect(await play(program)).toEqual([]))
  await fc.assert(property, { numRuns: cases({ ci: 50, nightly: 1000 }), endOnFailure: true })
})

test('the model finds the faults of release 0.6, and none today in the same programs', {
  timeout: 1_800_000,
}, async () => {
  const broken = new Set<Rule>()
  const sample = { seed: 2, numRuns: cases({ ci: 14, nightly: 300 }) }
  for (const program of [...fc.sample(PROGRAM, sample), ...fc.sample(ADDING_PROGRAM, sample)]) {
    const faults = await play(program, RELEASE_0_6)
    for (const { rule } of faults) broken.add(rule)
    if (faults.length > 0) expect(await play(program), JSON.stringify(program)).toEqual([])
  }
  const rare = IS_NIGHTLY ? RARE_FAULTS_OF_0_6 : []
  expect([...broken].sort()).toEqual([...Object.keys(FAULTS_OF_0_6), ...rare].sort())
})

test('the model finds the faults of release 0.5', { timeout: 600_000 }, async () => {
  const missing = new Set(['once', 'kept', 'order', 'order of calls'])
  for (const program of fc.sample(fc.oneof(PROGRAM, ADDING_PROGRAM), { seed: 1, numRuns: 200 })) {
    const steps = program.steps.filter(({ kind }) => kind !== 'delete' && kind !== 'chain')
    for (const { rule } of await play({ ...program, steps, stopOnFailure: false }, RELEASE_0_5)) missing.delete(rule)
    if (missing.size === 0) break
  }
  expect([...missing]).toEqual([])
})
