import { expect, test } from 'vitest'
import type { ReplicaId } from '../../../src/base/ids.ts'
import { Dialing, type MeshOrder } from '../../../src/mesh/dialing.ts'
import { DIALING } from '../../../src/mesh/dialing-limits.ts'
import type { MemberStatus } from '../../../src/mesh/partners.ts'

const id = (n: number) => n as ReplicaId
const SEEKER: MemberStatus = {
  stands: 'observes',
  voters: [id(1)],
  leader: null,
  parent: null,
  wantedBy: null,
  serving: false,
}
const only = (orders: readonly MeshOrder[], kind: MeshOrder['kind']) => orders.filter((order) => order.kind === kind)

test('a voter that is reloaded is dialled again, however many observers there are', () => {
  const self = 1_000_000 as ReplicaId
  const other = 999_999 as ReplicaId
  const mesh = new Dialing(self, () => 0.5)
  const voters = [self, other]
  mesh.statusChanged({ stands: 'leads', voters, leader: self, parent: null, wantedBy: null, serving: true }, 0)
  const dialled = mesh.announced(other, 1, 0, { stands: 'votes' })
  expect(dialled.map(({ kind }) => kind)).toEqual(['dial'])
  // Each observer announces itself every ten seconds.
  const crowd = (now: number) => {
    for (let id = 1; id <= DIALING.peersMax + 50; id++) mesh.announced(id as ReplicaId, 1, now, { stands: 'observes' })
  }
  crowd(1000)
  mesh.gone(other, 1, 'bye')
  crowd(1500)
  const met = [2000, 12_000, 22_000].flatMap((now) => {
    crowd(now)
    return mesh.announced(other, 2, now, { stands: 'votes', wantsAnswer: true })
  })
  expect(met.map(({ kind }) => kind)).toContain('dial')
})

/**
 * A relay with as many links as it may have. Its id is between those that dial it and the others.
 */
function fullRelay(): Dialing {
  const mesh = new Dialing(id(5000), () => 0.5)
  mesh.statusChanged({ ...SEEKER, leader: id(1), parent: id(1), serving: true, relays: true }, 0)
  for (let n = 0; n < DIALING.linksMax; n++) mesh.stepArrived(id(6000 + n), 1, 1, 0)
  return mesh
}

test('a member with too many links reports that once per attempt, both to dialling and to requesting peers', () => {
  const mesh = fullRelay()
  expect(mesh.stepArrived(id(9000), 1, 7, 0)).toEqual([{ kind: 'full', to: id(9000) }])
  expect(mesh.stepArrived(id(9000), 1, 7, 1)).toEqual([])
  expect(mesh.announced(id(10), 1, 0, { stands: 'observes', wantsDial: true })).toEqual([{ kind: 'full', to: id(10) }])
})

test('a refused observer tries the next relay immediately, and starts discovery when it knows no other', () => {
  const mesh = new Dialing(id(5000), () => 0.5)
  mesh.statusChanged(SEEKER, 0)
  mesh.ticked(0)
  const met = Array.from({ length: 12 }, (_, n) =>
    mesh.announced(id(n + 1), 1, 0, { stands: n < 9 ? 'observes' : 'relays' }),
  )
  // As long as it knows one observer only, that may introduce it to others.
  expect(only(met.flat(), 'dial').map((order) => 'peer' in order && order.peer)).toEqual([1, 10, 11])
  expect(mesh.refused(id(10), 100)).toMatchObject([
    { kind: 'close', peer: 10 },
    { kind: 'dial', peer: 12 },
  ])
  mesh.refused(id(11), 110)
  expect(
    only(
      [1000, 1250].flatMap((now) => mesh.ticked(now)),
      'announce',
    ),
  ).toEqual([])
  mesh.refused(id(12), 1300)
  expect(only(mesh.ticked(1550), 'announce')).toHaveLength(1)
  expect(
    only(
      [1800, 2050].flatMap((now) => mesh.ticked(now)),
      'announce',
    ),
  ).toEqual([])
})

test('a member that knows only relays and members that wanted a link still takes one that dials it', () => {
  const mesh = new Dialing(id(5000), () => 0.5)
  mesh.statusChanged({ ...SEEKER, leader: id(1), parent: id(1), serving: true }, 0)
  for (let n = 0; n < DIALING.peersMax; n++) {
    if (n % 2 === 0) mesh.announced(id(100 + n), 1, 0, { stands: 'relays' })
    else mesh.closed(id(6000 + n), 1, false, mesh.stepArrived(id(6000 + n), 1, 1, 0).length)
  }
  expect(mesh.stepArrived(id(9000), 1, 1, 10)).toEqual([{ kind: 'accept', peer: 9000, attempt: 1 }])
  expect(only(mesh.announced(id(10), 1, 10, { stands: 'observes', wantsDial: true }), 'dial')).toHaveLength(1)
  // One that only announces itself takes nobody's place.
  expect(mesh.announced(id(11), 1, 10, { stands: 'relays' })).toEqual([])
  expect(mesh.knows(id(11))).toBe(false)
})
