// Fixed scenes of the simulator's profile `space`.
import { expect, test } from 'vitest'
import { DrainRun, type DrainScene } from '../../simulation/space/drain.ts'

const OUTBOX = { inputBytes: 2000, slots: 50, keep: 0, groups: 0 }

test.each<[string, DrainScene]>([
  ['one tab has filled the quota', { ...OUTBOX, tabs: 1, quota: 10e6 }],
  ['three tabs have filled it', { ...OUTBOX, tabs: 3, quota: 20e6 }],
  ['the application has left 2.5 MB to one tab', { ...OUTBOX, tabs: 1, quota: 20e6, leftByApplication: 2.5e6 }],
  ['it has left 2.5 MB to three tabs', { ...OUTBOX, tabs: 3, quota: 20e6, leftByApplication: 2.5e6 }],
])('a queue drains without discarding a task after %s', { tags: 'full' }, async (_, scene) => {
  expect(await new DrainRun(1, scene).live()).toMatchObject({ failure: null, marks: { 'space-drained': 1 } })
})

const LARGE = { tabs: 1, quota: 12e6, inputBytes: 20_000, slots: 4, keep: 0, groups: 80 } as const

test.each<[string, DrainScene, string]>([
  ['an outage of three minutes', { ...LARGE, outage: 180_000 }, 'space-attempt-failed'],
  ['an outage, with prefetch', { ...LARGE, groups: 0, outage: 60_000, prefetches: true }, 'space-prefetched'],
  ['more failing tasks than slots', { ...LARGE, slots: 1, outage: 20_000, stubborn: 5 }, 'space-attempt-failed'],
  ['a quota that comes and goes', { ...LARGE, outage: 45_000, isQuotaFickle: true }, 'space-attempt-failed'],
])('a full queue drains despite %s', { tags: 'full' }, async (_, scene, mark) => {
  const marks = { 'space-drained': 1, [mark]: expect.any(Number) }
  expect(await new DrainRun(1, scene).live()).toMatchObject({ failure: null, marks })
})

test('no input is written again for start markers and results that a full disk has refused', async () => {
  const scene = { ...OUTBOX, tabs: 3, quota: 42.43e6, inputBytes: 8000, outage: 20_000, stubborn: 3 } as const
  const { failure } = await new DrainRun(60_164, { ...scene, prefetches: true, isQuotaFickle: true }).live()
  expect(failure).toBeNull()
})

const RATE = { rate: { limit: 20, per: 1000 } }
/** Other data has filled the disk, and a snapshot of the queue fits into the reserve. */
const SMALL = { ...LARGE, leftByApplication: 4e6, inputBytes: 3000 }

test.each<[string, DrainScene]>([
  ['under a concurrency', { ...LARGE, limits: { concurrency: 2 } }],
  ['under a concurrency of 1, beside failing tasks', { ...LARGE, limits: { concurrency: 1 }, stubborn: 3 }],
  ['under a rate', { ...LARGE, limits: RATE }],
  ['with maxCrashes: 0', { ...LARGE, maxCrashes: 0 }],
  ['in batches', { ...SMALL, groups: 0, inputBytes: 1500, items: 100, outage: 5000 }],
  ['across reloads, under a rate', { ...SMALL, limits: RATE, reloads: 4, outage: 80_000 }],
])('a queue on a full disk outlasts an outage %s', { tags: 'full' }, async (_, scene) => {
  const marks = { 'space-drained': 1, 'space-attempt-failed': expect.any(Number) }
  expect(await new DrainRun(1, { outage: 180_000, ...scene }).live()).toMatchObject({ failure: null, marks })
})

test.each([
  ['stored while a snapshot fits', SMALL, undefined],
  ['held otherwise', LARGE, 2],
])('failed attempts are %s', { tags: 'full' }, async (_, scene, timesHeld) => {
  const { failure, marks } = await new DrainRun(1, { ...scene, outage: 60_000, reloads: 2 }).live()
  expect(failure).toBeNull()
  expect(marks['space-held']).toBe(timesHeld)
})

test.each([0, 40])('under a rate, more failing tasks than slots starve no others in %i groups', async (groups) => {
  const limits = { rate: { limit: 1, per: 1000 } }
  const scene = { ...LARGE, leftByApplication: 2.5e6, inputBytes: 10_000, groups, stubborn: 8, limits }
  expect(await new DrainRun(1, scene).live()).toMatchObject({ failure: null })
})
