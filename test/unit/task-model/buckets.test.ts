import { afterEach, beforeEach, expect, test } from 'vitest'
import { Loads } from '../../../src/task-dispatcher/loads.ts'
import { QueuePaths } from '../../../src/task-model/queue-paths.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import { type Jobs, QueueTabs } from '../tasks/queue-tabs.ts'

let tabs: QueueTabs
beforeEach(() => {
  tabs = new QueueTabs()
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

const bucketsOf = async (name: string): Promise<number> => {
  const { client } = await tabs.open()
  const { tasks, keys } = new QueuePaths(name)
  const found = await tabs.until(Promise.all([client.getChildren(tasks), client.getChildren(keys)]))
  return found.reduce((sum, { children }) => sum + children.length, 0)
}

const openMail = async () => ({ queue: new TaskQueue<Jobs>(await tabs.open(), 'mail') })

test('a queue has the buckets that its tasks need, in any order in which they are added', async () => {
  tabs.isInLeadersProcess = true
  tabs.lag = () => tabs.draw() * 50
  await tabs.dispatch()
  const { queue } = await openMail()
  const other = new TaskQueue<Jobs>(await tabs.open(), 'mail')
  const worked: string[] = []
  await tabs.until(queue.worker({ slow: (input) => `${worked.push(input)}` }))
  expect(await bucketsOf('mail')).toBe(0)
  const adding = Array.from({ length: 60 }, (_, n) => (n % 2 ? queue : other).add('slow', `${n}`))
  const handles = await tabs.until(Promise.all(adding))
  await tabs.until(Promise.all(handles.map((task) => task.result())))
  expect(worked.sort()).toEqual(Array.from({ length: 60 }, (_, n) => `${n}`).sort())
  await tabs.until(queue.add('slow', 'once', { dedup: { key: 'k' } }))
  const made = await bucketsOf('mail')
  expect(made).toBeGreaterThan(1)
  expect(made).toBeLessThan(70)
})

test('a deleted queue recreates its buckets when it is used again', async () => {
  tabs.isInLeadersProcess = true
  await tabs.dispatch()
  const { queue } = await openMail()
  for (let round = 0; round < 2; round++) {
    await tabs.until(queue.add('slow', 'x', { id: 'same' }))
    expect(await bucketsOf('mail')).toBe(1)
    expect(await tabs.until(queue.delete())).toBe(true)
  }
})

test('a schedule creates only the buckets of the tasks that it has added', async () => {
  await tabs.dispatch()
  const { queue } = await openMail()
  await tabs.until(queue.configure({}))
  expect(await bucketsOf('mail')).toBe(0)
  await tabs.until(queue.schedule('often', { every: 2000 }, { name: 'slow', input: 'x' }))
  expect(await bucketsOf('mail')).toBe(0)
  await tabs.pass(3000)
  expect(await bucketsOf('mail')).toBe(1)
})

test('a new dispatcher loads few queues concurrently: urgent ones first, then in request order', async () => {
  const loads = new Loads(4)
  const began: number[] = []
  const ends: (() => void)[] = []
  const load = (n: number) => () => {
    began.push(n)
    return new Promise<number>((resolve, reject) => ends.push(() => (n === 1 ? reject(new Error('no')) : resolve(n))))
  }
  const all = Promise.allSettled(Array.from({ length: 10 }, (_, n) => loads.run(load(n), () => n === 8)))
  await Promise.resolve()
  expect(began).toEqual([0, 1, 2, 3])
  for (let n = 0; n < 10; n++) {
    ends[n]?.()
    await new Promise((resolve) => setTimeout(resolve))
    expect(began.length).toBe(Math.min(10, n + 5))
  }
  expect(began).toEqual([0, 1, 2, 3, 8, 4, 5, 6, 7, 9])
  expect((await all).map(({ status }) => status).filter((one) => one === 'rejected')).toHaveLength(1)
})
