import { afterEach, beforeEach, expect, test } from 'vitest'
import { Tabs } from '../recipes/tabs.ts'

let tabs: Tabs
beforeEach(() => {
  tabs = new Tabs()
})
afterEach(() => tabs.close())

test('a session of 2 s survives its page being busy for a second, whenever that begins', async () => {
  const page = await tabs.openLasting(2000)
  const { sessionId } = page.client
  for (let phase = 0; phase < 700; phase += 50) {
    page.freeze()
    await tabs.pass(1000)
    page.thaw()
    await tabs.pass(2000 + phase)
    expect([phase, page.sessions.state]).toEqual([phase, 'connected'])
  }
  expect(page.client.sessionId).toBe(sessionId)
})

test('a session of 2 s outlives a second in which its server answers late', async () => {
  const page = await tabs.openLasting(2000)
  const { sessionId } = page.client
  for (let phase = 0; phase < 700; phase += 50) {
    const until = tabs.server.now + 1000
    tabs.lag = () => Math.max(0, until - tabs.server.now)
    await tabs.pass(3000 + phase)
    expect([phase, page.sessions.state]).toEqual([phase, 'connected'])
  }
  expect(page.client.sessionId).toBe(sessionId)
})
