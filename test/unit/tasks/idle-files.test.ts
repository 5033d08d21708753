import { expect, test, vi } from 'vitest'
import { FileQueueTabs, photo } from './file-queue-tabs.ts'

test('stored files are not examined while nothing is written', async () => {
  const tabs = new FileQueueTabs()
  tabs.browser.applied = () => tabs.server.server.status().applied
  const { queue } = await tabs.page()
  const task = await tabs.until(queue.add('read', photo()))
  await tabs.pass(30_000, 500)
  const list = vi.spyOn(tabs.browser.store, 'list')
  await tabs.pass(60_000, 500)
  expect([list.mock.calls.length, tabs.held]).toEqual([0, 1])
  await tabs.until(task.delete())
  await tabs.pass(15_000, 500)
  expect(tabs.held).toBe(0)
  await tabs.close()
})
