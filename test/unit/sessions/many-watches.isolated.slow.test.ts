// @module-tag full
import { expect, test } from 'vitest'
import { ERROR_CODES } from '../../../src/base/errors.ts'
import { LIMITS } from '../../../src/base/limits.ts'
import type { Zxid } from '../../../src/base/zxid.ts'
import { XIDS } from '../../../src/jute/opcodes.ts'
import type { Request } from '../../../src/jute/protocol.ts'
import { create } from '../tree/ensemble.ts'
import { Pair } from './pair.ts'

const LENGTH = 1_000_000
/** More watches of this length than one connection may have. */
const MANY = 300
const long = (at: number): string => `/${at}`.padEnd(LENGTH, 'x')
const rewatch = { relativeZxid: 0 as Zxid, dataWatches: [], existWatches: [], childWatches: [] }
const resume = (path: string, last = false): Request => ({
  kind: 'resumeWatches',
  ...rewatch,
  existWatches: [path],
  persistentWatches: [],
  persistentRecursiveWatches: [],
  last,
})

/** The first replica with two connections, the second of which belongs to another client. */
function connected(): Pair {
  const pair = new Pair()
  pair.connect(0, 1, 0n, new Uint8Array(16), 0, 5)
  pair.session(0, 2)
  pair.frames.clear()
  return pair
}

test('a client that sets watches without end gets the error QuotaExceeded, and keeps the watches it has', () => {
  const pair = connected()
  pair.ask(0, 1, [1, { kind: 'exists', path: '/a', watch: true }])
  for (let at = 0; at < MANY; at++) pair.ask(0, 1, [at, { kind: 'exists', path: long(at), watch: true }])
  const answers = pair.seen(1).map(({ err }) => err)
  expect([answers.slice(0, 200), answers.at(-1)]).toEqual([
    Array(200).fill(ERROR_CODES.NoNode),
    ERROR_CODES.QuotaExceeded,
  ])
  pair.ask(
    0,
    1,
    [1, { kind: 'addWatch', path: long(MANY), mode: 0 }],
    [2, { kind: 'getData', path: '/', watch: false }],
  )
  pair.ask(0, 2, [1, { kind: 'addWatch', path: long(MANY), mode: 0 }], [2, create('/a')])
  pair.commit()
  expect(pair.seen(1).map(({ err, event }) => event ?? err)).toEqual([ERROR_CODES.QuotaExceeded, 0, '/a'])
  expect(pair.seen(2).map(({ err }) => err)).toEqual([0, 0])
  // A client that removes some watches has room for others.
  pair.ask(
    0,
    1,
    [1, { kind: 'removeWatches', path: long(0), type: 3 }],
    [2, { kind: 'exists', path: '/b', watch: true }],
  )
  expect(pair.seen(1).map(({ err }) => err)).toEqual([0, ERROR_CODES.NoNode])
  // Half a million watches of 300 bytes each are no abuse.
  expect(LIMITS.watchesBytesMax).toBeGreaterThan(500_000 * 300)
})

test.each([
  ['setWatches', (at: number): Request => ({ kind: 'setWatches', ...rewatch, existWatches: [long(at)] })],
  ['resumeWatches', (at: number) => resume(long(at))],
] as const)(
  'a client that sets too many again after a reconnect (%s) loses its connection, and all its watches are removed',
  (_, packet) => {
    const pair = connected()
    for (let at = 0; at < MANY; at++) pair.ask(0, 1, [XIDS.setWatches, packet(at)])
    expect([...pair.closed]).toEqual([[1, 'too many watches']])
    expect(pair.servers[0].status().watches).toBe(0)
  },
)
