import { afterEach, beforeEach, expect, test } from 'vitest'
import { useLeadership, useLock, useMembers, useMembership } from '../../../src/react/index.ts'
import { Stage } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})
afterEach(() => stage.close())

test('a component is one member under StrictMode, updates its data, and leaves when it unmounts', async () => {
  const [a, b] = [await stage.keeper(), await stage.keeper()]
  const list = await stage.show(b, () => useMembers<{ name: string }>('room').members)
  const me = await stage.show(a, (name: string) => useMembership('room', { name }), 'Ann')
  expect(list.now.map(({ data }) => data)).toEqual([{ name: 'Ann' }])
  expect(me.now).toEqual({ id: list.now[0]?.id, isPending: false, error: null })

  const { now } = list
  await me.rerender('Ann')
  expect(list.now).toBe(now)
  await me.rerender('Ada')
  expect(list.now.map(({ id, data }) => [id, data])).toEqual([[me.now.id, { name: 'Ada' }]])
  await me.unmount()
  expect(list.now).toEqual([])
})

test('of two tabs with one id the second one waits, and takes the place when the first one leaves', async () => {
  const [a, b] = [await stage.keeper(), await stage.keeper()]
  const join = (): ReturnType<typeof useMembership> => useMembership('room', 'here', { id: 'ann', as: 'text' })
  const first = await stage.show(a, join)
  const second = await stage.show(b, join)
  const list = await stage.show(b, () => useMembers('room', { as: 'text' }).members)
  expect([first.now.isPending, second.now.isPending]).toEqual([false, true])
  await first.unmount()
  expect(second.now).toEqual({ id: 'ann', isPending: false, error: null })
  expect(list.now).toMatchObject([{ id: 'ann', data: 'here' }])
})

test('changing the group joins the new one and leaves the old one', async () => {
  const a = await stage.keeper()
  const me = await stage.show(a, (group: string | null) => useMembership(group), 'x')
  const count = async (group: string): Promise<number> => (await stage.until(a.membership(group).members())).length
  expect([await count('x'), await count('y')]).toEqual([1, 0])
  await me.rerender('y')
  expect([await count('x'), await count('y')]).toEqual([0, 1])
  await me.rerender(null)
  expect([await count('x'), await count('y')]).toEqual([0, 0])
})

test('StrictMode makes one request for a lock; unmounting gives it to the next one', async () => {
  const [a, b] = [await stage.keeper(), await stage.keeper()]
  const one = await stage.show(a, () => useLock('doc'))
  const two = await stage.show(b, () => useLock('doc'))
  const { held, pending } = await stage.until(a.locks.query('doc'))
  expect([held.length, pending.length]).toEqual([1, 1])
  expect([one.now.hold?.name, two.now.hold]).toEqual(['doc', null])
  await one.unmount()
  expect(two.now).toMatchObject({ isPending: false, error: null, hold: { name: 'doc' } })
  await two.unmount()
  expect(await stage.until(a.locks.query('doc'))).toEqual({ held: [], pending: [] })
})

test('a lock that is lost with its session, or released, is asked for again', async () => {
  const a = await stage.keeper()
  const page = await stage.show(a, () => useLock('doc'))
  const first = page.now.hold
  a.tab.expire()
  await stage.pass(30_000)
  const second = page.now.hold
  expect(first?.signal.aborted).toBe(true)
  expect(second?.signal.aborted).toBe(false)
  await stage.until(second?.release() ?? Promise.reject())
  await stage.pass()
  expect(page.now.hold?.signal.aborted).toBe(false)
  expect((await stage.until(a.locks.query('doc'))).held).toHaveLength(1)
})

test('a connection that breaks takes the lock away, and brings it back', async () => {
  const a = await stage.keeper()
  const page = await stage.show(a, () => useLock('doc').hold)
  const first = page.now
  a.tab.cut()
  await stage.pass(5000)
  expect(first?.signal.reason).toMatchObject({ loss: 'suspended' })
  expect(page.now?.signal.aborted).toBe(false)
  expect(await stage.until(a.locks.query('doc'))).toMatchObject({ held: [{ name: 'doc' }], pending: [] })
})

test('exactly one component leads; when it resigns or unmounts, another one does', async () => {
  const show = async (id: string) => stage.show(await stage.keeper(), () => useLeadership('poll', { id }))
  const pages = [await show('a'), await show('b'), await show('c')]
  const leading = (): string[] => pages.flatMap(({ now }) => now.leadership?.id ?? [])
  expect(leading()).toHaveLength(1)
  const [first] = leading()
  await stage.until(pages.find(({ now }) => now.leadership !== null)?.now.leadership?.resign() ?? Promise.reject())
  await stage.pass()
  expect(leading()).toHaveLength(1)
  expect(leading()).not.toEqual([first])
  const second = pages.find(({ now }) => now.leadership !== null)
  await second?.unmount()
  const others = pages.filter((page) => page !== second)
  expect(others.filter(({ now }) => now.leadership !== null)).toHaveLength(1)
})

test('a lock that is not free in time has a Timeout in `error`', async () => {
  const [a, b] = [await stage.keeper(), await stage.keeper()]
  await stage.show(a, () => useLock('doc'))
  const late = await stage.show(b, () => useLock('doc', { timeout: 1000 }))
  await stage.pass(2000)
  expect(late.now).toMatchObject({ hold: null, isPending: false, error: { code: 'Timeout' } })
})
