import { describe, expect, it } from 'vitest'
import type { ReplicaId } from '../../../src/base/ids.ts'
import { makeZxid, type Zxid } from '../../../src/base/zxid.ts'
import { readProgress } from '../../../src/zab/durable-progress.ts'
import {
  cutLineage,
  type EpochStart,
  LINEAGE_MAX,
  type Lineage,
  partingPoint,
  readLineage,
  storedLineage,
  withEpoch,
} from '../../../src/zab/lineage.ts'
import { fc } from '../../fixtures/fast-check.ts'

const z = makeZxid
const start = (epoch: number, incarnation: number, after: Zxid | null, leader = 9): EpochStart => ({
  epoch,
  leader: leader as ReplicaId,
  incarnation,
  after,
})
const FOUNDED = z(0, 2)
/** Two epochs of one leader: its log ends at 2:3. */
const common: Lineage = [start(1, 10, FOUNDED), start(2, 11, z(1, 5))]

describe('two logs diverge', () => {
  it('nowhere, if one is a prefix of the other', () => {
    const longer = withEpoch(common, start(3, 12, z(2, 7)))
    expect(partingPoint({ lineage: common, last: z(2, 3) }, { lineage: longer, last: z(3, 1) })).toBe(z(2, 3))
    expect(partingPoint({ lineage: longer, last: z(3, 1) }, { lineage: common, last: z(2, 7) })).toBe(z(2, 7))
  })

  it('where an epoch number was used twice', () => {
    const restored: Lineage = [start(1, 10, FOUNDED), start(2, 20, z(1, 4))]
    expect(partingPoint({ lineage: common, last: z(2, 3) }, { lineage: restored, last: z(2, 9) })).toBe(z(1, 4))
  })

  it('where both began, if they share no epoch', () => {
    const other: Lineage = [start(1, 20, FOUNDED)]
    expect(partingPoint({ lineage: common, last: z(2, 3) }, { lineage: other, last: z(1, 1) })).toBe(FOUNDED)
  })

  it('at no known point, if an older build has led', () => {
    expect(partingPoint({ lineage: [], last: z(2, 3) }, { lineage: common, last: z(2, 9) })).toBe(z(2, 3))
    const unknown: Lineage = [start(1, 10, FOUNDED), start(2, 0, null)]
    expect(partingPoint({ lineage: common, last: z(2, 3) }, { lineage: unknown, last: z(2, 9) })).toBe(z(2, 3))
  })

  it('as the entries themselves do, wherever leaders are restored', async () => {
    // Each log is a list of `epoch:counter=life`. A life leads an epoch on top of any part of any
    // log.
    interface Log {
      readonly lineage: Lineage
      readonly entries: readonly { readonly zxid: Zxid; readonly life: number }[]
    }
    const step = fc.record({ from: fc.nat(9), keep: fc.nat(12), adds: fc.nat(3), skips: fc.nat(1) })
    await fc.assert(
      fc.property(fc.array(step, { minLength: 2, maxLength: 10 }), (steps) => {
        const logs: Log[] = [{ lineage: [], entries: [{ zxid: FOUNDED, life: 0 }] }]
        for (const [i, { from, keep, adds, skips }] of steps.entries()) {
          const log = logs[from % logs.length] as Log
          const kept = log.entries.slice(0, 1 + (keep % log.entries.length))
          const after = kept.at(-1)?.zxid as Zxid
          const lineage = cutLineage(log.lineage, after)
          const epoch = Math.max(0, ...lineage.map((one) => one.epoch)) + 1 + skips
          const added = Array.from({ length: adds }, (_, n) => ({ zxid: z(epoch, n + 1), life: i + 1 }))
          logs.push({ lineage: withEpoch(lineage, start(epoch, i + 1, after)), entries: [...kept, ...added] })
        }
        const lineOf = ({ lineage, entries }: Log) => ({ lineage, last: entries.at(-1)?.zxid as Zxid })
        for (const a of logs.slice(1)) {
          for (const b of logs.slice(1)) {
            const differs = a.entries.findIndex(
              (one, at) => one.zxid !== b.entries[at]?.zxid || one.life !== b.entries[at]?.life,
            )
            const parted = a.entries[(differs < 0 ? a.entries.length : differs) - 1]?.zxid
            expect(partingPoint(lineOf(a), lineOf(b))).toBe(parted)
          }
        }
      }),
      { numRuns: 300 },
    )
  })
})

it('the lineage is stored with what a replica remembers of others, and read back', () => {
  const lineage: Lineage = [start(3, 1, FOUNDED, 7), start(4, 2, null, 8), start(9, 3, z(4, 4), 7)]
  const nothing = { acceptedEpoch: 0, currentEpoch: 0, zxid: 0 as Zxid }
  const memory = [...storedLineage(lineage)].map(([id, led]) => ({ id, ...nothing, led }))
  expect(readLineage(memory, 9)).toEqual(lineage)
  expect(readProgress(memory, 5 as ReplicaId).size).toBe(0)
  // An earlier build has gone on with the log since, and does not know of the lineage.
  expect(readLineage(memory, 10)).toEqual([])
})

it('the lineage has a limit', () => {
  let lineage: Lineage = []
  for (let epoch = 1; epoch <= LINEAGE_MAX + 5; epoch++) lineage = withEpoch(lineage, start(epoch, 1, FOUNDED))
  expect([lineage.length, lineage[0]?.epoch]).toEqual([LINEAGE_MAX, 6])
})
