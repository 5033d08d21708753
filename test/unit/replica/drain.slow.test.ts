// Fixed scenes of the simulator's profile `space`.
import { expect, test } from 'vitest'
import { DrainRun, type DrainScene } from '../../simulation/space/drain.ts'

const OUTBOX = { inputBytes: 2000, slots: 50, keep: 0, groups: 0 }

test.each<[string, DrainScene]>([
  ['one tab has filled the quota', { ...OUTBOX, tabs: 1, quota: 10e6 }],
  ['three tabs have filled it', { ...OUTBOX, tabs: 3, quota: 20e6 }],
  ['the application has left 2.5 MB to one tab', { ...OUTBOX, tabs: 1, quota: 20e6, leftByApplication: 2.5e6 }],
  ['it has left 2.5 MB to three tabs', { ...OUTBOX, tabs: 3, quota: 20e6, leftByApplication: 2.5e6 }],
])('a queue drains without discarding a task after %s', async (_, scene) => {
  expect(await new DrainRun(1, scene).live()).toMatchObject({ failure: null, marks: { 'space-drained': 1 } })
})

const LARGE = { tabs: 1, quota: 12e6, inputBytes: 20_000, slots: 4, keep: 0, groups: 80 } as const

test.each<[string, DrainScene, string]>([
  ['an outage of three minutes', { ...LARGE, outage: 180_000 }, 'space-attempt-failed'],
  ['an outage, with prefetch', { ...LARGE, groups: 0, outage: 60_000, prefetches: true }, 'space-prefetched'],
  ['more failing tasks than slots', { ...LARGE, slots: 1, outage: 20_000, stubborn: 5 }, 'space-attempt-failed'],
  ['a quota that comes and goes', { ...LARGE, outage: 45_000, isQuotaFickle: true }, 'space-attempt-failed'],
])('a full queue drains despite %s', async (_, scene, mark) => {
  const marks = { 'space-drained': 1, [mark]: expect.any(Number) }
  expect(await new DrainRun(1, scene).live()).toMatchObject({ failure: null, marks })
})
