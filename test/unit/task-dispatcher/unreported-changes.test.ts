import { expect, onTestFinished, test, vi } from 'vitest'
import { Dispatcher } from '../../../src/task-dispatcher/dispatcher.ts'
import { watchQueues } from '../../../src/task-dispatcher/watch-queues.ts'
import type { DispatcherContext } from '../../../src/task-model/queue-context.ts'
import { QueuePaths } from '../../../src/task-model/queue-paths.ts'
import { QueueTabs } from '../tasks/queue-tabs.ts'

// A dispatcher must read an unknown task again if it first sees a later version of its record.
test.each(['new', 'rewritten'])('drained() waits for a %s task that a watch has yet to read', async (kind) => {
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
  const rewrite = async (id: string): Promise<void> => {
    const { data } = await tabs.until(tab.client.getData(paths.record(id)))
    await tabs.until(tab.client.setData(paths.record(id), data))
  }
  // The read that this write causes will show the cancellation, which follows the second task.
  await rewrite(first.id)
  const second = await tabs.until(queue.add('double', 2))
  if (kind === 'rewritten') await rewrite(second.id)
  await tabs.until(first.cancel())
  await tabs.pass(12_000)
  expect(slowReads).toHaveBeenCalledWith(paths.record(second.id), expect.anything())
  expect(onDrained).not.toHaveBeenCalled()

  slowReads.mockRestore()
  await tabs.until(second.cancel())
  await tabs.until(drained)
})

test('drained() waits for a task that a watch has missed while the dispatcher was reading', async () => {
  const tabs = new QueueTabs()
  onTestFinished(() => tabs.close())
  const paths = new QueuePaths('q')
  const watching = watchQueues(await tabs.open())
  const { client, clock } = watching
  let isMissing = false
  let reportGap = (): void => undefined
  const followPrepared: DispatcherContext['followPrepared'] = (below, listener, handlers) => {
    reportGap = handlers.missed
    return watching.followPrepared(below, (changes) => !isMissing && listener(changes), handlers)
  }
  await tabs.until(new Dispatcher({ ...watching, followPrepared }).start())
  const { queue } = await tabs.openQueue()
  const first = await tabs.until(queue.add('double', 1))
  const onDrained = vi.fn()
  const drained = queue.drained().then(onDrained)
  await tabs.pass(2000)

  const getData = client.getData.bind(client)
  const slowReads = vi.spyOn(client, 'getData').mockImplementation(async (path, options) => {
    if (path === paths.root) await new Promise<void>((resolve) => void clock.after(3000, resolve))
    return getData(path, options)
  })
  // The watch reads the new configuration for 3 s, and then the dispatcher's loop does.
  await tabs.until(queue.configure({ concurrency: 2 }))
  await tabs.pass(3500)
  isMissing = true
  const second = await tabs.until(queue.add('double', 2))
  await tabs.pass(500)
  isMissing = false
  reportGap()
  await tabs.until(first.cancel())
  slowReads.mockRestore()
  await tabs.pass(8000)
  expect(onDrained).not.toHaveBeenCalled()

  await tabs.until(second.cancel())
  await tabs.until(drained)
})
