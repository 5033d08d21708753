import { beforeEach, expect, test, vi } from 'vitest'
import { fc } from '../../fixtures/fast-check.ts'
import { play } from './model/player.ts'
import { PROGRAM } from './model/programs.ts'

// Programs resume jobs with another `shared`, which causes a warning.
beforeEach(() => void vi.spyOn(console, 'warn').mockReturnValue())

test('the queue does only what a plain model of the guides allows', async () => {
  const property = fc.asyncProperty(PROGRAM, async (program) => void expect(await play(program)).toEqual([]))
  await fc.assert(property, { seed: 1, numRuns: 10, endOnFailure: true })
})
