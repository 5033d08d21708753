import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { newRecord } from '../../../src/task-client/adding/new-task.ts'
import { Dispatcher } from '../../../src/task-dispatcher/dispatcher.ts'
import { watchQueues } from '../../../src/task-dispatcher/watch-queues.ts'
import type { ScheduleTimes } from '../../../src/task-model/records/schedule.ts'
import { newSchedule, nextTime } from '../../../src/task-model/records/schedule-times.ts'
import { NO_VALUE } from '../../../src/task-model/values/value.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import { type Jobs, QueueTabs } from '../tasks/queue-tabs.ts'

const MINUTE = 60_000
const HOUR = 60 * MINUTE
const DAY = 24 * HOUR

let tabs: QueueTabs
beforeEach(() => {
  tabs = new QueueTabs()
  tabs.step = 250
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

describe.each([
  ['right', 0],
  ['an hour ahead', HOUR],
  ['an hour behind', -HOUR],
])('in a page whose clock is %s', (_, ahead) => {
  async function page() {
    await tabs.dispatch()
    const tab = await tabs.open()
    const queue = new TaskQueue<Jobs>({ ...tab, wallTime: () => tabs.server.wall + ahead }, 'q')
    const ran: number[] = []
    const double = (n: number): number => {
      ran.push(n)
      return n
    }
    await tabs.until(queue.worker({ double }, { slots: 4 }))
    return { queue, ran }
  }

  test('a schedule runs at its times', async () => {
    const { queue, ran } = await page()
    await tabs.until(queue.schedule('s', { every: MINUTE }, { name: 'double', input: 1, missed: 'all' }))
    await tabs.until(queue.schedule('t', { cron: '*/2 * * * *' }, { name: 'double', input: 2, missed: 'all' }))
    await tabs.pass(6 * MINUTE + 1000)
    expect(ran.filter((n) => n === 1)).toHaveLength(6)
    expect(ran.filter((n) => n === 2)).toHaveLength(3)
  })

  test('a throttle lasts for its configured duration', async () => {
    const { queue, ran } = await page()
    const add = () => tabs.until(queue.add('double', 1, { dedup: { key: 'k', throttle: 30_000 } }))
    for (let n = 0; n < 5; n++) {
      await add()
      await tabs.pass(5000)
    }
    expect(ran).toHaveLength(1)
    await tabs.pass(6000)
    await add()
    await tabs.pass(1000)
    expect(ran).toHaveLength(2)
  })

  test('only the last task of a burst runs', async () => {
    const { queue, ran } = await page()
    for (let n = 0; n < 4; n++) {
      await tabs.until(queue.add('double', n, { delay: 1000, dedup: { key: 'k', mode: 'debounce' } }))
      await tabs.pass(500)
    }
    await tabs.pass(2000)
    expect(ran).toEqual([3])
  })

  test('the report of a delayed task shows the delay', async () => {
    const { queue } = await page()
    const task = await tabs.until(queue.add('double', 1, { delay: 10 * MINUTE }))
    expect(await tabs.until(task.state())).toBe('delayed')
    await tabs.until(queue.pause())
    await tabs.pass(10 * MINUTE + 1000, 5000)
    expect(await tabs.until(task.state())).toBe('waiting')
  })
})

describe('a dispatcher whose clock is ahead', () => {
  test.each<[string, ScheduleTimes]>([
    ['an interval', { every: MINUTE }],
    ['an interval with a start', { every: MINUTE, start: 7 }],
    ['a cron line', { cron: '* * * * *' }],
  ])('suppresses a schedule only while it leads, not when its future timestamps are reached: %s', async (_, times) => {
    const tab = await tabs.open()
    // Only a dispatcher in the leader's process uses its own wall clock.
    const followPrepared = tabs.server.followPrepared.bind(tabs.server)
    const nodeAt = tabs.server.server.nodeAt.bind(tabs.server.server)
    const ahead = { ...tab, followPrepared, nodeAt, wallTime: () => tabs.server.wall + 20 * MINUTE }
    const fast = new Dispatcher(ahead, { onProblem: console.error })
    await tabs.until(fast.start())
    const { queue } = await tabs.openQueue()
    let ran = 0
    await tabs.until(queue.worker({ double: () => ++ran }))
    await tabs.until(queue.schedule('s', times, { name: 'double', input: 1 }))
    const began = tabs.server.wall
    await tabs.pass(5 * MINUTE, 1000)
    await tabs.dispatch()
    await tabs.until(fast.stop())
    ran = 0
    await tabs.pass(10 * MINUTE, 1000)
    expect(ran).toBeGreaterThanOrEqual(9)
    expect(ran).toBeLessThanOrEqual(10)
    // Now the times come for which the dispatcher with the fast clock had added tasks. These tasks
    // are still kept.
    await tabs.pass(began + 20 * MINUTE - tabs.server.wall, 1000)
    ran = 0
    await tabs.pass(5 * MINUTE, 1000)
    expect(ran).toBeGreaterThanOrEqual(5)
  })

  test('does not throttle for a day', async () => {
    const { queue } = await tabs.openQueue()
    await tabs.dispatch()
    let ran = 0
    await tabs.until(queue.worker({ double: () => ++ran }))
    const add = () => tabs.until(queue.add('double', 1, { dedup: { key: 'k', throttle: MINUTE } }))
    const { wall } = tabs.server
    tabs.server.wall = wall + DAY
    await add()
    await tabs.pass(1000)
    tabs.server.wall = wall
    await tabs.dispatch({ depose: true })
    await tabs.pass(MINUTE + 1000)
    await add()
    await tabs.pass(1000)
    expect(ran).toBe(2)
  })
})

test.each([
  ['forward', HOUR],
  ['back', -HOUR],
])('a dispatcher whose clock is set %s by an hour aborts no run', async (_, by) => {
  const tab = await tabs.open()
  let ahead = 0
  const followPrepared = tabs.server.followPrepared.bind(tabs.server)
  const nodeAt = tabs.server.server.nodeAt.bind(tabs.server.server)
  const world = { ...tab, followPrepared, nodeAt, wallTime: () => tabs.server.wall + ahead }
  const dispatcher = new Dispatcher(world, { onProblem: (problem) => tabs.problems.push(problem) })
  await tabs.until(dispatcher.start())
  const { tab: page, queue } = await tabs.openQueue()
  let ran = 0
  const slow = async (text: string): Promise<string> => {
    ran++
    await new Promise<void>((resolve) => page.clock.after(20_000, resolve))
    return text
  }
  await tabs.until(queue.worker({ slow }))
  const task = await tabs.until(queue.add('slow', 'done', { timeout: 30_000 }))
  await tabs.pass(5000)
  ahead = by
  expect(await tabs.until(task.result())).toBe('done')
  expect(ran).toBe(1)
})

test("a dispatcher whose clock is behind the leader's keeps working while nothing is written", async () => {
  const tab = await tabs.open()
  // Browsers count fractions of a millisecond. The times of schedules must be whole ones.
  const clock = { ...tab.clock, now: () => tab.clock.now() + 0.25 }
  const behind = new Dispatcher(watchQueues({ ...tab, clock, wallTime: () => tabs.server.wall - HOUR }))
  await tabs.until(behind.start())
  const { queue } = await tabs.openQueue()
  let ran = 0
  await tabs.until(queue.worker({ double: () => ++ran }))
  await tabs.until(queue.schedule('s', { every: MINUTE }, { name: 'double', input: 1 }))
  await tabs.pass(5 * MINUTE + 2000)
  expect(ran).toBe(5)
})

test('a page that may not write uses its own clock', async () => {
  await tabs.dispatch()
  const { queue } = await tabs.openQueue()
  const task = await tabs.until(queue.add('double', 1, { delay: MINUTE }))
  const { client, ...reader } = await tabs.open()
  const acl = [{ scheme: 'world', id: 'anyone', permissions: ['read'] }] as const
  await tabs.until(client.setAcl('/tk/q/q/d', acl))
  const report = new TaskQueue<Jobs>({ client, ...reader }, 'q').handle('double', task.id).report()
  expect(await tabs.until(report)).toMatchObject({ state: 'delayed' })
})

describe('a scheduled time that fired early because a clock was ahead', () => {
  const template = newRecord('a', NO_VALUE, 'n', {})
  const nine = Date.UTC(2026, 5, 1, 9)
  const daily = newSchedule({ cron: '0 9 * * *' }, 'once', template, nine)
  const each = newSchedule({ every: HOUR, start: nine }, 'once', template, nine)

  test.each([
    ['has its task already', daily, nine + DAY, nine - HOUR, nine + DAY],
    [
      'is still to come if the clock was ahead by more than lies between two times',
      daily,
      nine + 3 * DAY,
      nine,
      nine + DAY,
    ],
    ['has its task already: an interval', each, nine + HOUR, nine - 1000, nine + HOUR],
    ['is still to come: an interval', each, nine + DAY, nine + 5, nine + HOUR],
    ['or that is late, stays', each, nine, nine + DAY, nine],
  ])('%s', (_, schedule, next, now, expected) => {
    expect(nextTime({ ...schedule, next }, now)).toBe(expected)
  })
})
