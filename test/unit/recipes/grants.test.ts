import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { KeeperError } from '../../../src/base/errors.ts'
import { Election } from '../../../src/recipes/election.ts'
import type { Hold } from '../../../src/recipes/hold.ts'
import { Locks } from '../../../src/recipes/locks.ts'
import { Semaphore } from '../../../src/recipes/semaphore.ts'
import { codeOf } from './lossy.ts'
import { type Tab, Tabs } from './tabs.ts'

let tabs: Tabs
beforeEach(() => {
  tabs = new Tabs()
})
afterEach(() => tabs.close())

type Request = (tab: Tab, options: { timeout?: number }, callback: (hold: Hold) => unknown) => Promise<unknown>
const lock: Request = (tab, options, callback) => new Locks(tab).request('stock', options, callback)
const permit: Request = (tab, options, callback) => new Semaphore(tab, 'stock', 1).request(options, callback)
const KINDS = [
  ['a lock', lock],
  ['a permit', permit],
] as const

/** Starts a request whose callback lasts until `end` is called. */
async function holding(request: (callback: (hold: Hold) => unknown) => Promise<unknown>) {
  let end = (): void => undefined
  let enter = (_: Hold): void => undefined
  const entered = new Promise<Hold>((resolve) => {
    enter = resolve
  })
  const result = request((hold) => {
    enter(hold)
    return new Promise((resolve) => {
      end = () => resolve('done')
    })
  })
  return { hold: await tabs.until(entered), result, end }
}

describe('after a wait', () => {
  const term = (tab: Tab, _: object, callback: (hold: never) => unknown) =>
    new Election(tab, 'stock', 'id').lead(callback as () => unknown)

  test.each([...KINDS, ['a term', term] as const])(
    '%s is not granted while reads succeed but writes do not reach the leader',
    async (_, request) => {
      const [holder, waiter] = [await tabs.open(), await tabs.open()]
      const first = await holding((callback) => request(holder, {}, callback))
      const callback = vi.fn()
      const second = request(waiter, {}, callback)
      await tabs.pass(200)
      let resume = (): void => undefined
      const stalled = new Promise<void>((resolve) => {
        resume = resolve
      })
      const multi = waiter.client.multi.bind(waiter.client)
      vi.spyOn(waiter.client, 'multi').mockImplementation((...call) => stalled.then(() => multi(...call)))
      first.end()
      await tabs.pass(1000)
      expect(callback).not.toHaveBeenCalled()
      resume()
      await tabs.until(second)
      expect(callback).toHaveBeenCalledOnce()
    },
  )

  test('a lock is granted although a full disk refuses the confirming write', async () => {
    const [holder, waiter] = [await tabs.open(), await tabs.open()]
    const first = await holding((callback) => lock(holder, {}, callback))
    const second = lock(waiter, {}, () => 'granted')
    await tabs.pass(200)
    vi.spyOn(waiter.client, 'multi').mockRejectedValue(new KeeperError('QuotaExceeded'))
    const sync = vi.spyOn(waiter.client, 'sync')
    first.end()
    expect(await tabs.until(second)).toBe('granted')
    expect(sync).toHaveBeenCalledOnce()
  })
})

test('a free lock needs no confirming write, unless its reply took long', async () => {
  const tab = await tabs.open()
  const multi = vi.spyOn(tab.client, 'multi')
  await tabs.until(lock(tab, {}, () => null))
  expect(multi).not.toHaveBeenCalled()
  tab.deafen(3000)
  await tabs.until(lock(tab, {}, () => null))
  expect(multi).toHaveBeenCalledOnce()
})

describe.each(KINDS)('with a timeout of 0, %s', (_, request) => {
  const attempt = (tab: Tab): Promise<unknown> => codeOf(request(tab, { timeout: 0 }, () => null))

  test('is granted if it is free, and is otherwise refused without leaving a node', async () => {
    const [a, b] = [await tabs.open(), await tabs.open()]
    tabs.lag = () => 60
    expect(await tabs.until(attempt(a))).toBe('resolved')
    await holding((callback) => request(b, {}, callback))
    expect(await tabs.until(attempt(a))).toBe('Timeout')
    expect(await tabs.until(a.client.getEphemerals())).toEqual([])
  })

  test('is refused immediately when the connection breaks, and while there is none', async () => {
    const tab = await tabs.open()
    tabs.lag = () => 60
    const pending = attempt(tab)
    tabs.server.stop()
    tabs.server.cut()
    expect(await tabs.until(pending, 100)).toBe('Timeout')
    expect(await tabs.until(attempt(tab), 50)).toBe('Timeout')
    tabs.server.start()
  })
})

test('with a timeout of 0, acquireAll takes free locks, and none if one is held', async () => {
  const [a, b] = [await tabs.open(), await tabs.open()]
  tabs.lag = () => 60
  await tabs.until(new Locks(a).acquireAll(['b', 'c'], { timeout: 0 }))
  expect(await tabs.until(codeOf(new Locks(b).acquireAll(['a', 'b'], { timeout: 0 })), 2000)).toBe('Timeout')
  expect(await tabs.until(b.client.getEphemerals())).toEqual([])
})

test('a request that is stolen before its callback starts rejects with AbortError', async () => {
  const [slow, thief] = [await tabs.open(), await tabs.open()]
  await tabs.until(lock(slow, {}, () => null))
  slow.deafen(500)
  const callback = vi.fn()
  const request = lock(slow, {}, callback).catch((error: Error) => error.name)
  await tabs.pass(100)
  await tabs.until(new Locks(thief).acquire('stock', { steal: true }))
  expect(await tabs.until(request)).toBe('AbortError')
  expect(callback).not.toHaveBeenCalled()
})

describe.each(KINDS)('the request for %s', (_, request) => {
  test('resolves after an interruption that its session survives', async () => {
    const tab = await tabs.open()
    const { hold, result, end } = await holding((callback) => request(tab, {}, callback))
    tab.cut()
    await tabs.pass(1000)
    end()
    expect(await tabs.until(result)).toBe('done')
    expect(hold.signal.reason.loss).toBe('suspended')
  })

  test('rejects when its session ends, although the callback never does', async () => {
    const tab = await tabs.open()
    const { result } = await holding((callback) => request(tab, {}, callback))
    tab.expire()
    await expect(tabs.until(result)).rejects.toMatchObject({
      name: 'AbortError',
      message: expect.stringContaining('stock'),
    })
  })

  test('rejects if its callback ends before the page has learned of the loss', async () => {
    const tab = await tabs.open()
    const { result, end } = await holding((callback) => request(tab, {}, callback))
    tab.cut()
    await tabs.server.settled()
    tab.expire()
    end()
    await expect(tabs.until(result)).rejects.toMatchObject({ name: 'AbortError' })
  })

  test.each<[string, (hold: Hold, tab: Tab) => Promise<void>]>([
    ['released it before the loss', (hold, tab) => hold.release().then(tab.expire)],
    ['closed the keeper', (_, tab) => tab.client.close()],
  ])('resolves if the program has %s', async (_, act) => {
    const tab = await tabs.open()
    const { hold, result, end } = await holding((callback) => request(tab, {}, callback))
    await tabs.until(act(hold, tab))
    await tabs.pass(1000)
    end()
    expect(await tabs.until(result)).toBe('done')
  })
})
