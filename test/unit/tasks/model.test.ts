import { expect, test } from 'vitest'
import { fc } from '../../fixtures/fast-check.ts'
import { play } from './model/player.ts'
import { ADDING_PROGRAM, PROGRAM } from './model/programs.ts'

test('the queue does only what a plain model of the guides allows', async () => {
  const property = fc.property(PROGRAM, async (program) => void expect(await play(program)).toEqual([]))
  await fc.assert(property, { seed: 1, numRuns: 8, endOnFailure: true })
})

test('ordered groups keep the order of overlapping calls, and let dependencies pass', async () => {
  const property = fc.property(ADDING_PROGRAM, async (program) => void expect(await play(program)).toEqual([]))
  await fc.assert(property, { seed: 1, numRuns: 15, endOnFailure: true })
})
