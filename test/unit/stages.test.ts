import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { jobsOf } from '../../scripts/stages/jobs.ts'
import { type Stage, selectStages } from '../../scripts/stages/table.ts'
import { HARNESSES } from '../simulation/harness.ts'

const names = (...args: Parameters<typeof selectStages>): string[] => selectStages(...args).map(({ name }) => name)

test('CI runs every stage of npm test, and every profile of the simulator', () => {
  expect(names('ci', [])).toEqual(expect.arrayContaining(names('test', [])))
  const commands = selectStages('ci', []).map(({ command }) => command.join(' '))
  for (const profile of HARNESSES) expect(commands).toContainEqual(expect.stringContaining(`--profile ${profile} `))
})

test('no stage that takes all cores runs beside a browser, except at the lowest priority', () => {
  const takesAllCores = /^npx (tsc|biome|vitest run --project)/
  const stages = selectStages('ci', []).filter(({ command }) => takesAllCores.test(command.join(' ')))
  expect(stages.map(({ name, lane }) => [name, lane])).toEqual([
    ...['types', 'lint', 'unit', 'unit-slow'].map((name) => [name, 'all-cores']),
    ['unit-virtual', 'background'],
  ])
})

test('CI runs every project of Vitest but the nightly one, and every shard', () => {
  const valuesOf = (flag: string, stages: readonly Stage[]): string[] =>
    stages.flatMap(({ command }) => command.filter((_, index) => command[index - 1] === flag))
  const patterns = valuesOf('--project', selectStages('ci', [])).map((one) => new RegExp(`^${one.replace('*', '.*')}$`))
  const config = readFileSync(new URL('../../vitest.config.ts', import.meta.url), 'utf8')
  const projects = [...config.matchAll(/name: '([\w-]+)'/g)].map(([, name = '']) => name)
  expect(projects.filter((name) => !patterns.some((pattern) => pattern.test(name)))).toEqual(['nightly'])
  expect(valuesOf('--shard', selectStages('ci', ['browser'])).sort()).toEqual(['1/4', '2/4', '3/4', '4/4'])
})

test.each(['ci', 'nightly'] as const)('each stage of %s can be repeated alone', (tier) => {
  for (const name of names(tier, [])) expect(names(tier, [name])).toEqual([name])
})

test('a prefix selects a group of stages, and an unknown name is refused', () => {
  expect(names('nightly', ['mutants'])).toEqual(['mutants-all', 'mutants-exhaustive'])
  expect(() => names('test', ['unit', 'mutants'])).toThrow(/no stage mutants\. Choose from: types /)
})

test.each(['ci', 'nightly'] as const)("the workflow's jobs run each stage of %s once", (tier) => {
  const run = jobsOf(tier).flatMap(({ stages }) => names(tier, stages.split(' ')))
  expect(run.sort()).toEqual(names(tier, []).sort())
})

test('in the workflow, Vitest never starts in the background of a stage that takes all cores', () => {
  const jobs = jobsOf('ci').map(({ stages }) => selectStages('ci', stages.split(' ')))
  const waitsForIdleTime = ({ runner, lane }: Stage): boolean => runner === 'vitest' && lane === 'background'
  const neighbours = jobs.filter((stages) => stages.some(waitsForIdleTime)).flat()
  expect(new Set(neighbours.map(({ lane }) => lane))).toEqual(new Set(['background']))
})

test('each job of CI installs only what its stages need', () => {
  expect(Object.fromEntries(jobsOf('ci').map(({ name, groups }) => [name, groups]))).toEqual({
    unit: 'npm poppler systemd unshare',
    browser: 'npm chromium poppler',
    engines: 'npm chromium firefox network webkit',
    servers: 'npm firefox postgres turn zookeeper',
    integration: 'npm chromium',
    simulation: 'npm',
  })
})

test('.ci/install knows every group that a job needs, and installs all of them by default', () => {
  const script = readFileSync(new URL('../../.ci/install', import.meta.url), 'utf8')
  const needed = new Set([...jobsOf('ci'), ...jobsOf('nightly')].flatMap(({ groups }) => groups.split(' ')))
  const known = [...script.matchAll(/^ +(\w+)\) /gm)].map(([, group]) => group)
  expect(new Set(known)).toEqual(needed)
  expect(new Set(`npm ${/^ALL_GROUPS=\((.*)\)$/m.exec(script)?.[1]}`.split(' '))).toEqual(needed)
})
