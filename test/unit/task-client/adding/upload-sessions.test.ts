import { expect, test, vi } from 'vitest'
import { KeeperError } from '../../../../src/base/errors.ts'
import { Upload } from '../../../../src/files/upload.ts'
import { TaskQueue } from '../../../../src/tasks/task-queue.ts'
import { FileQueueTabs, photo } from '../../tasks/file-queue-tabs.ts'

test('an upload continues in a new session, and its task is added once', async () => {
  const tabs = new FileQueueTabs()
  await tabs.dispatch()
  const other = await tabs.page()
  const page = Object.assign(await tabs.openLasting(), { files: other.tab.host })
  const queue = new TaskQueue<{ read: { in: File; out: string } }>(page, 'q')
  const first = page.client.sessionId
  const onProgress = (): void => {
    if (page.client.sessionId === first) page.expire()
  }
  const task = await tabs.until(queue.add('read', photo(), { onProgress }))
  expect(page.client.sessionId).not.toBe(first)
  let runs = 0
  await tabs.until(other.queue.worker({ read: async (file) => `${await (file as File).text()} ${++runs}` }))
  expect(await tabs.until(task.result())).toBe('pixels 1')
  await tabs.pass(1000)
  expect(runs).toBe(1)
  await tabs.close()
})

test("a dropped upload is freed even if the file host's own session has just expired", async () => {
  const tabs = new FileQueueTabs()
  const page = await tabs.page()
  const { client, random, host } = page.tab
  const upload = await tabs.until(Upload.store({ client, random, files: host }, photo(), {}))
  vi.spyOn(host, 'drop').mockRejectedValueOnce(new KeeperError('SessionExpired', 'the session is over'))
  await tabs.until(upload.drop())
  expect(await tabs.fileNodes(page)).toEqual([])
  await tabs.pass(60_000)
  expect(tabs.held).toBe(0)
  await tabs.close()
})
