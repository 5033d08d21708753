import { describe, expect, test } from 'vitest'
import { ERROR_CODES, KeeperError } from '../../../src/base/errors.ts'
import type { SessionId } from '../../../src/base/ids.ts'
import type { StateChange } from '../../../src/client/api.ts'
import { Client } from '../../../src/client/client.ts'
import type { FramePipe } from '../../../src/client/frame-pipe.ts'
import { memoryPipe } from '../../../src/client/memory-pipe.ts'
import { ManualClock, ScriptedServer, type Stage, settled } from './scripted-server.ts'
import { connectedStage, errorOf, stage } from './stage.ts'

describe('connecting', () => {
  test('requests a session and accepts the negotiated values', async () => {
    const { client, server } = await stage({ sessionTimeout: 9000 })
    expect(client.state).toBe('connecting')
    expect(server.last.hello).toMatchObject({ timeOut: 9000, sessionId: 0n, lastZxidSeen: 0 })
    await server.last.welcome(4000, 99n as SessionId)
    expect([client.state, client.sessionId, client.sessionTimeout]).toEqual(['connected', 99n, 4000])
  })

  test('earlier requests are queued and sent in the first frame', async () => {
    const { client, server } = await stage()
    const read = client.exists('/a')
    await server.last.welcome()
    expect(server.last.kinds()).toEqual(['exists'])
    await server.last.refuse(1, ERROR_CODES.NoNode)
    expect(await read).toBeNull()
  })

  test('retries soon if a replica in the same thread closes the pipe before the client listens', async () => {
    const clock = new ManualClock()
    let tries = 0
    const connect = async (): Promise<FramePipe> => {
      const [near, far] = memoryPipe()
      tries++
      far.close()
      return near
    }
    Client.connect(connect, { clock, random: () => 0.5 })
    await settled()
    await clock.advance(500)
    expect(tries).toBeGreaterThan(1)
  })

  test('retries with backoff, and never gives up', async () => {
    const [server, clock] = [new ScriptedServer(), new ManualClock()]
    const tries: number[] = []
    const connect = (): Promise<FramePipe> => {
      tries.push(clock.now())
      return server.connect()
    }
    server.refusing = true
    const client = Client.connect(connect, { clock, random: () => 0.5 })
    await settled()
    await clock.advance(60_000)
    expect(client.state).toBe('connecting')
    const pauses = tries.slice(1).map((at, i) => at - (tries[i] as number))
    expect(pauses.slice(0, 8)).toEqual([25, 50, 100, 200, 400, 800, 1000, 1000])
    expect(pauses.at(-1)).toBe(1000)
    server.refusing = false
    await clock.advance(2000)
    await server.last.welcome()
    expect(client.state).toBe('connected')
  })

  test('abandons a server that does not answer', async () => {
    const { server, clock } = await stage()
    await clock.advance(2100)
    expect(server.connections.length).toBe(2)
    expect(server.connections[0]?.closed).toBe(true)
  })

  /** Returns the seconds between the next connections to a server that answers none of them. */
  async function secondsBetweenTries({ server, clock }: Stage, count: number): Promise<number[]> {
    const times: number[] = []
    for (let tries = server.connections.length; times.length < count;) {
      const began = clock.now()
      while (server.connections.length === tries) await clock.advance(100)
      tries = server.connections.length
      times.push(Math.round((clock.now() - began) / 1000))
    }
    return times
  }

  test('a client whose session is at stake leaves two silent servers in time for a third', async () => {
    const staged = await connectedStage({ sessionTimeout: 6000 })
    await staged.server.last.cut()
    expect(await secondsBetweenTries(staged, 3)).toEqual([0, 2, 3])
    await staged.server.last.welcome()
    expect(staged.client.state).toBe('connected')
  })

  test('after unanswered handshakes, the next session starts with a timeout that is one step longer', async () => {
    const staged = await connectedStage({ sessionTimeout: 6000 })
    const { client: previous, server, clock } = staged
    await server.last.cut()
    await clock.advance(6100)
    expect(previous.state).toBe('lost')
    Client.connect(server.connect, { clock, random: () => 0.5, sessionTimeout: 6000, previous })
    await settled()
    expect(await secondsBetweenTries(staged, 1)).toEqual([6])
  })

  test.each([
    // 2 s, and half as much again each time, up to the session's own; pauses between them.
    { keptByHost: true, seconds: [2, 3, 5, 6, 6, 7] },
    // A server of many clients may have a long queue, so this triples, up to 30 s.
    { keptByHost: false, seconds: [2, 6, 18, 30, 30, 31] },
  ])('if a server does not answer in time, the next one gets more time: $seconds', async ({ keptByHost, seconds }) => {
    const staged = await stage({ sessionTimeout: 6000, keptByHost })
    const { client, server, clock } = staged
    expect(await secondsBetweenTries(staged, 6)).toEqual(seconds)
    await server.last.welcome()
    expect(client.state).toBe('connected')
    await server.last.cut()
    await clock.advance(100)
    const again = server.connections.length
    await clock.advance(2200)
    expect(server.connections.length).toBe(again + 1)
  })

  test('if the servers are full, a new client ends, and one that has a session tries again', async () => {
    const full = () => Promise.reject(new KeeperError('TooManySessions', 'no place'))
    const clock = new ManualClock()
    const states: StateChange[] = []
    const refused = Client.connect(full, { clock, random: () => 0.5 })
    refused.onState((change) => states.push(change))
    const call = errorOf(refused.create('/a'))
    await settled()
    expect(states).toEqual([{ state: 'lost', reason: 'no place', deadline: null }])
    expect(await call).toMatchObject({ code: 'TooManySessions', outcome: 'not-applied', retryable: true })
    expect(await errorOf(refused.connected())).toMatchObject({ code: 'TooManySessions', message: 'no place' })
    expect(clock.timers).toBe(0)

    const later = new ScriptedServer()
    const late = Client.connect(later.connect, { clock, random: () => 0.5 })
    await settled()
    await later.last.refuse(0, ERROR_CODES.ThrottledOp, 0)
    expect(await errorOf(late.connected())).toMatchObject({ code: 'TooManySessions' })

    const server = new ScriptedServer()
    let places = true
    const client = Client.connect(() => (places ? server.connect() : full()), { clock, random: () => 0.5 })
    await settled()
    await server.last.welcome()
    places = false
    await server.last.cut()
    await clock.advance(1000)
    expect(client.state).toBe('suspended')
    places = true
    await clock.advance(1500)
    await server.last.refuse(0, ERROR_CODES.ThrottledOp, 0)
    expect(client.state).toBe('suspended')
    await clock.advance(1500)
    await server.last.welcome()
    expect(client.state).toBe('connected')
  })

  test('credentials go first, on every connection', async () => {
    const { client, server, clock } = await stage()
    client.exists('/').catch(() => undefined)
    client.addAuth('digest', 'a:b').catch(() => undefined)
    await server.last.welcome()
    expect(server.last.kinds()).toEqual(['auth', 'exists'])
    await server.last.cut()
    await clock.advance(100)
    await server.last.welcome()
    expect(server.last.kinds()).toEqual(['auth', 'exists'])
  })

  test('a session can be taken over, unless it is over', async () => {
    const session = { id: 5n as SessionId, password: Uint8Array.of(9) }
    const { client, server } = await stage({ session })
    expect(server.last.hello).toMatchObject({ sessionId: 5n, passwd: Uint8Array.of(9) })
    await server.last.welcome(6000, session.id)
    expect([client.state, client.sessionId]).toEqual(['connected', 5n])
    const late = await stage({ session })
    await late.server.last.welcome(0)
    expect(late.client.state).toBe('lost')
    expect((await errorOf(late.client.connected())).code).toBe('SessionExpired')
  })
})
