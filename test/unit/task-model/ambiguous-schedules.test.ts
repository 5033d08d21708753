import { afterEach, beforeEach, expect, test } from 'vitest'
import { QueuePaths } from '../../../src/task-model/queue-paths.ts'
import { encodeSchedule, readSchedule, type ScheduleTimes } from '../../../src/task-model/records/schedule.ts'
import { type QueueTab, QueueTabs } from '../tasks/queue-tabs.ts'

let tabs: QueueTabs
let page: QueueTab
beforeEach(async () => {
  tabs = new QueueTabs()
  page = await tabs.openQueue()
  await tabs.dispatch()
})
afterEach(async () => {
  expect(tabs.problems).toEqual([])
  await tabs.close()
})

const cron = '* * * * * *'
const schedule = (times: ScheduleTimes) => page.queue.schedule('report', times, { name: 'double', input: 1 })

test.each<[string, ScheduleTimes]>([
  ['tz', { cron, tz: 'BST' }],
  ['tz', { cron, tz: 'ast' }],
  ['tz', { cron, tz: 'EST' }],
  ['timezone', { cron, timezone: 'IST' }],
  ['cron', { cron: '01/02/2099 09:00' }],
  ['cron', { cron: '09:00 1/2/2099' }],
  ['cron', { cron: '1 2 2099 09:00' }],
  ['cron', { cron: '1,2,2099 09:00' }],
  ['cron', { cron: '01-02-49 09:00' }],
  ['cron', { cron: '2099-02-01 09:00 CST' }],
])('an ambiguous %s is refused: %j', async (path, times) => {
  const message = expect.stringContaining('ambiguous')
  expect(await tabs.errorOf(schedule(times))).toMatchObject({ code: 'BadArguments', path, message })
  expect(await tabs.until(page.queue.schedules())).toEqual([])
})

test.each<ScheduleTimes>([
  ...['UTC', 'GMT', 'CET', 'Europe/London', 'Japan'].map((tz) => ({ cron, tz })),
  ...['2099-02-01T09:00+02:00', '2099/02/01 09:00', '1 Feb 2099 09:00', '0 1-9/2 1-5 * *'].map((cron) => ({ cron })),
])('%j is accepted', async (times) => {
  await tabs.until(schedule(times))
  expect(await tabs.until(page.queue.schedules())).toMatchObject([{ times }])
})

test('a stored schedule in an ambiguous zone runs, and its page can set it again', async () => {
  const { client } = page.tab
  const path = new QueuePaths('q').schedule('report')
  await tabs.until(schedule({ cron }))
  const stored = readSchedule((await tabs.until(client.getData(path))).data) ?? expect.unreachable()
  await tabs.until(client.setData(path, encodeSchedule({ ...stored, tz: 'BST' })))
  await tabs.until(schedule({ cron, tz: 'BST' }))
  expect(await tabs.codeOf(schedule({ cron: '0 9 * * *', tz: 'BST' }))).toBe('BadArguments')
  let runs = 0
  await tabs.until(page.queue.worker({ double: () => ++runs }))
  await tabs.pass(5000)
  expect(runs).toBeGreaterThanOrEqual(4)
})
