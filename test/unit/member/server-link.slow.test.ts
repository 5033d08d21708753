import { afterEach, beforeEach, expect, test } from 'vitest'
import { WebSocket } from 'ws'
import { utf8 } from '../../../src/base/bytes.ts'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { InProcessMember } from '../../../src/member/in-process-member.ts'
import { ServerLink } from '../../../src/member/links/server-link.ts'
import { setUpNetworkSignaling } from '../../../src/member/network-signaling.ts'
import type { OpenConnection } from '../../../src/mesh/connection.ts'
import { SignalServer } from '../../../src/node/signal/server.ts'
import type { RunningReplica } from '../../../src/replica/api.ts'
import type { ByteChannel } from '../../../src/transport/byte-channel.ts'
import type { IntroducingLink } from '../../../src/transport/peer-link.ts'
import { type Port, portByteChannel } from '../../../src/transport/port-byte-channel.ts'
import { FakeReplica } from './fake-replica.ts'

const OURS = 'a'.repeat(32) as EnsembleId
let signal: SignalServer
const members: InProcessMember[] = []
const ended: (() => void)[] = []

beforeEach(async () => {
  signal = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 } })
})
afterEach(async () => {
  for (const member of members.splice(0)) member.leave()
  for (const end of ended.splice(0)) end()
  await signal.close()
})

/** A member that has joined, and whose replica only keeps its links. */
async function join(id: number, openConnection: OpenConnection | null = null) {
  const notices: string[] = []
  const links: IntroducingLink[] = []
  const setup = await setUpNetworkSignaling({
    name: 'pages',
    secret: new Uint8Array(32),
    urls: [`ws://127.0.0.1:${signal.address.port}`],
    connect: (url) => new WebSocket(url),
    notice: (_, message) => notices.push(message),
  })
  const replica = {
    linkOpened: (link: IntroducingLink) => links.push(link),
    peerGone: () => undefined,
  } as unknown as RunningReplica
  const recovered = { ensemble: OURS, replica: id as ReplicaId, incarnation: 1 }
  const serverLog = { api: new FakeReplica() }
  const about = { recovered, browser: `node-${id}`, files: null, saidGoodbye: () => undefined, serverLog }
  const notice = (message: string): void => void notices.push(message)
  const member = new InProcessMember(
    { setup, ...about, openConnection, iceServers: [], notice: ({ code, message }) => notice(`${code}: ${message}`) },
    replica,
  )
  members.push(member)
  await member.join()
  return { member, notices, links }
}

const within = { timeout: 60_000 }

test('members without WebRTC are linked through the signaling server', async () => {
  const [a, b] = await Promise.all([join(1), join(2)])
  await expect.poll(() => [a.links.length, b.links.length], within).toEqual([1, 1])
  expect(signal.health.links).toBe(1)
  a.member.leave()
  await expect.poll(() => signal.health.links, within).toBe(0)
  expect([...a.notices, ...b.notices]).toEqual([])
})

test('links come back after a restart of the signaling server', async () => {
  const [a, b] = await Promise.all([join(1), join(2)])
  await expect.poll(() => a.links.length, within).toBe(1)
  const { address } = signal
  await signal.close()
  signal = await SignalServer.start({ listen: address })
  await expect.poll(() => [a.links.length, b.links.length], within).toEqual([2, 2])
})

interface End {
  readonly link: ServerLink
  readonly closed: string[]
  /** The replica's ends. */
  readonly ends: readonly ByteChannel[]
  readonly received: Uint8Array[][]
}

/** Two ends that a server carries; `pass` sees, and may change, what one sends to the other. */
function pair(
  pass: (data: Uint8Array<ArrayBuffer>) => Uint8Array<ArrayBuffer> = (data) => data,
  isHeld = (): boolean => false,
): [End, End] {
  const sockets = [0, 1].map(() => ({
    binaryType: 'blob',
    readyState: 0,
    onopen: null as ((event: never) => void) | null,
    onmessage: null as ((event: never) => void) | null,
    onclose: null as ((event: never) => void) | null,
    send: (_: string | Uint8Array<ArrayBuffer>): void => undefined,
    close: (): void => undefined,
  }))
  sockets.forEach((socket, i) => {
    const other = sockets[1 - i]
    socket.send = (data) => {
      if (typeof data !== 'string')
        return void setTimeout(() => other?.onmessage?.({ data: pass(data).buffer } as never))
      if (i === 1) for (const one of sockets) one.onmessage?.({ data: '{"type":"linked"}' } as never)
    }
    socket.close = () => void setTimeout(() => other?.onclose?.({} as never))
  })
  const made: End[] = []
  for (const [i, socket] of sockets.entries()) {
    const channels = [new MessageChannel(), new MessageChannel()]
    const closed: string[] = []
    const link = new ServerLink({
      sockets: [socket],
      ports: channels.map(({ port1 }) => port1),
      initiator: i === 0,
      isHeld,
      onsignal: (step) => setTimeout(() => made[1 - i]?.link.signal(step)),
      onclose: (reason) => closed.push(reason),
    })
    const received: Uint8Array[][] = channels.map(() => [])
    const ends = channels.map(({ port2 }, n) => {
      const end = portByteChannel(port2 as unknown as Port)
      end.onframe = (frame) => received[n]?.push(frame)
      return end
    })
    made.push({ link, closed, ends, received })
    ended.push(() => link.close('the test is over'))
  }
  for (const socket of sockets)
    setTimeout(() => {
      socket.readyState = 1
      socket.onopen?.({} as never)
    }, 20)
  return made as [End, End]
}

test('frames arrive whole and in order, a heartbeat does not wait for a stream, and the server can read nothing', async () => {
  const seen: Uint8Array[] = []
  const [a, b] = pair((data) => {
    seen.push(data)
    return data
  })
  const large = Array.from({ length: 8 }, (_, n) => new Uint8Array(200_000).fill(65 + n))
  for (const frame of large) a.ends[1]?.send(frame)
  a.ends[0]?.send(utf8('heartbeat'))
  await expect.poll(() => b.received[0], within).toEqual([utf8('heartbeat')])
  expect(b.received[1]?.length).toBeLessThan(8)
  b.ends[1]?.send(utf8('thanks'))
  await expect.poll(() => a.received[1], within).toEqual([utf8('thanks')])
  await expect.poll(() => b.received[1]?.length, within).toBe(8)
  expect(large.every((frame, i) => Buffer.from(frame).equals(b.received[1]?.[i] ?? Buffer.alloc(0)))).toBe(true)
  await expect.poll(() => a.ends[1]?.bufferedBytes).toBeLessThan(64 * 1024)
  const text = Buffer.concat(seen).toString('latin1')
  for (const word of ['heartbeat', 'thanks', 'A'.repeat(20)]) expect(text).not.toContain(word)
})

test.each([
  ['changes', (data: Uint8Array<ArrayBuffer>) => data.map((byte, i) => (i === 3 ? byte ^ 1 : byte))],
  ['replaces', () => new Uint8Array(40)],
])('a server that %s a message ends the link', async (_, pass) => {
  const [a, b] = pair(pass)
  a.ends[0]?.send(utf8('hello'))
  await expect.poll(() => b.closed, within).toEqual(['a message that is not from the other end'])
  await expect.poll(() => a.closed, within).toEqual([expect.stringContaining('closed')])
  expect(b.received).toEqual([[], []])
})

test('a server that repeats a message ends the link', async () => {
  let first: Uint8Array<ArrayBuffer> | undefined
  const [a, b] = pair((data) => {
    first ??= data
    return first
  })
  a.ends[0]?.send(utf8('pay'))
  a.ends[0]?.send(utf8('smile'))
  await expect.poll(() => b.closed, within).toHaveLength(1)
  expect(b.received[0]).toEqual([utf8('pay')])
})

test('the replica learns why the other one has closed its end', async () => {
  const [a, b] = pair()
  a.ends[0]?.send(utf8('hello'))
  await expect.poll(() => b.received[0], within).toHaveLength(1)
  const reasons: string[] = []
  for (const end of b.ends) end.onclose = (reason) => reasons.push(reason)
  a.ends[1]?.close('no files here')
  await expect.poll(() => reasons, within).toEqual(['no files here'])
  a.link.close('the page leaves')
  await expect.poll(() => b.closed, within).toHaveLength(1)
})

test('a held link sends nothing, and loses nothing', async () => {
  let isHeld = true
  let asked = 0
  const [a, b] = pair(
    (data) => (isHeld ? expect.unreachable('a held link has sent a message') : data),
    () => {
      asked += 1
      return isHeld
    },
  )
  a.ends[0]?.send(utf8('hello'))
  await expect.poll(() => asked, within).toBeGreaterThan(0)
  await new Promise((resolve) => setTimeout(resolve, 200))
  expect(b.received[0]).toEqual([])
  isHeld = false
  a.link.flush()
  await expect.poll(() => b.received[0], within).toEqual([utf8('hello')])
})
