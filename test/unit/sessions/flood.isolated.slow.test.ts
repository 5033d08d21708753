// @module-tag full
import { expect, test } from 'vitest'
import type { SessionId } from '../../../src/base/ids.ts'
import { LIMITS } from '../../../src/base/limits.ts'
import { encodeLeaderRequest } from '../../../src/tree/request.ts'
import { Pair } from './pair.ts'

/** The reply of a replica that is full: ZooKeeper's error code ThrottledOp. */
const REFUSAL = { xid: 0, zxid: 0, err: -127 }

test('a replica that has as many connections as it allows refuses further ones, and serves those it has', () => {
  const pair = new Pair()
  pair.session(1, 1)
  const [, server] = pair.servers
  for (let id = 2; id <= LIMITS.sessionsPerReplicaMax + 3; id++)
    pair.carryOut(server.connectionOpened(id, { from: 'peer', address: '' }))
  expect([...pair.closed]).toEqual(
    [1, 2, 3].map((more) => [LIMITS.sessionsPerReplicaMax + more, 'too many connections']),
  )
  for (const id of pair.closed.keys()) expect(pair.seen(id)).toEqual([REFUSAL])
  pair.ask(1, 1, [1, { kind: 'exists', path: '/zookeeper', watch: false }])
  expect(pair.seen(1)).toHaveLength(1)
})

test('a replica that is full of clients from elsewhere still serves its own page and its task dispatcher', () => {
  const pair = new Pair()
  const [, server] = pair.servers
  for (let id = 1; id <= LIMITS.sessionsPerReplicaMax; id++)
    pair.carryOut(server.connectionOpened(id, { from: 'peer', address: '' }))
  for (const [at, from] of (['page', 'worker'] as const).entries())
    pair.carryOut(server.connectionOpened(LIMITS.sessionsPerReplicaMax + at + 1, { from, address: '' }))
  expect([...pair.closed]).toEqual([])
})

test('over TCP a full replica closes a further connection without a reply, as ZooKeeper does', () => {
  const pair = new Pair()
  const [, server] = pair.servers
  for (let id = 1; id <= LIMITS.sessionsPerReplicaMax + 1; id++)
    pair.carryOut(server.connectionOpened(id, { from: 'tcp', address: '10.0.0.1' }))
  expect([pair.closed.size, pair.frames.size]).toEqual([1, 0])
})

test('sessions of pages that have gone count towards the limit of their replica; when one ends, there is room for another', () => {
  const pair = new Pair()
  const [, server] = pair.servers
  const { sessionsPerReplicaMax } = LIMITS
  const first = pair.session(1, 1).sessionId
  for (let id = 2; id <= sessionsPerReplicaMax; id++) {
    pair.connect(1, id)
    if (id % 1000 !== 0) continue
    pair.commit()
    for (let gone = id - 999; gone <= id; gone++) if (gone !== 1) pair.carryOut(server.connectionClosed(gone))
    pair.frames.clear()
  }
  let next = sessionsPerReplicaMax
  const refused = (): boolean => {
    pair.connect(1, ++next)
    pair.commit()
    return pair.closed.get(next) === 'too many sessions'
  }
  expect(refused()).toBe(true)
  expect(pair.seen(next)).toEqual([REFUSAL])
  // The client that has a session is served as before.
  pair.ask(1, 1, [1, { kind: 'exists', path: '/zookeeper', watch: false }])
  expect(pair.seen(1)).toHaveLength(1)
  pair.carryOut(server.endSession(first))
  pair.commit()
  expect([refused(), refused()]).toEqual([false, true])
})

test('a flood of session requests is capped: new clients are refused, and existing sessions continue', () => {
  const pair = new Pair()
  const mine = pair.session(1, 1).sessionId
  const password = new Uint8Array(16)
  const forged = (session: number) =>
    encodeLeaderRequest({
      kind: 'createSession',
      session: BigInt(session) as SessionId,
      origin: session,
      timeout: 86_400_000,
      password,
      numberingId: 0,
    })
  const ask = (from: number, to: number): void => {
    for (let session = from; session < to; session++)
      pair.carryOut([{ kind: 'requested', requests: [forged(session)] }])
    pair.commit()
  }
  for (let from = 1; from < LIMITS.sessionsMax; from += 1000) ask(from, Math.min(from + 1000, LIMITS.sessionsMax))
  ask(LIMITS.sessionsMax + 1, LIMITS.sessionsMax + 1001)
  expect(pair.servers.map((server) => server.status().sessions.length)).toEqual([
    LIMITS.sessionsMax,
    LIMITS.sessionsMax,
  ])
  pair.connect(1, 2)
  pair.commit()
  expect([pair.seen(2), pair.closed.get(2)]).toEqual([[REFUSAL], 'too many sessions'])
  pair.ask(1, 1, [1, { kind: 'exists', path: '/zookeeper', watch: false }])
  expect(pair.seen(1)).toHaveLength(1)
  pair.carryOut(pair.servers[1].endSession(mine))
  pair.commit()
  expect(pair.session(1, 3).sessionId).not.toBe(0n)
})
