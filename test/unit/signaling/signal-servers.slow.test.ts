import { webcrypto } from 'node:crypto'
import { afterEach, describe, expect, it } from 'vitest'
import WebSocket from 'ws'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { SignalServer } from '../../../src/node/signal/server.ts'
import { SealedSignaling } from '../../../src/signaling/sealed-signaling.ts'
import { deriveSecretKeys } from '../../../src/signaling/secret-keys.ts'
import { SecretMismatchDetector } from '../../../src/signaling/secret-mismatch.ts'
import {
  CONNECTION,
  type ConnectionParts,
  ServerConnection,
  type ServerSocket,
} from '../../../src/signaling/server-connection.ts'
import { SeveralSignalings } from '../../../src/signaling/several.ts'
import type { Envelope, Signal } from '../../../src/signaling/signal.ts'
import { SignalServers } from '../../../src/signaling/signal-servers.ts'

const ends: (() => unknown)[] = []
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end()
})
const parts: ConnectionParts = {
  connect: (url) => {
    const socket = new WebSocket(url)
    socket.on('error', () => undefined)
    return socket as unknown as ServerSocket
  },
  after: (ms, then) => {
    const timer = setTimeout(then, ms)
    return () => clearTimeout(timer)
  },
  random: () => 0.1,
}
async function server(port = 0, youth = 0): Promise<SignalServer> {
  const started = await SignalServer.start({ listen: { host: '127.0.0.1', port }, founding: { youth } })
  ends.push(() => started.close())
  return started
}
const urlOf = ({ address }: SignalServer) => `ws://127.0.0.1:${address.port}`
const page = (...servers: readonly string[]) => {
  const made = new SignalServers(servers, parts)
  ends.push(() => made.end())
  return made
}
const ensemble = 'a'.repeat(32) as EnsembleId
const [ann, bob, eve] = [1, 2, 3] as [ReplicaId, ReplicaId, ReplicaId]
const announce = (from: ReplicaId): Signal => ({ kind: 'announce', ensemble, from, incarnation: 1 })
const here = (from: ReplicaId, to: ReplicaId): Signal => ({ kind: 'here', ensemble, from, incarnation: 1, to })

async function member(servers: SignalServers, self: ReplicaId) {
  const heard: Envelope[] = []
  const signaling = servers.signaling()
  await signaling.join('t', (signal) => heard.push(signal), self)
  return { heard, signaling }
}

describe('signaling by servers', () => {
  it('reaches all members, or one, over any server; each server works without the others', async () => {
    const [one, two] = [await server(), await server()]
    const [a, b, c] = [page(urlOf(one), urlOf(two)), page(urlOf(two), urlOf(one)), page(urlOf(two))]
    const members = [await member(a, ann), await member(b, bob), await member(c, eve)] as const
    for (const servers of [a, b, c]) await expect.poll(() => servers.status.every(({ open }) => open)).toBe(true)
    // `t`, and one topic for each member, for what is sent to it alone.
    await expect.poll(() => two.health.topics).toBe(4)
    members[0].signaling.send(announce(ann))
    members[0].signaling.send(here(ann, bob), bob)
    await expect.poll(() => members[1].heard).toHaveLength(4)
    expect(members[2].heard).toEqual([announce(ann)])
    expect(members[0].heard).toEqual([])
    await one.close()
    members[1].signaling.send(here(bob, ann), ann)
    await expect.poll(() => members[0].heard).toEqual([here(bob, ann)])
  })

  it('connects again when a server is back, and calls `onreach`', async () => {
    const one = await server()
    const { port } = one.address
    const [a, b] = [page(urlOf(one)), page(urlOf(one))]
    const [first, second] = [await member(a, ann), await member(b, bob)]
    let reached = 0
    first.signaling.onreach = () => {
      reached += 1
    }
    await expect.poll(() => one.health.topics).toBe(3)
    await one.close()
    await expect.poll(() => a.status[0]?.open).toBe(false)
    const again = await server(port)
    await expect.poll(() => again.health.topics).toBe(3)
    expect(reached).toBe(2)
    second.signaling.send(announce(bob))
    await expect.poll(() => first.heard).toEqual([announce(bob)])
  })

  it('drops messages that are not signals', async () => {
    const one = await server()
    const a = await member(page(urlOf(one)), ann)
    await expect.poll(() => one.health.topics).toBe(2)
    const stranger = new WebSocket(urlOf(one))
    ends.push(() => stranger.close())
    await new Promise((resolve) => stranger.on('open', resolve))
    for (const signal of [null, 7, {}, { kind: 'sealed' }, { kind: 'announce' }])
      stranger.send(JSON.stringify({ type: 'publish', topic: 't', signal }))
    stranger.send(JSON.stringify({ type: 'publish', topic: 't', signal: announce(bob) }))
    await expect.poll(() => a.heard).toEqual([announce(bob)])
  })

  it('lets only one of two pages create an ensemble', async () => {
    const one = await server()
    const [a, b] = [page(urlOf(one)), page(urlOf(one))]
    for (const servers of [a, b]) await expect.poll(() => servers.status[0]?.open).toBe(true)
    const [claim, other] = ['1'.repeat(32), '2'.repeat(32)]
    const answers = await Promise.all([a.mayFound('t', claim), b.mayFound('t', other)])
    expect(answers.map(({ kind }) => kind).sort()).toEqual(['denied', 'granted'])
    const [winner, loser] = answers[0].kind === 'granted' ? [a, b] : [b, a]
    const [mine, theirs] = winner === a ? [claim, other] : [other, claim]
    expect(await winner.confirm('t', mine, 'e'.repeat(32))).toEqual({ kind: 'confirmed' })
    expect(await loser.confirm('t', theirs, 'f'.repeat(32))).toMatchObject({ kind: 'refused' })
    expect(await loser.mayFound('t', theirs)).toMatchObject({ kind: 'denied', reason: 'founded' })
  })

  it('asks only the first of the sorted addresses, and members remind it after it has restarted', async () => {
    const [one, two] = [await server(), await server()]
    const sorted = [urlOf(one), urlOf(two)].sort()
    const first = sorted[0] === urlOf(one) ? one : two
    const a = page(...sorted)
    const b = page(...[...sorted].reverse())
    for (const servers of [a, b]) await expect.poll(() => servers.status.every(({ open }) => open)).toBe(true)
    a.report('t', 'e'.repeat(32))
    const claim = '2'.repeat(32)
    await expect.poll(() => b.mayFound('t', claim)).toMatchObject({ kind: 'denied', reason: 'founded' })
    const { port } = first.address
    await first.close()
    await expect.poll(() => b.mayFound('t', claim)).toEqual({ kind: 'silence' })
    await server(port, 600_000)
    await expect.poll(() => b.mayFound('t', claim)).toMatchObject({ reason: 'founded' })
  })
})

describe('a connection to a server', () => {
  function stage() {
    const timers: { ms: number; then: () => void }[] = []
    const sockets: (ServerSocket & { readyState: number; sent: string[] })[] = []
    const log: string[] = []
    const line = new ServerConnection(
      'ws://x',
      {
        connect: () => {
          const socket = {
            binaryType: 'blob',
            readyState: 0,
            sent: [] as string[],
            onopen: null,
            onmessage: null,
            onclose: null,
            send: (text: string) => void socket.sent.push(text),
            close: () => {
              socket.readyState = 3
            },
          }
          sockets.push(socket)
          return socket
        },
        after: (ms, then) => {
          const timer = { ms, then }
          timers.push(timer)
          return () => void timers.splice(timers.indexOf(timer) >>> 0, 1)
        },
        random: () => 1,
      },
      {
        opened: () => log.push('opened'),
        refused: (reason) => log.push(reason),
        received: () => log.push('received'),
      },
    )
    const open = () => {
      const socket = sockets.at(-1) as (typeof sockets)[number]
      socket.readyState = 1
      socket.onopen?.(undefined as never)
      return socket
    }
    const fire = (): number => {
      const timer = timers.shift()
      timer?.then()
      return timer?.ms ?? -1
    }
    return { line, sockets, timers, log, open, fire }
  }

  it('backs off after each failure, up to a limit, and resets the backoff when the server has sent something', () => {
    const { sockets, open, fire, timers } = stage()
    const pauses: number[] = []
    for (let i = 0; i < 9; i++) {
      expect(fire()).toBe(CONNECTION.openWithin)
      pauses.push(fire())
    }
    expect(pauses).toEqual([500, 1000, 2000, 4000, 8000, 16_000, 30_000, 30_000, 30_000])
    const socket = open()
    socket.onmessage?.({ data: '{"type":"pong"}' } as never)
    socket.onclose?.(undefined as never)
    expect(timers.map(({ ms }) => ms)).toEqual([500])
    expect(sockets).toHaveLength(10)
  })

  it('pings the server, and gives up a connection without an answer', () => {
    const { open, fire, timers, line } = stage()
    const socket = open()
    expect(socket.sent).toEqual(['{"type":"ice"}', '{"type":"ping","links":true}'])
    socket.onmessage?.({ data: '{"type":"pong"}' } as never)
    expect(fire()).toBe(CONNECTION.pingEvery)
    expect(socket.sent).toHaveLength(3)
    expect(fire()).toBe(CONNECTION.pingEvery)
    expect([socket.readyState, line.open]).toEqual([3, false])
    expect(timers.map(({ ms }) => ms)).toEqual([CONNECTION.backoffMin])
    line.end()
  })

  it('pings immediately, and gives up within seconds, once the page needs the server', () => {
    const { open, fire, line } = stage()
    const socket = open()
    socket.onmessage?.({ data: '{"type":"pong"}' } as never)
    line.hurry = true
    expect(socket.sent).toHaveLength(3)
    expect(fire()).toBe(CONNECTION.pingHurried + 2 * line.roundTrip)
    expect(line.open).toBe(false)
    line.end()
  })

  it('is replaced without a pause if it fails a check, and only then', () => {
    const { open, timers, sockets, line } = stage()
    const socket = open()
    line.check()
    socket.onmessage?.({ data: '{"type":"pong"}' } as never)
    expect(timers.map(({ ms }) => ms)).toEqual([CONNECTION.pingEvery])
    line.check()
    timers.at(-1)?.then()
    expect(sockets.map(({ readyState }) => readyState)).toEqual([3, 0])
    line.end()
  })

  it('learns the valid ICE servers, refreshes them, and keeps them while it gets no others', async () => {
    const { open, timers, line } = stage()
    const socket = open()
    const hear = (message: object) => socket.onmessage?.({ data: JSON.stringify(message) } as never)
    hear({ type: 'pong', ice: true })
    const { pending } = line.ice
    expect(pending).not.toBeNull()
    const turn = { urls: 'turn:127.0.0.1:3478?transport=tcp', username: 'u', credential: 'c' }
    const invalid = [null, { urls: ['turn:127.0.0.1', 'stun:127.0.0.1:99999', 'http://127.0.0.1', 7] }]
    hear({ type: 'ice', stunPort: 3478, iceServers: [...invalid, { ...turn, urls: [turn.urls] }], refreshAfter: 9000 })
    await pending
    timers.find(({ ms }) => ms === 9000)?.then()
    expect(socket.sent.at(-1)).toBe('{"type":"ice"}')
    hear({ type: 'ice', iceServers: [], partial: true })
    line.end()
    expect(line.ice.servers).toEqual([
      { urls: [`stun:${new URL(line.url).hostname}:3478`] },
      { ...turn, urls: [turn.urls] },
    ])
  })

  it('reports once why the server is full, until it is admitted', () => {
    const { line, log, open, fire } = stage()
    const refuse = () => {
      open().onclose?.({ code: 1013, reason: 'too many' } as never)
      fire()
    }
    refuse()
    refuse()
    expect([log, line.refusal]).toEqual([['opened', 'too many', 'opened'], 'too many'])
    open().onmessage?.({ data: '{"type":"pong"}' } as never)
    expect(line.refusal).toBeNull()
    refuse()
    expect(log.filter((one) => one === 'too many')).toHaveLength(2)
    line.end()
  })

  it('accepts only JSON objects', () => {
    const { open, log } = stage()
    const socket = open()
    for (const data of [
      '{',
      '[]',
      'null',
      7,
      '"x"',
      new Uint8Array(1),
      `{"x":"${'x'.repeat(200_000)}"}`,
      '{"type":"x"}',
    ])
      socket.onmessage?.({ data } as never)
    expect(log).toEqual(['opened', 'received'])
  })

  it('closes permanently', () => {
    const { line, sockets, open, timers } = stage()
    const socket = open()
    line.end()
    line.say({ type: 'x' })
    expect([socket.sent.length, socket.readyState, timers.length, sockets.length]).toEqual([2, 3, 0, 1])
  })
})

describe('sealed signaling over servers', () => {
  const subtle = webcrypto.subtle as unknown as SubtleCrypto
  const random = (into: Uint8Array<ArrayBuffer>) => webcrypto.getRandomValues(into)
  async function sealed(url: string, fill: number, self: ReplicaId) {
    const key = await deriveSecretKeys(new Uint8Array(32).fill(fill), 'room', subtle)
    const servers = page(url)
    const heard: Signal[] = []
    let forged = 0
    // Twice the same medium: whatever comes, comes twice.
    const medium = new SeveralSignalings([servers.signaling(), servers.signaling()])
    const signaling = new SealedSignaling(medium, { key: key.signals, subtle, random }, () => {
      forged += 1
    })
    await signaling.join('t', (signal) => heard.push(signal), self)
    await expect.poll(() => servers.status[0]?.open).toBe(true)
    const goodbye = { kind: 'bye', ensemble, from: self, incarnation: 1 } as const
    await signaling.prepare(goodbye)
    return { signaling, heard, forged: () => forged, goodbye }
  }

  it('keeps the order, delivers each signal once, and shows nothing to processes without the secret', async () => {
    const one = await server()
    const [a, b, c] = [
      await sealed(urlOf(one), 1, ann),
      await sealed(urlOf(one), 1, bob),
      await sealed(urlOf(one), 2, eve),
    ]
    await expect.poll(() => one.health.topics).toBe(4)
    b.signaling.send(announce(bob))
    await expect.poll(() => a.heard).toEqual([announce(bob)])
    const steps: Signal[] = Array.from({ length: 20 }, (_, attempt) => ({
      ...here(ann, bob),
      kind: 'signal',
      to: bob,
      attempt,
      data: { type: 'offer', sdp: 'x'.repeat(20_000 >> attempt) },
    }))
    for (const step of steps) a.signaling.send(step, bob)
    await expect.poll(() => b.heard).toEqual(steps)
    // At once and for the last time, as a page does that goes away.
    a.signaling.send(a.goodbye)
    a.signaling.leave()
    await expect.poll(() => b.heard.at(-1)).toEqual(a.goodbye)
    expect(c.heard).toEqual([])
    await expect.poll(c.forged).toBeGreaterThan(0)
    expect([a.forged(), b.forged()]).toEqual([0, 0])
  })
})

describe('pages of the same ensemble name', () => {
  it('notice each other if their secrets differ, and only then', async () => {
    const one = await server()
    const told: string[] = []
    const enter = async (self: ReplicaId, tag: string | null) => {
      const servers = page(urlOf(one))
      const lobby = new SecretMismatchDetector(
        { signaling: servers.signaling(), topic: 'lobby', self, tag, now: () => performance.now() },
        () => told.push(`${self}`),
      )
      await lobby.enter()
      await expect.poll(() => servers.status[0]?.open).toBe(true)
      return lobby
    }
    await enter(ann, '1'.repeat(32))
    await enter(bob, '1'.repeat(32))
    await expect.poll(() => one.health.published).toBeGreaterThanOrEqual(2)
    expect(told).toEqual([])
    await enter(eve, null)
    await expect.poll(() => [...new Set(told)].sort()).toEqual(['1', '2', '3'])
  })

  it('answer once in two seconds, however many signals come', async () => {
    let now = 0
    let knock: (value: unknown) => void = () => undefined
    // The first signal is the knock of this page itself, which is no answer.
    let answers = -1
    let told = 0
    const signaling = {
      join: async (_topic: string, hear: (value: never) => void) => {
        knock = hear as typeof knock
      },
      send: () => void answers++,
      leave: () => undefined,
    }
    const parts = { signaling, topic: 'lobby', self: ann, tag: null, now: () => now }
    await new SecretMismatchDetector(parts, () => void told++).enter()
    for (let i = 0; i < 100; i++) {
      knock({ kind: 'knock', from: 100 + i, tag: '1'.repeat(32) })
      now += 50
    }
    expect([answers, told]).toEqual([3, 100])
  })
})
