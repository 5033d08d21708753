import './refresh.ts'
import { act } from 'react'
import { performReactRefresh, register, setSignature } from 'react-refresh/runtime'
import { expect, test } from 'vitest'
import { useLock, useMembership } from '../../../src/react/index.ts'
import { Stage } from './stage.ts'

const rendered: string[] = []
const useBoth = (version: string): null => {
  rendered.push(version)
  useMembership('room')
  useLock('doc')
  return null
}
// The same component as its module is loaded first, after an edit, and after one of its hooks.
const First = (): null => useBoth('first')
const Edited = (): null => useBoth('edited')
const WithOtherHooks = (): null => useBoth('with other hooks')

/** What a bundler adds to the component's module. */
function load(component: () => null, hooks: string): () => null {
  register(component, 'page.tsx Page')
  setSignature(component, hooks)
  return component
}

test('after a hot reload there is still one member and one request for the lock', async () => {
  const stage = new Stage()
  const a = await stage.keeper()
  const page = await stage.render(a, load(First, 'useBoth'))
  const counts = async (): Promise<readonly number[]> => {
    const [members, { held, pending }] = await stage.until(
      Promise.all([a.membership('room').members(), a.locks.query('doc')]),
    )
    return [members.length, held.length, pending.length]
  }
  expect(await counts()).toEqual([1, 1, 0])
  const [before] = await stage.until(a.membership('room').members())

  load(Edited, 'useBoth')
  await act(async () => performReactRefresh())
  await stage.pass()
  expect(rendered.at(-1)).toBe('edited')
  expect(await counts()).toEqual([1, 1, 0])
  expect((await stage.until(a.membership('room').members()))[0]).toEqual(before)

  // With other hooks React makes the component anew.
  load(WithOtherHooks, 'useBoth useState')
  await act(async () => performReactRefresh())
  await stage.pass()
  expect(rendered.at(-1)).toBe('with other hooks')
  expect(await counts()).toEqual([1, 1, 0])
  await page.unmount()
  expect(await counts()).toEqual([0, 0, 0])
  await stage.close()
})
