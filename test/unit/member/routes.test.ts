import { afterEach, expect, test } from 'vitest'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { MemberConnections } from '../../../src/member/links/member-connections.ts'
import { type ConnectionEvents, FAILED, type OpenConnection } from '../../../src/mesh/connection.ts'
import { Dialing } from '../../../src/mesh/dialing.ts'
import { Mesh } from '../../../src/mesh/mesh.ts'
import type { ServerSocket } from '../../../src/signaling/server-connection.ts'
import type { Signal } from '../../../src/signaling/signal.ts'

const ensemble = 'a'.repeat(32) as EnsembleId
const [peer, self] = [1, 2] as [ReplicaId, ReplicaId]
const head = { ensemble, from: peer, incarnation: 1 }
const SDP = 'a=fingerprint:sha-256 AA\r\n'

const meshes: Mesh[] = []
afterEach(() => {
  for (const mesh of meshes.splice(0)) mesh.close()
})

/** A member that has dialed another. The test plays WebRTC, the other member and the worker. */
async function dialer({ hasWebRtc = true } = {}) {
  let now = 0
  let hear = (_: Signal): void => undefined
  const seen = { checks: 0, notices: [] as string[] }
  /** Every connection, in the order of dialing. Only those of WebRTC have `events`. */
  const made: { readonly attempt: number; isClosed: boolean; events?: ConnectionEvents }[] = []
  const at = (i: number) => made.at(i) as (typeof made)[number]
  const webRtc: OpenConnection = (_initiator, _servers, events) => {
    at(-1).events = events
    events.onsignal({ type: 'offer', sdp: SDP })
    return { signal: () => undefined, close: () => undefined }
  }
  // Without WebRTC the relay is the only route, so its server must be there. It pairs nobody.
  const socket = { readyState: 1, send: () => undefined, close: () => undefined } as unknown as ServerSocket
  const servers = {
    links: true,
    linkSockets: () => (hasWebRtc ? [] : [socket]),
    roundTrip: 0,
    check: () => void seen.checks++,
  }
  const connections = new MemberConnections(
    { servers, now: () => now, report: expect.unreachable },
    hasWebRtc ? webRtc : null,
  )
  const ignore = async (): Promise<void> => undefined
  const mesh = new Mesh(
    {
      ...{ topic: 't', ensemble, self, incarnation: 1, iceServers: () => [], now: () => now, random: () => 0.5 },
      signaling: {
        ...{ send: ignore, prepare: ignore, leave: ignore },
        join: async (_, onSignal) => {
          hear = onSignal
        },
      },
      openConnection: (initiator, ice, events, dial) => {
        const one = { attempt: dial.attempt, isClosed: false }
        made.push(one)
        const { signal, close } = connections.open(initiator, ice, events, dial)
        return {
          signal,
          close: () => {
            one.isClosed = true
            close()
          },
        }
      },
    },
    {
      addLink: ignore,
      bindLink: ignore,
      signalled: ignore,
      otherEnsemble: ignore,
      notice: (code) => seen.notices.push(code),
    },
  )
  meshes.push(mesh)
  await mesh.join()
  hear({ ...head, kind: 'announce' })
  return {
    mesh,
    at,
    seen,
    servers,
    running: () => made.flatMap(({ isClosed, events }, i) => (isClosed ? [] : `${i} ${events ? 'WebRTC' : 'relay'}`)),
    answer: (i: number) =>
      hear({ ...head, kind: 'signal', to: self, attempt: at(i).attempt, data: { type: 'answer', sdp: SDP } }),
    announce: () => hear({ ...head, kind: 'announce' }),
    call: () => hear({ ...head, kind: 'here', to: self, call: true }),
    open: (i: number) => {
      connections.opened(peer, at(i).attempt)
      mesh.linkOpened(peer, at(i).attempt)
    },
    probed: (i: number, roundTrip: number | null) => {
      connections.probed(peer, at(i).attempt, roundTrip === null)
      mesh.linkProbed(peer, at(i).attempt, roundTrip)
    },
    pass: (ms: number) => {
      for (const end = now + ms; now < end; mesh.ticked()) {
        now += 250
        connections.ticked(mesh.dialBeside)
      }
    },
  }
}

test('the relay joins the race after the head start, and leaves it only when WebRTC has opened', async () => {
  const { pass, answer, open, running, at, seen } = await dialer()
  pass(2500)
  answer(0)
  pass(250)
  expect(running()).toEqual(['0 WebRTC'])
  pass(250)
  expect(running()).toEqual(['0 WebRTC', '1 relay'])
  at(0).events?.onroute?.('direct')
  pass(2000)
  expect(running()).toEqual(['0 WebRTC', '1 relay'])
  open(0)
  expect([running(), seen.notices]).toEqual([['0 WebRTC'], []])
})

test('a path only extends the head start', async () => {
  const { pass, answer, running, at } = await dialer()
  answer(0)
  at(0).events?.onroute?.('direct')
  pass(1250)
  expect(running()).toEqual(['0 WebRTC'])
  pass(250)
  expect(running()).toEqual(['0 WebRTC', '1 relay'])
})

test('an unanswered offer gets a fallback, which does not delay the next offer if both were lost', async () => {
  const { pass, call, running } = await dialer()
  pass(4000)
  expect(running()).toEqual(['0 WebRTC', '1 relay'])
  call()
  expect(running()).toEqual(['2 WebRTC'])
})

test('a relayed link retries WebRTC without a notice, and ends only when that has opened', async () => {
  const { mesh, pass, answer, open, running, at, seen } = await dialer()
  answer(0)
  pass(500)
  open(1)
  at(0).events?.onclose(FAILED)
  pass(30_000)
  answer(2)
  pass(25_000)
  expect([running(), mesh.status().open[0]?.route]).toEqual([['1 relay'], 'relayed'])
  pass(5000)
  answer(3)
  at(3).events?.onroute?.('direct')
  pass(1000)
  expect(running()).toEqual(['1 relay', '3 WebRTC'])
  open(3)
  pass(600_000)
  expect([running(), mesh.status().open[0]?.route, seen.notices]).toEqual([['3 WebRTC'], 'direct', []])
})

test('if the relayed link closes while WebRTC is still searching, a new race begins', async () => {
  const { mesh, pass, answer, open, running, at } = await dialer()
  answer(0)
  pass(500)
  open(1)
  mesh.linkClosed(peer, at(1).attempt, false)
  pass(500)
  answer(2)
  pass(500)
  expect(running()).toEqual(['2 WebRTC', '3 relay'])
})

test('a silent link is redialed, also if the first offer is lost, and stays until it is replaced', async () => {
  const { pass, answer, open, probed, call, running, seen } = await dialer()
  open(0)
  probed(0, null)
  expect([running(), seen.checks]).toEqual([['0 WebRTC', '1 WebRTC'], 1])
  pass(1000)
  call()
  answer(2)
  pass(500)
  expect(running()).toEqual(['0 WebRTC', '2 WebRTC', '3 relay'])
  open(2)
  expect(running()).toEqual(['2 WebRTC'])
})

test('the link to a page that was frozen is kept', async () => {
  const { pass, open, probed, running, seen } = await dialer()
  open(0)
  probed(0, null)
  pass(25_000)
  expect(running()).toEqual(['0 WebRTC', '3 WebRTC', '4 relay'])
  probed(0, 80)
  pass(25_000)
  expect([running(), seen.notices]).toEqual([['0 WebRTC'], []])
})

test('the side that is dialed accepts a fallback once, and not after its attempt has opened', () => {
  const dialing = new Dialing(peer, () => 0.5)
  const step = (attempt: number, isRelayed: boolean) =>
    dialing.stepArrived(self, 1, attempt, 0, isRelayed).map(({ kind }) => kind)
  expect([step(10, false), step(9, false), step(9, true), step(9, true)]).toEqual([['accept'], [], ['accept'], []])
  expect(dialing.opened(self, 9, 0)).toEqual([])
  expect(dialing.probed(self, 9, true, 5000)).toContainEqual({ kind: 'askToDial', to: self })
  expect([step(12, false), dialing.current(self, 9)]).toEqual([['close', 'accept'], true])
  expect(dialing.opened(self, 12, 5000)).toMatchObject([{ kind: 'close', attempt: 9 }])
  expect(step(11, true)).toEqual([])
})

test('a member that falls asleep causes no notice', async () => {
  const { at, seen, answer, open, probed, pass, running } = await dialer()
  answer(0)
  open(0)
  probed(0, null)
  pass(15_000)
  at(0).events?.onclose(FAILED)
  pass(120_000)
  expect({ notices: seen.notices, running: running() }).toEqual({ notices: [], running: [] })
})

test('a link that has lost its path is reported once the member answers but cannot be reached', async () => {
  const { at, seen, answer, open, pass, servers } = await dialer()
  servers.links = false
  answer(0)
  open(0)
  at(0).events?.onclose(FAILED)
  pass(1000)
  expect(seen.notices).toEqual([])
  answer(1)
  at(1).events?.onclose(FAILED)
  expect(seen.notices).toEqual(['NoPath'])
})

test('without WebRTC, an unanswered relay is reported only if the member has sent other signals', async () => {
  const asleep = await dialer({ hasWebRtc: false })
  asleep.pass(120_000)
  expect(asleep.seen.notices).toEqual([])
  const awake = await dialer({ hasWebRtc: false })
  awake.pass(1000)
  awake.announce()
  awake.pass(10_000)
  expect(awake.seen.notices).toEqual(['LinkFailed'])
})

test('without WebRTC, a member that wakes and cannot be reached is reported once', async () => {
  const { pass, announce, seen } = await dialer({ hasWebRtc: false })
  pass(30_000)
  expect(seen.notices).toEqual([])
  for (let second = 0; second < 120; second++) {
    announce()
    pass(1000)
  }
  expect(seen.notices).toEqual(['LinkFailed'])
})
