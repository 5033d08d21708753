import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { TaskQuery } from '../../../../src/task-client/reading/task-query.ts'
import { type QueueTab, QueueTabs } from '../../tasks/queue-tabs.ts'

let tabs: QueueTabs
beforeEach(() => {
  tabs = new QueueTabs(17)
})
afterEach(() => tabs.close())

async function idsOf({ queue }: QueueTab, query?: TaskQuery): Promise<string[]> {
  const ids: string[] = []
  const read = async (): Promise<void> => {
    for await (const { id } of queue.tasks(query)) ids.push(id)
  }
  await tabs.until(read())
  return ids.sort()
}

/** One task in each state, by its name. */
async function everyState(): Promise<QueueTab> {
  await tabs.dispatch()
  const page = await tabs.openQueue()
  const { queue } = page
  await tabs.until(
    queue.worker(
      {
        double: (n) => {
          if (n < 0) throw new Error('negative')
          return 2 * n
        },
        slow: () => new Promise(() => undefined),
      },
      { slots: 2 },
    ),
  )
  await tabs.until((await tabs.until(queue.add('double', 1, { id: 'done' }))).result())
  await tabs.codeOf((await tabs.until(queue.add('double', -1, { id: 'failed' }))).result())
  await tabs.until(queue.add('slow', 'x', { id: 'running' }))
  await tabs.until(queue.add('double', 1, { id: 'delayed', delay: 600_000 }))
  await tabs.until(queue.add('double', 1, { id: 'blocked', after: ['running'] }))
  await tabs.until(queue.add('bytes', new Uint8Array(9), { id: 'waiting' }))
  await tabs.until((await tabs.until(queue.add('bytes', new Uint8Array(), { id: 'cancelled' }))).cancel())
  await tabs.pass(1000)
  return page
}

test('tasks are listed by their state and name, as their reports have them', async () => {
  const page = await everyState()
  const all = ['blocked', 'cancelled', 'delayed', 'done', 'failed', 'running', 'waiting']
  expect(await idsOf(page)).toEqual(all)
  for (const state of all) expect(await idsOf(page, { state: state as never })).toEqual([state])
  expect(await idsOf(page, { state: ['running', 'failed'] })).toEqual(['failed', 'running'])
  expect(await idsOf(page, { state: ['waiting', 'failed'] })).toEqual(['failed', 'waiting'])
  expect(await idsOf(page, { name: 'bytes' })).toEqual(['cancelled', 'waiting'])
  expect(await idsOf(page, { name: 'double', state: 'done' })).toEqual(['done'])
  expect(await idsOf(page, { name: 'nothing' })).toEqual([])
  expect(await idsOf(page, { limit: 2 })).toHaveLength(2)
  expect(await idsOf(page, { limit: 0 })).toEqual([])
  const { value } = await tabs.until(page.queue.tasks({ state: 'waiting' }).next())
  expect(value).toEqual(await tabs.until(page.queue.handle('bytes', 'waiting').report()))
})

test('a few tasks of a long queue cost a few reads', async () => {
  const page = await tabs.openQueue()
  const { queue, tab } = page
  const items = Array.from({ length: 2000 }, (_, i) => ({ name: 'double' as const, input: i }))
  await tabs.until(queue.addAll(items))
  const reads = vi.spyOn(tab.client, 'getData')
  const lists = vi.spyOn(tab.client, 'getChildren')
  expect(await idsOf(page, { limit: 5 })).toHaveLength(5)
  expect(reads.mock.calls.length + lists.mock.calls.length).toBeLessThan(100)
  expect(new Set(await idsOf(page)).size).toBe(2000)
})

test('a queue that was never used has no tasks', async () => {
  expect(await idsOf(await tabs.openQueue())).toEqual([])
})

test('a signal ends the list', async () => {
  const { queue } = await tabs.openQueue()
  await tabs.until(queue.addAll([1, 2].map((input) => ({ name: 'double', input }))))
  const stop = new AbortController()
  const tasks = queue.tasks({ signal: stop.signal })
  await tabs.until(tasks.next())
  stop.abort()
  expect(await tabs.codeOf(tasks.next())).toBe('Aborted')
  expect(await tabs.codeOf(queue.tasks({ signal: stop.signal }).next())).toBe('Aborted')
})
