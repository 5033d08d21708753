import { describe, expect, it } from 'vitest'
import type { ReplicaId } from '../../../src/base/ids.ts'
import { Dialing, type MeshOrder } from '../../../src/mesh/dialing.ts'
import { DIALING } from '../../../src/mesh/dialing-limits.ts'
import { fc } from '../../fixtures/fast-check.ts'

const LOW = 10 as ReplicaId
const HIGH = 20 as ReplicaId
const random = () => 0.5
const dialled = (orders: readonly MeshOrder[]) => orders.filter((order) => order.kind === 'dial')
const attemptOf = (orders: readonly MeshOrder[]): number => {
  const order = orders.find(({ kind }) => kind === 'dial' || kind === 'accept')
  if (order === undefined || !('attempt' in order)) throw new Error('nothing dialled')
  return order.attempt
}

describe('dialling', () => {
  it('is done by the member with the larger id, as soon as the other one announces itself', () => {
    expect(new Dialing(HIGH, random).announced(LOW, 1, 0, { wantsAnswer: true }).map(({ kind }) => kind)).toEqual([
      'answer',
      'dial',
    ])
    expect(new Dialing(LOW, random).announced(HIGH, 1, 0, { wantsAnswer: true }).map(({ kind }) => kind)).toEqual([
      'answer',
    ])
    expect(new Dialing(HIGH, random).announced(LOW, 1, 0).map(({ kind }) => kind)).toEqual(['dial'])
  })

  it('does not answer its own announcement', () => {
    expect(new Dialing(HIGH, random).announced(HIGH, 1, 0, { wantsAnswer: true })).toEqual([])
  })

  it('ignores signals of an earlier incarnation', () => {
    const mesh = new Dialing(HIGH, random)
    const attempt = attemptOf(mesh.announced(LOW, 7, 0))
    expect(mesh.announced(LOW, 6, 1, { wantsAnswer: true })).toEqual([])
    expect(mesh.current(LOW, attempt)).toBe(true)
    const low = new Dialing(LOW, random)
    const taken = attemptOf(low.stepArrived(HIGH, 7, 3, 0))
    expect(low.stepArrived(HIGH, 6, 4, 1)).toEqual([])
    expect(low.current(HIGH, taken)).toBe(true)
    expect(low.stepArrived(HIGH, 8, 1, 2).map(({ kind }) => kind)).toEqual(['close', 'accept'])
  })

  it('redials an unanswered attempt when signaling is restored, or when the other member asks for it', () => {
    const signs = [
      (mesh: Dialing, now: number) => mesh.reached(now),
      (mesh: Dialing, now: number) => mesh.announced(LOW, 1, now, { wantsDial: true }),
    ]
    for (const sign of signs) {
      const mesh = new Dialing(HIGH, random)
      mesh.announced(LOW, 1, 0)
      expect(dialled(sign(mesh, 1000))).toEqual([])
      const attempt = attemptOf(sign(mesh, 4000))
      mesh.stepArrived(LOW, 1, attempt, 4100)
      expect(dialled(sign(mesh, 15_000))).toEqual([])
    }
  })

  it('dials once, however often the other one announces itself', () => {
    const mesh = new Dialing(HIGH, random)
    const attempt = attemptOf(mesh.announced(LOW, 1, 0))
    expect(dialled([...mesh.announced(LOW, 1, 1), ...mesh.ticked(2)])).toEqual([])
    mesh.opened(LOW, attempt, 3)
    expect(mesh.announced(LOW, 1, 4, { wantsAnswer: true })).toEqual([])
    expect(mesh.connecting()).toEqual([])
  })

  it('ignores new members beyond the limit', () => {
    const mesh = new Dialing(HIGH, random)
    for (let id = 100; id < 100 + DIALING.peersMax; id++) mesh.announced(id as ReplicaId, 1, 0)
    expect(mesh.announced(LOW, 1, 0, { wantsAnswer: true })).toEqual([])
  })
})

describe('attempts', () => {
  it('are accepted by the member with the smaller id, if they are newer', () => {
    const mesh = new Dialing(LOW, random)
    expect(mesh.stepArrived(HIGH, 1, 7, 0)).toEqual([{ kind: 'accept', peer: HIGH, attempt: 7 }])
    expect(mesh.stepArrived(HIGH, 1, 7, 0)).toEqual([])
    expect(mesh.stepArrived(HIGH, 1, 6, 0)).toEqual([])
    expect(mesh.current(HIGH, 7)).toBe(true)
    expect(mesh.stepArrived(HIGH, 1, 8, 0).map(({ kind }) => kind)).toEqual(['close', 'accept'])
  })

  it('are not accepted again after they have closed', () => {
    const mesh = new Dialing(LOW, random)
    mesh.stepArrived(HIGH, 1, 7, 0)
    mesh.closed(HIGH, 7, false, 1)
    expect(mesh.stepArrived(HIGH, 1, 7, 2)).toEqual([])
    expect(mesh.current(HIGH, 7)).toBe(false)
  })

  it('of the member with the smaller id are never accepted', () => {
    const mesh = new Dialing(HIGH, random)
    const mine = attemptOf(mesh.announced(LOW, 1, 0))
    expect(mesh.stepArrived(LOW, 1, mine + 1, 0)).toEqual([])
    expect(mesh.current(LOW, mine)).toBe(true)
  })

  it('that do not connect in time are closed, and tried again after a pause', () => {
    const mesh = new Dialing(HIGH, random)
    const first = attemptOf(mesh.announced(LOW, 1, 0))
    const late = mesh.ticked(DIALING.connectWithin)
    expect(late).toContainEqual({ kind: 'close', peer: LOW, attempt: first, reason: 'not connected in time' })
    expect(dialled(late)).toEqual([])
    const again = attemptOf(mesh.ticked(DIALING.connectWithin + DIALING.backoffMin))
    expect(again).toBeGreaterThan(first)
  })
})

describe('after a failure', () => {
  it('backs off longer each time, up to a limit', () => {
    const mesh = new Dialing(HIGH, random)
    let now = 0
    let attempt = attemptOf(mesh.announced(LOW, 1, now))
    const pauses: number[] = []
    for (let i = 0; i < 10; i++) {
      const failedAt = now
      mesh.closed(LOW, attempt, false, now)
      mesh.announced(LOW, 1, now)
      let orders: MeshOrder[] = []
      while (dialled(orders).length === 0) {
        now += 10
        orders = mesh.ticked(now)
      }
      pauses.push(now - failedAt)
      attempt = attemptOf(orders)
    }
    expect(pauses).toEqual(pauses.toSorted((a, b) => a - b))
    expect(pauses[0]).toBeLessThanOrEqual(DIALING.backoffMin)
    expect(pauses.at(-1)).toBeGreaterThan(DIALING.backoffMax / 2)
    expect(pauses.at(-1)).toBeLessThanOrEqual(DIALING.backoffMax)
  })

  it('waits for a random time between half of the pause and all of it', () => {
    const pauseBy = (draw: number): number => {
      const mesh = new Dialing(HIGH, () => draw)
      mesh.closed(LOW, attemptOf(mesh.announced(LOW, 1, 0)), true, 0)
      let now = 0
      while (dialled(mesh.ticked(now)).length === 0) now += 50
      return now
    }
    expect([0, 0.5, 0.8].map(pauseBy)).toEqual([
      DIALING.backoffMax / 2,
      DIALING.backoffMax * 0.75,
      DIALING.backoffMax * 0.9,
    ])
  })

  it('resets the backoff after a link that stayed open', () => {
    const mesh = new Dialing(HIGH, random)
    let attempt = attemptOf(mesh.announced(LOW, 1, 0))
    for (let i = 0; i < 5; i++) {
      mesh.closed(LOW, attempt, false, i * 5000)
      attempt = attemptOf(mesh.ticked((i + 1) * 5000))
    }
    mesh.opened(LOW, attempt, 25_000)
    mesh.closed(LOW, attempt, false, 25_000 + DIALING.steady)
    expect(dialled(mesh.ticked(25_000 + DIALING.steady + DIALING.backoffMin))).toHaveLength(1)
  })

  it('uses the maximum backoff after a refusal', () => {
    const mesh = new Dialing(HIGH, random)
    mesh.closed(LOW, attemptOf(mesh.announced(LOW, 1, 0)), true, 0)
    expect(dialled(mesh.ticked(DIALING.backoffMax / 2 - 1))).toEqual([])
    expect(dialled(mesh.ticked(DIALING.backoffMax))).toHaveLength(1)
  })
})

describe('a member that is gone', () => {
  it('stays gone when a goodbye of an earlier incarnation comes later', () => {
    const mesh = new Dialing(HIGH, random)
    mesh.gone(LOW, 3, 'bye')
    mesh.gone(LOW, 1, 'its worker is gone')
    expect(mesh.announced(LOW, 3, 1)).toEqual([])
  })

  it('is disconnected, and ignored in that incarnation', () => {
    const mesh = new Dialing(HIGH, random)
    const attempt = attemptOf(mesh.announced(LOW, 3, 0))
    expect(mesh.gone(LOW, 3, 'bye')).toEqual([{ kind: 'close', peer: LOW, attempt, reason: 'bye' }])
    expect(
      dialled([
        ...mesh.ticked(60_000),
        ...mesh.announced(LOW, 3, 60_000),
        ...mesh.announced(LOW, 2, 0, { wantsAnswer: true }),
      ]),
    ).toEqual([])
    expect(dialled(mesh.announced(LOW, 4, 60_001))).toHaveLength(1)
  })

  it('does not end its next incarnation', () => {
    const mesh = new Dialing(HIGH, random)
    mesh.announced(LOW, 3, 0)
    const orders = mesh.announced(LOW, 4, 1)
    expect(orders.map(({ kind }) => kind)).toEqual(['close', 'dial'])
    expect(mesh.gone(LOW, 3, 'late bye')).toEqual([])
    expect(mesh.connecting()).toEqual([LOW])
  })

  it('is forgotten when it was silent for long', () => {
    const mesh = new Dialing(HIGH, random)
    const attempt = attemptOf(mesh.announced(LOW, 1, 0))
    mesh.closed(LOW, attempt, false, 1)
    expect(dialled(mesh.ticked(DIALING.forgetAfter))).toEqual([])
    expect(mesh.connecting()).toEqual([])
  })
})

it('announces itself periodically', () => {
  const mesh = new Dialing(HIGH, random)
  const told = (now: number) => mesh.ticked(now).some(({ kind }) => kind === 'announce')
  expect(told(0)).toBe(true)
  expect(told(250)).toBe(false)
  expect(told(DIALING.announceEvery)).toBe(true)
})

it('announces itself rarely as an observer that is served, if many members are known', () => {
  const mesh = new Dialing(HIGH, random)
  const status = { stands: 'observes', voters: [LOW], leader: LOW, parent: 99 as ReplicaId, wantedBy: null } as const
  let now = 0
  const meet = (count: number): void => {
    for (let id = 100; id < 100 + count; id++) mesh.announced(id as ReplicaId, 1, now, { stands: 'observes' })
  }
  /** How many announcements there are in ten minutes. */
  const told = (count: number): number => {
    let times = 0
    for (const end = now + 600_000; now < end; now += 250) {
      if (now % 30_000 === 0) meet(count)
      times += mesh.ticked(now).filter(({ kind }) => kind === 'announce').length
    }
    return times
  }
  mesh.statusChanged({ ...status, serving: true }, now)
  expect(told(10)).toBeGreaterThan(50)
  expect(told(64)).toBeLessThan(8)
  mesh.statusChanged({ ...status, serving: false }, now)
  expect(told(64)).toBeGreaterThan(50)
})

it('dials immediately when signaling is restored', () => {
  const mesh = new Dialing(HIGH, random)
  mesh.closed(LOW, attemptOf(mesh.announced(LOW, 1, 0)), true, 0)
  expect(dialled(mesh.ticked(1000))).toEqual([])
  expect(mesh.reached(2000).map(({ kind }) => kind)).toEqual(['announce', 'dial'])
  const low = new Dialing(LOW, random)
  low.statusChanged({ stands: 'observes', voters: [], leader: null, parent: null, wantedBy: null, serving: false }, 0)
  const asks = (orders: readonly MeshOrder[]) => orders.some(({ kind }) => kind === 'askToDial')
  expect(asks(low.announced(HIGH, 1, 0, { stands: 'votes' }))).toBe(true)
  expect([asks(low.ticked(250)), asks(low.reached(500))]).toEqual([false, true])
})

it('connects every two members by one attempt, whatever signals are lost, late or repeated', async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(99), { minLength: 50, maxLength: 200 }), (rolls) => {
      let roll = 0
      const draw = () => (rolls[roll++ % rolls.length] ?? 0) / 100
      const ids = [11, 22, 33].map((id) => id as ReplicaId)
      const meshes = new Map(ids.map((id) => [id, new Dialing(id, draw)]))
      const wire: { at: number; to: ReplicaId; from: ReplicaId; attempt: number | null; asked: boolean }[] = []
      const carryOut = (from: ReplicaId, orders: readonly MeshOrder[], now: number) => {
        for (const order of orders) {
          const lossy = now < 15_000 && draw() < 0.3
          if (order.kind === 'accept' || order.kind === 'close' || lossy) continue
          const at = now + Math.floor(draw() * 500)
          if (order.kind === 'announce') for (const to of ids) wire.push({ at, to, from, attempt: null, asked: true })
          if (order.kind === 'answer') wire.push({ at, to: order.to, from, attempt: null, asked: false })
          if (order.kind === 'dial') {
            wire.push({ at, to: order.peer, from, attempt: order.attempt, asked: false })
            if (draw() < 0.2) wire.push({ at: at + 900, to: order.peer, from, attempt: order.attempt, asked: false })
          }
        }
      }
      const link = (a: ReplicaId, b: ReplicaId, attempt: number, now: number) => {
        for (const [x, y] of [
          [a, b],
          [b, a],
        ] as const)
          meshes.get(x)?.opened(y, attempt, now)
      }
      for (let now = 0; now < 90_000; now += 250) {
        for (const id of ids) carryOut(id, meshes.get(id)?.ticked(now) ?? [], now)
        for (const signal of wire.splice(0)) {
          const mesh = meshes.get(signal.to)
          if (signal.at > now) wire.push(signal)
          else if (signal.attempt === null)
            carryOut(signal.to, mesh?.announced(signal.from, 1, now, { wantsAnswer: signal.asked }) ?? [], now)
          else {
            carryOut(signal.to, mesh?.stepArrived(signal.from, 1, signal.attempt, now) ?? [], now)
            if (
              mesh?.current(signal.from, signal.attempt) &&
              meshes.get(signal.from)?.current(signal.to, signal.attempt)
            )
              link(signal.to, signal.from, signal.attempt, now)
          }
        }
      }
      for (const mesh of meshes.values()) expect(mesh.connecting()).toEqual([])
    }),
    { numRuns: 100 },
  )
})

it('an announcement is routine only if it is a repeated one of a member that is served and lacks no link', () => {
  const mesh = new Dialing(HIGH, random)
  const status = { stands: 'leads', voters: [HIGH], leader: HIGH, parent: null, wantedBy: null, serving: true } as const
  const announced = (round: number) => mesh.ticked(round * 13_000).filter(({ kind }) => kind === 'announce')
  mesh.statusChanged(status, 0)
  expect(announced(0)).toEqual([{ kind: 'announce' }])
  expect(announced(1)).toEqual([{ kind: 'announce', routine: true }])
  mesh.statusChanged({ ...status, serving: false }, 13_000)
  expect(announced(2)).toEqual([{ kind: 'announce' }])
  mesh.statusChanged(status, 26_000)
  mesh.announced(LOW, 1, 26_000, { stands: 'votes' })
  expect(announced(3)).toEqual([{ kind: 'announce' }])
})
