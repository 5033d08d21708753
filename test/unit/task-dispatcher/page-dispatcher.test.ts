import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { Dispatcher } from '../../../src/task-dispatcher/dispatcher.ts'
import { dispatch } from '../../../src/task-dispatcher/page-dispatcher.ts'
import { QUEUES_ROOT } from '../../../src/task-model/queue-paths.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'
import { QueueTabs } from '../tasks/queue-tabs.ts'

const HOUR = 3_600_000

let tabs: QueueTabs
const now = (): number => tabs.server.now
beforeEach(() => {
  tabs = new QueueTabs()
  tabs.plain = true
})
afterEach(async () => {
  await tabs.close()
  vi.restoreAllMocks()
})

test('a page that failed to dispatch retries while its session lives, and logs the reason', async () => {
  const warn = captureWarnings()
  const { queue, tab } = await tabs.openQueue()
  await tabs.until(queue.worker({ double: (n) => 2 * n }))
  const task = await tabs.until(queue.add('double', 1))
  const { acl } = await tabs.until(tab.client.getAcl(QUEUES_ROOT))
  await tabs.until(tab.client.setAcl(QUEUES_ROOT, [{ scheme: 'world', id: 'anyone', permissions: ['admin'] }]))
  const stop = dispatch(await tabs.openLasting(), now)
  await tabs.pass(12_000)
  expect(await tabs.until(task.state())).toBe('waiting')
  expect(warn.mock.calls).toEqual([[expect.stringMatching(/tasks.*NoAuth/)]])
  await tabs.until(tab.client.setAcl(QUEUES_ROOT, acl))
  expect(await tabs.until(task.result())).toBe(2)
  await tabs.until(stop())
})

test('only the first page in line watches the queues, and the next one takes over when it leaves', async () => {
  const start = vi.spyOn(Dispatcher.prototype, 'start')
  const { queue } = await tabs.openQueue()
  await tabs.until(queue.worker({ double: (n, { attempt }) => 2 * n + attempt }))
  const first = await tabs.openLasting()
  const stopFirst = dispatch(first, now)
  await tabs.pass(100)
  const others = [dispatch(await tabs.openLasting(), now), dispatch(await tabs.openLasting(), now)]
  expect(await tabs.until((await tabs.until(queue.add('double', 1))).result())).toBe(2)
  await tabs.pass(20_000)
  expect(start).toHaveBeenCalledTimes(1)
  await tabs.until(stopFirst())
  await tabs.until(first.client.close())
  expect(await tabs.until((await tabs.until(queue.add('double', 2))).result())).toBe(4)
  expect(start).toHaveBeenCalledTimes(2)
  for (const stop of others) await tabs.until(stop())
})

test("a page gives way to a gateway's dispatcher, waits out a change of leader, and takes over if none follows", async () => {
  tabs.plain = false
  const run = vi.spyOn(Dispatcher.prototype, 'run')
  const { queue } = await tabs.openQueue()
  const double = async (n: number) => tabs.until((await tabs.until(queue.add('double', n))).result())
  await tabs.until(queue.worker({ double: (n) => 2 * n }))
  const stop = dispatch(await tabs.openLasting(), now)
  expect(await double(1)).toBe(2)
  tabs.isInLeadersProcess = true
  for (let leaders = 0; leaders < 2; leaders++) {
    const { tab } = await tabs.dispatch({ depose: true })
    await tabs.until((run.mock.contexts[0] as Dispatcher).ended)
    await tabs.pass(5000)
    expect(await double(2)).toBe(4)
    await tabs.until(tab.client.close())
    await tabs.pass(1000)
  }
  expect(run).toHaveBeenCalledTimes(1)
  expect(await double(3)).toBe(6)
  await tabs.until(stop())
})

test.each([
  ['is an hour ahead', HOUR, 0, 0],
  ['is an hour behind', -HOUR, 0, 0],
  ['is set forward', 0, HOUR, 0],
  ['is set back', 0, -HOUR, 0],
  ['stops for a short sleep', HOUR, 0, 5000],
  ['stops for a sleep that ends the session', HOUR, 0, 30_000],
])("tasks follow an idle server's time if the dispatcher's clock %s", async (_, ahead, jump, sleep) => {
  const tab = await tabs.openLasting()
  const device = { ahead, slept: 0 }
  const visitor = Object.assign(tab, { wallTime: () => tabs.server.wall + device.ahead })
  const stop = dispatch(visitor, () => now() - device.slept)
  const { queue } = await tabs.openQueue()
  const ran: number[] = []
  await tabs.until(queue.worker({ double: (n) => ran.push(n) }))
  await tabs.until(queue.add('double', 1, { delay: 60_000, expires: 120_000 }))
  await tabs.until(queue.schedule('s', { every: HOUR, start: tabs.server.wall + 60_000 }, { name: 'double', input: 2 }))
  await tabs.pass(5000, 250)
  tab.freeze()
  await tabs.pass(sleep, 250)
  device.ahead += jump
  device.slept = sleep
  tab.thaw()
  await tabs.pass(54_000 - sleep, 250)
  expect(ran).toEqual([])
  await tabs.pass(2000)
  expect(ran.sort()).toEqual([1, 2])
  await tabs.until(stop())
})
