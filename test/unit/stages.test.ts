import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { jobsOf } from '../../scripts/stages/jobs.ts'
import { type Stage, selectStages, type Tier } from '../../scripts/stages/table.ts'
import { HARNESSES } from '../simulation/harness.ts'

const TIERS: readonly Tier[] = ['ci', 'full', 'nightly']

const names = (...args: Parameters<typeof selectStages>): string[] => selectStages(...args).map(({ name }) => name)

const valuesOf = (flag: string, stages: readonly Stage[]): string[] =>
  stages.flatMap(({ command }) => command.filter((_, index) => command[index - 1] === flag))

test('the gate runs every stage of npm test, and every profile of the simulator', () => {
  expect(names('ci', [])).toEqual(expect.arrayContaining(names('test', [])))
  expect(new Set(valuesOf('--profile', selectStages('ci', [])))).toEqual(new Set(HARNESSES))
})

test('each stage of the gate has a budget, and none bounds elapsed time, waits for idle cores or uses a new seed', () => {
  const isUnfit = ({ budget, lane, hasFreshSeed }: Stage) =>
    budget === undefined || lane === 'alone' || lane === 'background' || hasFreshSeed
  expect(selectStages('ci', []).filter(isUnfit)).toEqual([])
})

test('no stage that takes all cores runs beside a browser', () => {
  const takesAllCores = /^npx (tsc|biome|vitest run --project)/
  const stages = [...selectStages('ci', []), ...selectStages('full', [])]
  const lanes = stages.filter(({ command }) => takesAllCores.test(command.join(' '))).map(({ lane }) => lane)
  expect(lanes).toEqual(Array(6).fill('all-cores'))
})

test('the gate runs every project of Vitest but the nightly one, and the full run what its filter leaves', () => {
  const patterns = valuesOf('--project', selectStages('ci', [])).map((one) => new RegExp(`^${one.replace('*', '.*')}$`))
  const config = readFileSync(new URL('../../vitest.config.ts', import.meta.url), 'utf8')
  const projects = [...config.matchAll(/name: '([\w-]+)',\s+include/g)].map(([, name = '']) => name)
  expect(projects.filter((name) => !patterns.some((pattern) => pattern.test(name)))).toEqual(['nightly'])
  const filtersOf = (tier: Tier): string[][] =>
    selectStages(tier, [])
      .filter(({ command }) => command.includes('--tagsFilter'))
      .map((stage) => [...valuesOf('--project', [stage]), ...valuesOf('--tagsFilter', [stage])])
  expect([filtersOf('ci'), filtersOf('full')]).toEqual([[['slow*', '!full']], [['slow*', 'full']]])
})

test('the full run has every shard of the browser tests', () => {
  expect(valuesOf('--shard', selectStages('full', ['browser'])).sort()).toEqual(['1/4', '2/4', '3/4', '4/4'])
})

test.each(TIERS)('each stage of %s can be repeated alone', (tier) => {
  for (const name of names(tier, [])) expect(names(tier, [name])).toEqual([name])
})

test('a prefix selects a group of stages, and an unknown name is refused', () => {
  expect(names('nightly', ['mutants'])).toEqual(['mutants-all', 'mutants-exhaustive'])
  expect(() => names('test', ['unit', 'mutants'])).toThrow(/no stage mutants\. Choose from: unit /)
})

test.each(TIERS)("the workflow's jobs run each stage of %s once", (tier) => {
  const run = jobsOf(tier).flatMap(({ stages }) => names(tier, stages.split(' ')))
  expect(run.sort()).toEqual(names(tier, []).sort())
})

test('.ci/run installs only what the stages of the gate need', () => {
  const script = readFileSync(new URL('../../.ci/run', import.meta.url), 'utf8')
  const needs = new Set(selectStages('ci', []).flatMap(({ needs = [] }) => needs))
  expect(new Set(/^bash \.ci\/install (.*)$/m.exec(script)?.[1]?.split(' '))).toEqual(needs)
})

test('each job of the full run installs only what its stages need', () => {
  expect(Object.fromEntries(jobsOf('full').map(({ name, groups }) => [name, groups]))).toEqual({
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
  const needed = new Set(TIERS.flatMap(jobsOf).flatMap(({ groups }) => groups.split(' ')))
  const known = [...script.matchAll(/^ +(\w+)\) /gm)].map(([, group]) => group)
  expect(new Set(known)).toEqual(needed)
  expect(new Set(`npm ${/^ALL_GROUPS=\((.*)\)$/m.exec(script)?.[1]}`.split(' '))).toEqual(needed)
})
