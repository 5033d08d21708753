import { afterEach, beforeEach, expect, test } from 'vitest'
import { recordOfLease } from '../../../../src/task-model/path-owners.ts'
import { QueuePaths } from '../../../../src/task-model/queue-paths.ts'
import { TaskQueue } from '../../../../src/tasks/task-queue.ts'
import type { Tab } from '../../recipes/tabs.ts'
import { type Jobs, QueueTabs } from '../../tasks/queue-tabs.ts'

let tabs: QueueTabs
beforeEach(() => {
  tabs = new QueueTabs()
})
afterEach(() => tabs.close())

const queue = new QueuePaths('q')

/** A queue in this tab, and the paths below the tasks and mailboxes that it reads. */
function countReads(tab: Tab): { readonly queue: TaskQueue<Jobs>; readonly reads: string[] } {
  const reads: string[] = []
  const client = new Proxy(tab.client, {
    get(target, name) {
      const value: unknown = Reflect.get(target, name, target)
      if (typeof value !== 'function') return value
      return (path: unknown, ...rest: unknown[]) => {
        const isOfTask = String(path).startsWith(queue.tasks) || String(path).startsWith(queue.mailboxes)
        if (name === 'getData' && isOfTask) reads.push(String(path))
        return value.call(target, path, ...rest)
      }
    },
  })
  return { queue: new TaskQueue<Jobs>({ ...tab, client }, 'q'), reads }
}

test('a worker reads nothing for a task, and the page that waits reads the record once', async () => {
  tabs.isInLeadersProcess = true
  await tabs.dispatch()
  const [worker, caller] = [countReads(await tabs.open()), countReads(await tabs.open())]
  await tabs.until(worker.queue.worker({ double: async (n) => n * 2 }))
  worker.reads.length = 0
  const slow = { delay: 100 }
  const task = await tabs.until(caller.queue.add('double', 21, slow))
  expect(await tabs.until(task.result())).toBe(42)
  expect([worker.reads, caller.reads]).toEqual([[], [queue.record(task.id)]])
  // A second wait for another task sets its own watch.
  const [first, second] = await tabs.until(
    caller.queue.addAll([
      { name: 'double', input: 1, options: slow },
      { name: 'double', input: 2, options: slow },
    ]),
  )
  const both = Promise.all([first?.result(), first?.result(), second?.result()])
  expect(await tabs.until(both)).toEqual([2, 2, 4])
})

test('only a lease path maps to a record path', () => {
  expect(recordOfLease(queue.lease('w', 'a.b', 3))).toBe(queue.record('a.b'))
  for (const path of [queue.mailbox('w'), queue.record('a'), queue.worker('w'), '/tk/q', '/a/b/c', '/a/x/a/w/t.0'])
    expect(recordOfLease(path)).toBe(null)
})
