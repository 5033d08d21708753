// Handlers that began under the hold of a hook, and write after another page has had its turn.
import { act } from 'react'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { type Keeper, textOf } from '../../../src/index.ts'
import { useLeadership, useLock, useValue } from '../../../src/react/index.ts'
import { codeOf } from '../recipes/lossy.ts'
import { Stage } from './stage.ts'

let stage: Stage
let a: Awaited<ReturnType<Stage['keeper']>>
let b: Keeper

beforeEach(async () => {
  stage = new Stage()
  stage.tabs.step = 100
  a = await stage.keeper()
  b = await stage.keeper()
  await stage.until(Promise.all([b.create('/doc', '"first"'), b.create('/theme'), b.cell('sum').set(1)]))
})
afterEach(() => stage.close())

const outcome = (write: Promise<unknown>): Promise<unknown> => stage.until(codeOf(write))
const write = () => Promise.all([b.setData('/doc', '"next"'), b.setData('/theme', 'dark'), b.cell('sum').set(2)])

describe.each([
  ['useLock', () => useLock('x').hold, () => b.locks.request('x', write)],
  ['useLeadership', () => useLeadership('x').leadership, () => b.election('x').lead(write)],
])('after %s has lost its role', (_, useRole: () => object | null, takeTurn) => {
  async function overtake(): Promise<void> {
    const next = takeTurn()
    await stage.pass()
    a.tab.expire()
    await stage.until(next)
    await stage.pass(2000)
  }

  test('the writes of running handlers are refused, although the role is free again', async () => {
    const page = await stage.show(a, () => ({ role: useRole(), doc: useValue('/doc', '') }))
    await overtake()
    act(() => page.now.doc[1]('stale'))
    expect(await outcome(a.setData('/doc', '"stale"'))).toBe('LockLost')
    await stage.pass(5000)
    expect(page.now.role).not.toBeNull()
    expect(textOf(await stage.until(b.getData('/doc')))).toBe('"next"')
    expect(await outcome(a.setData('/doc', '"mine"'))).toBe('resolved')
  })

  test('data that was read before is not overwritten until it is read again', async () => {
    const page = await stage.show(a, useRole)
    await stage.until(Promise.all([a.cell('sum').get(), a.cell('unchanged').get(), a.getData('/doc')]))
    await overtake()
    await stage.pass(20_000)
    expect(page.now).not.toBeNull()
    const message = expect.stringMatching(/"x".*Read the data again/)
    const stale = [a.cell('sum').set(0), a.cell('sum').delete(), a.setData('/doc', ''), a.delete('/doc')]
    expect(await stage.until(Promise.allSettled(stale))).toMatchObject(
      Array(4).fill({ reason: { code: 'LockLost', outcome: 'not-applied', message } }),
    )
    const others = [a.setData('/theme', 'light'), a.cell('unchanged').set(1), a.cell('unchanged').set(2)]
    expect(await outcome(Promise.all(others))).toBe('resolved')
    expect(await stage.until(a.cell('sum').get())).toMatchObject({ value: 2 })
    expect(await outcome(a.cell('sum').set(3))).toBe('resolved')
    expect(textOf(await stage.until(a.getData('/doc')))).toBe('"next"')
    expect(await outcome(a.setData('/doc', '"mine"'))).toBe('resolved')
  })

  test('an update is applied, and unmounting ends all refusals', async () => {
    const page = await stage.show(a, useRole)
    await stage.until(Promise.all([a.cell('sum').get(), a.cell('other').get()]))
    await overtake()
    await stage.until(b.cell('other').set(1))
    await stage.pass(6000)
    expect(await stage.until(a.cell<number>('sum').update((sum = 0) => sum + 1))).toMatchObject({ value: 3 })
    expect(await outcome(a.cell('other').set(2))).toBe('LockLost')
    await page.unmount()
    expect(await outcome(a.cell('other').set(2))).toBe('resolved')
  })
})

test("a term that ends in a short interruption refuses only writes over the next leader's data", async () => {
  await stage.show(a, () => useLeadership('x', { lossPolicy: 'suspended' }))
  await stage.until(a.cell('sum').get())
  const next = b.election('x').lead(write)
  await stage.pass()
  a.tab.cut()
  await stage.until(next)
  expect([await outcome(a.cell('sum').set(0)), await outcome(a.setData('/theme', ''))]).toEqual([
    'LockLost',
    'resolved',
  ])
})
