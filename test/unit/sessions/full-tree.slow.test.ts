import { expect, test } from 'vitest'
import { ERROR_CODES } from '../../../src/base/errors.ts'
import { CREATE_FLAGS } from '../../../src/jute/opcodes.ts'
import type { Request } from '../../../src/jute/protocol.ts'
import type { ConnectionId } from '../../../src/sessions/orders.ts'
import { OPEN_ACL } from '../../../src/tree/acl.ts'
import { Pair } from './pair.ts'

const [LIMITED, UNLIMITED] = [1, 2] as [ConnectionId, ConnectionId]
const { persistent, persistentSequential, ephemeralSequential, container } = CREATE_FLAGS

const create = (path: string, bytes = 0, flags: number = persistent) =>
  ({ kind: 'create', path, data: new Uint8Array(bytes), acl: OPEN_ACL, flags }) as const
const set = (path: string, bytes: number) =>
  ({ kind: 'setData', path, data: new Uint8Array(bytes), version: -1 }) as const
const remove = (path: string) => ({ kind: 'delete', path, version: -1 }) as const

/** Two replicas with a ZooKeeper client each. Only the leader has the limit. */
function limitedPair(bytesMax: number) {
  const pair = new Pair()
  pair.servers[0].limitTree(bytesMax)
  pair.session(0, LIMITED)
  pair.session(1, UNLIMITED)
  let xid = 0
  const write = (connection: ConnectionId, ...requests: Request[]): number[] => {
    pair.ask(connection === LIMITED ? 0 : 1, connection, ...requests.map((request) => [++xid, request] as const))
    pair.commit()
    return pair.seen(connection).map(({ err }) => err)
  }
  return { pair, write }
}

test.each<[string, boolean, Request]>([
  ['an empty node', false, create('/new')],
  ['a longer value', false, set('/large', 2001)],
  ['a cell', false, create('/tk/cells/new', 1)],
  ['an item of a plain queue', false, create('/tk/queues/q/item', 1)],
  ['a large ephemeral node', false, create('/new', 5000, ephemeralSequential)],
  ['a move that adds data', false, { kind: 'multi', ops: [remove('/small'), create('/new', 100)] }],
  ['a larger replacement', false, { kind: 'multi', ops: [remove('/small'), create('/small', 100)] }],
  ['a sequential node whose prefix exists', false, create('/small', 1, persistentSequential)],
  ['a move', true, { kind: 'multi', ops: [remove('/large'), create('/moved', 2000)] }],
  ['a value of the same size', true, set('/large', 2000)],
  ['a small value', true, set('/small', 512)],
  ['a deletion', true, remove('/large')],
  ['the node of a lock', true, create('/lock-', 50, ephemeralSequential)],
  ['the parent of locks', true, create('/locks', 0, container)],
  ["a node of the library's own", true, create('/tk/version', 20)],
])('in a full tree, %s is admitted: %s', (_, isAdmitted, request) => {
  const { pair, write } = limitedPair(1)
  const parents = ['/tk', '/tk/cells', '/tk/queues', '/tk/queues/q'].map((path) => create(path))
  expect(write(UNLIMITED, ...parents, create('/large', 2000), create('/small', 1))).toEqual([0, 0, 0, 0, 0, 0])
  expect(write(LIMITED, request)).toEqual([isAdmitted ? 0 : ERROR_CODES.QuotaExceeded])
  expect(pair.servers[0].digest).toBe(pair.servers[1].digest)
})

test.each([
  ['empty nodes', 0, 0, 161],
  ['long paths', 10_000, 0, 10],
  ['data', 0, 10_000, 10],
])('%s fill the tree, which is reported once each time', (_, pathBytes, dataBytes, fitting) => {
  const { pair, write } = limitedPair(100_000)
  const paths = Array.from({ length: 200 }, (_, n) => `/${n + 100}`.padEnd(pathBytes, 'x'))
  for (const times of [1, 2]) {
    const created = paths.filter((path) => write(LIMITED, create(path, dataBytes))[0] === 0)
    expect([Math.abs(created.length - fitting) <= 1, pair.fullTrees]).toEqual([true, times])
    write(LIMITED, ...created.map(remove))
  }
})

test('a full tree reports that a node exists, so that a repeated write is not taken for refused', () => {
  const { write } = limitedPair(100_000)
  expect(write(LIMITED, create('/last', 100_000))).toEqual([0])
  expect(write(LIMITED, create('/last', 100_000))).toEqual([ERROR_CODES.NodeExists])
})

test('a session cannot create ephemeral nodes without end', () => {
  const { write } = limitedPair(1)
  const lock = create('/lock-', 0, ephemeralSequential)
  expect(new Set(write(LIMITED, ...Array.from({ length: 10_000 }, () => lock)))).toEqual(new Set([0]))
  expect(write(LIMITED, lock)).toEqual([ERROR_CODES.QuotaExceeded])
})
