// @module-tag full
import { expect, test } from 'vitest'
import { cases, fc } from '../../fixtures/fast-check.ts'
import { play } from './model/player.ts'
import { ADDING_PROGRAM, PAUSING_PROGRAM, PROGRAM, RETRYING_PROGRAM } from './model/programs.ts'

test('the queue does only what a plain model of the guides allows', { timeout: 1_800_000 }, async () => {
  const programs = fc.oneof(PROGRAM, ADDING_PROGRAM)
  const property = fc.property(programs, async (program) => void expect(await play(program)).toEqual([]))
  await fc.assert(property, { numRuns: cases({ ci: 50, nightly: 1000 }), endOnFailure: true })
})

test('paused jobs obey the model, with guests, reloads and earlier leaders', { timeout: 1_800_000 }, async () => {
  const property = fc.property(PAUSING_PROGRAM, async (program) => void expect(await play(program)).toEqual([]))
  await fc.assert(property, { numRuns: cases({ ci: 25, nightly: 500 }), endOnFailure: true })
})

test('retries, repeated ids and the number of runs obey the model', { timeout: 1_800_000 }, async () => {
  const property = fc.property(RETRYING_PROGRAM, async (program) => void expect(await play(program)).toEqual([]))
  await fc.assert(property, { numRuns: cases({ ci: 30, nightly: 1000 }), endOnFailure: true })
})
