import { expect, test } from 'vitest'
import { VERSION } from '../../../src/base/build.ts'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { type ConnectorParts, ThinClientConnector } from '../../../src/mesh/thin-client-connector.ts'
import type { Signal } from '../../../src/signaling/signal.ts'
import { ManualClock, settled } from '../client/scripted-server.ts'

const ensemble = 'a'.repeat(32) as EnsembleId
const self = 7 as ReplicaId

/** A page that looks for a member. Its connections never open here. */
async function connector(more: Partial<ConnectorParts> = {}) {
  const clock = new ManualClock()
  let closed = 0
  let hear: (signal: Signal) => void = () => undefined
  const made = new ThinClientConnector({
    topic: 't',
    ensemble: null,
    self,
    signaling: {
      join: async (_topic, onSignal) => {
        hear = onSignal
      },
      send: () => undefined,
      leave: () => undefined,
      prepare: async () => undefined,
    },
    iceServers: () => [],
    openConnection: () => ({ signal: () => undefined, close: () => void closed++ }),
    after: (ms, then) => clock.after(ms, then),
    random: () => 0,
    withRelay: (webRtc) => webRtc,
    ...more,
  })
  await made.join()
  const answer = (kind: 'here' | 'full', from: number, version = VERSION): void =>
    hear({ kind, ensemble, from: from as ReplicaId, incarnation: 1, version, to: self })
  const negotiate = (from: number): void =>
    hear({
      kind: 'signal',
      ensemble,
      from: from as ReplicaId,
      incarnation: 1,
      to: self,
      attempt: 1,
      data: { type: 'socket', sdp: '' },
    })
  return { made, clock, answer, negotiate, closed: () => closed }
}

const codeOf = (promise: Promise<unknown>): Promise<unknown> =>
  promise.then(
    () => 'connected',
    (error: { readonly code?: string }) => error.code ?? 'no connection',
  )

test('the error distinguishes between all members being full and none answering', async () => {
  const { made, clock, answer } = await connector()
  const code = codeOf(made.connect())
  answer('full', 1)
  answer('full', 2)
  await clock.advance(1000)
  expect(await code).toBe('TooManySessions')
  const silent = codeOf(made.connect())
  await clock.advance(3000)
  expect(await silent).toBe('no connection')
})

test('a member with a free slot is chosen, whichever others are full', async () => {
  const { made, clock, answer } = await connector()
  const code = codeOf(made.connect())
  answer('full', 1)
  await clock.advance(500)
  answer('here', 2)
  answer('full', 3)
  await clock.advance(150)
  expect(made.member).toBe(2)
  made.hangUp()
  expect(await code).toBe('no connection')
})

test('connecting fails immediately if another client takes the slot meanwhile', async () => {
  const { made, clock, answer, closed } = await connector()
  const code = codeOf(made.connect())
  answer('here', 2)
  await clock.advance(150)
  answer('full', 1)
  await settled()
  expect([made.member, closed()]).toEqual([2, 0])
  answer('full', 2)
  expect(await code).toBe('no connection')
  expect([made.member, closed()]).toEqual([null, 1])
})

test.each([
  ['stays silent', 5000],
  ['negotiates', 20_000],
])('a member that %s is given up after %i ms', async (what, ms) => {
  const { made, clock, answer, negotiate } = await connector()
  const code = codeOf(made.connect())
  answer('here', 2)
  await clock.advance(150)
  if (what === 'negotiates') negotiate(2)
  await clock.advance(ms - 1)
  expect(made.member).toBe(2)
  await clock.advance(1)
  expect([await code, made.member]).toEqual(['no connection', null])
})

test('a page that closes during the search dials nobody', async () => {
  const { made, answer } = await connector()
  const code = codeOf(made.connect())
  answer('here', 2)
  made.close()
  expect([await code, made.member]).toEqual(['no connection', null])
})

test('members of another version are reported, and are not chosen', async () => {
  const reported: number[] = []
  const { made, clock, answer } = await connector({ otherVersion: (version) => reported.push(version) })
  const code = codeOf(made.connect())
  answer('here', 1, VERSION - 1)
  answer('here', 2, VERSION + 1)
  answer('here', 3)
  await clock.advance(150)
  expect([made.member, reported]).toEqual([3, [VERSION - 1, VERSION + 1]])
  made.hangUp()
  expect(await code).toBe('no connection')
})
