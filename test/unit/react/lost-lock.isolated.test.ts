import { afterEach, beforeEach, expect, test } from 'vitest'
import { useLock } from '../../../src/react/index.ts'
import { codeOf } from '../recipes/lossy.ts'
import { Stage } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})
afterEach(() => stage.close())

test("a handler that began under `useLock` does not overwrite the next holder's data", async () => {
  const [a, b] = [await stage.keeper(), await stage.keeper()]
  await stage.until(a.create('/doc'))
  const page = await stage.show(a, () => useLock('doc').hold)
  const next = b.locks.acquire('doc')
  await stage.pass()
  a.tab.expire()
  const hold = await stage.until(next)
  await stage.until(b.setData('/doc', 'next'))
  await stage.pass(2000)
  expect(page.now).toBeNull()
  expect(await stage.until(codeOf(a.setData('/doc', 'stale')))).toBe('LockLost')

  await stage.until(hold.release())
  await stage.pass(5000)
  expect(page.now?.signal.aborted).toBe(false)
  expect(await stage.until(codeOf(a.setData('/doc', 'mine')))).toBe('resolved')
})

test.each([
  ['still waits for the lock', {}],
  ['has given up waiting', { timeout: 1000 }],
])('a lost lock protects the data until the component unmounts, also if it %s', async (_, options) => {
  const [a, b] = [await stage.keeper(), await stage.keeper()]
  await stage.until(a.create('/doc'))
  const page = await stage.show(a, () => useLock('doc', options).hold)
  await stage.until(b.locks.acquire('doc', { steal: true }))
  await stage.until(b.setData('/doc', 'next'))
  await stage.pass(6000)
  expect(await stage.until(codeOf(a.setData('/doc', 'stale')))).toBe('LockLost')
  await page.unmount()
  expect(await stage.until(codeOf(a.setData('/doc', 'mine')))).toBe('resolved')
})

test('`useLock` keeps its lock through an interruption that the session survives', async () => {
  const [a, b] = [await stage.keeper(), await stage.keeper()]
  await stage.until(a.create('/doc'))
  const page = await stage.show(a, () => useLock('doc').hold)
  const next = await stage.show(b, () => useLock('doc').hold)
  const first = page.now
  for (let round = 0; round < 2; round++) {
    a.tab.cut()
    await stage.pass(2000)
  }
  expect(first?.signal.reason).toMatchObject({ loss: 'suspended' })
  await stage.until(first?.release() ?? Promise.reject())
  await stage.pass()
  expect([page.now?.signal.aborted, next.now]).toEqual([false, null])
  expect(await stage.until(codeOf(a.setData('/doc', 'mine')))).toBe('resolved')
  await page.unmount()
  expect(next.now?.signal.aborted).toBe(false)
  expect(await stage.until(codeOf(a.setData('/doc', 'later')))).toBe('resolved')
})

test.each(['releases its hold', 'unmounts'])(
  'the lock passes on if the component %s in an interruption',
  async (act) => {
    const [a, b] = [await stage.keeper(), await stage.keeper()]
    const page = await stage.show(a, () => useLock('doc').hold)
    const next = await stage.show(b, () => useLock('doc').hold)
    const first = page.now
    a.tab.goOffline(1500)
    await stage.pass(500)
    if (act === 'unmounts') await page.unmount()
    else void first?.release()
    await stage.pass(5000)
    expect([page.now, next.now?.signal.aborted]).toEqual([null, false])
  },
)
