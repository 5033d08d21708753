import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { utf8 } from '../../../src/base/bytes.ts'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { makeZxid, type Zxid } from '../../../src/base/zxid.ts'
import type { IdentityCandidate } from '../../../src/storage/choose.ts'
import { nextIncarnation } from '../../../src/storage/incarnation.ts'
import { unneededLogs } from '../../../src/storage/sweep.ts'
import type { Entry } from '../../../src/zab/entry.ts'

const DAY = 24 * 3600 * 1000
const NOW = Date.UTC(2026, 5, 30)
const ENSEMBLE = 'a'.repeat(32) as EnsembleId

const votersOf = ({ bytes }: Entry): ReplicaId[] =>
  new TextDecoder().decode(bytes).split(',').map(Number) as ReplicaId[]
const config = (counter: number, voters: string): Entry => ({
  zxid: makeZxid(3, counter),
  kind: 'config',
  bytes: utf8(voters),
})

type Shape = Partial<Omit<IdentityCandidate, 'local' | 'release'>> & {
  readonly ensemble?: EnsembleId
  readonly days?: number
}

/** A log that no worker holds, of replica `id`, which was last claimed this many `days` ago. */
function log(id: number, { ensemble = ENSEMBLE, days = 0, ...shape }: Shape): IdentityCandidate {
  return {
    local: { identity: { ensemble, replica: id as ReplicaId }, lock: { release: () => undefined } },
    currentEpoch: 3,
    last: makeZxid(3, 9),
    committed: makeZxid(3, 9),
    config: config(5, '1'),
    voter: false,
    forked: false,
    demoted: false,
    unused: false,
    incarnation: nextIncarnation(0, NOW - days * DAY),
    release: () => undefined,
    ...shape,
  }
}

const chosen = log(1, { voter: true })
/** Is this log deleted if a page has chosen `by`? */
const isDeleted = (one: IdentityCandidate, by: IdentityCandidate = chosen): boolean =>
  unneededLogs(by, [by, one], votersOf, NOW).some((gone) => gone === one)
/** By its own log this replica was a voter, until the configuration that the chosen log has. */
const retired = (shape: Shape = {}) => log(2, { config: config(3, '1,2'), last: makeZxid(3, 4), ...shape })

describe('the log of a replica that has lost its vote', () => {
  it('is deleted immediately', () => {
    expect(isDeleted(retired())).toBe(true)
  })

  it('is deleted only after a week in WebKit, where a reloaded tab may keep it open', () => {
    vi.stubGlobal('navigator', { userAgent: 'AppleWebKit/605' })
    onTestFinished(() => void vi.unstubAllGlobals())
    expect([isDeleted(retired()), isDeleted(retired({ days: 8 }))]).toEqual([false, true])
  })

  it.each<[string, Shape]>([
    ['has an entry more than the chosen one', { last: makeZxid(3, 10) }],
    ['has entered a later epoch', { currentEpoch: 4 }],
    ['knows a later configuration', { config: config(6, '1,2') }],
    ['is of another ensemble', { ensemble: 'b'.repeat(32) as EnsembleId }],
    ['records which ensemble this one was forked from', { forked: true }],
  ])('is kept if it %s', (_, shape) => {
    expect(isDeleted(retired(shape))).toBe(false)
  })

  it('is kept while the replica votes by the chosen log, however old it is', () => {
    const voters = log(1, { voter: true, config: config(5, '1,2,7') })
    expect(isDeleted(retired({ days: 400 }), voters)).toBe(false)
    expect(isDeleted(log(3, { config: config(3, '1,3') }), voters)).toBe(true)
  })

  it('is kept until the configuration without the replica is known to be committed', () => {
    expect(isDeleted(retired(), log(1, { voter: true, committed: makeZxid(3, 4) }))).toBe(false)
    expect(isDeleted(retired(), log(1, { voter: true, committed: makeZxid(3, 5) }))).toBe(true)
    expect(isDeleted(retired(), log(1, { config: null }))).toBe(false)
  })
})

it('the log of an observer is deleted when no worker has claimed it for a week', () => {
  const observer = (days: number, shape: Shape = {}) => log(2, { days, last: makeZxid(3, 4), ...shape })
  expect([0, 1, 6.9].map((days) => isDeleted(observer(days)))).toEqual([false, false, false])
  expect(isDeleted(observer(7.1))).toBe(true)
  expect(isDeleted(observer(7.1, { config: null, last: 0 as Zxid }))).toBe(true)
  expect(isDeleted(observer(7.1, { last: makeZxid(3, 10) }))).toBe(false)
})

it('the chosen log is never deleted', () => {
  const only = log(1, { days: 400, config: config(5, '2') })
  expect(unneededLogs(only, [only], votersOf, NOW)).toEqual([])
})
