// Moves the clock of a real dispatcher forwards and backwards under a schedule.
import { expect, test } from 'vitest'
import type { MissedTimes, ScheduleTimes } from '../../../src/task-model/records/schedule.ts'
import { cases, fc } from '../../fixtures/fast-check.ts'
import { QueueTabs } from '../tasks/queue-tabs.ts'

const EVERY = 10_000

/** A page with a schedule and a worker, whose device's clock can be set. */
async function device(times: ScheduleTimes, missed: MissedTimes, keep: number) {
  const tabs = new QueueTabs()
  tabs.step = 500
  let { dispatcher } = await tabs.dispatch()
  const { queue } = await tabs.openQueue()
  const ran: number[] = []
  const schedule = () => tabs.until(queue.schedule('s', times, { name: 'double', input: 1, missed }))
  await tabs.until(queue.configure({ keep }))
  await tabs.until(queue.worker({ double: (_, { id }) => ran.push(Number.parseInt(id.slice('s@'.length), 10)) }))
  await schedule()
  return {
    tabs,
    /** Sets the clock, lets `ms` pass, and returns the scheduled times whose tasks ran meanwhile. */
    async jump(by: number, ms: number, reloads = false): Promise<number[]> {
      // The time of a term never decreases, so only a new dispatcher follows a clock backwards.
      const restarts = reloads || by < 0
      if (restarts) await tabs.until(dispatcher.stop())
      tabs.server.wall += by
      if (restarts) dispatcher = (await tabs.dispatch()).dispatcher
      if (reloads) await schedule()
      await tabs.pass(ms)
      return ran.splice(0)
    },
  }
}

const times = fc.constantFrom<ScheduleTimes>(
  { every: EVERY },
  { cron: '*/10 * * * * *' },
  { cron: '*/10 * * * * *', start: 7 },
)
const missed = fc.constantFrom<MissedTimes>('all', 'once', 'skip')
const move = fc.record({ by: fc.integer({ min: -30, max: 30 }).map((n) => n * 3500), reloads: fc.boolean() })

test('no jump past the latest served time repeats a time, and no clock blocks the schedule', {
  timeout: 1_800_000,
}, async () => {
  const moves = fc.array(move, { minLength: 2, maxLength: 8 })
  const property = fc.property(times, missed, fc.constantFrom(0, 3_600_000), moves, async (...given) => {
    const { tabs, jump } = await device(given[0], given[1], given[2])
    let served = tabs.server.wall
    for (const { by, reloads } of given[3]) {
      // A clock that lands right at the mark cannot be told from one that has run up to it.
      const hasPassed = tabs.server.wall + by >= served + 2000
      const ran = await jump(by, 3.1 * EVERY, reloads)
      if (hasPassed) expect(ran.filter((time) => time <= served)).toEqual([])
      expect(ran).not.toEqual([])
      expect(new Set(ran).size).toBe(ran.length)
      served = Math.max(served, ...ran)
    }
    await tabs.close()
    expect(tabs.problems).toEqual([])
  })
  await fc.assert(property, { numRuns: cases({ ci: 15, nightly: 1000 }) })
})

test('an interval keeps its phase, and catches up only what it has really missed', async () => {
  const { tabs, jump } = await device({ every: EVERY }, 'all', 0)
  const [first = 0] = await jump(0, 1.2 * EVERY)
  expect(await jump(-60.3 * EVERY, 1000)).toEqual([])
  const ran = await jump(62.3 * EVERY, 1000, true)
  expect(ran.sort()).toEqual([first + EVERY, first + 2 * EVERY])
  await tabs.close()
})

test('an interval does not run early after a clock that was behind by less than it', async () => {
  const { tabs, jump } = await device({ every: EVERY }, 'once', 0)
  await jump(-0.7 * EVERY, 500)
  expect(await jump(0.7 * EVERY, 0.7 * EVERY, true)).toEqual([])
  expect(await jump(0, 0.4 * EVERY)).toHaveLength(1)
  await tabs.close()
})
