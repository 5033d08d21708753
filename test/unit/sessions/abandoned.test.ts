import { expect, test } from 'vitest'
import { abandonedAfter } from '../../../src/base/hold-timeouts.ts'
import type { SessionId } from '../../../src/base/ids.ts'
import { encodeTouched } from '../../../src/sessions/leader.ts'
import { Pair } from './pair.ts'

/** The pause after which the sessions of a Pair, whose timeout is 4 s, are abandoned. */
const LONG = 13_000

/** A new leader has inherited the sessions of Ann and Carl. */
function stage() {
  const pair = new Pair()
  const ann = pair.session(1, 1)
  const carl = pair.session(1, 2)
  const [leader] = pair.servers
  leader.startLeading(pair.now)
  const leftAfter = (idle: number, own: SessionId | null = null): SessionId[] => {
    pair.carryOut(leader.endAbandoned(idle, own, pair.now))
    pair.commit()
    return leader.status().sessions.map(({ id }) => id)
  }
  return { pair, leader, ann, carl, leftAfter, both: [ann.sessionId, carl.sessionId] }
}

test('a session is abandoned after twice its timeout, and a short one later', () => {
  expect([2000, 4000, 10_000, 60_000].map(abandonedAfter)).toEqual([11_000, LONG, 20_000, 120_000])
})

test("abandoned sessions end once, and the visitor's new one stays", () => {
  const { pair, leader, leftAfter, both } = stage()
  const bob = pair.session(0, 3).sessionId
  expect(leftAfter(LONG - 1, bob)).toEqual([...both, bob])
  expect(leftAfter(LONG, bob)).toEqual([bob])
  expect(leader.ticked(pair.now + 5000, 0)).toMatchObject([{ requests: { length: 1 } }])
})

test("all sessions stay if the leader's page has returned with one of them", () => {
  const { ann, leftAfter, both } = stage()
  expect(leftAfter(LONG, ann.sessionId)).toEqual(both)
})

test('all sessions stay if another replica reports one of them', () => {
  const { pair, leader, ann, leftAfter, both } = stage()
  leader.touch(encodeTouched(new Set([ann.sessionId])), pair.now)
  expect(leftAfter(LONG)).toEqual(both)
})

test('a session stays if its client has reconnected, also before any report', () => {
  const { pair, ann, leftAfter } = stage()
  pair.connect(1, 3, ann.sessionId, ann.passwd)
  pair.commit()
  expect(leftAfter(LONG)).toEqual([ann.sessionId])
})

test("a visitor that closes its browser's former session still ends the others", () => {
  const { pair, leader, ann, leftAfter } = stage()
  pair.carryOut(leader.endSession(ann.sessionId))
  pair.commit()
  expect(leftAfter(LONG)).toEqual([])
})
