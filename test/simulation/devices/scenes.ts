// Generates a job and further devices, and compares its run with that of the laptop alone.

import { LIMITS } from '../../../src/base/limits.ts'
import { fc } from '../../fixtures/fast-check.ts'
import { Household, LAPTOP, type Participant, ROUND_TRIP, type Work } from './household.ts'

interface Visitor extends Participant {
  readonly fate: 'staying' | 'closing' | 'sleeping'
  /** When that happens, as a share of the time alone. */
  readonly when: number
}

export interface Scene {
  readonly work: Work
  readonly visitors: readonly Visitor[]
}

/** The ensemble needs a session timeout of 10 s and a tick to detect a silent device. */
const DETECTION = 12_000

export const WORK: fc.Arbitrary<Work> = fc.record({
  items: fc.integer({ min: 8, max: 40 }),
  inputBytes: fc.constantFrom(600_000, 0, 30_000, 200_000, 1_200_000),
  resultBytes: fc.constantFrom(200_000, 0, 5000, 600_000),
  ms: fc.constantFrom(700, 20, 150, 2000),
})

export const SCENE: fc.Arbitrary<Scene> = fc.record({
  work: WORK,
  visitors: fc.array(
    fc.record({
      role: fc.constantFrom('working', 'idle', 'guest'),
      speed: fc.constantFrom(1, 0.1, 0.3, 2),
      mbit: fc.constantFrom(2, 1, 8, 50),
      space: fc.constantFrom(1e9, 1e9, 0, 2e6),
      fate: fc.constantFrom('staying', 'staying', 'closing', 'sleeping'),
      when: fc.constantFrom(0.1, 0.4, 0.7, 0.95),
    }),
    { minLength: 1, maxLength: 3 },
  ),
})

interface Played {
  readonly results: readonly number[]
  /** Milliseconds from `map` to the loop's last result. */
  readonly took: number
  /** The calls of the handler on each device, the laptop first. */
  readonly runs: readonly number[]
}

async function play({ work, visitors }: Scene, alone: number): Promise<Played> {
  const household = await Household.open(work, [LAPTOP, ...visitors])
  const began = household.now
  for (const [at, { fate, when }] of visitors.entries()) {
    household.pool.world.after(when * alone, null, () => {
      if (fate === 'closing') void household.close(at + 1)
      if (fate === 'sleeping') household.sleep(at + 1)
    })
  }
  const { results, lastAt } = await household.read(await household.map())
  return { results, took: lastAt - began, runs: household.seats.map(({ runs }) => runs) }
}

/**
 * Plays the job alone and with the visitors. `aim` is 1.15 times the time alone, plus the slowest
 * visitor's first item with its transfers, plus the time to detect each silent worker. `bound`
 * adds three pieces of spare copies on the slowest working member's line. A piece cannot be
 * interrupted, so one may precede that item's input, the request for its result, and the receipt.
 * `bound` also allows for the second item that a new guest receives before its pace is known.
 */
export async function compare(scene: Scene): Promise<{ alone: Played; together: Played; aim: number; bound: number }> {
  const { work, visitors } = scene
  const alone = await play({ work, visitors: [] }, 0)
  const together = await play(scene, alone.took)
  const workers = visitors.filter(({ role }) => role !== 'idle')
  const bytes = 1.08 * (1.5 * work.inputBytes + work.resultBytes)
  // A lease, two transfers, a reservation and a completion take about ten round trips.
  const firstItems = workers.map(({ speed, mbit }) => work.ms / speed + bytes / (125 * mbit) + 10 * ROUND_TRIP)
  const silent = workers.filter(({ fate, role }) => fate === 'sleeping' || (fate === 'closing' && role === 'guest'))
  const aim = 1.15 * alone.took + Math.max(0, ...firstItems) + DETECTION * silent.length
  const slowest = Math.min(...workers.filter(({ role }) => role === 'working').map(({ mbit }) => mbit))
  const pieces = (3 * Math.min(bytes, LIMITS.filePieceBytes)) / (125 * slowest)
  // The second item overlaps the first, so it adds only its handler or its result's transfer.
  const secondItems = workers
    .filter(({ role }) => role === 'guest' && work.inputBytes > 0)
    .map(({ speed, mbit }) => Math.max(work.ms / speed, (1.08 * work.resultBytes) / (125 * mbit)))
  return { alone, together, aim, bound: aim + pieces + Math.max(0, ...secondItems) }
}
