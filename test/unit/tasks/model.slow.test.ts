import { beforeEach, expect, test } from 'vitest'
import { cases, fc } from '../../fixtures/fast-check.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'
import { RELEASE_0_5 } from '../../simulation/tasks/releases.ts'
import { play } from './model/player.ts'
import { PROGRAM } from './model/programs.ts'

// Programs resume jobs with another `shared`, which causes a warning.
beforeEach(() => void captureWarnings())

test('the queue does only what a plain model of the guides allows', { timeout: 1_800_000 }, async () => {
  const property = fc.asyncProperty(PROGRAM, async (program) => void expect(await play(program)).toEqual([]))
  await fc.assert(property, { numRuns: cases({ ci: 40, nightly: 1000 }), endOnFailure: true })
})

test('the model finds the faults of release 0.5', { timeout: 600_000 }, async () => {
  const missing = new Set(['once', 'kept', 'order', 'order of calls'])
  for (const program of fc.sample(PROGRAM, { seed: 1, numRuns: 100 })) {
    const steps = program.steps.filter(({ kind }) => kind !== 'delete')
    for (const { rule } of await play({ ...program, steps, stopOnFailure: false }, RELEASE_0_5)) missing.delete(rule)
    if (missing.size === 0) break
  }
  expect([...missing]).toEqual([])
})
