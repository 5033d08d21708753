import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import type { TaskContext } from '../../../src/task-model/task-types.ts'
import { QueueTabs } from '../tasks/queue-tabs.ts'

let tabs: QueueTabs
beforeEach(() => {
  tabs = new QueueTabs()
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

describe('dispatchers', () => {
  test('take over from a frozen one, which assigns nothing after it resumes', async () => {
    const first = await tabs.dispatch()
    const second = await tabs.dispatch()
    const { queue } = await tabs.openQueue()
    let runs = 0
    // It takes its context, so it gets its tasks from the dispatcher.
    const double = (n: number, { attempt }: TaskContext): number => {
      runs++
      return n * 2 + attempt
    }
    await tabs.until(queue.worker({ double }))
    const one = await tabs.until(queue.add('double', 1))
    expect(await tabs.until(one.result())).toBe(2)
    first.tab.freeze()
    const two = await tabs.until(queue.add('double', 2))
    expect(await tabs.until(two.result())).toBe(4)
    await tabs.until(second.dispatcher.stop())
    // Now the first one hears of the second task, and no other dispatcher is there.
    const three = await tabs.until(queue.add('double', 3))
    first.tab.thaw()
    await tabs.pass(3000)
    expect([runs, await tabs.until(three.state())]).toEqual([2, 'waiting'])
  })

  test("the leader's dispatcher immediately deposes another, which then waits as a candidate", async () => {
    const page = await tabs.dispatch()
    const { tab, queue } = await tabs.openQueue()
    await tabs.until(queue.worker({ double: (n, { attempt }) => n * 2 + attempt }))
    expect(await tabs.until((await tabs.until(queue.add('double', 1))).result())).toBe(2)
    const leader = await tabs.dispatch({ depose: true })
    await tabs.pass(200)
    const owner = async () => (await tabs.until(tab.client.exists('/tk/q/q/lead')))?.ephemeralOwner
    expect(await owner()).toBe(leader.tab.client.sessionId)
    expect(await tabs.until((await tabs.until(queue.add('double', 3))).result())).toBe(6)
    await tabs.until(leader.dispatcher.stop())
    await tabs.pass(200)
    expect(await owner()).toBe(page.tab.client.sessionId)
    expect(await tabs.until((await tabs.until(queue.add('double', 4))).result())).toBe(8)
  })

  test('one that has lost the reply to its election finds in ctl that it was elected', async () => {
    tabs.plain = true
    let elections = 0
    tabs.fate = (frame) => {
      const text = new TextDecoder('latin1').decode(frame)
      return text.includes('/q/lead') && text.includes('/q/ctl') && elections++ === 0 ? 'cut after' : 'passes'
    }
    const { tab } = await tabs.dispatch()
    const { queue } = await tabs.openQueue()
    await tabs.until(queue.worker({ double: (n) => n * 2 }))
    expect(await tabs.until((await tabs.until(queue.add('double', 1))).result())).toBe(2)
    expect(elections).toBe(1)
    const lead = await tabs.until(tab.client.exists('/tk/q/q/lead'))
    expect(lead?.ephemeralOwner).toBe(tab.client.sessionId)
  })

  test('the successor of one with a fast clock uses its own clock', async () => {
    const { queue } = await tabs.openQueue()
    const first = await tabs.dispatch()
    await tabs.until(queue.worker({ double: (n) => n * 2 }))
    tabs.server.wall += 600_000
    await tabs.until((await tabs.until(queue.add('double', 1))).result())
    await tabs.until(first.dispatcher.stop())
    const before = await tabs.until(queue.add('double', 1))
    tabs.server.wall -= 600_000
    await tabs.dispatch()
    expect(await tabs.until(before.result(), 1000)).toBe(2)
    const later = await tabs.until(queue.add('double', 2, { delay: 300_000 }))
    const now = await tabs.until(queue.add('double', 3, { expires: 300_000 }))
    expect(await tabs.until(now.result())).toBe(6)
    await tabs.pass(2000)
    expect((await tabs.until(later.report())).state).not.toBe('done')
  })

  test('one whose clock is corrected while it leads uses the corrected time for tasks added later', async () => {
    await tabs.dispatch()
    const { queue } = await tabs.openQueue()
    await tabs.until(queue.worker({ double: (n) => n * 2 }))
    tabs.server.wall += 600_000
    await tabs.until((await tabs.until(queue.add('double', 1))).result())
    tabs.server.wall -= 600_000
    const later = await tabs.until(queue.add('double', 2, { delay: 300_000 }))
    const now = await tabs.until(queue.add('double', 3, { expires: 300_000 }))
    expect(await tabs.until(now.result())).toBe(6)
    await tabs.pass(2000)
    expect((await tabs.until(later.report())).state).not.toBe('done')
  })
})

test('2,000 tasks over 4 workers', async () => {
  tabs.isInLeadersProcess = true
  await tabs.dispatch()
  const { queue } = await tabs.openQueue()
  const runs = [0, 0, 0, 0]
  for (let i = 0; i < 4; i++) {
    const { queue: there } = await tabs.openQueue()
    const double = (n: number): number => {
      runs[i] = (runs[i] as number) + 1
      return n * 2
    }
    await tabs.until(there.worker({ double }, { slots: 16 }))
  }
  const tasks = await tabs.until(
    queue.addAll(Array.from({ length: 2000 }, (_, n) => ({ name: 'double' as const, input: n }))),
  )
  const results = await tabs.until(Promise.all(tasks.map((task) => task.result())))
  expect(results).toEqual(Array.from({ length: 2000 }, (_, n) => n * 2))
  expect(runs.reduce((a, b) => a + b)).toBe(2000)
  for (const count of runs) expect(count).toBeGreaterThan(300)
})
