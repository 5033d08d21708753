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
