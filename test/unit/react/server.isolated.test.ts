import { createElement, type ReactNode } from 'react'
import { renderToString } from 'react-dom/server'
import { expect, test } from 'vitest'
import {
  KeeperProvider,
  useChildren,
  useKeeper,
  useKeeperState,
  useLeadership,
  useLock,
  useMembers,
  useMembership,
  useTask,
  useValue,
} from '../../../src/react/index.ts'

function Everything(): ReactNode {
  const [theme] = useValue('/theme', 'light')
  const all = {
    theme,
    keeper: useKeeper(),
    state: useKeeperState().state,
    children: useChildren('/').children,
    members: useMembers('room').members,
    id: useMembership('room', { name: 'Ann' }).id,
    hold: useLock('doc').hold,
    leadership: useLeadership('poll').leadership,
    report: useTask('jobs', 'a').report,
  }
  return JSON.stringify(all)
}

test('server rendering shows the initial state of every hook, and starts nothing', () => {
  expect('document' in globalThis).toBe(false)
  const page = createElement(KeeperProvider, { ensemble: 'app' }, createElement(Everything))
  const text = renderToString(page).replaceAll('&quot;', '"')
  expect(JSON.parse(text)).toEqual({
    theme: 'light',
    keeper: null,
    state: 'connecting',
    children: [],
    members: [],
    id: null,
    hold: null,
    leadership: null,
    report: null,
  })
})

const Lonely = (): ReactNode => useKeeper()?.ensemble

test('a hook without a provider reports what is missing', () => {
  expect(() => renderToString(createElement(Lonely))).toThrow('<KeeperProvider>')
})
