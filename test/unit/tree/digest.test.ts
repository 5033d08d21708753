import { expect, test } from 'vitest'
import type { SessionId } from '../../../src/base/ids.ts'
import type { Stat } from '../../../src/base/stat.ts'
import type { Zxid } from '../../../src/base/zxid.ts'
import type { Txn, TxnBody } from '../../../src/jute/txns.ts'
import { OPEN_ACL } from '../../../src/tree/acl.ts'
import { Digest } from '../../../src/tree/digest.ts'
import { type Outcome, Replies } from '../../../src/tree/replies.ts'
import { State } from '../../../src/tree/state.ts'

const SESSION = 7n as SessionId

interface Step {
  readonly zxid?: number
  readonly time?: number
  readonly origin?: number
  readonly body: TxnBody
}

function digestAfter(steps: readonly Step[]): string {
  const state = State.fresh()
  for (const [at, { zxid = at + 1, time = 5, origin = 1, body }] of steps.entries()) {
    const txn: Txn = { session: SESSION, cxid: 0, origin, time, repliesRead: null, body }
    expect(state.apply(zxid as Zxid, txn).error).toBe(0)
  }
  return state.digest
}

const acl = (id: string, perms = 1) => [{ perms, scheme: 'digest', id }]
const made = { kind: 'create', path: '/a', data: null, acl: OPEN_ACL, owner: 0n, parentCreates: 2 } as const
const below = { ...made, path: '/a/b', parentCreates: 1 } as const
const gone = { kind: 'delete', path: '/a/b' } as const
const set = { kind: 'setData', path: '/a', data: null, version: 1 } as const
const began = { kind: 'createSession', timeout: 5, password: Uint8Array.of(1), numberingId: 0 } as const

/** The two sides of each row differ in one thing. */
test.each<[string, Step[], Step[]]>([
  ['the data', [{ body: made }], [{ body: { ...made, data: new Uint8Array(0) } }]],
  ['the owner', [{ body: made }], [{ body: { ...made, owner: -(2n ** 63n) } }]],
  ['the identity in an ACL', [{ body: { ...made, acl: acl('b:x') } }], [{ body: { ...made, acl: acl('b:y') } }]],
  ['the permissions in an ACL', [{ body: { ...made, acl: acl('b:x') } }], [{ body: { ...made, acl: acl('b:x', 2) } }]],
  ['czxid', [{ body: made }], [{ body: made, zxid: 2 }]],
  ['ctime', [{ body: made }], [{ body: made, time: 6 }]],
  ['creates', [{ body: made }], [{ body: { ...made, parentCreates: 3 } }]],
  ['mtime', [{ body: made }, { body: set }], [{ body: made }, { body: set, time: 6 }]],
  ['mzxid', [{ body: made }, { body: set }], [{ body: made }, { body: set, zxid: 3 }]],
  ['version', [{ body: made }, { body: set }], [{ body: made }, { body: { ...set, version: 2 } }]],
  [
    'pzxid',
    [{ body: made }, { body: below }, { body: gone }],
    [{ body: made }, { body: below }, { body: gone, zxid: 4 }],
  ],
  [
    'an ACL that was set',
    [{ body: made }, { body: { kind: 'setACL', path: '/a', acl: acl('b:x'), version: 1 } }],
    [{ body: made }, { body: { kind: 'setACL', path: '/a', acl: acl('b:y'), version: 1 } }],
  ],
  ['a timeout', [{ body: began }], [{ body: { ...began, timeout: 6 } }]],
  ['a password', [{ body: began }], [{ body: { ...began, password: Uint8Array.of(2) } }]],
  ['an origin', [{ body: began }], [{ body: began, origin: 2 }]],
  ['a numbering of requests', [{ body: { ...began, numberingId: 1 } }], [{ body: { ...began, numberingId: 2 } }]],
  [
    'the beginning of a numbering',
    [{ body: { ...began, numberingId: 1 } }],
    [{ body: { ...began, numberingId: 1 }, zxid: 2 }],
  ],
])('the digest tells trees apart by %s', (_, one, other) => {
  expect(digestAfter(one)).not.toBe(digestAfter(other))
})

test('the digest tells trees apart by everything in a remembered reply', () => {
  const stat = State.fresh().tree.get('/')?.stat() as Stat
  const changed = { ...stat, version: stat.version + 1 }
  const outcomes: Outcome[] = [
    { kind: 'create', path: '/a', stat },
    { kind: 'create', path: '/b', stat },
    { kind: 'create', path: '/a', stat: changed },
    { kind: 'stat', stat },
    { kind: 'stat', stat: changed },
    { kind: 'done' },
    { kind: 'error', code: 0 },
    { kind: 'error', code: -101 },
  ]
  const digests = outcomes.map((outcome) => {
    const digest = new Digest()
    new Replies(SESSION, 1, 1 as Zxid, digest).add(1, { error: 0, outcomes: [outcome] })
    return digest.hex
  })
  expect(new Set(digests).size).toBe(outcomes.length)
})

test('the digest keeps its value from release to release', () => {
  const state = State.fresh()
  const data = Uint8Array.from({ length: 103 }, (_, at) => 255 - at)
  const bodies: TxnBody[] = [
    { ...began, password: data.subarray(0, 16), numberingId: 2 ** 47 + 5 },
    { ...made, data, acl: acl('bä:x', 31) },
    { ...below, owner: 2n ** 62n + 7n },
    { ...set, data: data.subarray(1) },
    { kind: 'multi', ops: [{ kind: 'check' }, { ...made, path: '/c', owner: -(2n ** 63n) }, set] },
    { kind: 'setACL', path: '/a', acl: acl('b:y'), version: 1 },
    { kind: 'error', code: -101, codes: [0, -101] },
    gone,
  ]
  for (const [at, body] of bodies.entries()) {
    const txn = { session: (2n ** 62n + 7n) as SessionId, cxid: at, origin: 2 ** 47 + 3, time: 1_790_000_000_000 + at }
    state.apply((3 * 2 ** 32 + at + 1) as Zxid, { ...txn, repliesRead: at === 0 ? null : Math.min(at - 1, 1), body })
  }
  // As the build 0.2 computes it.
  expect(state.digest).toBe('142afed8eba80ea9')
})
