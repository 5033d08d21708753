import { afterEach, describe, expect, test } from 'vitest'
import type { WatchNotice } from '../../../src/client/api.ts'
import { Client } from '../../../src/client/client.ts'
import type { FramePipe } from '../../../src/client/frame-pipe.ts'
import { Standalone, type StandaloneOptions } from '../../fixtures/standalone.ts'
import { ManualClock } from './scripted-server.ts'

/** A server and its clients. Replies can be held back, and are lost with the connection then. */
class Network {
  readonly server: Standalone
  readonly clock = new ManualClock()
  holdsReplies = false
  readonly clients: Client[] = []

  constructor(options: StandaloneOptions = {}) {
    this.server = new Standalone(options)
  }

  client(more: { plain?: boolean } = {}): Client {
    const random = Math.random
    const made = Client.connect(this.#connect, { clock: this.clock, random, sessionTimeout: 6000, ...more })
    this.clients.push(made)
    return made
  }

  /**
   * Cuts the connections, without the replies that were held back. The clients connect again at
   * once.
   */
  async cut(): Promise<void> {
    await this.server.settled()
    this.server.cut()
    this.holdsReplies = false
    await this.reconnect()
  }

  /** Lets the clients connect again. */
  async reconnect(): Promise<void> {
    await this.server.settled()
    await this.clock.advance(100)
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
    let welcomed = false
    pipe.onframe = (frame) => {
      if (!this.holdsReplies || !welcomed) received.onframe?.(frame)
      welcomed = true
    }
    pipe.onclose = (reason) => received.onclose?.(reason)
    return received
  }
}

const networks: Network[] = []
function openNetwork(options?: StandaloneOptions): Network {
  const made = new Network(options)
  networks.push(made)
  return made
}
afterEach(() =>
  Promise.all(networks.splice(0).flatMap(({ clients }) => clients.map((each) => each.close().catch(() => undefined)))),
)

const textsOf = (notices: readonly WatchNotice[]): string[] => notices.map(({ type, path }) => `${type} ${path}`)

function read(stream: AsyncIterable<WatchNotice>): WatchNotice[] {
  const received: WatchNotice[] = []
  void (async () => {
    for await (const notice of stream) received.push(notice)
  })().catch(() => undefined)
  return received
}

describe('a write whose reply was lost', () => {
  test('is answered as before, and applied once', async () => {
    const network = openNetwork()
    const one = network.client()
    await one.create('/a')
    network.holdsReplies = true
    const asked = [
      one.create('/s-', null, { mode: 'persistentSequential' }),
      one.setData('/a', 'x', { version: 0 }),
      one.getData('/a').catch(({ code }) => code),
      one.multi([
        { op: 'create', path: '/m' },
        { op: 'delete', path: '/a' },
      ]),
    ]
    const failed = one.setData('/a', 'y').catch(({ code, outcome }) => `${code}, ${outcome}`)
    await network.cut()
    const { version } = (await asked[1]) as { version: number }
    // A read is sent again, and sees the writes before and after it.
    expect([await asked[0], version, await asked[2], await asked[3], await failed]).toMatchObject([
      { path: '/s-0000000001' },
      1,
      'NoNode',
      [{ path: '/m' }, { op: 'delete' }],
      'NoNode, not-applied',
    ])
    expect((await one.getChildren('/')).children).toEqual(['m', 's-0000000001', 'zookeeper'])
  })

  test('however often the connection breaks', async () => {
    const network = openNetwork()
    const one = network.client()
    await one.create('/n', '0')
    network.holdsReplies = true
    const asked = Array.from({ length: 50 }, (_, version) => one.setData('/n', 'x', { version }))
    for (let times = 0; times < 6; times++) {
      await network.server.settled()
      network.server.cut()
      await network.reconnect()
      expect(one.state).toBe('connected')
    }
    await network.cut()
    const stats = await Promise.all(asked)
    expect(stats.map(({ version }) => version)).toEqual(Array.from({ length: 50 }, (_, i) => i + 1))
  })

  test('has an unknown outcome with a server that does not remember its replies', async () => {
    const network = openNetwork()
    const one = network.client({ plain: true })
    await one.connected()
    network.holdsReplies = true
    const lost = one.create('/a').catch(({ code, outcome }) => `${code}, ${outcome}`)
    await network.cut()
    expect(await lost).toBe('ConnectionLoss, unknown')
    expect(await one.exists('/a')).not.toBeNull()
  })

  test('has an unknown outcome if another client has had the session meanwhile', async () => {
    const network = openNetwork()
    const one = network.client()
    await one.connected()
    network.holdsReplies = true
    const lost = one.create('/a').catch(({ code, outcome }) => `${code}, ${outcome}`)
    await network.server.settled()
    network.holdsReplies = false
    const session = { id: one.sessionId, password: one.sessionPassword }
    const thief = Client.connect(network.server.connect, { clock: network.clock, random: Math.random, session })
    await thief.create('/b')
    await network.reconnect()
    expect(await lost).toBe('ConnectionLoss, unknown')
  })

  test('may be one of many: the client has no more writes in flight than the server remembers', async () => {
    const network = openNetwork()
    const one = network.client()
    await one.create('/n')
    network.holdsReplies = true
    const asked = Array.from({ length: 3000 }, () => one.create('/n/s-', null, { mode: 'persistentSequential' }))
    await network.cut()
    const paths = await Promise.all(asked)
    expect(paths.map(({ path }) => Number(path.slice(-10)))).toEqual(Array.from({ length: 3000 }, (_, i) => i))
  })
})

describe('watches of a client that reconnects', () => {
  test('report each missed change once, in order', async () => {
    const network = openNetwork()
    const [one, other] = [network.client(), network.client()]
    await one.create('/t')
    const deep = read(await one.watch('/t', { recursive: true }))
    const shallow = read(await one.watch('/t'))
    const once: string[] = []
    await one.exists('/t/b', { watch: ({ type }) => once.push(type) })
    await other.create('/t/a')
    network.holdsReplies = true
    const more = other.setData('/t/a', '1')
    const most = other.multi([
      { op: 'create', path: '/t/b' },
      { op: 'setData', path: '/t', data: '1' },
      { op: 'delete', path: '/t/b' },
    ])
    await network.cut()
    await Promise.all([more, most])
    await other.delete('/t/a')
    await one.sync()
    expect(textsOf(deep)).toEqual([
      'NodeCreated /t/a',
      'lost /t',
      'NodeDataChanged /t/a',
      'NodeCreated /t/b',
      'NodeDataChanged /t',
      'NodeDeleted /t/b',
      'resumed /t',
      'NodeDeleted /t/a',
    ])
    expect(textsOf(shallow)).toEqual([
      'NodeChildrenChanged /t',
      'lost /t',
      'NodeChildrenChanged /t',
      'NodeDataChanged /t',
      'NodeChildrenChanged /t',
      'resumed /t',
      'NodeChildrenChanged /t',
    ])
    expect(once).toEqual(['NodeCreated'])
    const zxids = deep.filter(({ type }) => type.startsWith('Node')).map(({ zxid }) => zxid)
    expect(zxids).toEqual([...zxids].sort((a, b) => a - b))
  })

  test('emit resync if the log does not reach back far enough, and continue', async () => {
    const network = openNetwork({ changesKept: 8 })
    const [one, other] = [network.client(), network.client()]
    await one.create('/t')
    const deep = read(await one.watch('/t', { recursive: true }))
    network.holdsReplies = true
    const creates = Array.from({ length: 8 }, (_, i) => other.create(`/t/${i}`))
    await network.cut()
    await Promise.all(creates)
    await other.create('/t/last')
    await one.sync()
    expect(textsOf(deep)).toEqual(['lost /t', 'resync /t', 'NodeCreated /t/last'])
  })

  test('emit lost and resync for a plain client', async () => {
    const network = openNetwork()
    const [one, other] = [network.client({ plain: true }), network.client()]
    await one.create('/t')
    const deep = read(await one.watch('/t', { recursive: true }))
    network.holdsReplies = true
    const missed = other.create('/t/missed')
    await network.cut()
    await missed
    await one.sync()
    expect(textsOf(deep)).toEqual(['lost /t', 'resync /t'])
  })
})
