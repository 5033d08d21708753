// A member and two of its clients share one topic. The second client has everything that a client's
// link contains, and sees all signals.
import { expect, test, vi } from 'vitest'
import { VERSION } from '../../../src/base/build.ts'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import type { ConnectionEvents, OpenConnection } from '../../../src/mesh/connection.ts'
import { ThinClientAcceptor } from '../../../src/mesh/thin-client-acceptor.ts'
import { memberPublicKey } from '../../../src/signaling/member-key.ts'
import { parseSignal } from '../../../src/signaling/parse-signal.ts'
import type { Negotiation, Signal } from '../../../src/signaling/signal.ts'
import type { MemberSignaling } from '../../../src/signaling/signaling.ts'
import { signedByClient, signedByMember } from '../../../src/signaling/signed-signaling.ts'

const ensemble = 'a'.repeat(32) as EnsembleId
const MEMBER = 1 as ReplicaId
const ANN = 2 as ReplicaId
const SEED = new Uint8Array(48).fill(1)
const PATIENCE = { timeout: 60_000 }

const step = (from: ReplicaId, to: ReplicaId, data: Negotiation): Signal => ({
  kind: 'signal',
  ensemble,
  from,
  to,
  incarnation: 0,
  attempt: 1,
  data,
})
const textsOf = (steps: readonly Negotiation[]): string[] => steps.map((one) => ('sdp' in one ? one.sdp : ''))

/** Starts the member and Ann, whose offer has reached the member when this resolves. */
async function stage() {
  const seen: Signal[] = []
  const listeners = new Set<(signal: Signal) => void>()
  const publish = (signal: Signal): void => {
    const parsed = parseSignal(JSON.parse(JSON.stringify(signal))) as Signal
    seen.push(parsed)
    for (const listener of listeners) listener(parsed)
  }
  const topic = (): MemberSignaling => ({
    join: async (_, onSignal) => void listeners.add(onSignal),
    send: publish,
    leave: () => undefined,
    prepare: async () => undefined,
  })
  const atMember: Negotiation[] = []
  const connections: ConnectionEvents[] = []
  const openConnection: OpenConnection = (_initiator, _servers, events) => {
    connections.push(events)
    return { signal: (one) => void atMember.push(one), close: () => undefined }
  }
  const signaling = signedByMember(topic(), SEED)
  const parts = { topic: 't', ensemble, self: MEMBER, incarnation: 1, iceServers: () => [], now: () => 0 }
  const acceptor = new ThinClientAcceptor({ ...parts, signaling, openConnection }, () => undefined)
  await acceptor.join()
  acceptor.roleChanged('votes')

  const joined = async (one: MemberSignaling, onSignal: (signal: Signal) => void = () => undefined) => {
    await one.join('t', onSignal, ANN)
    return one
  }
  const atAnn: Signal[] = []
  const ann = await joined(signedByClient(topic(), memberPublicKey(SEED)), (signal) => atAnn.push(signal))
  ann.send(step(ANN, MEMBER, { type: 'offer', sdp: "Ann's offer" }))
  await vi.waitFor(() => expect(atMember).toHaveLength(1), PATIENCE)
  const bob = await joined(signedByClient(topic(), memberPublicKey(SEED)))
  const bobAsMember = await joined(signedByMember(topic(), new Uint8Array(48).fill(2)))
  const untilSeen = (count: number) => vi.waitFor(() => expect(seen).toHaveLength(count), PATIENCE)
  return { ann, bob, bobAsMember, atAnn, atMember, connections, seen, publish, untilSeen }
}

test("a client cannot add a route to another client's connection, change its steps, or replace it", async () => {
  const { ann, bob, atMember, connections, seen, publish, untilSeen } = await stage()
  const [offer] = seen as [Signal]
  const own = step(ANN, MEMBER, { type: 'offer', sdp: "Bob's offer" })
  publish(own)
  publish({ ...offer, ...own })
  bob.send(own)
  bob.send({ ...own, attempt: 2 } as Signal)
  await untilSeen(5)
  // Signals are handled in order, so this one comes after all of Bob's.
  ann.send(step(ANN, MEMBER, { type: 'answer', sdp: 'the last' }))
  await vi.waitFor(() => expect(textsOf(atMember)).toContain('the last'), PATIENCE)
  expect(textsOf(atMember)).toEqual(["Ann's offer", 'the last'])
  expect(connections).toHaveLength(1)
})

test('a client receives only what a member has signed for its own page', async () => {
  const { bob, bobAsMember, atAnn, connections, seen, publish, untilSeen } = await stage()
  const { pageKey } = seen[0] as Signal
  const here: Signal = { kind: 'here', ensemble, from: MEMBER, to: ANN, incarnation: 1, version: VERSION, pageKey }
  const answer = { ...step(MEMBER, ANN, { type: 'answer', sdp: "Bob's answer" }), pageKey }
  for (const signal of [here, { ...here, version: VERSION + 1 }, answer]) {
    publish(signal)
    bobAsMember.send(signal)
  }
  // The member answers Bob under Ann's id, and Bob passes that on with Ann's key.
  bob.send({ kind: 'seek', ensemble, from: ANN, incarnation: 0 })
  await untilSeen(9)
  publish({ ...(seen.findLast((one) => one.kind === 'here' && one.pageKey !== pageKey) as Signal), pageKey })

  connections[0]?.onsignal({ type: 'answer', sdp: "the member's answer" })
  await untilSeen(11)
  publish({ ...(seen.at(-1) as Signal), ...answer })
  connections[0]?.onsignal({ type: 'answer', sdp: 'the last' })
  await vi.waitFor(() => expect(atAnn.at(-1)).toMatchObject({ data: { sdp: 'the last' } }), PATIENCE)
  expect(atAnn).toMatchObject([{ data: { sdp: "the member's answer" } }, { data: { sdp: 'the last' } }])
})
