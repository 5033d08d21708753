// `context.after()` keeps no slot while a dependency's result cannot be read.
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { sleep } from '../../../../src/recipes/deadline.ts'
import type { TaskContext } from '../../../../src/task-model/task-types.ts'
import { captureWarnings } from '../../../fixtures/warnings.ts'
import { Browser, link } from '../../files/stage.ts'
import { ExecutorTabs } from '../../tasks/executor-tabs.ts'
import type { FilePage } from '../../tasks/file-queue-tabs.ts'

let tabs: ExecutorTabs
let there: Browser
let laptop: FilePage
let phone: FilePage
beforeEach(async () => {
  captureWarnings()
  tabs = new ExecutorTabs()
  await tabs.dispatch()
  there = new Browser(tabs, 'b2')
  laptop = await tabs.page()
  phone = await tabs.page({}, there)
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

const render = (n: number): Blob => new Blob([`${n};`])
const ping = (): string => 'pong'
const combining = () => vi.fn(async (_: unknown, { after }: TaskContext) => new Blob((await after()).flat()).text())

async function leave({ tab }: FilePage): Promise<void> {
  tab.host.close()
  await tabs.until(tab.client.close())
}

/** The phone does three parts while it is alone. Resolves with a function that retries them. */
async function doParts(kind: string, options = {}): Promise<() => Promise<unknown>> {
  const { queue } = phone
  await tabs.until(queue.worker({ render }))
  const ids = ['a', 'b', 'c']
  const parts =
    kind === 'a job'
      ? [await tabs.until(queue.map('render', [0, 1, 2], { id: 'j', ...options }))]
      : await tabs.until(Promise.all(ids.map((id, n) => queue.add('render', n, { id, ...options }))))
  await tabs.until(queue.add('combine', 0, { id: 'whole', after: parts, retry: 0, ...options }))
  await tabs.until(Promise.all(parts.map((part) => part.result())))
  if (kind === 'a job') return async () => (await laptop.queue.job('j'))?.retry()
  return () => Promise.all(ids.map((id) => laptop.queue.handle('render', id).retry()))
}

const whole = () => laptop.queue.handle('combine', 'whole')
const pings = (): Promise<unknown> =>
  tabs.until(
    laptop.queue.add('ping', 0).then((task) => task.result()),
    1000,
  )

describe.each(['a job', 'tasks'])('after %s whose results only a phone has', (kind) => {
  test.each([false, true])('the task leaves the only slot to their retry; ordered: %s', async (ordered) => {
    await tabs.until(phone.queue.configure({ groups: { g: { ordered } } }))
    const retry = await doParts(kind, { group: 'g' })
    await leave(phone)
    const combine = combining()
    const slowly = (n: number): Promise<Blob> => sleep(laptop.tab.clock, 8000).then(() => render(n))
    await tabs.until(laptop.queue.worker({ render: slowly, ping, combine }))
    expect(await pings()).toBe('pong')
    await tabs.pass(60_000)
    expect(await tabs.until(whole().report())).toMatchObject({
      reasonCode: 'input-unavailable',
      reason: expect.stringContaining('it is on device b2'),
    })
    await tabs.until(retry())
    expect(await tabs.until(whole().result(), 40_000)).toBe('0;1;2;')
    expect(combine).toHaveBeenCalledTimes(2)
  })

  test('the task continues when the phone returns', async () => {
    await doParts(kind)
    await leave(phone)
    await tabs.until(laptop.queue.worker({ combine: combining() }))
    await tabs.pass(20_000)
    phone = await tabs.page({}, there)
    phone.tab.host.startMaintenance()
    link([laptop.tab, tabs.browser], [phone.tab, there])
    expect(await tabs.until(whole().result(), 15_000)).toBe('0;1;2;')
  })

  test('the task leaves its slot if the phone is online, but cannot be reached', async () => {
    await doParts(kind)
    await tabs.until(laptop.queue.worker({ ping, combine: combining() }))
    expect(
      await tabs.until(
        laptop.queue.add('ping', 0).then((task) => task.result()),
        20_000,
      ),
    ).toBe('pong')
    link([laptop.tab, tabs.browser], [phone.tab, there])
    expect(await tabs.until(whole().result(), 15_000)).toBe('0;1;2;')
  })
})

test('a handler in a Web Worker gives up its slot', async () => {
  const retry = await doParts('a job')
  await leave(phone)
  await tabs.work('Web Worker', () => ({ render, combine: combining() }))
  await tabs.pass(3000)
  await tabs.until(retry())
  expect(await tabs.until(whole().result(), 15_000)).toBe('0;1;2;')
})

test('a task waits again for a dependency that is retried while its handler runs', async () => {
  const { queue } = laptop
  const part = vi.fn(() => 'second try').mockRejectedValueOnce(new Error('first try'))
  await tabs.until(queue.worker({ part, combine: (_, { after }) => sleep(laptop.tab.clock, 2000).then(after) }))
  const first = await tabs.until(queue.add('part', 0, { retry: 0 }))
  const task = await tabs.until(queue.add('combine', 0, { after: [first], onDepFail: 'run', retry: 0 }))
  await tabs.pass(1000)
  await tabs.until(first.retry())
  expect(await tabs.until(task.result(), 8000)).toEqual(['second try'])
})
