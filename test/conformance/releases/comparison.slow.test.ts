// Runs the same generated programs on the latest release and on today's sources. See README.md.
import { readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import manifest from '../../../package.json' with { type: 'json' }
import { cases } from '../../fixtures/fast-check.ts'
import { LATEST_RELEASE } from '../../fixtures/releases/releases.ts'
import { type Build, type Fault, releasedBuild, todaysBuild } from './builds.ts'
import { type Difference, differences, observe } from './compare.ts'
import { INTENDED, unintended } from './intended.ts'
import { FAMILY_NAMES, type FamilyName, generate, type Program } from './programs.ts'

const released = releasedBuild(LATEST_RELEASE)
const today = await todaysBuild()

/** CI runs twelve programs of each family, and six of those that take long. */
const countInCi = (family: FamilyName): number =>
  ['workflows', 'controls', 'steps', 'retention'].includes(family) ? 6 : 12

const compare = async (build: Build, program: Program): Promise<Difference[]> =>
  unintended(program, await observe(released, program), await observe(build, program))

test.each(FAMILY_NAMES)(`%s behave as on release ${LATEST_RELEASE}`, { timeout: 1_800_000 }, async (family) => {
  const count = Number(process.env['PROGRAMS'] ?? cases({ ci: countInCi(family), nightly: 100 }))
  for (const program of generate(family, count))
    expect(await compare(today, program), JSON.stringify(program)).toEqual([])
})

test('each intended difference occurs, and has its row in the guide to upgrading', async () => {
  const guide = readFileSync(new URL('../../../docs/reference/upgrading.md', import.meta.url), 'utf8')
  const rows = guide.split('\n').filter((line) => line.startsWith(`| ${manifest.version.split('.', 2).join('.')} |`))
  for (const { row, example: program, allows } of INTENDED) {
    expect(
      rows.filter((line) => line.includes(row)),
      row,
    ).toHaveLength(1)
    const before = await observe(released, program)
    const after = await observe(today, program)
    expect(
      differences(before, after).some((one) => allows(one, { program, before, after })),
      row,
    ).toBe(true)
    expect(unintended(program, before, after), row).toEqual([])
  }
})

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

  test.each(Object.entries(FAULTS))('fails if %s', async (_, fault) => {
    const faulty = await todaysBuild(fault)
    for (const program of generate(fault.family, countInCi(fault.family)))
      if ((await compare(faulty, program)).some(({ name }) => fault.shows.test(name))) return
    expect.fail('No program has noticed the fault.')
  })

  const release06 = releasedBuild('0.6')
  const release07 = releasedBuild('0.7')

  test.each<[string, string, FamilyName, (program: Program) => boolean]>([
    [
      'restarts sound runners after ordinary failures',
      'loads',
      'engines',
      ({ plan }) => 'inputs' in plan && !plan.inputs.includes('poison') && !plan.inputs.includes('trap'),
    ],
    [
      'stores ordered tasks one round trip at a time',
      'milliseconds',
      'bursts',
      ({ plan }) => 'isOrdered' in plan && plan.isOrdered,
    ],
    [
      'has lost the order of a job over a job',
      'order of the second job',
      'steps',
      ({ plan }) => 'hasId' in plan && plan.hasId,
    ],
  ])('with 0.6 finds that 0.7 %s', async (_, observation, family, isAffected) => {
    for (const program of generate(family, countInCi(family)).filter(isAffected)) {
      const found = differences(await observe(release06, program), await observe(release07, program))
      const names = found.map(({ name }) => name)
      if (names.includes(observation) && !names.includes('aborted')) return
    }
    expect.fail('No program has noticed the difference.')
  })

  test.each(FAMILY_NAMES)('repeats a run of %s exactly, including its costs', async (family) => {
    for (const program of generate(family, 1))
      expect(await observe(today, program)).toEqual(await observe(today, program))
  })
})
