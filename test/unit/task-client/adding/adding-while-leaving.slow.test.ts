import { expect, onTestFinished, test, vi } from 'vitest'
import { KeeperError } from '../../../../src/base/errors.ts'
import { sleep } from '../../../../src/recipes/deadline.ts'
import type { AnyTasks } from '../../../../src/task-model/task-types.ts'
import { TaskQueue } from '../../../../src/tasks/task-queue.ts'
import { ExecutorTabs } from '../../tasks/executor-tabs.ts'

test('an input that cannot be read during a navigation does not fail, and is stored if the page stays', async () => {
  const tabs = new ExecutorTabs()
  onTestFinished(() => tabs.close())
  await tabs.dispatch({}, 10_000, true)
  const { tab } = await tabs.page()
  const store = vi.spyOn(tab.host, 'store').mockRejectedValue(new KeeperError('BadArguments', 'It cannot be read.'))
  const staying = sleep(tab.clock, 3000).then(() => store.mockRestore())
  const page = { state: 'visible', onChange: () => undefined, watchLeaving: () => () => staying } as const
  const queue = new TaskQueue<AnyTasks>({ ...tab, files: tab.host, page }, 'q')
  const job = await tabs.until(queue.map('work', [new Blob(['photo'])]))
  await tabs.until(job.added)
  expect(await tabs.until(job.progress())).toMatchObject({ open: 1, failed: 0 })
})
