import { describe, expect, it } from 'vitest'
import type { ReplicaId } from '../../../src/base/ids.ts'
import { LIMITS } from '../../../src/base/limits.ts'
import { Dialing, type MeshOrder } from '../../../src/mesh/dialing.ts'
import { DIALING } from '../../../src/mesh/dialing-limits.ts'
import { type MemberStatus, type PartnerCandidate, partnersOf, type Standing } from '../../../src/mesh/partners.ts'

const id = (n: number) => n as ReplicaId
const other = (n: number, stands: Standing | null, more: Partial<PartnerCandidate> = {}): PartnerCandidate => ({
  id: id(n),
  stands,
  open: false,
  failures: 0,
  draw: n / 1000,
  ...more,
})
const me = (more: Partial<MemberStatus> = {}): MemberStatus => ({
  stands: 'observes',
  voters: [],
  leader: null,
  parent: null,
  wantedBy: null,
  serving: false,
  ...more,
})
const VOTERS = [other(1, 'votes'), other(2, 'votes'), other(3, 'leads')]
const many = Array.from({ length: LIMITS.observersMax }, (_, i) => other(10 + i, 'observes'))
const chosen = (status: MemberStatus, others: readonly PartnerCandidate[], searched = 0) =>
  [...partnersOf(status, others, searched)].sort((a, b) => a - b)

describe('a voter needs links', () => {
  it('to all voters, by their own signals or by its log, and to no observer', () => {
    const others = [...VOTERS, other(4, null), other(5, 'observes'), other(6, 'observes')]
    expect(chosen(me({ stands: 'votes', voters: [id(5), id(9)] }), others)).toEqual([1, 2, 3, 4, 5])
  })
})

describe('while two members claim to lead, an observer needs links', () => {
  const sleeper = other(1, 'leads', { open: true })
  const successor = other(2, 'leads')
  const following = me({ serving: true, leader: id(1), parent: id(1) })

  it('to both immediately, whether or not it still follows the silent one', () => {
    expect(chosen(following, [sleeper, successor])).toEqual([1, 2])
    expect(chosen(me(), [sleeper, successor])).toEqual([1, 2])
  })

  it('also to one whose link it has closed as unneeded, which counts as a failure', () => {
    expect(chosen(following, [sleeper, { ...successor, failures: 1 }])).toEqual([1, 2])
  })

  it('not to one that it has failed to reach twice, nor if the leader lacks the capacity', () => {
    expect(chosen(following, [sleeper, { ...successor, failures: 2 }])).toEqual([1])
    expect(chosen(following, [sleeper, successor, ...many])).toEqual([1])
  })
})

describe('an observer that follows a member needs links', () => {
  it('to that member and to a spare, which is not the leader', () => {
    expect(chosen(me({ serving: true, leader: id(3), parent: id(3) }), VOTERS)).toEqual([1, 3])
    expect(chosen(me({ serving: true, leader: id(3), parent: id(1) }), [...VOTERS, ...many], 1e9)).toEqual([1, 2])
  })

  it('to the leader, too, if that has room for all observers: it chooses voters only among members that it knows', () => {
    expect(chosen(me({ serving: true, leader: id(3), parent: id(1) }), VOTERS)).toEqual([1, 2, 3])
  })

  it('to the leader, too, if that wants the observer to follow it', () => {
    expect(chosen(me({ serving: true, leader: id(3), parent: id(1), wantedBy: id(3) }), VOTERS)).toEqual([1, 2, 3])
  })

  it('to a spare that it is linked to already, or that has not failed, rather than to another one', () => {
    const open = [other(1, 'votes'), other(2, 'votes', { open: true }), other(3, 'leads')]
    expect(chosen(me({ serving: true, leader: id(3), parent: id(3) }), open)).toEqual([2, 3])
    const failed = [other(1, 'votes', { failures: 1 }), other(2, 'votes'), other(3, 'leads')]
    expect(chosen(me({ serving: true, leader: id(3), parent: id(3) }), failed)).toEqual([2, 3])
  })
})

describe('an observer that follows no member needs links', () => {
  it('to the leader first, and to one more voter each second', () => {
    expect(chosen(me(), VOTERS)).toEqual([3])
    expect(chosen(me(), VOTERS, 1000)).toEqual([1, 3])
    expect(chosen(me(), VOTERS, 60_000)).toEqual([1, 2, 3])
  })

  it('to the leader last, if there are many observers', () => {
    expect(chosen(me(), [...VOTERS, ...many])).toEqual([1, 2])
    expect(chosen(me(), [...VOTERS, ...many], 400)).toEqual([1, 2, 3])
  })

  it('to relays as well as to voters, if there are many observers, and to the leader last', () => {
    const relays = [other(50, 'relays', { draw: 0 }), other(51, 'relays', { draw: 0 })]
    expect(chosen(me(), [...VOTERS, ...many, ...relays])).toEqual([50, 51])
    expect(chosen(me(), [...VOTERS, ...relays])).toEqual([3])
    const settled = me({ serving: true, leader: id(3), parent: id(1) })
    expect(chosen(settled, [...VOTERS, ...many, ...relays])).toEqual([1, 50])
  })

  it('to one more relay every 400 ms, however many have no room for it', () => {
    const full = Array.from({ length: 30 }, (_, i) => other(100 + i, 'relays', { open: true }))
    const others = [...full, other(50, 'relays'), other(51, 'relays'), other(52, 'relays')]
    const fresh = (searched: number) => chosen(me(), others, searched).filter((one) => one < 100)
    expect([0, 400, 800].map(fresh)).toEqual([[], [50], [50, 51]])
  })

  it('to ever fewer new relays as time passes, and to the leader within two seconds in a class', () => {
    const relays = (triedFor: number) =>
      Array.from({ length: 30 }, (_, i) => other(100 + i, 'relays', i === 0 ? { open: true, triedFor } : {}))
    const tried = (ms: number) => chosen(me(), [other(3, 'leads', { draw: 0.99 }), ...relays(ms)], ms)
    const times = [0, 400, 1200, 2000, 2800, 6000, 60_000]
    expect(times.map((ms) => tried(ms).filter((one) => one >= 100).length)).toEqual([2, 3, 4, 4, 5, 6, 9])
    expect(times.filter((ms) => tried(ms).includes(id(3)))).toEqual([2000, 2800, 6000, 60_000])
  })

  it('to those that it is dialing rather than to newly announced ones, unless they have long ignored it', () => {
    const relays = (triedFor: number) => [50, 51, 52, 53].map((n) => other(n, 'relays', n > 51 ? { triedFor } : {}))
    expect(chosen(me(), [...many, ...relays(100)])).toEqual([52, 53])
    expect(chosen(me(), [...many, ...relays(DIALING.connectWithin)])).toEqual([50, 51])
  })

  it('to one spare only, while a member of a crowd is synchronizing it', () => {
    const relays = [50, 51, 52].map((n) => other(n, 'relays'))
    expect(chosen(me({ parent: id(52) }), [...VOTERS, ...many, ...relays], 60_000)).toEqual([1, 52])
  })

  it('to any member, if it knows no voter', () => {
    expect(chosen(me(), many.slice(0, 3), 1000)).toEqual([10, 11])
  })
})

describe('dialling by role', () => {
  const [LOW, SELF, HIGH] = [id(10), id(20), id(30)]
  const observer = () => {
    const mesh = new Dialing(SELF, () => 0.5)
    mesh.statusChanged(me(), 0)
    return mesh
  }
  const kinds = (orders: readonly MeshOrder[]) => orders.map(({ kind }) => kind)

  it('an observer dials the smaller voter, and asks the larger one to dial until it does', () => {
    expect(kinds(observer().announced(LOW, 1, 0, { stands: 'leads' }))).toEqual(['dial'])
    const mesh = observer()
    expect(mesh.announced(HIGH, 1, 0, { stands: 'leads' })).toEqual([{ kind: 'askToDial', to: HIGH }])
    expect(kinds(mesh.ticked(250))).not.toContain('askToDial')
    expect(kinds(mesh.ticked(DIALING.askEvery))).toContain('askToDial')
    mesh.stepArrived(HIGH, 1, 7, DIALING.askEvery)
    expect(kinds(mesh.ticked(2 * DIALING.askEvery))).not.toContain('askToDial')
  })

  it('a member that becomes an observer immediately asks the larger voter to dial, which cannot know the need', () => {
    const mesh = new Dialing(SELF, () => 0.5)
    expect(kinds(mesh.announced(HIGH, 1, 0, { stands: 'leads' }))).not.toContain('askToDial')
    mesh.statusChanged(me(), 10)
    expect(kinds(mesh.ticked(10))).toContain('askToDial')
  })

  it('a voter dials an observer only if that asks for it', () => {
    const mesh = new Dialing(SELF, () => 0.5)
    mesh.statusChanged(me({ stands: 'votes', voters: [SELF] }), 0)
    expect(kinds(mesh.announced(LOW, 1, 0, { stands: 'observes', wantsAnswer: true }))).toEqual(['answer'])
    expect(kinds(mesh.announced(LOW, 1, 1, { stands: 'observes', wantsDial: true }))).toEqual(['dial'])
    expect(mesh.connecting(2)).toEqual([LOW])
  })

  it('observers do not connect to each other, and rarely answer each other', () => {
    const mesh = observer()
    mesh.announced(LOW, 1, 0, { stands: 'leads' })
    expect(kinds(mesh.announced(HIGH, 1, 0, { stands: 'observes', wantsAnswer: true }))).toEqual(['answer'])
    expect(mesh.announced(HIGH, 1, 10_000, { stands: 'observes', wantsAnswer: true })).toEqual([])
    expect(kinds(mesh.announced(HIGH, 1, DIALING.answerEvery, { stands: 'observes', wantsAnswer: true }))).toEqual([
      'answer',
    ])
  })

  it('an observer with room for others announces itself as a relay, and keeps links that other observers wanted', () => {
    const mesh = observer()
    const attempts = [LOW, id(11), id(12)].map((one, i) => {
      const [dial] = mesh.announced(one, 1, 0, { stands: i === 2 ? 'observes' : 'votes', wantsDial: true })
      if (dial?.kind !== 'dial') throw new Error('it does not dial')
      mesh.opened(one, dial.attempt, 100)
      return dial.attempt
    })
    expect(mesh.role).toBe('observes')
    mesh.ticked(200)
    mesh.statusChanged(me({ serving: true, leader: LOW, parent: LOW, relays: true }), 300)
    expect([mesh.role, kinds(mesh.ticked(300))]).toEqual(['relays', ['announce']])
    expect(attempts).toHaveLength(3)
    expect(kinds(mesh.ticked(300 + DIALING.steady)).filter((kind) => kind === 'close')).toEqual([])
  })

  it('a relay keeps the link that a larger observer dialled, also after its signaling server was away', () => {
    const mesh = observer()
    mesh.announced(LOW, 1, 0, { stands: 'leads' })
    mesh.announced(HIGH, 1, 0, { stands: 'observes' })
    mesh.stepArrived(HIGH, 1, 7, 100)
    mesh.opened(HIGH, 7, 200)
    mesh.statusChanged(me({ serving: true, leader: LOW, parent: LOW, relays: true }), 300)
    mesh.reached(1000)
    const closed = mesh.ticked(1000 + DIALING.steady).filter(({ kind }) => kind === 'close')
    expect(closed).toEqual([])
  })

  it.each([LOW, HIGH])('a relay keeps a link that it wanted itself while the observer %i follows over it', (peer) => {
    const leader = id(5)
    const mesh = observer()
    // A newcomer that knows no voter links to another observer.
    const [order] = mesh.announced(peer, 1, 0, { stands: 'observes' })
    const attempt = order?.kind === 'dial' ? order.attempt : 7
    mesh.stepArrived(peer, 1, attempt, 100)
    mesh.opened(peer, attempt, 200)
    mesh.statusChanged(me({ serving: true, leader, parent: leader, relays: true }), 300)
    const closed = (now: number) => mesh.ticked(now).filter(({ kind }) => kind === 'close')
    mesh.relaying([peer])
    expect(closed(300 + DIALING.steady)).toEqual([])
    mesh.relaying([])
    expect(closed(550 + DIALING.steady)).toMatchObject([{ peer, reason: 'not needed' }])
  })

  it('only some observers with spare capacity announce it immediately, and full ones rarely answer a newcomer', () => {
    const mesh = new Dialing(SELF, () => 0.5)
    mesh.statusChanged(me(), 0)
    for (let n = 0; n < 4 * DIALING.knownEnough; n++) mesh.announced(id(1000 + n), 1, 0, { stands: 'relays' })
    mesh.ticked(0)
    const settled = { serving: true, leader: LOW, parent: LOW }
    mesh.statusChanged(me(settled), 100)
    expect(kinds(mesh.announced(id(5000), 1, 100, { stands: 'observes', wantsAnswer: true }))).not.toContain('answer')
    mesh.statusChanged(me({ ...settled, relays: true }), 200)
    expect(mesh.role).toBe('relays')
    expect(kinds(mesh.ticked(200))).not.toContain('announce')
    expect(kinds(mesh.announced(id(5001), 1, 200, { stands: 'observes', wantsAnswer: true }))).toContain('answer')
  })

  it('a member whose peer list is full still answers a newcomer', () => {
    const mesh = new Dialing(SELF, () => 0.5)
    mesh.statusChanged(me({ stands: 'leads', voters: [SELF] }), 0)
    for (let n = 0; n < DIALING.peersMax; n++) mesh.announced(id(1000 + n), 1, 0, { stands: 'observes' })
    expect(kinds(mesh.announced(id(5000), 1, 0, { stands: 'observes', wantsAnswer: true }))).toContain('answer')
  })

  it('a member whose peer list is full still learns of voters, relays and members that need it', () => {
    const mesh = observer()
    for (let n = 0; n < DIALING.peersMax; n++) mesh.announced(id(1000 + n), 1, 0, { stands: 'observes' })
    mesh.announced(id(1), 1, 0, { stands: 'observes' })
    expect(mesh.knows(id(1))).toBe(false)
    mesh.announced(id(1), 1, 0, { stands: 'relays' })
    mesh.announced(id(2), 1, 0, { stands: 'observes', wantsDial: true })
    expect(kinds(mesh.stepArrived(id(5000), 1, 7, 0))).toEqual(['accept'])
    expect([1, 2, 5000].map((one) => mesh.knows(id(one)))).toEqual([true, true, true])
  })

  it('an observer closes links that it does not need when it has served for a while', () => {
    const mesh = observer()
    const attempts = new Map<ReplicaId, number>()
    for (const order of [LOW, id(11), id(12)].flatMap((one) => mesh.announced(one, 1, 5000, { stands: 'votes' })))
      if (order.kind === 'dial') attempts.set(order.peer, order.attempt)
    expect([...attempts.keys()]).toEqual([LOW, id(11), id(12)])
    for (const [one, attempt] of attempts) mesh.opened(one, attempt, 5100)
    mesh.statusChanged(me({ serving: true, leader: LOW, parent: LOW }), 6000)
    const closed = (now: number) => mesh.ticked(now).filter(({ kind }) => kind === 'close')
    expect(closed(6000 + DIALING.steady - 1)).toEqual([])
    expect(closed(6000 + DIALING.steady)).toMatchObject([{ peer: id(12), reason: 'not needed' }])
    expect(closed(100_000)).toEqual([])
  })

  it("a member stays within the browser's connection limit, except for links to other voters", () => {
    const mesh = new Dialing(id(5000), () => 0.5)
    mesh.statusChanged(me({ stands: 'votes', voters: [id(5000)] }), 0)
    const dials = (from: number, stands: Standing) =>
      mesh.announced(id(from), 1, 0, { stands, wantsDial: true }).filter(({ kind }) => kind === 'dial').length
    for (let n = 0; n < DIALING.linksMax; n++) expect(dials(100 + n, 'observes')).toBe(1)
    expect(dials(1000, 'observes')).toBe(0)
    expect(dials(1001, 'votes')).toBe(1)
  })

  it('a member announces a new role immediately', () => {
    const mesh = observer()
    mesh.ticked(0)
    expect(kinds(mesh.ticked(250))).not.toContain('announce')
    expect(mesh.role).toBe('observes')
    mesh.statusChanged(me({ stands: 'leads', voters: [SELF] }), 300)
    expect(mesh.role).toBe('leads')
    expect(kinds(mesh.ticked(500))).toContain('announce')
  })
})
