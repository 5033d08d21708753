import { act, createElement, StrictMode } from 'react'
import { createRoot } from 'react-dom/client'
import './document.ts'
import { afterEach, expect, test, vi } from 'vitest'
import type { Keeper } from '../../../src/index.ts'
import { KeeperProvider, useChannel, useOthers } from '../../../src/react/index.ts'
import { TestEnsemble } from '../../../src/testing/index.ts'

const ensemble = new TestEnsemble()
afterEach(() => ensemble.close())

/** Renders a component of that keeper's page under StrictMode. */
async function render(keeper: Keeper, component: () => null): Promise<() => Promise<void>> {
  const root = createRoot(document.createElement('div'))
  const page = createElement(KeeperProvider, { keeper }, createElement(component))
  await act(async () => root.render(createElement(StrictMode, null, page)))
  return () => act(async () => root.unmount())
}

const until = (check: () => void): Promise<void> => act(() => vi.waitFor(check, 60_000))

test('components exchange messages, share a value while mounted, and send an equal value only once', async () => {
  const [a, b] = [await ensemble.open(), await ensemble.open()]
  const seen: { others: readonly unknown[]; lines: unknown[]; post: (text: string) => void } = {
    others: [],
    lines: [],
    post: () => undefined,
  }
  let renders = 0
  const unmount = await render(a, () => {
    renders += 1
    // Another object each time, as components have it.
    useOthers('cursors', { x: 1 })
    useChannel<string>('chat', ({ data }) => seen.lines.push(data))
    return null
  })
  await render(b, () => {
    seen.others = useOthers<{ readonly x: number }>('cursors', { x: 2 }).others
    seen.post = useChannel<string>('chat').postMessage
    return null
  })
  await until(() => expect(seen.others).toEqual([{ page: a.sessionId, data: { x: 1 } }]))
  act(() => seen.post('hello'))
  await until(() => expect(seen.lines).toEqual(['hello']))
  const before = renders
  await act(() => new Promise((resolve) => setTimeout(resolve, 200)))
  expect(renders).toBe(before)
  await unmount()
  await until(() => expect(seen.others).toEqual([]))
})
