import { expect, onTestFinished, test, vi } from 'vitest'
import { QueuePaths } from '../../../src/task-model/queue-paths.ts'
import { QueueTabs } from '../tasks/queue-tabs.ts'

test('drained() waits while a watching dispatcher has read the end of one task, but not yet the next', async () => {
  const tabs = new QueueTabs()
  onTestFinished(() => tabs.close())
  const paths = new QueuePaths('q')
  const { client, clock } = (await tabs.dispatch()).tab
  const { tab, queue } = await tabs.openQueue()
  const first = await tabs.until(queue.add('double', 1))
  const onDrained = vi.fn()
  const drained = queue.drained().then(onDrained)
  await tabs.pass(2000)

  const getData = client.getData.bind(client)
  const slowReads = vi.spyOn(client, 'getData').mockImplementation(async (path, options) => {
    if (path.startsWith(paths.tasks)) await new Promise<void>((resolve) => void clock.after(3000, resolve))
    return getData(path, options)
  })
  // The read that this write causes will show the cancellation, which follows the second task.
  const { data } = await tabs.until(tab.client.getData(paths.record(first.id)))
  await tabs.until(tab.client.setData(paths.record(first.id), data))
  const second = await tabs.until(queue.add('double', 2))
  await tabs.until(first.cancel())
  await tabs.pass(8000)
  expect(slowReads).toHaveBeenCalledWith(paths.record(second.id), expect.anything())
  expect(onDrained).not.toHaveBeenCalled()

  slowReads.mockRestore()
  await tabs.until(second.cancel())
  await tabs.until(drained)
})
