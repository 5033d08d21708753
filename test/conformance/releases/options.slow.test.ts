// Runs a fixed program for each option and default on the last two releases and on today's sources.
// See README.md.
import { expect, test } from 'vitest'
import { HAS_HISTORY } from '../../fixtures/releases/built.ts'
import { RECENT_RELEASES } from '../../fixtures/releases/releases.ts'
import { releasedBuild, todaysBuild } from './builds.ts'
import { differences, type Observed, observe } from './compare.ts'
import { unintended } from './intended.ts'
import type { Case } from './options/parts.ts'
import { CASES, runsOn } from './options.ts'

const today = await todaysBuild()
const only = new RegExp(process.env['CASES'] ?? '')
const seen = new Map<string, Observed>()

async function observeToday(one: Case): Promise<Observed> {
  const observed = seen.get(one.name) ?? (await observe(today, one))
  seen.set(one.name, observed)
  return observed
}

const refusals = (observed: Observed): number => JSON.stringify(observed).split('BadArguments').length

test.skipIf(!HAS_HISTORY).each(Object.entries(CASES))(
  `the options of %s behave as on ${RECENT_RELEASES.join(' and ')}`,
  { timeout: 600_000 },
  async (_, cases) => {
    for (const one of cases.filter(({ name }) => only.test(name))) {
      const after = await observeToday(one)
      expect.soft(after['aborted'], one.name).toBeUndefined()
      for (const release of RECENT_RELEASES.filter((release) => runsOn(release, one))) {
        const before = await observe(releasedBuild(release), one)
        expect.soft(unintended(release, one, before, after), `${release}: ${one.name}`).toEqual([])
      }
      if (one.unlike === undefined) continue
      const without = await observeToday(one.unlike)
      expect.soft(differences(without, after), `The option has no effect: ${one.name}`).not.toEqual([])
      expect.soft(refusals(after), `The value is refused: ${one.name}`).toBeLessThanOrEqual(refusals(without))
    }
  },
)
