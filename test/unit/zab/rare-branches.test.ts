// Tests the branches of the core that the simulator's seeds do not take (see its uncovered.txt).
import { describe, expect, test } from 'vitest'
import { TIMES } from '../../../src/base/limits.ts'
import type { DurableChange, Order } from '../../../src/zab/facts.ts'
import { acceptedLull } from '../../../src/zab/lull.ts'
import type { Leading } from '../../../src/zab/peer.ts'
import { configEntry, leading, r, Subject, start, stateOf, txn, z } from './subject.ts'

const fetchLog = (subject: Subject, changes: readonly DurableChange[], committed = z(1, 2)): Order[] =>
  subject.tell({ kind: 'logFetched', changes, epoch: 1, lineage: [], committed })

const delivered = (orders: readonly Order[]): number[] =>
  orders.flatMap((order) => (order.kind === 'deliver' ? order.entries.map(({ zxid }) => zxid) : []))

describe('a replica that catches up from a server log', () => {
  const ONE_MORE: DurableChange[] = [{ kind: 'append', entries: [txn(z(1, 3))] }]

  test('applies the entries once they are durable, although it has no leader', () => {
    const subject = new Subject()
    expect(delivered(fetchLog(subject, ONE_MORE, z(1, 3)))).not.toContain(z(1, 3))
    expect(delivered(subject.store())).toContain(z(1, 3))
  })

  test('follows no leader until then', () => {
    const subject = new Subject()
    fetchLog(subject, ONE_MORE, z(1, 3))
    const leader = { state: 'leading', round: 1, leader: r(3), epoch: 1, zxid: z(1, 3), established: true } as const
    subject.receive(3, { kind: 'notification', ...leader, accepted: 1, room: false })
    expect(stateOf(subject)).toBe('looking, settling')
  })

  test.each([
    ['keeps', 'transactions', txn(z(1, 4)), z(1, 3)],
    ['drops', 'a later configuration', configEntry(z(1, 4), [3]), undefined],
  ])('%s its open change of voters if the log adds %s', (_, __, entry, open) => {
    const subject = new Subject({
      ...start,
      entries: [configEntry(z(0, 1), [2]), ...start.entries.slice(1), configEntry(z(1, 3), [3], [2])],
      memory: [{ id: r(2), acceptedEpoch: 1, currentEpoch: 0, zxid: z(1, 3) }],
    })
    expect(subject.peer.openChange?.zxid).toBe(z(1, 3))
    fetchLog(subject, [{ kind: 'append', entries: [entry] }])
    expect(subject.peer.openChange?.zxid).toBe(open)
  })
})

test('a leader accepts no lull while a voter is missing', () => {
  const acceptedWith = (...voters: number[]): number => {
    const entries = [configEntry(z(0, 1), voters), ...start.entries.slice(1)]
    const subject = leading('broadcast', new Subject({ ...start, entries }))
    subject.tell({ kind: 'lullAllowed', ms: TIMES.lull })
    const role = subject.peer.role as Leading
    for (const learner of role.learners.values()) learner.acceptedLull = TIMES.lull
    return acceptedLull(subject.peer, role)
  }
  expect([acceptedWith(2, 3), acceptedWith(1, 2, 3)]).toEqual([TIMES.lull, 0])
})
