// A guest's `context.id` is an idempotency key, and does not show the id that the application chose.
import { afterEach, beforeEach, expect, test } from 'vitest'
import type { TaskContext } from '../../../../src/task-model/task-types.ts'
import { ExecutorTabs, numbers } from '../../tasks/executor-tabs.ts'

let tabs: ExecutorTabs
beforeEach(async () => {
  tabs = new ExecutorTabs()
  tabs.step = 100
  await tabs.dispatch()
})
afterEach(() => tabs.close())

test('each task and each item has one id at all guests, with and without batches', async () => {
  const { queue } = await tabs.page()
  const ids = new Map<string, string[]>()
  const work = (input: string, { id }: TaskContext): void => {
    const isFirst = !ids.has(input)
    ids.set(input, [...(ids.get(input) ?? []), id])
    // The failed item leaves its batch, and goes to the other guest.
    if (isFirst && input.endsWith('0')) throw new Error('HTTP 504')
  }
  await tabs.work('guest', () => ({ work }))
  await tabs.work('Web Worker of a guest', () => ({ work }))
  for (const id of ['private-a', 'private-b']) {
    const task = await tabs.until(queue.add('work', `task ${id} 0`, { id: `${id}-task` }))
    await tabs.until(task.result())
    const inputs = numbers(60).map((n) => `${id} ${n}`)
    await tabs.until(queue.map('work', inputs, { id }).then((job) => job.result()))
  }
  for (const [input, [first, ...others]] of ids) expect(others, input).toEqual(input.endsWith('0') ? [first] : [])
  const distinct = new Set([...ids.values()].flat())
  expect(distinct.size).toBe(122)
  expect([...distinct].join()).not.toContain('private')
})

test('no frame to a guest has meta, or an id such as the name of a file', async () => {
  const { queue } = await tabs.page()
  const frames: string[] = []
  const onFrame = (frame: Uint8Array): number => frames.push(new TextDecoder().decode(frame))
  await tabs.work('guest', () => ({ work: (input) => input }), { onFrame })
  const meta = 'private meta'
  await tabs.until(queue.add('work', 'public task', { id: 'private.txt', meta }).then((task) => task.result()))
  const inputs = numbers(20).map((n) => `public ${n}`)
  await tabs.until(queue.map('work', inputs, { id: 'private-job', meta }).then((job) => job.result()))
  expect(frames.join()).toMatch(/public task.*public 19/s)
  expect(frames.join()).not.toContain('private')
})
