// A job over a job, and a task that combines its results. The first job's items end seconds apart,
// so the program decides in which order their results arrive.
import type { JobResult, TaskContext } from '../../../../src/index.ts'
import { fc } from '../../../fixtures/fast-check.ts'
import { OWN } from '../trace.ts'
import { family, numbers, places, rarely, readJob, SETTLE } from './parts.ts'

const plans = fc.record({
  place: places,
  /** For each item, its turn to end. */
  turns: fc.shuffledSubarray(numbers(6), { minLength: 3 }),
  hasId: fc.boolean(),
  isOrdered: rarely,
  /** If set, an item of the second job fails, and the program retries the whole. */
  retries: rarely,
})

export const steps = family(plans, async (world, { place, turns, hasId, isOrdered, retries }) => {
  const { trace, time, library } = world
  const { queue, work } = await world.open()
  if (isOrdered) await queue.configure({ groups: { second: { ordered: true } } })
  const read = async (turn: number): Promise<string> => {
    trace.count(`runs of first ${turn}`)
    await time.sleep((turn + 1) * SETTLE)
    return `page ${turn}`
  }
  const append = ({ index, value }: JobResult<string>): string => {
    trace.append('order of the second job', index)
    if (trace.count(`runs of second ${index}`) === 1 && retries && index === 1)
      throw new library.NonRetryable(OWN + value)
    return value.toUpperCase()
  }
  await work(place, () => ({ read }), turns.length)
  const other = await world.open()
  await other.work(place, () => ({ append, combine: (_: unknown, { after }: TaskContext) => after() }))
  const first = await queue.map('read', turns)
  const second = await queue.map('append', first, { group: 'second', ...(hasId && { id: 'second' }) })
  const whole = await queue.add('combine', null, { after: [first, second] })
  await Promise.all([readJob(world, 'first', first), readJob(world, 'second', second)])
  await trace.outcome('outcome of the whole', whole.result())
  if (!retries) return
  await trace.outcome('retried items', second.retry())
  await whole.retry()
  await trace.outcome('outcome of the retried whole', whole.result())
})
