// Runs the same generated programs on the last two releases and on today's sources. See README.md.
import { describe, expect, test } from 'vitest'
import { cases } from '../../fixtures/fast-check.ts'
import { HAS_HISTORY } from '../../fixtures/releases/built.ts'
import { LATEST_RELEASE, RECENT_RELEASES } from '../../fixtures/releases/releases.ts'
import { type Build, type Fault, releasedBuild, todaysBuild } from './builds.ts'
import { type Difference, observe } from './compare.ts'
import { unintended } from './intended.ts'
import { FAMILY_NAMES, type FamilyName, generate, type Program } from './programs.ts'

const today = await todaysBuild()

/** CI runs twelve programs of each family, and six of those that take long. */
const countInCi = (family: FamilyName): number =>
  ['workflows', 'controls', 'steps', 'retention'].includes(family) ? 6 : 12

const compare = async (build: Build, program: Program): Promise<Difference[]> =>
  unintended(
    LATEST_RELEASE,
    program,
    await observe(releasedBuild(LATEST_RELEASE), program),
    await observe(build, program),
  )

test.skipIf(!HAS_HISTORY).each(FAMILY_NAMES)(
  `%s behave as on ${RECENT_RELEASES.join(' and ')}`,
  { timeout: 1_800_000 },
  async (family) => {
    const count = Number(process.env['PROGRAMS'] ?? cases({ ci: countInCi(family), nightly: 100 }))
    for (const program of generate(family, count)) {
      const after = await observe(today, program)
      for (const release of RECENT_RELEASES) {
        const before = await observe(releasedBuild(release), program)
        expect(unintended(release, program, before, after), `${release}: ${JSON.stringify(program)}`).toEqual([])
      }
    }
  },
)

describe('the comparison', () => {
  /** Each fault has the family that must notice it, and the observations in which it must. */
  const FAULTS: Readonly<Record<string, Fault & { family: FamilyName; shows: RegExp }>> = {
    'task.result() is always wrong': {
      file: 'src/task-client/task-handle.ts',
      from: 'await this.#result(options)',
      to: "await this.#result(options).then(() => 'wrong')",
      family: 'workflows',
      shows: /^outcome of/,
    },
    'job.result() is reversed': {
      file: 'src/task-client/jobs/job.ts',
      from: '.map(({ value }) => value)',
      to: '.map(({ value }) => value).reverse()',
      family: 'steps',
      shows: /^result of/,
    },
    'after() is empty': {
      file: 'src/task-worker/attempt.ts',
      from: 'dependencyResults(run)',
      to: 'Promise.resolve([])',
      family: 'steps',
      shows: /^outcome of the whole/,
    },
    'setup always throws': {
      file: 'src/task-worker/setups.ts',
      from: "if (typeof load !== 'function')",
      to: 'if (true)',
      family: 'engines',
      shows: /^outcome of/,
    },
  }

  test.skipIf(!HAS_HISTORY).each(Object.entries(FAULTS))('fails if %s', async (_, fault) => {
    const faulty = await todaysBuild(fault)
    for (const program of generate(fault.family, countInCi(fault.family)))
      if ((await compare(faulty, program)).some(({ name }) => fault.shows.test(name))) return
    expect.fail('No program has noticed the fault.')
  })

  test.each(FAMILY_NAMES)('repeats a run of %s exactly, including its costs', async (family) => {
    for (const program of generate(family, 1))
      expect(await observe(today, program)).toEqual(await observe(today, program))
  })
})
