import { describe, expect, test } from 'vitest'
import { ERROR_CODES } from '../../../src/base/errors.ts'
import type { StateChange } from '../../../src/client/api.ts'
import { encodeError } from '../../../src/jute/protocol.ts'
import { STAT, settled } from './scripted-server.ts'
import { connectedStage, errorOf } from './stage.ts'

describe('requests', () => {
  test('a thousand calls of one turn are one frame, answered in order', async () => {
    const { client, server } = await connectedStage()
    const before = server.last.frames.length
    const order: number[] = []
    const calls = Array.from({ length: 1000 }, (_, i) =>
      client.setData(`/n${i}`, 'x').then(() => {
        order.push(i)
      }),
    )
    await settled()
    expect(server.last.frames.length - before).toBe(1)
    expect(server.last.requests.length).toBe(1000)
    for (const { xid } of server.last.requests) await server.last.reply(xid, 'setData', { stat: STAT })
    await Promise.all(calls)
    expect(order).toEqual(Array.from({ length: 1000 }, (_, i) => i))
  })

  test('data is copied at the call', async () => {
    const { client, server } = await connectedStage()
    const data = Uint8Array.of(1)
    client.setData('/a', data).catch(() => undefined)
    data[0] = 2
    await settled()
    expect(server.last.requests[0]?.request).toMatchObject({ data: Uint8Array.of(1) })
  })

  test('a request that is too large is refused before it is sent', async () => {
    const { client, server } = await connectedStage()
    const error = await errorOf(client.setData('/a', new Uint8Array(2 ** 20)))
    expect([error.code, error.outcome, error.path]).toEqual(['TooLarge', 'not-applied', '/a'])
    expect(server.last.requests).toEqual([])
  })

  test('an abort ends the wait: the outcome is not-applied before the request is sent, and unknown after', async () => {
    const { client, server } = await connectedStage()
    const early = new AbortController()
    const late = new AbortController()
    const first = errorOf(client.delete('/a', { signal: early.signal }))
    const second = errorOf(client.delete('/b', { signal: late.signal }))
    early.abort('why')
    await settled()
    late.abort()
    expect(await first).toMatchObject({ code: 'Aborted', outcome: 'not-applied', cause: 'why' })
    expect(await second).toMatchObject({ code: 'Aborted', outcome: 'unknown' })
    expect(server.last.kinds()).toEqual(['delete'])
    await server.last.reply(1, 'delete', {})
    const third = client.exists('/c')
    await settled()
    await server.last.reply(2, 'exists', { stat: STAT })
    expect(await third).toEqual(STAT)
    expect((await errorOf(client.exists('/', { signal: AbortSignal.abort() }))).code).toBe('Aborted')
  })

  test('a failed multi has a code for each operation', async () => {
    const { client, server } = await connectedStage()
    const failed = errorOf(
      client.multi([
        { op: 'check', path: '/a' },
        { op: 'delete', path: '/b' },
        { op: 'delete', path: '/c' },
      ]),
    )
    await settled()
    const errors = [0, ERROR_CODES.NoNode, ERROR_CODES.RuntimeInconsistency]
    await server.last.reply(1, 'multi', { results: errors.map((err) => ({ kind: 'error', err })) })
    expect(await failed).toMatchObject({
      code: 'NoNode',
      path: '/b',
      results: ['Ok', 'NoNode', 'RuntimeInconsistency'],
    })
  })

  test.each([
    ['bytes that are no packet', Uint8Array.of(0, 0, 0, 9, 1)],
    ['a reply without a request', Uint8Array.of(0, 0, 0, 16, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0)],
  ])('%s end the connection and nothing else', async (_name, bytes) => {
    const { client, server, clock } = await connectedStage()
    await server.last.raw(bytes)
    expect(client.state).toBe('suspended')
    await clock.advance(100)
    await server.last.welcome()
    expect(client.state).toBe('connected')
  })
})

describe('loss', () => {
  test('of the connection: sent writes are unknown, reads are asked again, unsent ones go out later, the session is resumed', async () => {
    const { client, server, clock } = await connectedStage()
    const changes: StateChange[] = []
    client.onState((change) => changes.push(change))
    const write = errorOf(client.delete('/a'))
    const read = client.exists('/a')
    await settled()
    await server.last.cut()
    expect(await write).toMatchObject({ code: 'ConnectionLoss', outcome: 'unknown', retryable: true })
    expect(changes).toMatchObject([{ state: 'suspended', deadline: 6000 }])
    const waiting = client.delete('/b')
    await clock.advance(100)
    expect(server.last.hello).toMatchObject({ sessionId: 7n, passwd: Uint8Array.of(1, 2, 3) })
    await server.last.welcome()
    expect(server.last.kinds()).toEqual(['exists', 'delete'])
    await server.last.reply(1, 'exists', { stat: STAT })
    await server.last.reply(2, 'delete', {})
    await waiting
    expect(await read).toMatchObject({ version: STAT.version })
    expect(changes.map(({ state }) => state)).toEqual(['suspended', 'connected'])
  })

  test('repeatedly: a read is sent at most four times, because it may be what breaks the connections', async () => {
    const { client, server, clock } = await connectedStage()
    const read = errorOf(client.exists('/a'))
    await settled()
    for (let sends = 1; sends <= 4; sends++) {
      expect(server.last.kinds()).toEqual(['exists'])
      await server.last.cut()
      await clock.advance(2000)
      await server.last.welcome()
    }
    expect(await read).toMatchObject({ code: 'ConnectionLoss', outcome: 'not-applied' })
  })

  test('the next connection begins with the zxid of the last reply', async () => {
    const { client, server, clock } = await connectedStage()
    const read = client.exists('/')
    await settled()
    await server.last.reply(1, 'exists', { stat: STAT }, 2 ** 33 + 5)
    await read
    expect(client.lastZxid).toBe(2 ** 33 + 5)
    await server.last.event('NodeCreated', '/x', 2 ** 33 + 9)
    await server.last.cut()
    await clock.advance(100)
    expect(server.last.hello?.lastZxidSeen).toBe(2 ** 33 + 5)
  })

  test('of the session, reported by the server', async () => {
    const { client, server, clock } = await connectedStage()
    await server.last.cut()
    const waiting = errorOf(client.exists('/'))
    await clock.advance(100)
    await server.last.welcome(0)
    expect(client.state).toBe('lost')
    expect((await waiting).code).toBe('SessionExpired')
    expect((await errorOf(client.exists('/'))).code).toBe('SessionExpired')
    expect(clock.timers).toBe(0)
  })

  test('of the session, by its deadline', async () => {
    const { client, server, clock } = await connectedStage()
    server.refusing = true
    await server.last.cut()
    const waiting = errorOf(client.exists('/'))
    await clock.advance(5999)
    expect(client.state).toBe('suspended')
    await clock.advance(1)
    expect(client.state).toBe('lost')
    expect((await waiting).code).toBe('SessionExpired')
    expect(clock.timers).toBe(0)
  })

  test('by refused credentials', async () => {
    const { client, server } = await connectedStage()
    const refused = errorOf(client.addAuth('nonsense', 'x'))
    await settled()
    await server.last.send(encodeError({ xid: -4, zxid: 0, err: ERROR_CODES.AuthFailed }))
    expect((await refused).code).toBe('AuthFailed')
    expect((await errorOf(client.exists('/'))).code).toBe('AuthFailed')
    expect(client.state).toBe('lost')
  })
})

describe('an idle connection', () => {
  test('sends pings, and is closed if the server does not answer', async () => {
    const { client, server, clock } = await connectedStage()
    await clock.advance(600)
    expect(server.last.kinds()).toEqual(['ping'])
    await server.last.refuse(-2, 0)
    await clock.advance(3900)
    expect(client.state).toBe('connected')
    await clock.advance(200)
    expect(client.state).not.toBe('connected')
  })

  test('needs no pings if the replica keeps the session alive', async () => {
    const { client, server, clock } = await connectedStage({ keptByHost: true })
    await clock.advance(60_000)
    expect(server.last.requests).toEqual([])
    expect(client.state).toBe('connected')
  })
})

describe('closing', () => {
  test('answers earlier requests, closes the session, and rejects later requests', async () => {
    const { client, server, clock } = await connectedStage()
    const before = client.delete('/a')
    const closed = client.close()
    expect(client.close()).toBe(closed)
    expect((await errorOf(client.delete('/b'))).code).toBe('Closed')
    await settled()
    expect(server.last.kinds()).toEqual(['delete', 'closeSession'])
    await server.last.reply(1, 'delete', {})
    await before
    await server.last.reply(2, 'closeSession', {})
    await closed
    expect(client.state).toBe('closed')
    expect(server.last.closed).toBe(true)
    expect(clock.timers).toBe(0)
  })

  test('does not wait for a server that is away', async () => {
    const { client, server, clock } = await connectedStage()
    await server.last.cut()
    await client.close()
    expect(client.state).toBe('closed')
    expect(clock.timers).toBe(0)
  })

  test('a listener that throws does not disturb the others', async () => {
    const errors: unknown[] = []
    const { client, server } = await connectedStage({ onError: (error) => errors.push(error) })
    const states: string[] = []
    client.onState(() => {
      throw new Error('mine')
    })
    client.onState(({ state }) => states.push(state))
    await server.last.cut()
    expect(states).toEqual(['suspended'])
    expect(errors).toEqual([new Error('mine')])
  })
})
