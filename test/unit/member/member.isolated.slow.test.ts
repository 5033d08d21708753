import * as library from 'node-datachannel'
import * as polyfill from 'node-datachannel/polyfill'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { WebSocket } from 'ws'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { InProcessMember } from '../../../src/member/in-process-member.ts'
import { type NativeWebRtc, nativeConnectionsBy } from '../../../src/member/links/native-connection.ts'
import { setUpNetworkSignaling } from '../../../src/member/network-signaling.ts'
import { SignalServer } from '../../../src/node/signal/server.ts'
import type { RunningReplica } from '../../../src/replica/api.ts'
import { Introducer } from '../../../src/replica/links/introducer.ts'
import type { Introductions } from '../../../src/signaling/introductions.ts'
import type { SignalServers } from '../../../src/signaling/signal-servers.ts'
import { FakeReplica } from './fake-replica.ts'

const OURS = 'a'.repeat(32) as EnsembleId
const openConnection = nativeConnectionsBy({ ...library, ...polyfill } as NativeWebRtc)
let signal: SignalServer
const members: InProcessMember[] = []

beforeEach(async () => {
  signal = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 } })
})
afterEach(async () => {
  for (const member of members.splice(0)) member.leave()
  vi.restoreAllMocks()
  await signal.close()
})

/** A member that has joined, with a replica that does nothing. */
async function join(id: number, ensemble = OURS, connect = openConnection) {
  const notices: string[] = []
  const notice = (message: string): void => void notices.push(message)
  const setup = await setUpNetworkSignaling({
    name: 'pages',
    secret: new Uint8Array(32),
    urls: [`ws://127.0.0.1:${signal.address.port}`],
    connect: (url) => new WebSocket(url),
    notice: (_, message) => notice(message),
  })
  const reached = vi.spyOn(setup.introductions as Introductions, 'reached')
  const replica = { linkOpened: () => undefined, peerGone: vi.fn() } as unknown as RunningReplica
  const recovered = { ensemble, replica: id as ReplicaId, incarnation: 1 }
  const serverLog = { api: new FakeReplica() }
  const about = { recovered, browser: `node-${id}`, files: null, saidGoodbye: () => undefined, serverLog }
  const member = new InProcessMember(
    {
      setup,
      ...about,
      openConnection: connect,
      iceServers: [],
      notice: ({ code, message }) => notice(`${code}: ${message}`),
    },
    replica,
  )
  members.push(member)
  await member.join()
  return { member, notices, setup, reached, replica }
}

test('a member uses its first link for introductions, and passes on which members vote', async () => {
  const voters = [1, 2] as ReplicaId[]
  const setVoters = vi.spyOn(Introducer.prototype, 'voters', 'set')
  const both = await Promise.all([join(1), join(2)])
  for (const { member } of both)
    member.changed({
      role: 'looking',
      leader: null,
      parent: null,
      wantedBy: null,
      heirElsewhere: null,
      serverVotes: false,
      serving: false,
      epoch: { accepted: 0, current: 0 },
      electorate: voters,
      voters,
      joint: false,
    })
  expect(setVoters.mock.calls).toEqual([[voters], [voters]])
  for (const { reached } of both) await expect.poll(() => reached.mock.calls.length).toBe(1)
})

test('there is one notice of another ensemble of this name, however often it announces itself', async () => {
  const { notices } = await join(1)
  const other = await join(2, 'b'.repeat(32) as EnsembleId)
  const mismatches = () => notices.filter((text) => text.startsWith('EnsembleMismatch')).length
  await expect.poll(mismatches).toBe(1)
  // It announces itself again.
  for (let i = 0; i < 3; i++) other.setup.signaling.onreach?.()
  await new Promise((resolve) => setTimeout(resolve, 500))
  expect(mismatches()).toBe(1)
})

test('a replica learns that another one has shut down, so that its vote need not wait for a reload', async () => {
  const [{ replica }, { member, reached }] = await Promise.all([join(1), join(2)])
  await expect.poll(() => reached.mock.calls.length).toBe(1)
  await member.leave()
  await expect.poll(() => vi.mocked(replica.peerGone).mock.calls).toContainEqual([2, 'closed'])
})

test('a notice reports that a broken connection is restored', async () => {
  // This server carries no links: otherwise the next attempt would go that way, without a notice.
  await signal.close()
  signal = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, linkBytesPerSecond: 0 })
  let attempts = 0
  const failsOnce: typeof openConnection = (initiator, servers, listener) => {
    if (++attempts > 1) return openConnection(initiator, servers, listener)
    setTimeout(() => listener.onclose('Connection failed.'), 50)
    return { signal: () => undefined, close: () => undefined }
  }
  const [{ notices }] = await Promise.all([join(1, OURS, failsOnce), join(2)])
  const about = () => notices.filter((text) => text.includes('connection to replica 2'))
  await expect
    .poll(about)
    .toEqual([
      'LinkFailed: The connection to replica 2 ended: WebRTC failed (Connection failed.), and no signaling server here carries links',
      'Over: The connection to replica 2 is there again.',
    ])
})

test('a notice reports that a broken connection is no longer needed once its member has left', async () => {
  await signal.close()
  signal = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, linkBytesPerSecond: 0 })
  const fails: typeof openConnection = (_initiator, _servers, listener) => {
    setTimeout(() => listener.onclose('Connection failed.'), 50)
    return { signal: () => undefined, close: () => undefined }
  }
  const [{ notices }, { member }] = await Promise.all([join(1, OURS, fails), join(2)])
  const last = () => notices.findLast((text) => text.includes('connection to replica 2'))
  await expect.poll(last).toMatch(/^LinkFailed: /)
  await member.leave()
  await expect.poll(last).toBe('Over: The connection to replica 2 is not needed any more.')
})

test('a member checks its sockets once after a gap in its ticks', async () => {
  const { member, setup } = await join(1)
  await expect.poll(() => setup.servers?.status[0]?.open).toBe(true)
  const now = vi.spyOn(Date, 'now').mockReturnValue(Date.now())
  member.handle({ kind: 'tick' })
  const check = vi.spyOn(setup.servers as SignalServers, 'check')
  const checksAfter = (gap: number): number => {
    now.mockReturnValue(Date.now() + gap)
    member.handle({ kind: 'tick' })
    return check.mock.calls.length
  }
  expect([1000, 25_000, 250].map(checksAfter)).toEqual([0, 1, 1])
})
