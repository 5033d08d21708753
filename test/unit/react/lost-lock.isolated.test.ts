import { afterEach, expect, test } from 'vitest'
import { useLock } from '../../../src/react/index.ts'
import { codeOf } from '../recipes/lossy.ts'
import { Stage } from './stage.ts'

const stage = new Stage()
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
  await stage.pass(1000)
  expect(page.now?.signal.aborted).toBe(false)
  expect(await stage.until(codeOf(a.setData('/doc', 'mine')))).toBe('resolved')
})
