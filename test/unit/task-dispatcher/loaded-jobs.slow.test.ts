// A worker prefers the jobs that it has loaded only while more than four jobs have ready tasks.
import { afterEach, beforeEach, expect, test } from 'vitest'
import { sleep } from '../../../src/recipes/deadline.ts'
import type { TaskContext } from '../../../src/task-model/task-types.ts'
import { FileQueueTabs } from '../tasks/file-queue-tabs.ts'

let tabs: FileQueueTabs
beforeEach(() => {
  tabs = new FileQueueTabs()
})
afterEach(() => tabs.close())

test.each([0, 5])('tiny jobs do not wait after five models ran, beside %i jobs without a worker', async (idle) => {
  await tabs.dispatch()
  const { queue, tab } = await tabs.page()
  const transcribe = async (_: unknown, { setup }: TaskContext): Promise<void> => {
    await setup(() => ({}))
    await sleep(tab.clock, 100)
  }
  await tabs.until(queue.worker({ transcribe, thumbnail: () => 1 }))
  const run = (name: string, inputs: number[], group: string) =>
    queue.map(name, inputs, { group }).then((job) => job.result())
  await tabs.until(Promise.all(['a', 'b', 'c', 'd', 'e'].map((group) => run('transcribe', [1, 2, 3], group))))
  for (let n = 0; n < idle; n++) await tabs.until(queue.map('other', [n]))
  await tabs.until(queue.map('transcribe', Array(120).fill(0), { group: 'background', batches: false }))
  for (let n = 0; n < 6; n++) expect(await tabs.until(run('thumbnail', [n], 'user'), 2000)).toEqual([1])
})
