import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { Dispatcher } from '../../../src/task-dispatcher/dispatcher.ts'
import { RateBook } from '../../../src/task-dispatcher/rate-book.ts'
import { bucketOf } from '../../../src/task-model/queue-paths.ts'
import { fc } from '../../fixtures/fast-check.ts'
import { QueueTabs } from '../tasks/queue-tabs.ts'

const MINUTE = 60_000

describe('a rate book', () => {
  test('allows no more than `limit` starts in any `per` milliseconds, and nearly as many, whatever the rate', async () => {
    await fc.assert(
      fc.property(
        fc.record({ limit: fc.integer({ min: 1, max: 300 }), per: fc.integer({ min: 10, max: 100_000 }) }),
        fc.array(fc.tuple(fc.integer({ min: 0, max: 30 }), fc.constantFrom('', 'refused', 'next')), {
          minLength: 60,
          maxLength: 100,
        }),
        (rate, steps) => {
          let book = new RateBook()
          let now = 1_800_000_000_000
          const began = now
          const starts: number[] = []
          for (const [step, event] of steps) {
            // A step is up to three tenths of the window. In between the tasks start as early as
            // they may.
            const end = now + Math.ceil((step * rate.per) / 100)
            for (let at = book.readyAt('g', rate, now); at <= end; at = book.readyAt('g', rate, now)) {
              now = at
              book.take('g', rate, now)
              starts.push(now)
              if (event !== 'refused') continue
              book.giveBack('g')
              starts.pop()
              break
            }
            now = end
            if (event !== 'next') continue
            // Another dispatcher goes on.
            const changed = book.takeChanged(now)
            if (changed.size > 0) book = new RateBook()
            for (const [name, data] of changed) book.load(name, data, now)
          }
          const spans = starts.slice(rate.limit).map((at, i) => at - (starts[i] as number))
          expect(spans.every((span) => span >= rate.per)).toBe(true)
          const windows = Math.floor((now - began) / (rate.per * 1.2 + 2))
          expect(starts.length).toBeGreaterThanOrEqual(windows * rate.limit)
        },
      ),
      { numRuns: 60 },
    )
  })

  test('takes over from the token bucket of an older dispatcher without a burst', () => {
    const rate = { limit: 10, per: 1000 }
    const book = new RateBook()
    // It was empty at 5000.
    book.load(bucketOf('g'), new TextEncoder().encode('{"g":[5000,6000]}'), 5300)
    const starts: number[] = []
    for (let now = 5300; now < 8000; now++) {
      for (; book.readyAt('g', rate, now) <= now; starts.push(now)) book.take('g', rate, now)
    }
    expect(starts.slice(0, 5)).toEqual([5300, 5300, 5300, 5400, 5500])
    expect(starts.filter((at) => at < 6300)).toHaveLength(10)
  })

  test('is the same after it was written and read, and does not keep full buckets', () => {
    const rate = { limit: 2, per: 1000 }
    const [before, after] = [new RateBook(), new RateBook()]
    before.take('old', rate, 1_000_000)
    for (const group of ['a', 'b', 'b']) before.take(group, rate, 1_005_000)
    for (const [name, data] of before.takeChanged(1_005_100)) after.load(name, data, 1_005_100)
    for (const group of ['old', 'a', 'b']) {
      expect(after.readyAt(group, rate, 1_005_100)).toBe(before.readyAt(group, rate, 1_005_100))
    }
    expect(before.readyAt('b', rate, 1_005_100)).toBe(1_006_000)
    expect([...before.takeChanged(1_005_100)]).toEqual([])
    before.take('old', rate, 1_010_000)
    const [[, data] = []] = before.takeChanged(1_020_000)
    expect(new TextDecoder().decode(data)).toBe('{}')
  })

  test('clamps timestamps from a fast clock to the current time, and stores the correction', () => {
    const rate = { limit: 1, per: 1000 }
    const [before, after] = [new RateBook(), new RateBook()]
    before.take('a', rate, 9_000_000)
    for (const [name, data] of before.takeChanged(9_000_000)) after.load(name, data, 5_000_000)
    expect(after.readyAt('a', rate, 5_000_000)).toBe(5_001_000)
    expect(after.takeChanged(5_000_000).size).toBe(1)
  })
})

describe('one start a minute', () => {
  let tabs: QueueTabs
  beforeEach(() => {
    tabs = new QueueTabs()
    tabs.step = 500
  })
  afterEach(async () => {
    await tabs.close()
    expect(tabs.problems).toEqual([])
  })

  const rate = { limit: 1, per: MINUTE }
  test.each([
    ['the queue', { rate }, {}],
    ['each group', { eachGroup: { rate } }, { group: 'g' }],
  ])('for %s neither starves nor doubles, however often the dispatcher changes', async (_, config, options) => {
    const { queue } = await tabs.openQueue()
    const starts: number[] = []
    await tabs.until(queue.worker({ double: (n) => starts.push(tabs.server.now) && n }, { slots: 10 }))
    let { dispatcher } = await tabs.dispatch()
    await tabs.until(queue.configure(config))
    for (let n = 0; n < 20; n++) await tabs.until(queue.add('double', n, options))
    for (let n = 0; n < 16; n++) {
      await tabs.pass(37_000)
      const next = await tabs.dispatch()
      await tabs.until(dispatcher.stop())
      dispatcher = next.dispatcher
    }
    expect(starts.length).toBeGreaterThanOrEqual(9)
    const gaps = starts.slice(1).map((at, i) => at - (starts[i] as number))
    expect(Math.min(...gaps)).toBeGreaterThanOrEqual(MINUTE - 1000)
    expect(Math.max(...gaps)).toBeLessThanOrEqual(MINUTE + 2000)
  })

  test('continues after a dispatcher whose clock was a day ahead', async () => {
    const { queue } = await tabs.openQueue()
    let ran = 0
    await tabs.until(queue.worker({ double: () => ++ran }, { slots: 10 }))
    await tabs.until(queue.configure({ rate }))
    for (let n = 0; n < 20; n++) await tabs.until(queue.add('double', n))
    const tab = await tabs.open()
    // Only a dispatcher in the leader's process uses its own wall clock.
    const followPrepared = tabs.server.followPrepared.bind(tabs.server)
    const nodeAt = tabs.server.server.nodeAt.bind(tabs.server.server)
    const ahead = { ...tab, followPrepared, nodeAt, wallTime: () => tabs.server.wall + 24 * 60 * MINUTE }
    const fast = new Dispatcher(ahead, { onProblem: (problem) => tabs.problems.push(problem) })
    await tabs.until(fast.start())
    await tabs.pass(2.5 * MINUTE)
    await tabs.until(fast.stop())
    ran = 0
    for (let n = 0; n < 10; n++) {
      const { dispatcher } = await tabs.dispatch()
      await tabs.pass(MINUTE / 2)
      await tabs.until(dispatcher.stop())
    }
    expect(ran).toBeGreaterThanOrEqual(4)
    expect(ran).toBeLessThanOrEqual(6)
  })

  test('starts nothing too early after a dispatcher of an earlier build, which keeps no rate book', async () => {
    const { tab, queue } = await tabs.openQueue()
    let ran = 0
    await tabs.until(queue.worker({ double: () => ++ran }, { slots: 10 }))
    const { dispatcher } = await tabs.dispatch()
    await tabs.until(queue.configure({ rate }))
    for (let n = 0; n < 20; n++) await tabs.until(queue.add('double', n))
    await tabs.pass(10 * MINUTE, 2000)
    await tabs.until(dispatcher.stop())
    // It leaves nothing but its election.
    await tabs.until(tab.client.setData('/tk/q/q/ctl', 'earlier'))
    await tabs.pass(10 * MINUTE, 2000)
    ran = 0
    await tabs.dispatch()
    await tabs.pass(MINUTE - 2000)
    expect(ran).toBe(0)
    await tabs.pass(4000)
    expect(ran).toBe(1)
  })
})
