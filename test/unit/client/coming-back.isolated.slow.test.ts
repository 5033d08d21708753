// @module-tag full
import { afterEach, describe, expect, test } from 'vitest'
import { addWatch } from '../../../src/client/callback-watches.ts'
import { Client, type ClientOptions } from '../../../src/client/client.ts'
import type { FramePipe } from '../../../src/client/frame-pipe.ts'
import { splitPackets } from '../../../src/jute/packets.ts'
import { decodeRequest } from '../../../src/jute/protocol.ts'
import { Standalone } from '../../fixtures/standalone.ts'
import { ManualClock, settled } from './scripted-server.ts'
import { connectedStage } from './stage.ts'

const open: Client[] = []
afterEach(() => Promise.all(open.splice(0).map((client) => client.close().catch(() => undefined))))

/** A server and its clients, whose connections can be cut. */
class Network {
  readonly server = new Standalone()
  readonly clock = new ManualClock()
  /** What the server sends is lost. */
  dropsReplies = false

  client(more: Partial<ClientOptions> = {}): Client {
    const client = Client.connect(this.#connect, {
      clock: this.clock,
      random: Math.random,
      sessionTimeout: 6000,
      ...more,
    })
    open.push(client)
    return client
  }

  async cut(): Promise<void> {
    await this.server.settled()
    this.server.cut()
    await settled()
  }

  /** Lets the clients connect again. */
  async reconnect(): Promise<void> {
    await this.clock.advance(300)
    await this.server.settled()
  }

  readonly #connect = async (): Promise<FramePipe> => {
    const pipe = await this.server.connect()
    const received: FramePipe = {
      send: (frame) => pipe.send(frame),
      close: () => pipe.close(),
      onframe: null,
      onclose: null,
    }
    pipe.onframe = (frame) => {
      if (!this.dropsReplies) received.onframe?.(frame)
    }
    pipe.onclose = (reason) => received.onclose?.(reason)
    return received
  }
}

test('a client connects again, however many calls are unanswered', async () => {
  const { client, server, clock } = await connectedStage()
  // More than a function takes as arguments: to spread them in a call (`push(...calls)`) would
  // fail.
  const reads = Array.from({ length: 150_000 }, () => client.exists('/a').catch(() => null))
  await settled()
  await server.last.cut()
  await clock.advance(100)
  expect([client.state, server.connections.length]).toEqual(['suspended', 2])
  await client.close()
  await Promise.all(reads)
})

test('closing does not wait for a lost connection, however many calls are unanswered', async () => {
  const network = new Network()
  const client = network.client({ sessionTimeout: 3_600_000 })
  await client.create('/a')
  network.dropsReplies = true
  // A client never has more unanswered than the server remembers replies for (`repliesBytesMax`).
  // This is more, so the request to close the session waits here, too.
  const writes = Array.from({ length: 5000 }, () => client.setData('/a', 'x').catch(() => null))
  await settled()
  let closed = false
  const closing = client.close().then(() => {
    closed = true
  })
  await network.cut()
  await network.clock.advance(10_000)
  expect(closed).toBe(true)
  await network.clock.advance(3_600_000)
  await Promise.all([closing, ...writes])
})

test('a write is not applied twice if request numbering restarted without the client knowing', async () => {
  const network = new Network()
  const client = network.client()
  await client.connected()
  network.dropsReplies = true
  const write = client.create('/s-', null, { mode: 'persistentSequential' }).then(
    () => 'done',
    (error: { outcome: string }) => error.outcome,
  )
  await network.cut()
  // Another client has the session for a while. It reaches the same server by a network of its own,
  // which does not drop replies.
  const other = new Network()
  Object.assign(other, { server: network.server })
  const thief = other.client({ session: { id: client.sessionId, password: client.sessionPassword } })
  await thief.connected()
  // The first client connects again, and loses the connection before it has the answer.
  await network.reconnect()
  await network.cut()
  network.dropsReplies = false
  await network.reconnect()
  expect(await write).toBe('unknown')
  expect((await network.client().getChildren('/')).children).toEqual(['s-0000000000', 'zookeeper'])
})

test('reads do not consume write numbers, which wrap around after 2^31', async () => {
  const network = new Network()
  const client = network.client()
  await client.create('/a')
  for (let i = 0; i < 10; i++) await client.exists('/a')
  const numbers: number[] = []
  const { server } = network.server
  const received = server.received.bind(server)
  server.received = (id, frame, now, entropy) => {
    for (const { xid, request } of splitPackets(frame).map(decodeRequest))
      if (request.kind === 'setData') numbers.push(xid)
    return received(id, frame, now, entropy)
  }
  await client.setData('/a', 'x')
  expect(numbers).toEqual([2])
})

describe('a one-shot watch', () => {
  // With `plain` the watch shares that of the stream.
  test.each([
    { recursive: false, plain: false },
    { recursive: true, plain: false },
    { recursive: false, plain: true },
    { recursive: true, plain: true },
  ])(
    'is set although a stream of its path is aborted while it opens; recursive: $recursive, plain: $plain',
    async ({ recursive, plain }) => {
      const network = new Network()
      const client = network.client({ plain })
      await client.create('/a')
      const stop = new AbortController()
      const stream = client.watch('/a', { recursive, signal: stop.signal })
      const received: string[] = []
      const read = client.getData('/a', { watch: ({ type }) => received.push(type) })
      stop.abort()
      await expect(stream).rejects.toMatchObject({ code: 'Aborted' })
      await read
      await client.setData('/a', 'x')
      expect(received).toEqual(['NodeDataChanged'])
    },
  )

  test('is set when its read is sent again, although the stream that it relied on has ended', async () => {
    const { client, server, clock } = await connectedStage()
    const opening = client.watch('/a')
    await settled()
    await server.last.reply(server.last.requests[0]?.xid ?? 0, 'addWatch', {})
    const stream = await opening
    void client.exists('/a', { watch: () => undefined }).catch(() => undefined)
    await settled()
    await stream.return?.()
    await server.last.cut()
    await clock.advance(100)
    await server.last.welcome()
    expect(server.last.requests.map(({ request }) => request)).toMatchObject([
      { kind: 'setWatches2', persistentWatches: ['/a'] },
      { kind: 'exists', path: '/a' },
    ])
  })

  test('for children reports a child that its client may not read, also next to a recursive stream', async () => {
    const network = new Network()
    const [one, other] = [network.client(), network.client()]
    await one.create('/a')
    await one.watch('/a', { recursive: true })
    const received: string[] = []
    await one.getChildren('/a', { watch: ({ type }) => received.push(type) })
    await other.addAuth('digest', 'bob:secret')
    await other.create('/a/b', null, { acl: [{ scheme: 'auth', id: '', permissions: ['read'] }] })
    await one.sync()
    expect(received).toEqual(['NodeChildrenChanged'])
  })

  test('for children stays next to a recursive watch when its client connects again', async () => {
    const network = new Network()
    const client = network.client()
    await client.create('/a')
    const received: string[] = []
    const watch = ({ type, path }: { type: string; path: string }) => received.push(`${type} ${path}`)
    await addWatch(client, '/a', watch, { mode: 'persistentRecursive' })
    await client.getChildren('/a', { watch })
    await network.cut()
    await network.reconnect()
    await client.create('/a/b')
    expect(received).toEqual(['NodeCreated /a/b', 'NodeChildrenChanged /a'])
  })
})

test('a stream that shares the watch of a recursive one on its path reports children, although that one has ended and the request was sent again', async () => {
  const network = new Network()
  // Otherwise each stream has a watch of its own.
  const client = network.client({ plain: true })
  await client.create('/a')
  const above = await client.watch('/a', { recursive: true })
  network.dropsReplies = true
  const opening = client.watch('/a')
  await settled()
  await above.return?.()
  await network.cut()
  network.dropsReplies = false
  await network.reconnect()
  const stream = await opening
  await client.create('/a/b')
  const received = await Promise.race([stream.next(), settled()])
  expect(received).toMatchObject({ value: { type: 'NodeChildrenChanged', path: '/a' } })
})
