import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import type { AddOptions } from '../../../src/task-model/task-types.ts'
import { type Member, PoolTabs } from '../tasks/pool-tabs.ts'

let tabs: PoolTabs
beforeEach(async () => {
  tabs = await PoolTabs.start()
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

describe('a worker that is much slower than another one', () => {
  const slowAndFast = async (): Promise<readonly [Member, Member]> => {
    const slow = await tabs.join({}, 1000)
    slow.slowness = 20
    return [slow, await tabs.join()]
  }

  test('gets none of the last tasks of a job', async () => {
    const [, fast] = await slowAndFast()
    const batch = await tabs.addAll(4, 50)
    expect(new Set(await tabs.until(batch.result()))).toEqual(new Set([fast.worker.id]))
  })

  test('gets a task while many wait', async () => {
    const [slow] = await slowAndFast()
    await tabs.addAll(40, 50)
    await tabs.pass(50)
    expect(slow.worker.running).toBe(1)
  })

  test('gets a task as soon as the fast worker is overdue', async () => {
    const [slow] = await slowAndFast()
    await tabs.add(10_000)
    // Such a task is not prefetched.
    await tabs.add(50, { maxCrashes: 0 })
    await tabs.pass(300)
    expect(slow.worker.running).toBe(1)
  })
})

describe('a task that is late', () => {
  /** The first worker has a task of 50 ms, and takes 2 s for it. The second one is idle. */
  async function lateTask(first = true, second = true, options: AddOptions = {}) {
    const errors: string[] = []
    const owner = await tabs.join({ speculative: first, onError: () => errors.push('owner') })
    const helper = await tabs.join({ speculative: second, onError: () => errors.push('helper') })
    owner.slowness = 40
    helper.worker.pause()
    await tabs.pass(50)
    const task = await tabs.add(50, options)
    helper.worker.resume()
    return { owner, helper, task, errors }
  }

  test('is completed by an idle worker, and its first run is aborted', async () => {
    const { owner, helper, task } = await lateTask()
    expect(await tabs.until(task.result(), 600)).toBe(helper.worker.id)
    expect(await tabs.until(task.report())).toMatchObject({ worker: helper.worker.id, attempt: 0, crashes: 0 })
    const [first, second] = tabs.starts
    expect([first?.signal.reason.code, second?.token.zxid]).toEqual(['LeaseLost', first?.token.zxid])
    expect([tabs.mailboxOf(owner), tabs.mailboxOf(helper)]).toEqual([['own'], ['own']])
  })

  test('keeps further tasks from its worker only while that worker is silent', async () => {
    const { owner, task } = await lateTask()
    await tabs.pass(10)
    owner.tab.freeze()
    await tabs.until(task.result(), 600)
    const next = await tabs.add(50, { requires: owner.labels })
    await tabs.pass(200)
    expect(tabs.mailboxOf(owner)).toEqual(['own'])
    owner.tab.thaw()
    expect(await tabs.until(next.result())).toBe(owner.worker.id)
  })

  test.each<[string, boolean, boolean, AddOptions]>([
    ['its worker has not opted in', false, true, {}],
    ['the idle worker has not opted in', true, false, {}],
    ['it has a deduplication key', true, true, { dedup: { key: 'k' } }],
  ])('runs once if %s', async (_, first, second, options) => {
    await tabs.join({ speculative: true }).then(({ worker }) => worker.pause())
    const { owner, task } = await lateTask(first, second, options)
    expect([await tabs.until(task.result()), tabs.starts.length]).toEqual([owner.worker.id, 1])
  })

  test('is not failed by a speculative run, which is tried three times', async () => {
    const { owner, helper, task } = await lateTask()
    helper.fails = true
    expect(await tabs.until(task.result())).toBe(owner.worker.id)
    expect([tabs.starts.length, (await tabs.until(task.report())).fails]).toEqual([4, 0])
  })

  test('reports only the failure of its first run to onError', async () => {
    const { owner, helper, task, errors } = await lateTask()
    owner.fails = true
    helper.fails = true
    await expect(tabs.until(task.result())).rejects.toMatchObject({ failure: { message: 'this page fails' } })
    expect([tabs.starts.length, errors]).toEqual([4, ['owner']])
  })

  test.each(['done', 'cancelled'])('aborts its speculative run when it is %s', async (end) => {
    const { helper, task } = await lateTask()
    helper.slowness = 200
    await tabs.pass(500)
    await tabs.until<unknown>(end === 'done' ? task.result() : task.cancel())
    await tabs.pass(150)
    expect([tabs.starts[1]?.signal.aborted, tabs.mailboxOf(helper)]).toEqual([true, ['own']])
  })

  test('gives the slot of its speculative run to a new task', async () => {
    const { helper } = await lateTask()
    helper.slowness = 200
    await tabs.pass(500)
    const next = await tabs.add(1)
    await tabs.pass(50)
    expect([tabs.starts[1]?.signal.aborted, tabs.starts[2]?.id]).toEqual([true, next.id])
  })

  test('keeps only the checkpoints of its first run', async () => {
    const { helper, task } = await lateTask()
    helper.slowness = 200
    await tabs.pass(500)
    for (const [at, context] of tabs.starts.entries()) {
      context.progress(at)
      await tabs.until(context.saveCheckpoint(at))
    }
    expect([tabs.starts.length, (await tabs.until(task.report())).progress]).toEqual([2, 0])
  })
})
