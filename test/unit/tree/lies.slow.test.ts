// @module-tag full
import { expect, it } from 'vitest'
import type { SessionId } from '../../../src/base/ids.ts'
import { makeZxid } from '../../../src/base/zxid.ts'
import { encodeTxn, type TreeTxn, type TxnBody, txnOf } from '../../../src/jute/txns.ts'
import { Server } from '../../../src/sessions/server.ts'
import { OPEN_ACL } from '../../../src/tree/acl.ts'
import { State } from '../../../src/tree/state.ts'
import { fc } from '../../fixtures/fast-check.ts'

const SESSIONS = [0n, 1n, 2n] as SessionId[]
const path = fc.constantFrom(
  ...['/', '', '/a', '/a/b', '/a/b/c', '/a//b', '/a/', 'a', '/a/..', '/e', '/e/f', '/zookeeper', '/zookeeper/config'],
  ...['/zookeeper/quota', '/zookeeper/quota/a', '/zookeeper/quota/a/zookeeper_limits'],
  ...['/zookeeper/quota/a/zookeeper_stats', '/zookeeper/quota/zookeeper_stats'],
)
const data = fc.option(fc.uint8Array({ maxLength: 9 }))
const int = fc.constantFrom(-1, 0, 1, 2 ** 31 - 1)
const treeTxn: fc.Arbitrary<TreeTxn> = fc.oneof(
  fc.record({
    kind: fc.constant('create' as const),
    path,
    data,
    acl: fc.constantFrom(OPEN_ACL, []),
    parentCreates: int,
    owner: fc.constantFrom(0n, 1n, 2n, -1n, -(2n ** 63n), 2n ** 63n - 1n),
  }),
  fc.record({ kind: fc.constant('delete' as const), path }),
  fc.record({ kind: fc.constant('setData' as const), path, data, version: int }),
  fc.record({ kind: fc.constant('setACL' as const), path, acl: fc.constantFrom(OPEN_ACL, []), version: int }),
)
const body: fc.Arbitrary<TxnBody> = fc.oneof(
  { weight: 5, arbitrary: treeTxn },
  fc.record({ kind: fc.constant('multi' as const), ops: fc.array(treeTxn, { maxLength: 4 }) }),
  fc.record({ kind: fc.constant('createSession' as const), timeout: int, password: fc.uint8Array(), numberingId: int }),
  fc.record({ kind: fc.constant('moveSession' as const), timeout: int, numberingId: int }),
  fc.record({ kind: fc.constant('closeSession' as const), paths: fc.array(path, { maxLength: 4 }) }),
  fc.constant({ kind: 'again' as const }),
)
const txn = fc.record({
  session: fc.constantFrom(...SESSIONS),
  cxid: int,
  origin: fc.nat(9),
  time: fc.nat(9),
  body,
  repliesRead: fc.option(int),
})

it('a txn that no correct leader makes stops no replica, and a snapshot taken after it can be read', async () => {
  await fc.assert(
    fc.property(fc.array(txn, { maxLength: 40 }), (txns) => {
      const state = State.fresh()
      for (const [at, one] of txns.entries()) state.apply(makeZxid(1, at + 1), txnOf(encodeTxn(one)))
      const again = State.restored(state.applied, [...state.snapshot()])
      expect(again.digest).toBe(state.digest)
      expect(again.tree.size).toBe(state.tree.size)
    }),
    { numRuns: 3000 },
  )
})

it('bytes that are not a valid txn change nothing, and later txns are applied', () => {
  const server = new Server()
  const { digest } = server
  expect(server.apply(makeZxid(1, 1), new Uint8Array([1, 2, 3]))).toEqual([])
  expect([server.digest, server.applied]).toEqual([digest, makeZxid(1, 1)])
})
