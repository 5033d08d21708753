import { act, useEffect } from 'react'
import { afterEach, expect, test } from 'vitest'
import { textOrEmpty } from '../../../src/base/bytes.ts'
import type { Keeper } from '../../../src/index.ts'
import { useValue } from '../../../src/react/index.ts'
import { valueStore } from '../../../src/stores/index.ts'
import { Stage } from './stage.ts'

const stage = new Stage()
afterEach(() => stage.close())

const stored = async (keeper: Keeper, path: string): Promise<unknown> =>
  JSON.parse(textOrEmpty((await stage.until(keeper.getData(path))).data))

test('a hook and a store of one path write in the order of their calls', async () => {
  const keeper = await stage.keeper()
  await stage.until(keeper.create('/text', '""'))
  const page = await stage.show(keeper, () => useValue('/text', ''))
  const store = valueStore(keeper, '/text', '')
  const unsubscribe = store.subscribe(() => undefined)
  await stage.pass()
  const [, setValue] = page.now
  act(() => {
    setValue('a')
    setValue('ab')
    void store.update((text) => `${text}c`)
    setValue((text) => `${text}d`)
    void store.update((text) => `${text}e`)
    void store.update((text) => `${text}f`)
  })
  await stage.pass(1000)
  expect([await stored(keeper, '/text'), page.now[0], store.state]).toEqual(['abcdef', 'abcdef', 'abcdef'])
  unsubscribe()
})

test("a setter that is called on mount under a lost lock keeps the next holder's data", async () => {
  const [a, b] = [await stage.keeper(), await stage.keeper()]
  await stage.until(a.locks.acquire('doc'))
  const next = b.locks.acquire('doc')
  await stage.pass()
  a.tab.expire()
  await stage.until(next)
  await stage.until(b.create('/doc', '"next"'))
  await stage.pass(2000)
  const page = await stage.show(a, () => {
    const [, setValue, { error }] = useValue('/doc', '')
    useEffect(() => setValue(() => 'stale'), [setValue])
    return error
  })
  expect(await stored(b, '/doc')).toBe('next')
  expect(page.now).toMatchObject({ code: 'LockLost' })
})
