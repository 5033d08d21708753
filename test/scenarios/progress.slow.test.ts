// @module-tag full
import { expect, test } from 'vitest'
import type { ReplicaId } from '../../src/base/ids.ts'
import { configOf } from '../../src/zab/history.ts'
import type { Peer } from '../../src/zab/peer.ts'
import { hasQuorum } from '../../src/zab/quorum.ts'
import { cases, fc } from '../fixtures/fast-check.ts'
import { founded, play } from './script.ts'
import type { Stage } from './stage.ts'

/**
 * Anything that may happen to three or five voters at any moment. A number that is too large counts
 * modulo the number of candidates for it.
 */
interface Happening {
  readonly what:
    | 'deliver'
    | 'store'
    | 'tick'
    | 'request'
    | 'crash'
    | 'restart'
    | 'close'
    | 'link'
    | 'freeze'
    | 'thaw'
    | 'settle'
  readonly a: number
  readonly b: number
}
const happening: fc.Arbitrary<Happening> = fc.record({
  what: fc.constantFrom(
    ...(['deliver', 'deliver', 'deliver', 'deliver', 'store', 'store', 'tick', 'request', 'settle'] as const),
    ...(['crash', 'restart', 'close', 'link', 'link', 'freeze', 'thaw'] as const),
  ),
  a: fc.nat(20),
  b: fc.nat(20),
})

function happens(stage: Stage, { what, a, b }: Happening): void {
  const ids = [...stage.actors.keys()]
  const one = ids[a % ids.length] as ReplicaId
  const other = ids[(a + 1 + (b % (ids.length - 1))) % ids.length] as ReplicaId
  const actor = stage.actor(one)
  const both = actor.peer !== null && stage.actor(other).peer !== null
  if (what === 'deliver') stage.deliver(one, other, (b % 3) + 1)
  else if (what === 'store') stage.store(actor, (b % 2) + 1)
  else if (what === 'tick') stage.tick([50, 50, 200, 700, 1600, 5000][b % 6] as number)
  else if (what === 'request') stage.turn(actor, [{ kind: 'requested', requests: [new Uint8Array([a, b])] }])
  else if (what === 'crash' && actor.peer !== null) stage.crash(actor, b % 3)
  else if (what === 'restart' && actor.peer === null) stage.start(actor)
  else if (what === 'close') stage.close(one, other, 'closed')
  else if (what === 'link' && both) stage.open(one, other)
  else if (what === 'freeze') actor.frozen ??= { since: stage.now, facts: [] }
  else if (what === 'thaw') stage.thaw(actor)
  else if (what === 'settle') stage.settle()
}

test.each([3, 5])(
  'of %d voters, a majority that is left finds a leader within fifteen seconds and commits',
  async (size) => {
    await fc.assert(
      fc.property(fc.array(happening, { maxLength: 60 }), fc.nat(4), fc.nat(4), (happenings, first, second) => {
        const stage = founded(size)
        for (const one of happenings) happens(stage, one)
        // A minority is gone for good. The others thaw, restart and link to each other again. Links
        // that exist stay.
        const ids = [...stage.actors.keys()]
        const gone = new Set([first, second].slice(0, (size - 1) / 2).map((n) => ids[n % size]))
        for (const actor of stage.actors.values()) {
          stage.thaw(actor)
          if (gone.has(actor.options.id)) {
            if (actor.peer !== null) stage.crash(actor, 0)
          } else if (actor.peer === null) stage.start(actor)
        }
        const left = ids.filter((id) => !gone.has(id))
        for (const [i, a] of left.entries())
          for (const b of left.slice(i + 1)) if (!stage.linked(a, b)) stage.open(a, b)
        const pass = (ms: number): void => {
          for (let t = 0; t < ms; t += 50) {
            stage.settle()
            stage.tick(50)
          }
        }
        pass(15_000)
        const leaders = left.filter((id) => {
          const role = stage.actor(id).peer?.role
          return role?.kind === 'leading' && role.phase === 'broadcast'
        })
        expect(leaders.length, stage.states().join('\n')).toBe(1)
        const leader = stage.actor(leaders[0] as ReplicaId)
        stage.turn(leader, [{ kind: 'requested', requests: [new TextEncoder().encode('last')] }])
        pass(500)
        for (const id of left) expect(stage.actor(id).applied, stage.states().join('\n')).toEqual(leader.applied)
        expect(leader.applied.at(-1)).toBe('last')
      }),
      { numRuns: cases({ ci: 100, nightly: 400 }) },
    )
  },
)

test('of five voters one is elected whatever links are missing, if one of them has links to a majority', () => {
  const pairs = [1, 2, 3, 4, 5].flatMap((a) => [1, 2, 3, 4, 5].flatMap((b) => (a < b ? [[a, b] as const] : [])))
  let graphs = 0
  const unelected: string[] = []
  for (let chosen = 0; chosen < 2 ** pairs.length; chosen++) {
    const links = pairs.filter((_, i) => chosen & (1 << i))
    if (![1, 2, 3, 4, 5].some((id) => links.filter((link) => link.includes(id)).length >= 2)) continue
    graphs++
    const script = [
      'peers 1 2 3 4 5 log=1:1',
      ...links.map(([a, b]) => `link ${a} ${b}`),
      'run 3000ms',
      'show 1 2 3 4 5',
    ]
    if (!play(script.join('\n')).includes('leading (broadcast)')) unelected.push(links.join(' '))
  }
  expect([graphs, unelected]).toEqual([998, []])
})

/** Has this peer links to a quorum in which none knows more than it does? */
function canLead(stage: Stage, id: ReplicaId): boolean {
  const peer = stage.actor(id).peer as Peer
  const config = configOf(peer.history)
  const knowsMore = ({ durable }: Peer): boolean =>
    durable.currentEpoch === peer.durable.currentEpoch
      ? durable.zxid > peer.durable.zxid
      : durable.currentEpoch > peer.durable.currentEpoch
  const follows = (other: ReplicaId): boolean => {
    const its = stage.actor(other).peer
    return other === id || (stage.linked(id, other) && its !== null && !knowsMore(its))
  }
  return config?.voters.includes(id) === true && hasQuorum(config, follows)
}

test.each([3, 5])(
  'of %d voters one leads whatever happened and whatever links are missing, if one can',
  async (size) => {
    const paths = fc.array(fc.boolean(), { minLength: 10, maxLength: 10 })
    await fc.assert(
      fc.property(fc.array(happening, { maxLength: 50 }), paths, fc.nat(size * 2), (happenings, path, gone) => {
        const stage = founded(size)
        for (const one of happenings) happens(stage, one)
        const ids = [...stage.actors.keys()]
        for (const [i, actor] of [...stage.actors.values()].entries()) {
          stage.thaw(actor)
          if (i === gone && actor.peer !== null) stage.crash(actor, 0)
          else if (i !== gone && actor.peer === null) stage.start(actor)
        }
        const there = ids.filter((id) => stage.actor(id).peer !== null)
        const pairs = ids.flatMap((a, i) => ids.slice(i + 1).map((b) => [a, b] as const))
        for (const [i, [a, b]] of pairs.entries()) {
          if (path[i] !== true) stage.close(a, b, 'no path')
          else if (there.includes(a) && there.includes(b) && !stage.linked(a, b)) stage.open(a, b)
        }
        stage.settle()
        if (!there.some((id) => canLead(stage, id))) return
        for (let t = 0; t < 25_000; t += 50) {
          stage.settle()
          stage.tick(50)
        }
        const leads = there.some((id) => {
          const role = stage.actor(id).peer?.role
          return role?.kind === 'leading' && role.phase === 'broadcast'
        })
        expect(leads, stage.states().join('\n')).toBe(true)
      }),
      { numRuns: cases({ ci: 75, nightly: 300 }) },
    )
  },
)
