import { expect, test, vi } from 'vitest'
import { connectedLimit } from '../../../src/base/hold-timeouts.ts'
import { TIMES } from '../../../src/base/limits.ts'
import { PageSession } from '../../../src/replica/page-session.ts'
import { Server } from '../../../src/sessions/server.ts'
import { threeVoters } from './tabs.ts'
import { during } from './virtual-time.ts'

test('a hold that follows an aborted one before the next tick starts from the last contact', async () => {
  const { time, tabs } = await threeVoters()
  const client = tabs[1].client()
  await during(time, client.sync())
  const server = Object.assign(new Server(), { keepAlive: () => 10_000 })
  const session = new PageSession(tabs[1].replica.peer, server, time.platform())
  let aborts = 0
  session.onconfirmed = () => {
    aborts += 1
  }
  session.keep(client.sessionId, true)
  session.ticked(true)
  // No sync is answered meanwhile.
  await time.advance(12_000)
  session.ticked(true)
  expect(aborts).toBe(1)
  session.keep(client.sessionId, true)
  await time.advance(50)
  session.ticked(true)
  expect(aborts).toBe(1)
})

test.each([
  [1000, []],
  [7000, [null]],
])('a replica that ends %i ms after its last contact reports %j, even if it knows of no hold', async (ms, expected) => {
  const { time, tabs } = await threeVoters()
  const client = tabs[1].client()
  await during(time, client.sync())
  const server = Object.assign(new Server(), { keepAlive: () => 10_000 })
  const session = new PageSession(tabs[1].replica.peer, server, time.platform())
  const reports: (number | null)[] = []
  session.onconfirmed = (age) => reports.push(age)
  session.keep(client.sessionId, false)
  session.ticked(true)
  await time.advance(ms)
  session.ended()
  expect(reports).toEqual(expected)
})

test('a hold that is granted after a sleep, before the next tick, counts from its own write', async () => {
  const { time, tabs } = await threeVoters()
  const client = tabs[1].client()
  await during(time, client.sync())
  const server = Object.assign(new Server(), { keepAlive: () => 10_000 })
  const session = new PageSession(tabs[1].replica.peer, server, time.platform())
  const reports: (number | null)[] = []
  session.onconfirmed = (age) => reports.push(age)
  session.keep(client.sessionId, false)
  session.ticked(true)
  await time.advance(12_000)
  session.keep(client.sessionId, true, 10)
  session.ticked(true)
  expect(reports).toEqual([])
})

test('a reconnection confirms the session, even if its leader lasts for no sync', async () => {
  const { time, tabs } = await threeVoters()
  const { replica } = tabs[1]
  const client = tabs[1].client(10_000)
  await during(time, client.sync())
  vi.spyOn(replica.pageSession, 'reporting').mockReturnValue(null)
  let abortedAt = Number.POSITIVE_INFINITY
  replica.pageSession.onconfirmed = (age) => {
    if (age === null) abortedAt = time.now()
  }
  replica.pageSession.keep(client.sessionId, true, 0)
  await time.advance(3000)
  const states: string[] = []
  let connectedAt = 0
  client.onState(({ state }) => {
    states.push(state)
    if (state === 'connected') connectedAt = time.now()
  })
  const lostAt = time.now()
  tabs[0].replica.stepDown('the test asks for it')
  await time.advance(15_000)
  expect(states).toEqual(['suspended', 'connected'])
  expect(abortedAt).toBeGreaterThanOrEqual(lostAt + connectedLimit(10_000))
  expect(abortedAt).toBeLessThanOrEqual(connectedAt + connectedLimit(10_000) + TIMES.tick)
})

test('a new connection confirms nothing unless the session has moved to it', async () => {
  const { time, tabs } = await threeVoters()
  const { replica, links } = tabs[1]
  const client = tabs[1].client(10_000)
  await during(time, client.sync())
  for (const end of links) vi.spyOn(end, 'send').mockReturnValue(undefined as never)
  replica.pageSession.keep(client.sessionId, true, 0)
  const confirmedAt = time.now()
  let abortedAt = Number.POSITIVE_INFINITY
  replica.pageSession.onconfirmed = (age) => {
    if (age === null) abortedAt = time.now()
  }
  await time.advance(3000)
  const opened = vi.spyOn(replica.pageSession, 'connectionOpened')
  tabs[1].client(10_000)
  await time.advance(12_000)
  expect(opened).toHaveBeenCalled()
  expect(abortedAt).toBeLessThanOrEqual(confirmedAt + connectedLimit(10_000) + TIMES.tick)
})
