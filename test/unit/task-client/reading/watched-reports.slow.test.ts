// Each cause that changes a report without a write to its task must wake the watchers.
import { afterEach, beforeEach, expect, test } from 'vitest'
import { announceHolder } from '../../../../src/files/holders.ts'
import { decodeRecord, encodeRecord, type FileRecord, isFileId, recordPath } from '../../../../src/files/records.ts'
import { sleep } from '../../../../src/recipes/deadline.ts'
import type { TaskQuery } from '../../../../src/task-client/reading/task-query.ts'
import type { AddOptions, AnyTasks, TaskReport } from '../../../../src/task-model/task-types.ts'
import { TaskQueue } from '../../../../src/tasks/task-queue.ts'
import { countRequests } from '../../tasks/counted-requests.ts'
import { type FilePage, FileQueueTabs, photo } from '../../tasks/file-queue-tabs.ts'

let tabs: FileQueueTabs
let here: FilePage
beforeEach(async () => {
  tabs = new FileQueueTabs()
  here = await tabs.page()
  await tabs.dispatch()
})
afterEach(() => tabs.close())

const add = (id: string, options?: AddOptions) => tabs.until(here.queue.add('send', 0, { ...options, id }))

/** Returns a function that lets time pass, and returns the task as a list and as a row show it. */
function watch(id: string, queue = here.queue, query: TaskQuery = {}) {
  let listed: TaskReport | null = null
  let row: TaskReport | null = null
  const followList = async (): Promise<void> => {
    for await (const tasks of queue.watchTasks(query)) listed = tasks.find((task) => task.id === id) ?? null
  }
  const followRow = async (): Promise<void> => {
    for await (const { report } of queue.watchReport(id, new AbortController())) row = report
  }
  // Both end with the page's session.
  void Promise.allSettled([followList(), followRow()])
  return async (ms: number): Promise<TaskReport | null> => {
    await tabs.pass(ms)
    if (query.state === undefined) expect(row).toEqual(listed)
    return listed
  }
}

test('watchers make no request while nothing changes, also before a distant due time', async () => {
  await tabs.until(here.queue.configure({ eachGroup: { ordered: true } }))
  await add('later', { delay: 1e10 })
  await tabs.until(here.queue.add('send', photo()))
  await add('last')
  const tab = await tabs.open()
  const after = watch('last', new TaskQueue<AnyTasks>(tab, 'q'))
  await after(3000)
  const requests = countRequests(tab.client)
  // Statistics are no part of a report.
  await tabs.until(here.queue.stats())
  expect(await after(150_000)).toMatchObject({ reasonCode: 'group-order' })
  expect(requests()).toEqual([])
})

test.each<TaskQuery>([{}, { state: 'waiting' }])('a delay ends, for the query %j', async (query) => {
  await add('task', { delay: 25_000 })
  const after = watch('task', here.queue, query)
  expect((await after(24_500))?.state).not.toBe('waiting')
  expect(await after(600)).toMatchObject({ state: 'waiting' })
})

test('a delay ends while the machine sleeps and its timers stand still', async () => {
  await add('task', { delay: 60_000 })
  const tab = await tabs.open(1e7)
  let slept = 0
  const clock = { ...tab.clock, now: () => tab.clock.now() - slept, after: sleepingTimer }
  function sleepingTimer(ms: number, then: () => void): () => void {
    const at = clock.now() + ms
    const look = (): void => {
      if (clock.now() >= at) then()
      else cancel = tab.clock.after(at - clock.now(), look)
    }
    let cancel = tab.clock.after(ms, look)
    return () => cancel()
  }
  const after = watch('task', new TaskQueue<AnyTasks>({ ...tab, clock }, 'q'))
  await after(1000)
  slept = 58_000
  await tabs.pass(slept)
  expect(await after(11_000)).toMatchObject({ state: 'waiting' })
})

test('a timed pause ends', async () => {
  await add('task')
  await tabs.until(here.queue.pause({ for: 5000 }))
  const after = watch('task')
  expect(await after(4000)).toMatchObject({ reasonCode: 'timed-pause' })
  expect(await after(1200)).toMatchObject({ reasonCode: 'no-worker' })
})

test('an older task of the group becomes due', async () => {
  await tabs.until(here.queue.configure({ eachGroup: { ordered: true } }))
  await add('older', { delay: 5000 })
  await add('task')
  const after = watch('task', here.queue, { name: 'send' })
  expect(await after(4000)).toMatchObject({ reasonCode: 'no-worker' })
  expect(await after(1200)).toMatchObject({ reasonCode: 'group-order' })
})

test('a worker opens, and the page begins to await the task', async () => {
  await add('first')
  const task = await add('task')
  const after = watch('task')
  expect(await after(2000)).toMatchObject({ reasonCode: 'no-worker' })
  await tabs.until(here.queue.worker({ send: () => sleep(here.tab.clock, 1e7) }))
  expect(await after(3000)).toMatchObject({ reason: 'waits for a free slot' })
  const waiting = tabs.codeOf(task.result({ timeout: 2000 }))
  expect((await after(500))?.reason).toMatch(/first may wait in a handler/)
  await waiting
  expect(await after(1500)).toMatchObject({ reason: 'waits for a free slot' })
})

test('the only browser with the input closes', async () => {
  const { adding } = await tabs.apart()
  const holder = { browser: 'b2', replica: adding.tab.replica, room: 1e9, lasting: false }
  await tabs.until(announceHolder(adding.tab.client, holder, new AbortController().signal))
  await tabs.until(adding.queue.add('send', photo(), { id: 'task', waitForCopy: false }))
  const after = watch('task')
  expect(await after(3000)).toMatchObject({ reasonCode: 'no-worker', copies: 1 })
  adding.tab.expire()
  expect(await after(1500)).toMatchObject({ reasonCode: 'input-unavailable' })
})

test("a file gets a copy, whereas another task's file causes no request", async () => {
  await tabs.until(here.queue.add('send', photo(), { id: 'task' }))
  const [file = ''] = (await tabs.fileNodes(here)).filter(isFileId)
  const tab = await tabs.open()
  const after = watch('task', new TaskQueue<AnyTasks>(tab, 'q'))
  expect(await after(3000)).toMatchObject({ copies: 1 })
  const requests = countRequests(tab.client)
  await tabs.until(here.tab.client.create(recordPath('ff')))
  await after(3000)
  expect(requests()).toEqual([])
  const record = decodeRecord((await tabs.until(here.tab.client.getData(recordPath(file)))).data) as FileRecord
  await tabs.until(here.tab.client.setData(recordPath(file), encodeRecord({ ...record, holders: ['b1', 'b2'] })))
  expect(await after(1500)).toMatchObject({ copies: 2 })
})
