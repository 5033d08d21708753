import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { KeeperError } from '../../../src/base/errors.ts'
import { recall } from '../../../src/task-dispatcher/transitions.ts'
import { decodeRecord } from '../../../src/task-model/records/task-record.ts'
import type { AddOptions } from '../../../src/task-model/task-types.ts'
import { RunRight } from '../../../src/task-worker/run-right.ts'
import { type Member, PoolTabs, paths } from '../tasks/pool-tabs.ts'

let tabs: PoolTabs
beforeEach(async () => {
  tabs = await PoolTabs.start()
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

/** A worker that runs the task `long` for `ms` milliseconds, and has prefetched the task `next`. */
async function behindLongTask(ms: number, options: AddOptions = {}) {
  const member = await tabs.join()
  const long = await tabs.add(ms, { id: 'long' })
  const next = await tabs.add(50, { id: 'next', ...options })
  await tabs.pass(50)
  expect(tabs.prefetchedBy(member)).toEqual(['next'])
  return { member, long, next }
}

const timeOf = async (promise: Promise<unknown>): Promise<number> => {
  const began = tabs.server.now
  await tabs.until(promise)
  return tabs.server.now - began
}

describe('a worker that is far from the dispatcher', () => {
  test('is not idle between two tasks, and runs them in their order', async () => {
    await tabs.join()
    const batch = await tabs.addAll(20, 50)
    // Without prefetch each task would take 90 ms.
    expect(await timeOf(batch.result())).toBeLessThan(20 * 65)
    expect(tabs.startedIds).toEqual(batch.map(({ id }) => id))
  })

  test('gets the lease of a long task only shortly before its slot is free', async () => {
    const member = await tabs.join({}, 600)
    await tabs.addAll(3, 600)
    await tabs.pass(300)
    expect(tabs.prefetchedBy(member)).toHaveLength(0)
    await tabs.pass(220)
    expect(tabs.prefetchedBy(member)).toHaveLength(1)
  })

  test('prefetches only a short amount of work, however overdue its current task is', async () => {
    const member = await tabs.join()
    await tabs.add(5000)
    await tabs.addAll(20, 50)
    await tabs.pass(600)
    expect(tabs.prefetchedBy(member)).toHaveLength(2)
  })

  test('starts its prefetched tasks by priority', async () => {
    const { member, next } = await behindLongTask(500)
    await tabs.add(50, { id: 'urgent', priority: -1 })
    await tabs.pass(100)
    expect(tabs.prefetchedBy(member)).toHaveLength(2)
    await tabs.until(next.result())
    expect(tabs.startedIds).toEqual(['long', 'urgent', 'next'])
  })

  test('batches the results that finish while a commit is in flight', async () => {
    const { queue } = await tabs.join({ slots: 9 })
    const batch = await tabs.until(queue.addAll([100, ...Array(8).fill(110)].map((input) => ({ name: 'work', input }))))
    await tabs.until(batch.result())
    const zxids = batch.map(({ id }) => tabs.nodeAt(paths.record(id))?.stat.mzxid)
    expect(new Set(zxids).size).toBe(2)
  })
})

describe('a prefetched task', () => {
  test('is waiting until it starts, and running afterwards', async () => {
    const member = await tabs.join()
    await tabs.add(900, { id: 'long' })
    const next = await tabs.add(3000, { id: 'next' })
    await tabs.pass(50)
    expect([await tabs.until(next.state()), member.worker.running]).toEqual(['waiting', 1])
    await tabs.until(tabs.queue.drained({ timeout: 200 }).catch(() => undefined))
    expect(await tabs.until(tabs.queue.stats())).toMatchObject({ waiting: 1, running: 1 })
    expect(tabs.prefetchedBy(member)).toEqual(['next'])
    await tabs.pass(800)
    expect(await tabs.until(next.state())).toBe('running')
    // It is not recalled once it has started.
    await tabs.until(next.result())
    expect(tabs.startedIds).toEqual(['long', 'next'])
  })

  test('is returned after a second without counting an attempt, and is not prefetched there again', async () => {
    const { member, next } = await behindLongTask(3000)
    await tabs.pass(1050)
    expect(tabs.prefetchedBy(member)).toEqual([])
    await tabs.until(next.result())
    expect(tabs.starts.at(-1)).toMatchObject({ id: 'next', attempt: 0 })
    expect(await tabs.until(next.report())).toMatchObject({ attempt: 0, fails: 0, crashes: 0 })
  })

  test('is recalled from a page that does not respond', async () => {
    const { member, next } = await behindLongTask(300)
    member.tab.freeze()
    // The dispatcher asks for the lease after 1.3 s, and waits as long for the answer.
    await tabs.pass(2750)
    expect(tabs.mailboxOf(member).filter((name) => name.startsWith('next'))).toEqual([])
    member.tab.thaw()
    await tabs.until(next.result())
    expect(tabs.starts.map(({ id, attempt }) => `${id} ${attempt}`)).toEqual(['long 0', 'next 0'])
  })

  test('is not recalled if its start has overtaken the recall', async () => {
    const { member, next } = await behindLongTask(900)
    const { nodeAt } = tabs
    const record = nodeAt(paths.record('next'))
    const lease = { wid: member.worker.id, id: 'next', attempt: 0 }
    const ops = recall(paths, lease, record?.stat.version ?? 0, decodeRecord(record?.data ?? null))
    member.slowness = 20
    await tabs.pass(900)
    expect(await tabs.codeOf(member.tab.client.multi(ops))).toBe('BadVersion')
    expect(await tabs.until(next.state())).toBe('running')
  })

  test.each([
    ['moves to an idle worker that would finish it sooner', 50, true],
    ['does not move to an idle worker that would finish it later', 2000, false],
  ])('%s', async (_, pace, moves) => {
    const idle = await tabs.join({}, pace)
    idle.worker.pause()
    const { member, next } = await behindLongTask(900)
    idle.worker.resume()
    expect(await tabs.until(next.result())).toBe((moves ? idle : member).worker.id)
    expect(tabs.starts.at(-1)?.token.path).toMatch(moves ? /next\.1$/ : /next\.0$/)
    expect(tabs.startedIds).toEqual(['long', 'next'])
  })

  test('does not run twice if its start has overtaken the request to return it', async () => {
    const idle = await tabs.join()
    idle.worker.pause()
    const { member, next } = await behindLongTask(500)
    member.tab.deafen(900)
    idle.worker.resume()
    expect(await tabs.until(next.result())).toBe(member.worker.id)
    expect(tabs.startedIds).toEqual(['long', 'next'])
  })

  test('does not count the loss of its worker as a crash', async () => {
    const { member, long, next } = await behindLongTask(3000)
    member.tab.expire()
    await tabs.pass(200)
    expect(await tabs.until(next.report())).toMatchObject({ state: 'waiting', attempt: 0, crashes: 0 })
    expect(await tabs.until(long.report())).toMatchObject({ state: 'waiting', attempt: 1, crashes: 1 })
  })

  test('has its whole timeout from its start', async () => {
    const member = await tabs.join()
    await tabs.add(900)
    const next = await tabs.add(5000, { timeout: 100 })
    await tabs.pass(950)
    expect(tabs.startedIds).toContain(next.id)
    member.tab.freeze()
    // The dispatcher waits two seconds longer than the timeout.
    await tabs.pass(1700)
    expect(await tabs.until(next.state())).toBe('running')
    await tabs.pass(600)
    expect(await tabs.until(next.state())).toBe('failed')
  })

  test('does not start after it was cancelled', async () => {
    const { member, long, next } = await behindLongTask(600)
    await tabs.until(next.cancel())
    await tabs.pass(150)
    expect(tabs.mailboxOf(member).filter((name) => name.startsWith('next'))).toEqual([])
    await tabs.until(long.result())
    await tabs.pass(200)
    expect(tabs.startedIds).toEqual(['long'])
  })

  test('is stopped by a cancellation after it has started', async () => {
    await tabs.join()
    await tabs.add(200)
    const next = await tabs.add(5000)
    await tabs.pass(400)
    expect(tabs.starts[1]?.signal.aborted).toBe(false)
    await tabs.until(next.cancel())
    await tabs.pass(100)
    expect(tabs.starts[1]?.signal.reason).toMatchObject({ code: 'Cancelled' })
  })

  test.each(['its stop', 'a pause'])('does not start if %s has overtaken the write of its start', async (what) => {
    const { member, next } = await behindLongTask(300)
    // The run gets its slot, but the write of its start does not leave yet.
    const turns: (() => void)[] = []
    member.nextTurn = (act) => void turns.push(act)
    await tabs.pass(300)
    await tabs.until<unknown>(what === 'a pause' ? tabs.queue.pause() : next.cancel())
    await tabs.pass(100)
    member.nextTurn = (act) => queueMicrotask(act)
    for (const turn of turns) turn()
    await tabs.pass(300)
    expect(tabs.startedIds).toEqual(['long'])
  })

  test('does not start after a pause has resolved', async () => {
    const { next } = await behindLongTask(600)
    await tabs.until(tabs.queue.pause())
    await tabs.pass(1500)
    expect(tabs.startedIds).toEqual(['long'])
    await tabs.until(tabs.queue.resume())
    await tabs.until(next.result())
  })

  test('does not start during a timed pause, after which prefetching resumes', async () => {
    const { member, next } = await behindLongTask(600)
    await tabs.until(tabs.queue.pause({ for: 3000 }))
    await tabs.pass(2500)
    expect(tabs.startedIds).toEqual(['long'])
    await tabs.until(next.result())
    await tabs.addAll(3, 600)
    await tabs.pass(450)
    expect(tabs.prefetchedBy(member)).not.toEqual([])
  })

  test('does not start after a pause has resolved that its page has not heard of', async () => {
    const { member } = await behindLongTask(600)
    member.tab.deafen(2000)
    await tabs.until(tabs.queue.pause())
    const started = tabs.startedIds
    await tabs.pass(3000)
    expect(tabs.startedIds).toEqual(started)
  })

  test.each<[string, (member: Member) => unknown]>([
    ['paused', ({ worker }) => worker.pause()],
    ['closing', ({ worker }) => void worker.close()],
  ])('is given back immediately by a worker that is %s', async (_, leave) => {
    const { member, long, next } = await behindLongTask(600)
    leave(member)
    await tabs.pass(100)
    expect(tabs.prefetchedBy(member)).toEqual([])
    await tabs.until(long.result())
    await tabs.pass(200)
    expect([tabs.startedIds, (await tabs.until(next.report())).attempt]).toEqual([['long'], 0])
  })
})

describe('nothing is prefetched', () => {
  test('in a queue with limits other than maxPending', async () => {
    const member = await tabs.join()
    await tabs.until(tabs.queue.configure({ rate: { limit: 100, per: 1000 } }))
    await tabs.addAll(3, 600)
    await tabs.pass(200)
    expect(tabs.prefetchedBy(member)).toEqual([])
    await tabs.until(tabs.queue.configure({ rate: undefined, maxPending: 100 }))
    await tabs.pass(50)
    expect(tabs.prefetchedBy(member)).not.toEqual([])
  })

  test.each<AddOptions>([{ dedup: { key: 'k' } }, { affinity: 'a' }, { maxCrashes: 0 }])(
    'while a task with %j is next, so that it gets a free slot',
    async (options) => {
      const member = await tabs.join()
      await tabs.add(400, { id: 'long' })
      await tabs.add(50, { id: 'special', ...options })
      const later = await tabs.add(50, { id: 'later', requires: member.labels })
      await tabs.pass(100)
      expect(tabs.prefetchedBy(member)).toEqual([])
      await tabs.until(later.result())
      expect(tabs.startedIds).toEqual(['long', 'special', 'later'])
    },
  )
})

test('a RunRight is valid for a second after an acknowledged write', async () => {
  const { tab, worker } = await tabs.join({}, 2000)
  const right = new RunRight(tab, paths, worker.id)
  await tabs.until(right.obtain())
  await tabs.pass(900)
  expect(right.isValid).toBe(true)
  await tabs.pass(100)
  expect(right.isValid).toBe(false)
  await tabs.until(right.obtain())
  expect(right.isValid).toBe(true)
  await tabs.until(right.end())
})

test('a closing worker releases its RunRight, so that the queue can be deleted', async () => {
  const member = await tabs.join()
  expect(tabs.mailboxOf(member)).toEqual(['own'])
  await tabs.until(member.worker.close())
  expect(await tabs.until(tabs.queue.delete())).toBe(true)
})

test('a paused worker takes no task until it is resumed', async () => {
  const { tab, worker } = await tabs.join()
  // The lease of this task is on its way when the worker is paused.
  tab.deafen(300)
  const task = await tabs.add(50)
  worker.pause()
  await tabs.pass(1000)
  expect([tabs.startedIds, worker.paused, worker.slots]).toEqual([[], true, 0])
  worker.resume()
  await tabs.until(task.result())
  expect(tabs.starts).toMatchObject([{ attempt: 0 }])
})

test('a worker continues if a full disk refuses the write of its pace', async () => {
  const member = await tabs.join()
  const refused: string[] = []
  member.tab.client.setData = async (path) => {
    refused.push(path)
    throw new KeeperError('QuotaExceeded')
  }
  expect(await tabs.until((await tabs.addAll(20, 500)).result())).toHaveLength(20)
  expect(refused).toContain(paths.worker(member.worker.id))
})
