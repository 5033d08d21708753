import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { QueuePaths } from '../../../src/task-model/queue-paths.ts'
import { decodeRecord, encodeRecord } from '../../../src/task-model/records/task-record.ts'
import { cancelledRecord } from '../../../src/task-model/transitions.ts'
import { QueueTabs } from '../tasks/queue-tabs.ts'

let tabs: QueueTabs
beforeEach(() => {
  tabs = new QueueTabs()
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

/**
 * A queue whose worker records when each run begins and ends. Tasks of `bad` fail; each run takes
 * 300 ms.
 */
async function recording() {
  await tabs.dispatch()
  const { tab, queue } = await tabs.openQueue()
  const bad = new Set<string>()
  const seen: string[] = []
  const work = async (_: unknown, { id }: { readonly id: string }): Promise<never> => {
    seen.push(`${id} begins`)
    await new Promise<void>((resolve) => tab.clock.after(300, resolve))
    seen.push(`${id} ends`)
    if (bad.has(id)) throw new Error('no')
    return id as never
  }
  await tabs.until(queue.worker({ slow: work }, { slots: 8 }))
  const add = (id: string, options: object = {}) => tabs.until(queue.add('slow', '', { id, ...options }))
  const lettersOf = async () => (await tabs.until(queue.deadLetters())).map(({ id }) => id).sort()
  const drain = async () => {
    await tabs.until(queue.drained())
    return seen.splice(0)
  }
  return { tab, queue, bad, seen, add, lettersOf, drain }
}

describe('dead letters that are retried together', () => {
  test('do not run before their dependencies', async () => {
    const { queue, bad, add, drain } = await recording()
    bad.add('z')
    // The ids sort the other way round.
    await add('z')
    await add('m', { after: ['z'] })
    await add('a', { after: ['m'] })
    expect(await drain()).toEqual(['z begins', 'z ends'])
    bad.clear()
    expect(await tabs.until(queue.retryDeadLetters())).toBe(3)
    expect(await drain()).toEqual(['z begins', 'z ends', 'm begins', 'm ends', 'a begins', 'a ends'])
  })

  test('fail again with their dependencies, and can be retried once more', async () => {
    const { queue, bad, add, drain, lettersOf } = await recording()
    bad.add('z')
    await add('z')
    await add('a', { after: ['z'] })
    await drain()
    expect(await tabs.until(queue.retryDeadLetters())).toBe(2)
    expect(await drain()).toEqual(['z begins', 'z ends'])
    expect(await lettersOf()).toEqual(['a', 'z'])
    bad.clear()
    expect(await tabs.until(queue.retryDeadLetters())).toBe(2)
    expect(await drain()).toEqual(['z begins', 'z ends', 'a begins', 'a ends'])
  })

  test('wait for each other even if one of them had been retried alone before', async () => {
    const { queue, bad, add, drain } = await recording()
    bad.add('z').add('a')
    await add('z')
    const a = await add('a', { after: ['z'] })
    await drain()
    expect(await tabs.until(a.retry())).toBe(true)
    expect(await drain()).toEqual([])
    bad.clear()
    expect(await tabs.until(queue.retryDeadLetters())).toBe(2)
    expect(await drain()).toEqual(['z begins', 'z ends', 'a begins', 'a ends'])
  })

  test('with the same key do not run concurrently: only the latest is retried', async () => {
    const { queue, bad, add, drain, lettersOf } = await recording()
    for (const id of ['d', 'c', 'b', 'a']) {
      bad.add(id)
      await add(id, { dedup: { key: 'k' } })
      if (id === 'c') await add('after-c', { after: ['c'] })
      await drain()
    }
    bad.clear()
    expect(await tabs.until(queue.retryDeadLetters())).toBe(1)
    expect(await drain()).toEqual(['a begins', 'a ends'])
    expect(await lettersOf()).toEqual(['after-c', 'b', 'c', 'd'])
  })
})

describe('a failed task that is retried manually', () => {
  test('waits for tasks that were retried before it, and fails again because of those that stay failed', async () => {
    const { queue, bad, add, drain } = await recording()
    bad.add('x').add('y')
    await add('x')
    await add('y')
    await add('app', { after: ['x', 'y'] })
    await drain()
    bad.clear()
    expect(await tabs.until(queue.handle('slow', 'x').retry())).toBe(true)
    const app = queue.handle('slow', 'app')
    expect(await tabs.until(app.retry())).toBe(true)
    expect(await drain()).toEqual(['x begins', 'x ends'])
    expect(await tabs.until(app.report())).toMatchObject({
      state: 'failed',
      reason: expect.stringMatching(/y failed$/),
    })
    expect(await tabs.until(queue.handle('slow', 'y').retry())).toBe(true)
    expect(await tabs.until(app.retry())).toBe(true)
    expect(await tabs.until(app.report())).toMatchObject({ state: 'blocked', reason: 'waits for y to end' })
    expect(await drain()).toEqual(['y begins', 'y ends', 'app begins', 'app ends'])
  })

  test('is retried once although the reply was lost, even if it has failed again by then', async () => {
    tabs.plain = true
    const { bad, add, drain } = await recording()
    const { tab, queue: other } = await tabs.openQueue()
    bad.add('x')
    await add('x')
    await drain()
    let isLost = false
    tabs.fate = (frame) => {
      const isRetry = new TextDecoder('latin1').decode(frame).includes('/tk/q/q/x/x')
      if (isLost || !isRetry) return 'passes'
      isLost = true
      tab.freeze()
      return 'cut after'
    }
    const retrying = other.handle('slow', 'x').retry()
    await tabs.pass(1000)
    expect(isLost).toBe(true)
    tab.thaw()
    await tabs.pass(2000)
    expect(await tabs.until(retrying)).toBe(true)
    expect(await drain()).toEqual(['x begins', 'x ends'])
  })

  test('is refused while another task has its key, and gets the key afterwards', async () => {
    const { queue, bad, add, drain, lettersOf } = await recording()
    bad.add('old')
    const old = await add('old', { dedup: { key: 'k' } })
    await drain()
    const next = await add('next', { dedup: { key: 'k' } })
    expect(await tabs.errorOf(old.retry())).toMatchObject({ code: 'NodeExists', path: 'dedup.key' })
    expect(await tabs.until(queue.retryDeadLetters())).toBe(0)
    expect(await lettersOf()).toEqual(['old'])
    await tabs.until(next.result())
    expect(await tabs.until(old.retry())).toBe(true)
    expect((await add('third', { dedup: { key: 'k' } })).id).toBe('old')
    await drain()
  })

  test('is refused while a task with its key runs, even if the rerun that held the key was cancelled', async () => {
    const { tab, queue, bad, add, drain } = await recording()
    bad.add('old')
    const old = await add('old', { dedup: { key: 'k' } })
    await drain()
    await add('runs', { dedup: { key: 'k', mode: 'rerun' } })
    await tabs.pass(100)
    await tabs.until((await add('next', { dedup: { key: 'k', mode: 'rerun' } })).cancel())
    expect(await tabs.errorOf(old.retry())).toMatchObject({ code: 'NodeExists', path: 'dedup.key' })
    expect(await drain()).toEqual(['runs begins', 'runs ends'])
    bad.clear()
    expect(await tabs.until(old.retry())).toBe(true)
    await drain()
    expect(tab.client.state).toBe('connected')
    expect(await tabs.until(queue.deadLetters())).toEqual([])
  })

  test.each(['retried', 'added'])(
    'never runs at the same time as one that is added with its key, when it is %s first',
    async (first) => {
      const { tab, add, bad, drain, lettersOf } = await recording()
      bad.add('old')
      const old = await add('old', { dedup: { key: 'k' } })
      await drain()
      const other = await tabs.openQueue()
      const adds = () => other.queue.add('slow', '', { id: 'new', dedup: { key: 'k' } })
      const [late, meanwhile] = first === 'retried' ? [other.tab, () => old.retry()] : [tab, adds]
      // The later call has read the key before the earlier one takes it.
      const multi = late.client.multi.bind(late.client)
      late.client.multi = async (...args) => {
        late.client.multi = multi
        await meanwhile()
        return multi(...args)
      }
      if (first === 'retried') expect((await tabs.until(adds())).id).toBe('old')
      else expect(await tabs.codeOf(old.retry())).toBe('NodeExists')
      expect(await drain()).toEqual(first === 'retried' ? ['old begins', 'old ends'] : ['new begins', 'new ends'])
      expect(await lettersOf()).toEqual(['old'])
    },
  )
})

describe('a cancelled task that is retried manually', () => {
  test('runs with its input, and the run that was cancelled cannot complete it', async () => {
    const { queue, seen, add, drain } = await recording()
    const waits = await add('waits', { delay: 60_000 })
    const runs = await add('runs')
    await tabs.pass(100)
    for (const task of [waits, runs]) expect(await tabs.until(task.cancel())).toBe('cancelled')
    expect(await tabs.until(queue.retryDeadLetters())).toBe(0)
    for (const task of [waits, runs]) expect(await tabs.until(task.retry())).toBe(true)
    expect(await tabs.until(runs.result())).toBe('runs')
    await drain()
    expect(seen).toEqual([])
    expect(await tabs.until(runs.report())).toMatchObject({ state: 'done', attempt: 1 })
    expect(await tabs.until(runs.retry())).toBe(false)
  })

  test('stays cancelled where its input is gone', async () => {
    const { tab, add } = await recording()
    const old = await add('old', { delay: 1000, dedup: { key: 'k', mode: 'debounce' } })
    await add('new', { delay: 1000, dedup: { key: 'k', mode: 'debounce' } })
    const other = await add('other', { delay: 1000 })
    // As a page of an earlier build cancels it.
    const path = new QueuePaths('q').record('other')
    const record = decodeRecord((await tabs.until(tab.client.getData(path))).data)
    await tabs.until(tab.client.setData(path, encodeRecord(cancelledRecord(record, ''))))
    for (const task of [old, other]) expect(await tabs.until(task.retry())).toBe(false)
  })
})

test('an addAll item may depend on an item that was deduplicated into an existing task', async () => {
  const { queue, add, drain } = await recording()
  await add('there', { dedup: { key: 'k' } })
  const tasks = await tabs.until(
    queue.addAll([
      { name: 'slow', input: '', options: { id: 'app', after: ['a', { id: 'b' }] } },
      { name: 'slow', input: '', options: { id: 'a', dedup: { key: 'k' } } },
      { name: 'slow', input: '', options: { id: 'b' } },
    ]),
  )
  expect(tasks.map(({ id }) => id)).toEqual(['app', 'there', 'b'])
  const seen = await drain()
  expect(seen.indexOf('app begins')).toBe(4)
})
