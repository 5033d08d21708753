// Months pass between visits that add jobs and plain tasks, first under a recorded release.

import { expect, test } from 'vitest'
import { cases, fc } from '../../fixtures/fast-check.ts'
import { recordedSince } from '../../fixtures/recordings.ts'
import { Application, type Notes, PASTS, type Visit } from './ageing-application.ts'
import { AgeingTabs } from './ageing-tabs.ts'
import { loadTree } from './tree-recording.ts'

const visit = fc.record({
  days: fc.constantFrom(1, 5, 8, 40, 200),
  jobs: fc.array(
    fc.record({ size: fc.constantFrom(1, 4, 12, 60), kind: fc.constantFrom('collection', 'iterator', 'unfinished') }),
    { maxLength: 3 },
  ),
  tasks: fc.constantFrom(0, 3, 25),
})
const visits = fc.array(visit, { minLength: 2, maxLength: 4 })

/** Plays the visits, after a recorded past or else in a new queue with this `keep`. */
async function play(
  after: readonly Visit[],
  start: { release: string; past: string } | { keep: number },
): Promise<void> {
  const tabs = new AgeingTabs()
  try {
    const notes =
      'past' in start ? loadTree<Notes>(tabs, start.release, `ageing-${start.past}`) : { ...start, jobs: [], fedAt: [] }
    const application = new Application(tabs, await tabs.page(), notes)
    await application.start()
    const idle = { days: 8, jobs: [], tasks: 0 }
    for (const visit of [...after, idle, idle]) {
      await application.visit(visit)
      await application.check()
    }
    await application.deleteListed()
    expect(tabs.problems).toEqual([])
  } finally {
    await tabs.close()
  }
}

test('each job is whole or gone, and an endless job stays bounded', { tags: 'full', timeout: 1_800_000 }, async () => {
  const property = fc.property(visits, fc.constantFrom(0, 10, 30), (after, keep) => play(after, { keep }))
  await fc.assert(property, { numRuns: cases({ ci: 10, nightly: 200 }) })
})

const SMALL_PASTS = Object.keys(PASTS).filter((past) => past !== 'large')

test.each(recordedSince('0.7'))(
  'after %s, each job is whole or gone, and an endless job stays bounded',
  { tags: 'full', timeout: 1_800_000 },
  async (release) => {
    for (const past of SMALL_PASTS) {
      const property = fc.property(visits, (after) => play(after, { release, past }))
      await fc.assert(property, { numRuns: cases({ ci: 2, nightly: 50 }) })
    }
  },
)

test.each(recordedSince('0.7'))('after %s, that also holds with the default limits', async (release) => {
  await play([{ days: 40, jobs: [{ size: 1050, kind: 'unfinished' }], tasks: 25 }], { release, past: 'large' })
})
