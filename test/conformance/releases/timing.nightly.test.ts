// Compares the latest release with itself under another round trip and other random numbers. A
// difference means that a program observes something that no guide promises.
import { expect, test } from 'vitest'
import { HAS_HISTORY } from '../../fixtures/releases/built.ts'
import { LATEST_RELEASE } from '../../fixtures/releases/releases.ts'
import { type Build, releasedBuild } from './builds.ts'
import { differences, observe } from './compare.ts'
import { CASES, runsOn } from './options.ts'
import { FAMILY_NAMES, generate } from './programs.ts'

const released = (): Build => releasedBuild(LATEST_RELEASE)

test.skipIf(!HAS_HISTORY).each(FAMILY_NAMES)(
  '100 %s observe nothing that depends on timing',
  { timeout: 1_800_000 },
  async (family) => {
    for (const [at, program] of generate(family, 100).entries()) {
      const timing = { seed: at + 2, roundTrip: 75 + ((at * 13) % 50) }
      const found = differences(await observe(released(), program), await observe(released(), program, timing))
      expect.soft(found, JSON.stringify({ program, timing })).toEqual([])
    }
  },
)

test.skipIf(!HAS_HISTORY).each(Object.entries(CASES))(
  'the cases of %s observe nothing that depends on timing',
  async (_, cases) => {
    for (const one of cases.filter((one) => runsOn(LATEST_RELEASE, one))) {
      const before = await observe(released(), one)
      const after = await observe(released(), one, { seed: 7, roundTrip: 2.5 })
      expect.soft(differences(before, after), one.name).toEqual([])
    }
  },
)
