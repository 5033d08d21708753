// Checks that each intended difference is announced, and that it occurs.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { HAS_HISTORY } from '../../fixtures/releases/built.ts'
import { RECENT_RELEASES, RELEASES, type Release } from '../../fixtures/releases/releases.ts'
import { releasedBuild, todaysBuild } from './builds.ts'
import { differences, observe } from './compare.ts'
import { INTENDED, unintended } from './intended.ts'
import { isBefore } from './options.ts'

const guide = readFileSync(new URL('../../../docs/reference/upgrading.md', import.meta.url), 'utf8').split('\n')

test.skipIf(!HAS_HISTORY).each(Object.entries(INTENDED))(
  'each intended difference of %s has its row, and occurs',
  async (version, entries) => {
    const previous = RECENT_RELEASES.findLast((release) => isBefore(release, version))
    if (previous === undefined) return expect.fail(`Delete intended/${version}.ts, which no comparison uses.`)
    const build = RELEASES.includes(version as Release) ? releasedBuild(version as Release) : await todaysBuild()
    for (const { row, examples, allows } of entries) {
      const rows = guide.filter((line) => line.startsWith(`| ${version} |`) && line.includes(row))
      expect.soft(rows, row).toHaveLength(1)
      expect.soft(examples, row).not.toHaveLength(0)
      for (const program of examples) {
        const before = await observe(releasedBuild(previous), program)
        const after = await observe(build, program)
        const occurs = differences(before, after).some((one) => allows(one, { program, before, after }))
        expect.soft(occurs, `${row}: ${JSON.stringify(program)}`).toBe(true)
        expect.soft(unintended(previous, program, before, after), row).toEqual([])
      }
    }
  },
)
