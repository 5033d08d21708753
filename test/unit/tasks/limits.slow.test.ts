import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { QueueTabs } from './queue-tabs.ts'

let tabs: QueueTabs
beforeEach(() => {
  tabs = new QueueTabs()
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

/** A worker whose runs last `ms` milliseconds, and a list of what has run when. */
async function busy(slots: number, ms: number) {
  const { tab, queue } = await tabs.openQueue()
  const starts: { readonly text: string; readonly at: number }[] = []
  let running = 0
  let most = 0
  await tabs.until(
    queue.worker(
      {
        slow: async (text) => {
          starts.push({ text, at: tabs.server.now })
          most = Math.max(most, ++running)
          await new Promise<void>((resolve) => tab.clock.after(ms, resolve))
          running--
          return text
        },
      },
      { slots },
    ),
  )
  return { queue, starts, most: () => most }
}

const many = (count: number, group: string, from = 0) =>
  Array.from({ length: count }, (_, n) => ({ name: 'slow' as const, input: `${group}${n + from}`, options: { group } }))

describe('groups', () => {
  test('take turns by weight, regardless of which has tasks first', async () => {
    const { queue, starts } = await busy(1, 100)
    await tabs.until(queue.configure({ groups: { b: { weight: 2 } } }))
    const tasks = await tabs.until(queue.addAll([...many(12, 'a'), ...many(12, 'b')]))
    await tabs.dispatch()
    await tabs.until(Promise.all(tasks.map((task) => task.result())))
    const first = starts.slice(0, 12).map(({ text }) => text.charAt(0))
    expect(first.filter((group) => group === 'b')).toHaveLength(8)
    expect(starts.filter(({ text }) => text.startsWith('a')).map(({ text }) => text)).toEqual(
      many(12, 'a').map(({ input }) => input),
    )
  })

  test('that were blocked get no extra turns afterwards', async () => {
    const { queue, starts } = await busy(1, 100)
    await tabs.until(queue.configure({ groups: { a: { concurrency: 0 } } }))
    await tabs.until(queue.addAll([...many(20, 'a'), ...many(40, 'b')]))
    await tabs.dispatch()
    while (starts.length < 15) await tabs.pass(50)
    await tabs.until(queue.configure({ groups: { a: undefined } }))
    while (starts.length < 27) await tabs.pass(50)
    const after = starts.slice(17, 27).map(({ text }) => text.charAt(0))
    expect(after.filter((group) => group === 'b')).toHaveLength(5)
  })

  test('have limits of their own, which do not hold up others', async () => {
    const { queue, starts, most } = await busy(8, 400)
    await tabs.until(queue.configure({ eachGroup: { concurrency: 2 }, groups: { held: { concurrency: 0 } } }))
    await tabs.dispatch()
    const tasks = await tabs.until(queue.addAll([...many(6, 'a'), ...many(6, 'b'), ...many(1, 'held')]))
    await tabs.pass(300)
    expect(starts.map(({ text }) => text.charAt(0)).sort()).toEqual(['a', 'a', 'b', 'b'])
    expect((await tabs.until(tasks[12]!.report())).reason).toBe('the group held is held')
    await tabs.until(Promise.all(tasks.slice(0, 12).map((task) => task.result())))
    expect(most()).toBe(4)
    await tabs.until(queue.configure({ groups: undefined }))
    expect(await tabs.until(tasks[12]!.result())).toBe('held0')
  })

  test('also limit tasks without a group, whose reports show it', async () => {
    const { queue } = await busy(1, 100)
    await tabs.until(queue.configure({ eachGroup: { concurrency: 0 } }))
    await tabs.dispatch()
    const task = await tabs.until(queue.add('slow', 'x'))
    await tabs.pass(300)
    expect((await tabs.until(task.report())).reason).toBe('tasks without a group are held')
  })

  test('and queues have rate limits', async () => {
    const { queue, starts } = await busy(20, 10)
    await tabs.until(queue.configure({ eachGroup: { rate: { limit: 2, per: 1000 } } }))
    await tabs.dispatch()
    const tasks = await tabs.until(queue.addAll([...many(6, 'a'), ...many(2, 'b')]))
    await tabs.until(Promise.all(tasks.map((task) => task.result())))
    const times = (group: string) => starts.filter(({ text }) => text.startsWith(group)).map(({ at }) => at)
    const [a, b] = [times('a'), times('b')]
    expect((a[5] as number) - (a[0] as number)).toBeGreaterThanOrEqual(2000)
    expect((b[1] as number) - (a[0] as number)).toBeLessThan(1500)
    await tabs.until(queue.configure({ eachGroup: undefined, rate: { limit: 1, per: 500 } }))
    const more = await tabs.until(queue.addAll(many(4, 'c')))
    await tabs.until(Promise.all(more.map((task) => task.result())))
    const c = times('c')
    expect((c[3] as number) - (c[0] as number)).toBeGreaterThanOrEqual(1400)
  })
})

describe('the queue', () => {
  test('is paused and resumed by one write, reports its state, and limits concurrency', async () => {
    const { queue, starts, most } = await busy(8, 200)
    await tabs.dispatch()
    await tabs.until(queue.pause())
    const tasks = await tabs.until(queue.addAll(many(6, 'x')))
    await tabs.pass(500)
    expect(starts).toEqual([])
    expect(await tabs.until(tasks[0]!.report())).toMatchObject({ state: 'waiting', reason: 'the queue is paused' })
    await tabs.until(queue.configure({ concurrency: 3 }))
    await tabs.until(queue.resume())
    expect(await tabs.until(queue.config())).toEqual({ concurrency: 3 })
    await tabs.until(Promise.all(tasks.map((task) => task.result())))
    expect(most()).toBe(3)
  })

  test('still returns the handle of an existing task when it is full', async () => {
    const { queue } = await busy(1, 100)
    await tabs.until(queue.configure({ maxPending: 1, paused: true }))
    await tabs.dispatch()
    await tabs.until(queue.add('slow', 'x', { id: 'one' }))
    await tabs.pass(1500)
    expect((await tabs.until(queue.add('slow', 'x', { id: 'one' }))).id).toBe('one')
    expect(await tabs.codeOf(queue.add('slow', 'x', { id: 'one', onDuplicate: 'reject' }))).toBe('NodeExists')
    expect(await tabs.codeOf(queue.add('slow', 'x', { id: 'two' }))).toBe('QueueFull')
    await tabs.until(queue.resume())
  })

  test('refuses more than maxPending, drains, and takes more again', async () => {
    const { queue } = await busy(4, 100)
    await tabs.until(queue.configure({ maxPending: 5 }))
    await tabs.until(queue.pause())
    await tabs.dispatch()
    const tasks = await tabs.until(queue.addAll(many(5, 'x')))
    expect(await tabs.codeOf(queue.add('slow', 'one too many'))).toBe('QueueFull')
    const other = await tabs.openQueue()
    await tabs.pass(1500)
    expect(await tabs.codeOf(other.queue.add('slow', 'one too many'))).toBe('QueueFull')
    expect(await tabs.codeOf(queue.drained({ timeout: 2000 }))).toBe('Timeout')
    await tabs.until(queue.resume())
    await tabs.until(queue.drained())
    for (const task of tasks) expect(await tabs.until(task.state())).toBe('done')
    await tabs.pass(1000)
    expect(await tabs.until((await tabs.until(queue.add('slow', 'more'))).result())).toBe('more')
  })

  test('accepts any number of tasks sequentially, however low maxPending is', async () => {
    await tabs.dispatch({ keep: 3 })
    const { queue } = await tabs.openQueue()
    await tabs.until(queue.worker({ double: (n) => n * 2 }))
    await tabs.until(queue.configure({ maxPending: 5 }))
    for (let n = 0; n < 30; n++) {
      expect(await tabs.until((await tabs.until(queue.add('double', n))).result())).toBe(2 * n)
      await tabs.pass(4000)
    }
  })

  test('writes its statistics once a second, even if it is always busy', async () => {
    await tabs.dispatch({ keep: 3 })
    const { queue } = await tabs.openQueue()
    await tabs.until(queue.worker({ double: (n) => n * 2 }, { slots: 20 }))
    // The page decides by the statistics whether there is room. With old ones it would refuse
    // tasks.
    await tabs.until(queue.configure({ maxPending: 250 }))
    tabs.step = 10
    tabs.lag = () => 20
    const added: Promise<unknown>[] = []
    for (let n = 0; n < 600; n++) {
      added.push(queue.add('double', n))
      await tabs.pass(10)
    }
    await tabs.until(Promise.all(added))
  })

  test('resolves a drained() call that was made before there was a dispatcher', async () => {
    const { queue } = await tabs.openQueue()
    const drained = queue.drained()
    await tabs.pass(500)
    const { dispatcher } = await tabs.dispatch()
    await tabs.until(drained)
    await tabs.until(dispatcher.stop())
    const again = queue.drained()
    await tabs.pass(500)
    await tabs.dispatch()
    await tabs.until(again)
  })

  test('times out a drained() call even without a connection', async () => {
    const { tab, queue } = await tabs.openQueue()
    tabs.fate = () => 'cut before'
    tab.cut()
    await tabs.pass(50)
    const asked = tabs.server.now
    expect(await tabs.codeOf(queue.drained({ timeout: 1000 }))).toBe('Timeout')
    expect(tabs.server.now - asked).toBeLessThan(1200)
  })

  test('keeps the turns of a group that is held by its own running tasks', async () => {
    const { queue, starts } = await busy(2, 100)
    await tabs.until(queue.configure({ eachGroup: { concurrency: 1 }, groups: { a: { concurrency: 1, weight: 10 } } }))
    for (const group of ['b', 'c', 'd', 'e', 'f', 'a']) {
      const jobs = Array.from({ length: 60 }, () => ({ name: 'slow', input: group, options: { group } }) as const)
      await tabs.until(queue.addAll(jobs))
    }
    starts.splice(0)
    await tabs.dispatch()
    while (starts.length < 80) await tabs.pass(50)
    expect(starts.slice(0, 80).filter(({ text }) => text === 'a').length).toBeGreaterThan(35)
  })

  test('explains why a limit is invalid', async () => {
    const { queue } = await tabs.openQueue()
    const bad = [
      { concurrency: -1 },
      { rate: { limit: 0, per: 1 } },
      { groups: { a: { weight: 0 } } },
      { groups: { '': {} } },
      { maxPending: 0 },
      { paused: 1 },
    ]
    const paths: unknown[] = []
    for (const change of bad) {
      paths.push(((await tabs.errorOf(queue.configure(change as never))) as { path: string }).path)
    }
    expect(paths).toEqual(['concurrency', 'rate.limit', 'groups.a.weight', 'groups', 'maxPending', 'paused'])
  })
})
