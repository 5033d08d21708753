// @module-tag full
import { expect, test } from 'vitest'
import { ERROR_CODES } from '../../../src/base/errors.ts'
import { LIMITS } from '../../../src/base/limits.ts'
import type { Zxid } from '../../../src/base/zxid.ts'
import { PERMISSIONS, XIDS } from '../../../src/jute/opcodes.ts'
import type { Request } from '../../../src/jute/protocol.ts'
import type { ConnectionInfo } from '../../../src/sessions/orders.ts'
import { WATCH, WatchIndex } from '../../../src/sessions/watches.ts'
import { processorTime } from '../../fixtures/steady-time.ts'
import { create } from '../tree/ensemble.ts'
import { Pair } from './pair.ts'

const resume = (last: boolean): Request => ({
  kind: 'resumeWatches',
  relativeZxid: 0 as Zxid,
  dataWatches: [],
  existWatches: [],
  childWatches: [],
  persistentWatches: [],
  persistentRecursiveWatches: [],
  last,
})

test('a client that sets its watches in very many packets crashes no replica', () => {
  const pair = new Pair()
  pair.connect(0, 1, 0n, new Uint8Array(16), 0, 5)
  pair.commit()
  const batch = Array.from({ length: 10_000 }, () => [XIDS.setWatches, resume(false)] as const)
  for (let i = 0; i < 20; i++) pair.ask(0, 1, ...batch)
  pair.ask(0, 1, [XIDS.setWatches, resume(true)])
  expect(pair.seen(1).at(-1)).toMatchObject({ xid: XIDS.setWatches, err: 0 })
})

test.each(['peer', 'tcp'] as const)(
  'clients (%s) that leave before they have their sessions use up only the limit of their own replica',
  (from) => {
    const pair = new Pair()
    const [, server] = pair.servers
    const open = server.connectionOpened.bind(server)
    server.connectionOpened = (id, info: ConnectionInfo) => open(id, { ...info, from })
    for (let id = 1; id <= LIMITS.sessionsPerReplicaMax + 1500; id++) {
      pair.connect(1, id)
      pair.carryOut(server.connectionClosed(id))
      if (id % 1000 === 0) pair.commit()
    }
    pair.commit()
    expect(server.status().sessions).toHaveLength(LIMITS.sessionsPerReplicaMax)
  },
)

test("a client's identities cannot make a request or a txn too large for a link", () => {
  const pair = new Pair()
  pair.session(0, 1)
  const sizes: number[] = []
  const prepare = pair.servers[0].prepare.bind(pair.servers[0])
  pair.servers[0].prepare = (zxid, request, now, wall) => {
    const txn = prepare(zxid, request, now, wall)
    sizes.push(request.length, txn.length)
    return txn
  }
  const auth = (id: number, name: string): void =>
    pair.ask(0, id, [XIDS.auth, { kind: 'auth', type: 0, scheme: 'digest', auth: Buffer.from(`${name}:p`) }])
  auth(1, 'u'.repeat(3000))
  const acl = Array.from({ length: 5000 }, (_, at) => ({ perms: PERMISSIONS.all, scheme: 'auth', id: String(at) }))
  pair.ask(0, 1, [1, { ...create('/a'), acl }])
  const one = acl.slice(0, 1)
  pair.ask(0, 1, [2, { kind: 'multi', ops: acl.map((_, at) => ({ ...create(`/m${at}`), acl: one })) }])
  pair.ask(0, 1, [3, { ...create('/b'), acl: one }])
  pair.commit()
  expect(pair.seen(1).map(({ err }) => err === 0)).toEqual([true, false, true, true])
  expect(pair.servers[0].status().znodes).toBe(5)
  auth(1, 'v'.repeat(1_000_000))
  pair.ask(0, 1, [4, create('/c')])
  pair.commit()
  expect(Math.max(...sizes)).toBeLessThan(LIMITS.batchBytesMax)
})

test('small requests cannot fill the memory with their replies', () => {
  const pair = new Pair()
  pair.session(0, 1)
  pair.ask(0, 1, [1, create('/big', 0, new Uint8Array(1_000_000))])
  pair.commit()
  pair.seen(1)
  const read = { kind: 'getData', path: '/big', watch: false } as const
  pair.ask(0, 1, [2, { kind: 'multiRead', ops: Array(100).fill(read) }])
  pair.ask(0, 1, ...Array.from({ length: 100 }, (_, at) => [at + 3, read] as const))
  const bytes = (pair.frames.get(1) ?? []).reduce((sum, frame) => sum + frame.length, 0)
  expect(bytes).toBeLessThan(LIMITS.linkQueueBytesMax)
  expect(pair.closed.get(1)).toBe('asks for more than can be sent')
})

test('small requests cannot make a replica search all recent changes again and again', () => {
  const pair = new Pair()
  pair.connect(0, 1, 0n, new Uint8Array(16), 0, 5)
  pair.connect(0, 2, 0n, new Uint8Array(16), 0, 5)
  pair.commit()
  for (let batch = 0; batch < 20; batch++) {
    pair.ask(0, 1, [
      batch + 1,
      { kind: 'multi', ops: Array.from({ length: 1000 }, (_, at) => create(`/${batch}-${at}`)) },
    ])
    pair.commit()
  }
  pair.frames.clear()
  const again = Array.from({ length: 3000 }, () => [XIDS.setWatches, resume(true)] as const)
  const began = processorTime()
  pair.ask(0, 2, ...again)
  expect(processorTime() - began).toBeLessThan(1500)
  // The watches are set each time, but the events that the client missed are sent only once.
  const { DataInconsistency } = ERROR_CODES
  expect(pair.seen(2).map(({ err }) => err)).toEqual([0, ...Array(2999).fill(DataInconsistency)])
})

test('a change of a very deep znode costs little, whatever recursive watches there are', () => {
  const watches = new WatchIndex()
  const watcher = { id: 1, watchesCoexist: true }
  watches.add(watcher, '/elsewhere/and/deep', WATCH.recursive)
  watches.add(watcher, '/a/a', WATCH.recursive)
  const path = '/a'.repeat(LIMITS.pathLengthMax / 2)
  const began = processorTime()
  for (let change = 0; change < 10; change++)
    expect([...watches.fire({ type: 'NodeDataChanged', path, acl: [] }).keys()]).toEqual([1])
  expect(processorTime() - began).toBeLessThan(500)
})
