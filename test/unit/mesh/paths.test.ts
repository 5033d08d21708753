import { describe, expect, it } from 'vitest'
import { VERSION } from '../../../src/base/build.ts'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import type { LinkBinding } from '../../../src/base/link.ts'
import { CLOSED_BY_PEER, type ConnectionEvents, FAILED } from '../../../src/mesh/connection.ts'
import { DIALING } from '../../../src/mesh/dialing-limits.ts'
import { Fingerprints } from '../../../src/mesh/fingerprints.ts'
import { Mesh } from '../../../src/mesh/mesh.ts'
import type { MeshOptions } from '../../../src/mesh/mesh-api.ts'
import type { Negotiation, Signal } from '../../../src/signaling/signal.ts'
import type { MemberSignaling } from '../../../src/signaling/signaling.ts'

const ensemble = 'a'.repeat(32) as EnsembleId
const [small, large] = [1, 2] as [ReplicaId, ReplicaId]
const described = (type: 'offer' | 'answer', hex: string) =>
  ({ type, sdp: `v=0\r\na=fingerprint:SHA-256 ${hex}\r\nm=application\r\na=fingerprint:sha-256 ${hex}\r\n` }) as const

/** The member with the larger id of two. The test plays its connections. */
async function dialer(iceServers: MeshOptions['iceServers'] = () => []) {
  let now = 0
  let hear: (signal: Signal) => void = () => undefined
  const sent: Signal[] = []
  const notices: string[] = []
  const bound: LinkBinding[] = []
  const connections: ConnectionEvents[] = []
  const used: (readonly RTCIceServer[])[] = []
  const steps: Negotiation[] = []
  const signaling: MemberSignaling = {
    join: async (_, onSignal) => {
      hear = onSignal
    },
    send: (signal) => void sent.push(signal),
    prepare: async () => undefined,
    leave: () => undefined,
  }
  const mesh = new Mesh(
    {
      topic: 't',
      ensemble,
      self: large,
      incarnation: 1,
      signaling,
      iceServers,
      openConnection: (_initiator, ice, events) => {
        connections.push(events)
        used.push(ice)
        return { signal: (step) => void steps.push(step), close: () => undefined }
      },
      now: () => now,
      random: () => 0.5,
    },
    {
      addLink: async () => undefined,
      bindLink: (_peer, _attempt, binding) => void bound.push(binding),
      signalled: () => undefined,
      otherEnsemble: () => undefined,
      notice: (code, message) => void notices.push(`${code}: ${message}`),
    },
  )
  await mesh.join()
  const head = { ensemble, from: small, incarnation: 1 }
  const attempt = () => {
    const last = sent.findLast((signal) => signal.kind === 'signal')
    return last?.kind === 'signal' ? last.attempt : 0
  }
  const say = (signal: Signal) => hear(signal)
  const pass = (ms: number) => {
    now += ms
    mesh.ticked()
  }
  /** Both sides send their session descriptions. */
  const introduce = () => {
    connections.at(-1)?.onsignal(described('offer', 'aa:bb'))
    say({ ...head, kind: 'signal', to: large, attempt: attempt(), data: described('answer', 'CC:DD') })
  }
  return { mesh, head, say, pass, sent, notices, bound, connections, used, steps, introduce, attempt }
}

describe('an attempt', () => {
  it('is bound to the certificates of both sides', async () => {
    const { say, head, introduce, bound } = await dialer()
    say({ ...head, kind: 'announce' })
    introduce()
    introduce()
    expect(bound).toEqual([{ dialed: true, mine: 'sha-256 AA:BB', theirs: 'sha-256 CC:DD' }])
  })

  it('that fails after both descriptions were exchanged emits the notice NoPath once', async () => {
    const { say, head, introduce, notices, connections, pass } = await dialer()
    say({ ...head, kind: 'announce' })
    introduce()
    connections.at(-1)?.onclose(FAILED)
    pass(DIALING.backoffMax)
    introduce()
    pass(DIALING.connectWithin)
    expect(connections).toHaveLength(2)
    expect(notices).toHaveLength(1)
    expect(notices[0]).toMatch(/^NoPath: .*TURN/)
  })

  it('that the other side closes on purpose, as after a refused handshake, is no failure', async () => {
    const { say, head, introduce, notices, connections } = await dialer()
    say({ ...head, kind: 'announce' })
    introduce()
    connections.at(-1)?.onclose(CLOSED_BY_PEER)
    expect(notices).toEqual([])
  })

  it('emits that notice again for a member that was connected meanwhile', async () => {
    const { mesh, say, head, introduce, notices, connections, pass, attempt } = await dialer()
    say({ ...head, kind: 'announce' })
    introduce()
    connections.at(-1)?.onclose(FAILED)
    pass(DIALING.backoffMax)
    introduce()
    mesh.linkOpened(small, attempt())
    mesh.linkClosed(small, attempt(), false)
    pass(DIALING.backoffMax)
    introduce()
    pass(DIALING.connectWithin)
    expect(notices.map((one) => one.split(':')[0])).toEqual(['NoPath', 'NoPath'])
  })

  it('that is unanswered, or that the other side ended, emits the notice LinkFailed', async () => {
    const { say, head, introduce, notices, connections, pass } = await dialer()
    say({ ...head, kind: 'announce' })
    connections.at(-1)?.onclose(FAILED)
    pass(DIALING.backoffMax)
    introduce()
    connections.at(-1)?.onclose('the connection closed')
    expect(notices.map((one) => one.split(':')[0])).toEqual(['LinkFailed', 'LinkFailed'])
  })

  it('whose description the browser refuses emits the notice LinkFailed, since no TURN server would help', async () => {
    const { say, head, introduce, notices, connections } = await dialer()
    say({ ...head, kind: 'announce' })
    introduce()
    connections.at(-1)?.onclose("Failed to execute 'setRemoteDescription' on 'RTCPeerConnection'")
    expect(notices).toEqual([expect.stringMatching(/^LinkFailed: /)])
  })
})

describe('an attempt that waits for its ICE servers', () => {
  const turn = [{ urls: 'turn:fresh', username: 'u', credential: 'c' }]

  it('uses them, and then takes what the other side has sent meanwhile', async () => {
    let answer: (servers: readonly RTCIceServer[]) => void = () => undefined
    const { say, head, sent, connections, used, steps, attempt } = await dialer(
      () => new Promise((resolve) => (answer = resolve)),
    )
    // Only a member with a larger id dials: its first step comes before this side has a connection.
    const dialler = { ...head, from: 3 as ReplicaId }
    const candidate = { type: 'candidate', candidate: { candidate: 'x', sdpMid: '0', sdpMLineIndex: 0 } } as const
    say({ ...dialler, kind: 'signal', to: large, attempt: 9, data: described('offer', 'AA') })
    say({ ...dialler, kind: 'signal', to: large, attempt: 9, data: candidate })
    expect(connections).toHaveLength(0)
    answer(turn)
    await Promise.resolve()
    expect(used).toEqual([turn])
    expect(steps).toEqual([described('offer', 'AA'), candidate])
    connections[0]?.onsignal(described('answer', 'BB'))
    expect([sent.at(-1)?.kind, attempt()]).toEqual(['signal', 9])
  })

  it('does not connect if it was given up meanwhile', async () => {
    let answer: (servers: readonly RTCIceServer[]) => void = () => undefined
    const { mesh, say, head, pass, connections } = await dialer(() => new Promise((resolve) => (answer = resolve)))
    say({ ...head, kind: 'announce' })
    const first = answer
    pass(DIALING.connectWithin)
    first(turn)
    await Promise.resolve()
    expect(connections).toHaveLength(0)
    pass(DIALING.backoffMax)
    mesh.close()
    answer(turn)
    await Promise.resolve()
    expect(connections).toHaveLength(0)
  })
})

it('a page that is no member yet gets an answer to its question', async () => {
  const { say, sent } = await dialer()
  say({ kind: 'seek', ensemble: '0'.repeat(32) as EnsembleId, from: 77 as ReplicaId, incarnation: 0 })
  expect(sent.at(-1)).toEqual({
    kind: 'here',
    ensemble,
    from: large,
    incarnation: 1,
    version: VERSION,
    to: 77,
    stands: 'observes',
  })
})

it('descriptions without a certificate give no fingerprint', () => {
  const told: string[] = []
  const fingerprints = new Fingerprints((mine, theirs) => told.push(mine, theirs))
  fingerprints.mine({ type: 'offer', sdp: 'v=0' })
  fingerprints.theirs(described('answer', 'AA'))
  fingerprints.theirs(described('answer', 'BB'))
  fingerprints.mine({ type: 'candidate', candidate: { candidate: '', sdpMid: null, sdpMLineIndex: null } })
  expect([told, fingerprints.known]).toEqual([[], false])
  fingerprints.mine(described('offer', 'CC'))
  expect([told, fingerprints.known]).toEqual([['sha-256 CC', 'sha-256 AA'], true])
})
