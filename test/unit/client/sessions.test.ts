import { afterEach, beforeEach, expect, test } from 'vitest'
import { KeeperError } from '../../../src/base/errors.ts'
import type { WatchEvent } from '../../../src/client/api.ts'
import { keyId } from '../../../src/client/key-auth.ts'
import { Sessions } from '../../../src/client/sessions.ts'
import { codeOf } from '../recipes/lossy.ts'
import { Tabs } from '../recipes/tabs.ts'

let tabs: Tabs
beforeEach(() => {
  tabs = new Tabs()
})
afterEach(() => tabs.close())

test('when its session is over, a page gets another one, and reports both changes', async () => {
  const page = await tabs.openLasting()
  const { client, sessions } = page
  const states: string[] = []
  sessions.onState(({ state }) => states.push(state))
  const waiting = codeOf(client.sync())
  page.expire()
  await tabs.until(sessions.connected())
  await tabs.pass(1000)
  expect(states).toEqual(['suspended', 'lost', 'connecting', 'connected'])
  expect(page.client.sessionId).not.toBe(client.sessionId)
  expect(await tabs.until(page.client.exists('/'))).toMatchObject({ version: expect.any(Number) })
  expect(await tabs.until(codeOf(client.exists('/')))).toBe('SessionExpired')
  expect(['resolved', 'SessionExpired']).toContain(await waiting)
})

test('application watches continue: each missed change is reported once, before a read shows it', async () => {
  const page = await tabs.openLasting()
  const other = await tabs.open()
  for (const path of ['/a', '/b', '/c']) await tabs.until(other.client.create(path))
  const events: string[] = []
  const watch = ({ type, path }: WatchEvent): void => void events.push(`${type} ${path}`)
  const stop = new AbortController()
  const notices = await tabs.until(page.sessions.watch('/a', { recursive: true, signal: stop.signal }))
  const ofSession = await tabs.until(page.client.watch('/a'))
  const seen: string[] = []
  const reading = (async () => {
    for await (const { type, path } of notices) seen.push(`${type} ${path}`)
  })()
  await tabs.until(page.client.getData('/b', { watch }))
  await tabs.until(page.client.getData('/c', { watch }))
  await tabs.until(page.client.exists('/d', { watch }))
  page.freeze()
  await tabs.pass(12_000)
  await tabs.until(other.client.setData('/a', '1'))
  await tabs.until(other.client.create('/a/1'))
  await tabs.until(other.client.setData('/b', '1'))
  await tabs.until(other.client.create('/d'))
  page.thaw()
  await tabs.pass(3000)
  expect(page.sessions.state).toBe('connected')
  expect(events).toEqual(['NodeDataChanged /b', 'NodeCreated /d'])
  expect(seen).toEqual(['lost /a', 'NodeDataChanged /a', 'NodeCreated /a/1', 'resumed /a'])
  await tabs.until(other.client.setData('/c', '1'))
  await tabs.until(other.client.setData('/a/1', '1'))
  await tabs.pass(100)
  expect(events.slice(2)).toEqual(['NodeDataChanged /c'])
  expect(seen.slice(4)).toEqual(['NodeDataChanged /a/1'])
  stop.abort()
  await tabs.until(reading)
  expect((await ofSession.next()).value).toMatchObject({ type: 'lost' })
  await expect(ofSession.next()).rejects.toMatchObject({ code: 'SessionExpired' })
})

test('a new session has the rights of the old one before anything is asked in it', async () => {
  const page = await tabs.openLasting()
  const pair = await crypto.subtle.generateKey({ name: 'ECDSA', namedCurve: 'P-256' }, false, ['sign', 'verify'])
  await tabs.until(page.client.addAuth('digest', 'ann:secret'))
  // Signing takes real time. So the clock of these tabs must stand still, or a whole session would
  // pass.
  await page.client.addKey(pair)
  const all = ['create', 'delete', 'read', 'write', 'admin'] as const
  const id = await keyId(pair.publicKey)
  await tabs.until(page.client.create('/key', 'mine', { acl: [{ scheme: 'key', id, permissions: all }] }))
  await tabs.until(page.client.create('/digest', 'mine', { acl: [{ scheme: 'auth', id: '', permissions: all }] }))
  for (let life = 0; life < 2; life++) {
    const { client } = page
    page.expire()
    while (page.client === client) await tabs.pass(10)
    const reads = ['/key', '/digest'].map((path) => codeOf(page.client.getData(path)))
    expect(await Promise.all(reads)).toEqual(['resolved', 'resolved'])
  }
})

test('calls that are made while there is no session wait for the next one, for a session timeout at most', async () => {
  const page = await tabs.openLasting(4000)
  tabs.server.stop()
  await tabs.pass(5000)
  expect(page.sessions.state).toBe('connecting')
  const early = codeOf(page.client.create('/early'))
  await tabs.pass(3000)
  const late = codeOf(page.client.create('/late'))
  await tabs.pass(1500)
  expect(await early).toBe('SessionExpired')
  tabs.server.start()
  expect(await tabs.until(late)).toBe('resolved')
  expect(await tabs.until(page.client.exists('/early'))).toBeNull()
})

test('a client closed while its session is lost requests no new one, and all waiting calls reject', async () => {
  const page = await tabs.openLasting()
  const { sessions, client } = page
  const notices = await tabs.until(sessions.watch('/'))
  const reading = codeOf(notices.next().then(() => notices.next()))
  let renewed: Promise<unknown> | null = null
  sessions.onState(({ state }) => {
    if (state !== 'lost') return
    renewed = codeOf(sessions.connected())
    void sessions.close()
  })
  page.expire()
  await tabs.pass(1000)
  expect(sessions.state).toBe('lost')
  expect(page.client).toBe(client)
  expect(await renewed).toBe('Closed')
  expect(await reading).toBe('Closed')
})

test('a permanently closed connector is not asked for another session', async () => {
  const page = await tabs.open()
  let isOver = false
  const connect = async () => {
    if (isOver) throw new KeeperError('SessionExpired', 'the storage is gone')
    return tabs.server.connect()
  }
  const sessions = new Sessions(connect, { clock: page.clock, random: tabs.draw })
  await tabs.until(sessions.connected())
  const states: string[] = []
  sessions.onState(({ state, reason }) => states.push(`${state}: ${reason}`))
  isOver = true
  tabs.server.cut()
  await tabs.pass(1000)
  expect(states.slice(1)).toEqual(['lost: the storage is gone'])
  await expect(sessions.connected()).rejects.toMatchObject({ code: 'SessionExpired', message: 'the storage is gone' })
})
