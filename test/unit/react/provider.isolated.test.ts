import './document.ts'
import { act, createElement, type ReactNode, StrictMode } from 'react'
import { createRoot, hydrateRoot } from 'react-dom/client'
import { renderToString } from 'react-dom/server'
import { expect, test, vi } from 'vitest'
import { Keeper } from '../../../src/index.ts'
import { KeeperProvider, useKeeper, useKeeperState, useValue } from '../../../src/react/index.ts'
import { keeperOf, keepers, OpenKeeper } from '../../../src/react/open-keeper.ts'
import { optionKey } from '../../../src/react/option-key.ts'
import { Stage } from './stage.ts'

test('equal options have the same key, however they are written; others have another one', () => {
  const key = optionKey({ ensemble: 'a', signaling: ['wss://one'], onNotice: () => undefined })
  expect(optionKey({ signaling: ['wss://one'], ensemble: 'a', secret: undefined, worker: () => undefined })).toBe(key)
  const signaling = { join: () => undefined, send: () => undefined, leave: () => undefined }
  const others = [
    { ensemble: 'b', signaling: ['wss://one'] },
    { ensemble: 'a', signaling: ['wss://two'] },
    { ensemble: 'a', signaling },
    { ensemble: 'a', signaling: { ...signaling } },
    { ensemble: 'a', secret: new Uint8Array(16) },
    { ensemble: 'a', secret: new Uint8Array(17) },
  ]
  expect(new Set([key, ...others.map(optionKey)]).size).toBe(7)
  expect(optionKey({ ensemble: 'a', signaling })).toBe(optionKey({ signaling, ensemble: 'a' }))
})

test('the state is that of the session, through its end to the next one', async () => {
  const stage = new Stage()
  const a = await stage.keeper()
  const states: string[] = []
  const page = await stage.show(a, () => {
    const { state } = useKeeperState()
    if (states.at(-1) !== state) states.push(state)
    return state
  })
  a.tab.expire()
  await stage.pass(30_000)
  expect(page.now).toBe('connected')
  expect(states.slice(-3)).toEqual(['lost', 'connecting', 'connected'])
  await stage.close()
  await stage.pass()
  expect(page.now).toBe('closed')
})

test('a keeper that the application has opened is there in the first render', async () => {
  const stage = new Stage()
  const keeper = await stage.keeper()
  const seen = new Set<unknown>()
  const page = await stage.show(keeper, () => {
    const { state, isPending } = useKeeperState()
    seen.add(`${state}, ${isPending}`).add(useKeeper())
  })
  expect([...seen]).toEqual(['connected, false', keeper])
  await page.unmount()
  await stage.close()
})

const Why = (): ReactNode => (useKeeperState().error as { code?: string } | null)?.code ?? 'waits'

test('a provider refuses an invitation beside a group, which would not be joined', async () => {
  const container = document.createElement('div')
  const props = { group: 'notes', onInvitation: () => false, invitation: 'tk1-' }
  const root = createRoot(container)
  await act(async () => root.render(createElement(KeeperProvider, props as never, createElement(Why))))
  expect(container.textContent).toBe('BadArguments')
  await act(async () => root.unmount())
})

test('every hook has the error in `error` if a keeper cannot be opened', async () => {
  const container = document.createElement('div')
  // Node has neither Web Locks nor IndexedDB.
  const page = createElement(KeeperProvider, { ensemble: 'app' }, createElement(Why))
  const root = createRoot(container)
  await act(async () => root.render(createElement(StrictMode, null, page)))
  expect(container.textContent).toBe('Unsupported')
  await act(async () => root.unmount())
})

test('the keeper calls the signaling and iceServers functions of the latest render', async () => {
  // Node cannot open a keeper, so the test only looks at the options that `open` gets.
  const open = vi.spyOn(Keeper, 'open')
  const root = createRoot(document.createElement('div'))
  for (const token of ['old', 'new']) {
    const props = { ensemble: 'tokens', signaling: () => [`wss://${token}`], iceServers: () => [{ urls: token }] }
    await act(async () => root.render(createElement(KeeperProvider, props, createElement(Why))))
  }
  const { signaling, iceServers } = open.mock.calls[0]?.[0] ?? {}
  open.mockRestore()
  expect([signaling, iceServers].map((one) => typeof one === 'function' && one())).toEqual([
    ['wss://new'],
    [{ urls: 'new' }],
  ])
  await act(async () => root.unmount())
})

const Theme = (): ReactNode => `${useKeeperState().state}: ${useValue('/theme', 'light')[0]}`

test('the browser hydrates what a server has rendered', async () => {
  const stage = new Stage()
  const keeper = await stage.keeper()
  await stage.until(keeper.create('/theme', '"dark"'))
  const page = createElement(StrictMode, null, createElement(KeeperProvider, { keeper }, createElement(Theme)))
  const container = document.createElement('div')
  container.innerHTML = renderToString(page)
  expect(container.textContent).toBe('connecting: light')
  const differences: unknown[] = []
  await act(async () => {
    hydrateRoot(container, page, { onRecoverableError: (error) => differences.push(error) })
  })
  await stage.pass()
  expect(container.textContent).toBe('connected: dark')
  expect(differences).toEqual([])
  await stage.close()
})

test('a keeper that failed to open is opened again for the next consumer', async () => {
  const opened = { close: async () => undefined, addEventListener: () => undefined, state: 'connected' }
  const attempts: string[] = []
  const open = async (): Promise<Keeper> => {
    attempts.push('')
    if (attempts.length === 1) throw new Error('the disk is full')
    return opened as unknown as Keeper
  }
  const make = (): OpenKeeper => new OpenKeeper({ isGiven: false, open })
  const scope = { key: 'flaky', make, throwOnError: false }
  const first = new AbortController()
  await expect(keeperOf(scope, first.signal)).rejects.toThrow('the disk is full')
  await expect(keeperOf(scope, first.signal)).rejects.toThrow('the disk is full')
  first.abort()
  const second = new AbortController()
  expect(await keeperOf(scope, second.signal)).toBe(opened)
  expect(attempts).toHaveLength(2)
  second.abort()
  await Promise.resolve()
  expect(keepers.find('flaky')).toBeUndefined()
})

test('without `onNotice`, a link that no group claims is reported in the console', async () => {
  const stage = new Stage()
  // Node has no address and no localStorage, so the test plays `openGroup`.
  const openGroup = vi.spyOn(Keeper, 'openGroup').mockResolvedValue(await stage.keeper())
  const warn = vi.spyOn(console, 'warn').mockReturnValue()
  const root = createRoot(document.createElement('div'))
  await act(async () => root.render(createElement(KeeperProvider, { group: 'diary', onInvitation: () => false })))
  await stage.pass()
  const onNotice = openGroup.mock.lastCall?.[0].onNotice
  await act(async () => {
    onNotice?.({ code: 'NoQuorum', message: 'This page waits.' })
    onNotice?.({ code: 'UnclaimedLink', message: 'This page has a link.' })
  })
  expect(warn.mock.calls).toEqual([['tabkeeper: This page has a link.']])
  await act(async () => root.unmount())
  await stage.close()
  vi.restoreAllMocks()
})
