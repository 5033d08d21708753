import { act } from 'react'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { type SharedState, useChildren, useValue } from '../../../src/react/index.ts'
import { SharedValue } from '../../../src/stores/shared-value.ts'
import { SourceMap } from '../../../src/stores/source.ts'
import { Stage } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})
afterEach(() => stage.close())

interface Settings {
  readonly dark: boolean
  readonly fonts: { readonly size: number }
}
const settings = (path = '/app/settings'): SharedState<Settings> =>
  // A new object in each render, as applications write it.
  useValue<Settings>(path, { dark: false, fonts: { size: 12 } })

test('a value that one page sets shows on all pages, as JSON that other programs can read', async () => {
  const [a, b] = [await stage.keeper(), await stage.keeper()]
  const [one, two] = [await stage.show(a, () => settings()), await stage.show(b, () => settings())]
  expect(one.now[0]).toEqual({ dark: false, fonts: { size: 12 } })
  expect(one.now[2]).toEqual({ isSaving: false, isPending: false, error: null })
  expect(await stage.until(a.exists('/app'))).toBeNull()

  act(() => one.now[1]((now) => ({ ...now, dark: true })))
  expect(one.now[0].dark).toBe(true)
  expect(one.now[2].isSaving).toBe(true)
  await stage.pass()
  expect(one.now[2].isSaving).toBe(false)
  expect(two.now[0]).toEqual({ dark: true, fonts: { size: 12 } })
  const { data } = await stage.until(b.getData('/app/settings'))
  expect(JSON.parse(new TextDecoder().decode(data ?? undefined))).toEqual(two.now[0])
})

test('changes by functions add up, whichever pages make them at the same time', async () => {
  const show = async () => stage.show(await stage.keeper(), () => useValue('/count', 0))
  const pages = [await show(), await show(), await show()]
  for (let i = 0; i < 5; i++) {
    act(() => {
      for (const { now } of pages) now[1]((count) => count + 1)
    })
    if (i % 2 === 0) await stage.pass(50)
  }
  await stage.pass(1000)
  expect(pages.map(({ now }) => now[0])).toEqual([15, 15, 15])
})

test('parts that did not change keep their identity, and without a change nothing renders', async () => {
  const [a, b] = [await stage.keeper(), await stage.keeper()]
  const page = await stage.show(a, () => settings()[0])
  const { fonts } = page.now
  expect(page.changes).toBe(1)
  await stage.until(b.create('/app/settings', '{"dark":true,"fonts":{"size":12}}', { parents: true }))
  await stage.pass()
  expect(page.now.dark).toBe(true)
  const { now, renders } = page
  await stage.until(b.setData('/app/settings', '{ "dark": true, "fonts": { "size": 12 } }'))
  await stage.pass()
  expect([page.now === now, page.renders]).toEqual([true, renders])
  await stage.until(b.setData('/app/settings', '{"dark":false,"fonts":{"size":12}}'))
  await stage.pass()
  expect(page.now).toEqual({ dark: false, fonts })
  expect(page.now.fonts).toBe(now.fonts)
})

test('a new path shows its value immediately, and the setter of a path keeps its identity', async () => {
  const a = await stage.keeper()
  await stage.until(a.create('/x', '1'))
  await stage.until(a.create('/y', '2'))
  const page = await stage.show(a, (path: string) => useValue(path, 0), '/x')
  const [x, setX] = page.now
  expect(x).toBe(1)
  await page.rerender('/x')
  expect(page.now[1]).toBe(setX)
  await page.rerender('/y')
  expect(page.now[0]).toBe(2)
  act(() => page.now[1](3))
  await stage.pass()
  expect(new TextDecoder().decode((await stage.until(a.getData('/x'))).data ?? undefined)).toBe('1')
})

test('a refused change is rolled back, and the error field has the reason', async () => {
  const a = await stage.keeper()
  const page = await stage.show(a, () => useValue('/big', 'small'))
  act(() => page.now[1]('x'.repeat(2 ** 21)))
  await stage.pass()
  expect(page.now[0]).toBe('small')
  expect(page.now[2]).toMatchObject({ isSaving: false, error: { code: 'TooLarge' } })
  act(() => page.now[1]('fits'))
  await stage.pass()
  expect(page.now.slice(0, 1)).toEqual(['fits'])
  expect(page.now[2].error).toBeNull()
})

test('text stays text, even if it is empty or looks like JSON', async () => {
  const [a, b] = [await stage.keeper(), await stage.keeper()]
  await stage.until(a.create('/title', '12'))
  const text = await stage.show(a, () => useValue('/title', 'untitled', { as: 'text' }))
  expect(text.now[0]).toBe('12')
  act(() => text.now[1](''))
  await stage.pass()
  expect(text.now[0]).toBe('')
  act(() => text.now[1]('dark'))
  await stage.pass()
  const json = await stage.show(b, () => useValue('/title'))
  expect(json.now[0]).toBeUndefined()
  expect(json.now[2].error?.message).toContain("give { as: 'text' }")
  await stage.until(a.setData('/title', '"light"'))
  await stage.pass()
  expect([json.now[0], json.now[2].error]).toEqual(['light', null])
})

test('with throwOnError an error boundary shows the error', async () => {
  const a = await stage.keeper()
  await stage.until(a.create('/words', 'no JSON'))
  const page = await stage.show(a, () => useValue('/words'), undefined, true)
  expect(page.caught).toMatchObject({ code: 'MarshallingError', path: '/words' })
})

test('a change made while the session is over is written in the next one', async () => {
  const a = await stage.keeper()
  const page = await stage.show(a, () => useValue('/draft', ''))
  a.tab.expire()
  act(() => page.now[1]('typed on a train'))
  await stage.pass(30_000)
  expect(page.now[2]).toMatchObject({ isSaving: false, error: null })
  const b = await stage.keeper()
  const other = await stage.show(b, () => useValue('/draft', ''))
  expect(other.now[0]).toBe('typed on a train')
  act(() => other.now[1]('read'))
  await stage.pass()
  expect(page.now[0]).toBe('read')
})

test('a plain value from an ended session does not replace what another page has written since', async () => {
  const [a, b] = [await stage.keeper(), await stage.keeper()]
  const page = await stage.show(a, () => useValue('/draft', ''))
  a.tab.expire()
  const written = b.create('/draft', '"saved by Bob"')
  act(() => expect(page.now[1]('typed on a train')).toBeUndefined())
  await stage.until(written)
  await stage.pass(30_000)
  expect([page.now[0], page.now[2].error]).toMatchObject(['saved by Bob', { code: 'BadVersion' }])
})

test('a change is written although its component unmounts immediately', async () => {
  const a = await stage.keeper()
  const page = await stage.show(a, () => useValue('/last', ''))
  act(() => {
    page.now[1]('word')
    page.root.unmount()
  })
  await stage.pass()
  expect(new TextDecoder().decode((await stage.until(a.getData('/last'))).data ?? undefined)).toBe('"word"')
})

test('a change that is made as soon as the last one is written is written, too', async () => {
  const keeper = await stage.keeper()
  const value = new SharedValue(async () => keeper, '/step', 'json')
  // React renders in a microtask after a change, and so do the effects that follow.
  const goOn = (): void =>
    queueMicrotask(() => {
      if (value.state.value === 1 && !value.state.isSaving) void value.write({ kind: 'set', apply: () => 2 })
    })
  const [, release] = new SourceMap().hold('value', () => value, goOn)
  await stage.until(value.write({ kind: 'set', apply: () => 1 }))
  await stage.pass()
  expect(value.state).toMatchObject({ value: 2, isSaving: false })
  expect(new TextDecoder().decode((await stage.until(keeper.getData('/step'))).data ?? undefined)).toBe('2')
  release()
})

test('children come and go; a node that is missing has none', async () => {
  const [a, b] = [await stage.keeper(), await stage.keeper()]
  const page = await stage.show(a, (path: string | null) => useChildren(path), '/todo')
  expect(page.now).toEqual({ children: [], isPending: false, error: null })
  await stage.until(b.create('/todo/milk', null, { parents: true }))
  await stage.until(b.create('/todo/bread'))
  await stage.pass()
  expect(page.now.children).toEqual(['bread', 'milk'])
  const { now } = page
  await stage.until(b.setData('/todo', 'x'))
  await stage.until(b.create('/todo/bread/rye'))
  await stage.pass()
  expect(page.now).toBe(now)
  await stage.until(b.delete('/todo/milk'))
  await stage.pass()
  expect(page.now.children).toEqual(['bread'])
  await page.rerender(null)
  expect(page.now).toEqual({ children: [], isPending: true, error: null })
})

test('a value that would arrive as {} is refused, and the old one shows again', async () => {
  const page = await stage.show(await stage.keeper(), () => useValue<{ readonly tags: unknown }>('/tags', { tags: [] }))
  act(() => page.now[1]({ tags: new Set(['new']) }))
  await stage.pass()
  expect(page.now[0]).toEqual({ tags: [] })
  expect(page.now[2].error).toMatchObject({ code: 'BadArguments', message: expect.stringContaining('type Set') })
})
