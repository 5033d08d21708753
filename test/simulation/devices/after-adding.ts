// Loses any one device at any moment after `add` or `job.added` has resolved. Each item must still
// give its result, at the latest after `retry()`.
import type { Job } from '../../../src/task-client/jobs/job-types.ts'
import { fc } from '../../fixtures/fast-check.ts'
import { Violation } from '../violation.ts'
import { expectedOf, Household, numberIn, type Participant, ROUND_TRIP, type Work } from './household.ts'
import { WORK } from './scenes.ts'

/** After so many milliseconds, there is a leader, and the lost device's sessions have expired. */
const EXPIRED = 30_000

interface Loss {
  readonly work: Work
  readonly devices: readonly Participant[]
  readonly call: 'add' | 'map'
  readonly adder: number
  readonly lost: number
  /** The share of the `add` calls that have resolved when the delay begins. */
  readonly resolved: number
  /** The delay before the loss, as a share of the time that one device needs for all items. */
  readonly delay: number
  /** True if the loss then waits until the device has just completed an item. */
  readonly isAfterRun: boolean
}

export const LOSS: fc.Arbitrary<Loss> = fc
  .record({
    work: WORK.filter(({ resultBytes }) => resultBytes > 0),
    devices: fc.array(
      fc.record({
        role: fc.constantFrom('working', 'working', 'working', 'idle'),
        speed: fc.constantFrom(0.3, 1, 3),
        mbit: fc.constantFrom(2, 4, 20),
        space: fc.constant(1e9),
      }),
      { minLength: 2, maxLength: 3 },
    ),
    call: fc.constantFrom('add', 'map'),
    adder: fc.nat(2),
    lostAfterAdder: fc.constantFrom(0, 0, 0, 1, 2),
    resolved: fc.constantFrom(0.2, 0.6, 1),
    moment: fc.oneof(
      { weight: 2, arbitrary: fc.constant({ delay: 0, isAfterRun: false }) },
      { weight: 1, arbitrary: fc.constant({ delay: 0, isAfterRun: true }) },
      { weight: 1, arbitrary: fc.record({ delay: fc.nat(100).map((n) => n / 100), isAfterRun: fc.boolean() }) },
    ),
  })
  .map(({ devices, adder, lostAfterAdder, moment, ...rest }) => ({
    ...rest,
    ...moment,
    devices,
    adder,
    lost: (adder + lostAfterAdder) % devices.length,
  }))
  .filter((loss) => loss.adder < loss.devices.length && (loss.lost > 0 || loss.devices.length > 2))

/**
 * The simulated server's vote cannot move to another device. So if the leader is to be lost, three
 * devices vote instead.
 */
export const householdOf = ({ work, devices, lost }: Loss): Promise<Household> =>
  Household.open(work, devices, lost === 0 ? 'devices' : 'server')

export async function loseAfterAdding(household: Household, loss: Loss, marks: Record<string, number>): Promise<void> {
  const { work, call, adder, lost, resolved, delay } = loss
  const { pool } = household
  const ids = new Map<number, string>()
  if (call === 'map') await pool.until((await household.map(adder)).added)
  else await pool.until(addTasks(household, adder, ids, Math.ceil(resolved * work.items)))
  await household.pass(delay * work.items * work.ms)
  if (loss.isAfterRun) {
    const { runs } = household.seats[lost] ?? {}
    await pool.world.run(household.now + 10_000, () => household.seats[lost]?.runs !== runs)
    // The handler of the next item has started, and the completion needs a few round trips.
    await household.pass(5 * ROUND_TRIP)
  }
  household.lose(lost)
  const promised = [...ids]
  marks[`lost ${lost === adder ? 'the adder' : 'another device'} after ${call}`] = 1
  if (lost === 0) marks['lost the leader'] = 1
  await household.pass(EXPIRED)

  const survivor = lost === 0 ? 1 : 0
  await pool.until(household.work(survivor))
  const queue = household.queueAt(survivor)
  const expected = expectedOf(work)
  const lostWith = (what: { report(): Promise<{ readonly reason: string }> }) => async (): Promise<never> => {
    throw new Violation('D1', `an item was lost with the device: ${(await pool.until(what.report())).reason}`)
  }
  if (call === 'map') {
    const job = (await pool.until(queue.job('job'))) as Job<number | Blob>
    marks['run again'] = await pool.until(job.retry())
    const { results } = await household.read(job).catch(lostWith(job))
    if (results.join() !== expected.join()) throw new Violation('D1', `wrong results: ${results}`)
  }
  for (const [index, id] of promised) {
    const task = queue.handle('work', id)
    marks['run again'] = (marks['run again'] ?? 0) + Number(await pool.until(task.retry()))
    const result = await pool.until(task.result().then(numberIn)).catch(lostWith(task))
    if (result !== expected[index]) throw new Violation('D1', `wrong result of ${id}: ${result}`)
  }
}

/** Adds a task for each input, and notes the ids by index. Resolves when `count` calls have. */
function addTasks(household: Household, at: number, ids: Map<number, string>, count: number): Promise<void> {
  return new Promise((resolve, reject) => {
    for (const [index, input] of household.inputs().entries()) {
      const adding = household.queueAt(at).add('work', input)
      adding.then(({ id }) => ids.set(index, id).size >= count && resolve(), reject)
    }
  })
}
