import { expect, test } from 'vitest'
import { fc } from '../../fixtures/fast-check.ts'
import { play } from './model/player.ts'
import { ADDING_PROGRAM, PROGRAM, type Program } from './model/programs.ts'

test('the queue does only what a plain model of the guides allows', async () => {
  const property = fc.property(PROGRAM, async (program) => void expect(await play(program)).toEqual([]))
  await fc.assert(property, { seed: 1, numRuns: 8, endOnFailure: true })
})

test('ordered groups keep the order of overlapping calls, and let dependencies pass', async () => {
  const property = fc.property(ADDING_PROGRAM, async (program) => void expect(await play(program)).toEqual([]))
  await fc.assert(property, { seed: 1, numRuns: 15, endOnFailure: true })
})

/** The dispatcher follows a watch, as it does with ZooKeeper servers. */
const SETTINGS = { stopOnFailure: false, keep: 2, isInLeadersProcess: false } as const

test('drained() waits for the items that the last batch of a queue passes on', async () => {
  const rows = { kind: 'rows', source: 'iterator', takes: 400 } as const
  const steps: Program['steps'] = [rows, { kind: 'pause job', which: 0 }, rows, { kind: 'pause job', which: 1 }]
  expect(await play({ ...SETTINGS, ordered: [], steps })).toEqual([])
})
