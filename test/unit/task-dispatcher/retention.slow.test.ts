import { describe, expect, test } from 'vitest'
import type { Zxid } from '../../../src/base/zxid.ts'
import { DispatcherState, RECENT, RECENT_BYTES } from '../../../src/task-dispatcher/state.ts'
import type { RecordState } from '../../../src/task-model/records/task-record.ts'
import type { TaskFacts } from '../../../src/task-model/task-facts.ts'
import { QueueTabs } from '../tasks/queue-tabs.ts'
import { newFacts } from '../tasks/task-facts.ts'

const MINUTE = 60_000
const WEEK = 7 * 24 * 60 * MINUTE

/** The ids of all tasks that the queue lets go of from now on, in the next ten seconds. */
function deleted(state: DispatcherState, now: number): string[] {
  const ids: string[] = []
  for (let at = now; at <= now + 10_000; at += 1000) {
    for (let { collects } = state.orders(at); collects.length > 0; { collects } = state.orders(at)) {
      ids.push(...collects.map(({ id }) => id))
    }
  }
  return ids
}

/** Adds tasks that end one after the other, each a millisecond later. */
function end(state: DispatcherState, count: number, now: number, more: Partial<TaskFacts> = {}): void {
  for (let n = 0; n < count; n++) {
    state.record(newFacts(`${more.state ?? 'done'}${now + n}`, now + n, { state: 'done', mtime: now + n, ...more }))
  }
}

describe('by default, a queue keeps', () => {
  test('all results of the last five minutes, and then the latest 1000', () => {
    const state = new DispatcherState(null)
    end(state, 2400, 1000)
    expect(deleted(state, RECENT - 10_000)).toEqual([])
    expect(deleted(state, RECENT + 10_000)).toHaveLength(1400)
    expect(deleted(state, 100 * MINUTE)).toEqual([])
    expect(state.stats()).toMatchObject({ done: 1000 })
  })

  test('fewer results if they are large, but always the latest 1000 and those of the last ten seconds', () => {
    const state = new DispatcherState(null)
    end(state, 2400, 1000, { bytes: RECENT_BYTES / 2000 })
    expect(deleted(state, 0)).toEqual([])
    expect(deleted(state, 20_000)).toHaveLength(400)
    const large = new DispatcherState(null)
    end(large, 1500, 1000, { bytes: RECENT_BYTES / 10 })
    expect(deleted(large, 20_000)).toHaveLength(500)
  })

  test('cancelled tasks with files for only five minutes, because files may take much space', () => {
    const state = new DispatcherState(null)
    end(state, 5, 1000, { state: 'cancelled', keepsFiles: true })
    end(state, 5, 2000, { state: 'cancelled' })
    expect(deleted(state, RECENT - 10_000)).toEqual([])
    expect(deleted(state, RECENT + 10_000)).toHaveLength(5)
    expect(state.stats()).toMatchObject({ cancelled: 5 })
    end(state, 5, 10 * MINUTE, { state: 'cancelled', keepsFiles: true })
    state.config({ keep: 3 }, 1)
    expect(deleted(state, 11 * MINUTE)).toHaveLength(4)
  })

  test('failed tasks for a week, and then 1000, however many others have ended since', () => {
    const state = new DispatcherState(null)
    end(state, 1, 1000, { state: 'failed' })
    end(state, 5000, 2000)
    expect(deleted(state, 100 * MINUTE)).toHaveLength(4000)
    end(state, 1200, 101 * MINUTE, { state: 'failed' })
    expect(deleted(state, WEEK - MINUTE)).toEqual([])
    expect(deleted(state, WEEK + MINUTE)).toEqual(['failed1000'])
    expect(deleted(state, WEEK + 200 * MINUTE)).toHaveLength(200)
    state.config({ keepFailed: 10, keepFor: WEEK + 500 * MINUTE }, 1)
    expect(deleted(state, WEEK + 300 * MINUTE)).toHaveLength(990)
    expect(deleted(state, WEEK + 700 * MINUTE)).toHaveLength(1010)
  })
})

test('a result is kept until the task that depends on it has ended, whatever happens to that task', () => {
  const ends: readonly RecordState[] = ['done', 'failed', 'cancelled']
  for (let seed = 1; seed <= 100; seed++) {
    let random = seed
    const draw = (): number => {
      random = (Math.imul(random, 1664525) + 1013904223) | 0
      return (random >>> 0) / 2 ** 32
    }
    const state = new DispatcherState(0)
    state.worker('w', { slots: 1, names: ['a'], labels: {} }, 0)
    state.record(newFacts('result', 1, { state: 'done' }))
    let now = 0
    let task = newFacts('user', 2, { after: ['result'] })
    const write = (more: Partial<TaskFacts>): void => {
      task = { ...task, after: [], ...more, version: task.version + 1, mzxid: (task.mzxid + 1) as Zxid, mtime: now }
      state.record(task)
    }
    state.record(task)
    for (let step = 0; step < 12; step++) {
      now += 20_000
      const { collects, assigns } = state.orders(now)
      expect(collects, `seed ${seed}`).toEqual([])
      const [assign] = assigns
      if (assign === undefined) continue
      now += draw() * MINUTE
      expect(state.orders(now).collects, `seed ${seed}`).toEqual([])
      state.leaseGone({ ...assign })
      const attempt = task.attempt + 1
      const what = draw()
      // It fails and waits, loses its worker, or is given back.
      if (what < 0.4) write({ attempt, fails: task.fails + 1, due: now + draw() * MINUTE })
      else write({ attempt })
    }
    const state_ = ends[seed % 3] as RecordState
    write({ state: state_, uses: [], attempt: task.attempt + 1 })
    expect(deleted(state, now + 20_000), `seed ${seed}`).toContain('result')
  }
})

test('a page that asks late for the results of 1500 tasks gets all, and later a reason', async () => {
  const tabs = new QueueTabs()
  tabs.isInLeadersProcess = true
  await tabs.dispatch()
  const { queue } = await tabs.openQueue()
  await tabs.until(queue.worker({ double: (n) => 2 * n }, { slots: 100 }))
  const batch = []
  for (let n = 0; n < 6; n++) {
    batch.push(await tabs.until(queue.addAll(Array.from({ length: 250 }, (_, at) => ({ name: 'double', input: at })))))
    await tabs.pass(2000)
  }
  await tabs.pass(20_000)
  for (const part of batch) expect(await tabs.until(part.result())).toHaveLength(250)
  tabs.step = 1000
  await tabs.pass(RECENT)
  expect(String(await tabs.errorOf(queue.handle('double', batch[0]?.[0]?.id ?? '').result()))).toContain(
    'its result was dropped',
  )
  await tabs.close()
})
