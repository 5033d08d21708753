// Checks test/promises.md against the tests that exist, and the stages that run them.
import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { JSONReport, JSONReportSpec, JSONReportSuite } from '@playwright/test/reporter'
import { beforeAll, expect, test } from 'vitest'
import { type Stage, selectStages, type Tier } from '../../scripts/stages/table.ts'

const top = fileURLToPath(new URL('../..', import.meta.url))
const unitFiles = readdirSync(`${top}test/unit`, { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.test.ts'))
  .map((name) => `/test/unit/${name.replaceAll('\\', '/')}`)

let specs: readonly JSONReportSpec[] = []
beforeAll(async () => {
  const list = [createRequire(import.meta.url).resolve('@playwright/test/cli'), 'test', '--list', '--reporter=json']
  const { stdout } = await promisify(execFile)(process.execPath, list, { cwd: top, maxBuffer: 2 ** 26 })
  const specsOf = (suite: JSONReportSuite): JSONReportSpec[] => [
    ...suite.specs,
    ...(suite.suites ?? []).flatMap(specsOf),
  ]
  // A test that a helper declares belongs to the file that has called the helper.
  specs = (JSON.parse(stdout) as JSONReport).suites.flatMap((suite) =>
    specsOf(suite).map((spec) => ({ ...spec, file: suite.file })),
  )
}, 600_000)

/** True if the stage, or another shard of it, runs this browser test. */
function selects({ runner, command }: Stage, { title, tags, file }: JSONReportSpec): boolean {
  const files = command.filter((word) => word.endsWith('.spec.ts'))
  if (files.length > 0 && !files.includes(`test/browser/${file}`)) return false
  const text = [title, ...tags.map((tag) => `@${tag}`)].join(' ')
  const matches = (flag: string): boolean | undefined =>
    command.includes(flag) ? new RegExp(command[command.indexOf(flag) + 1] ?? '').test(text) : undefined
  return runner === 'playwright' && matches('--grep') !== false && matches('--grep-invert') !== true
}

/** A file, folder or command in backticks, and optionally a part of a test's title in quotes. */
const REFERENCE = /`([^`]+)`(?: "([^"]+)")?/g

/** True if this tier runs tests of the file. The gate runs none if the whole file has the tag `full`. */
function runsFile(tier: Tier, path: string): boolean {
  if (path.includes('.nightly.')) return tier === 'nightly'
  return tier !== 'ci' || !/^\/\/ @module-tag\sfull$/m.test(readFileSync(top + path, 'utf8'))
}

/** True if a stage of this tier runs a test that the reference names. */
function isRun(tier: Tier, [, name = '', title = '']: RegExpMatchArray): boolean {
  const stages = selectStages(tier, [])
  if (name.endsWith('.spec.ts')) {
    const named = specs.filter((spec) => spec.file === name && spec.title.includes(title))
    return named.some((spec) => stages.some((stage) => selects(stage, spec)))
  }
  if (name.startsWith('npm run ')) {
    const words = name.split(' ')
    return stages.some(({ command }) => words.every((word) => command.includes(word)))
  }
  return unitFiles
    .filter((path) => path.endsWith(`/${name}`) || path.startsWith(`/${name}/`))
    .some((path) => runsFile(tier, path))
}

/** The rows of all tables, without their heads. */
const rows = readFileSync(`${top}test/promises.md`, 'utf8')
  .split('\n')
  .filter((line) => line.startsWith('|') && !/\| (Tests|---) \|$/.test(line))
  .map((line) => {
    const [, promise = '', tests = ''] = line.split('|')
    const [byDay = '', atNight = ''] = tests.split('At night:')
    return { promise: promise.trim(), byDay: [...byDay.matchAll(REFERENCE)], atNight: [...atNight.matchAll(REFERENCE)] }
  })

const isRunByDay = (reference: RegExpMatchArray): boolean => isRun('ci', reference) || isRun('full', reference)

test('each promise names a test, and the gate or the full run has all that are named before "At night:"', () => {
  expect(rows.length).toBeGreaterThan(20)
  expect(rows.filter(({ byDay }) => byDay.length === 0).map(({ promise }) => promise)).toEqual([])
  const notRun = rows.flatMap(({ byDay }) => byDay).filter((reference) => !isRunByDay(reference))
  expect(notRun.map(([text]) => text)).toEqual([])
})

/** True if the gate runs the test with the reference's title, or else the whole of its file. */
function isGuard(reference: RegExpMatchArray): boolean {
  const [, name = '', title] = reference
  if (!isRun('ci', reference)) return false
  if (name.startsWith('npm run ')) return true
  if (name.endsWith('.spec.ts')) return title !== undefined || !isRun('full', reference)
  // A folder does not count, because it says nothing about which test guards the promise.
  const path = unitFiles.find((one) => one.endsWith(`/${name}`))
  if (path === undefined) return false
  const text = readFileSync(top + path, 'utf8')
  return title === undefined ? !/tags: .*'full'/.test(text) : text.includes(title)
}

test('the gate runs a test of each promise about lost data', () => {
  const aboutData = rows.filter(({ promise }) => promise.endsWith('†'))
  expect(aboutData.length).toBeGreaterThan(40)
  const unguarded = aboutData.filter(({ byDay }) => !byDay.some(isGuard))
  expect(unguarded.map(({ promise }) => promise)).toEqual([])
})

test('the nightly run has all tests that are named after "At night:"', () => {
  const notRun = rows.flatMap(({ atNight }) => atNight).filter((reference) => !isRun('nightly', reference))
  expect(notRun.map(([text]) => text)).toEqual([])
})

test('a test that is missing, or that runs only at night, counts for neither the gate nor the full run', () => {
  const others = '`none.spec.ts` `deaths.spec.ts` `reload.spec.ts` "none" `crowd.nightly.test.ts` `npm run fuzz`'
  expect([...others.matchAll(REFERENCE)].map(isRunByDay)).toEqual(Array(5).fill(false))
})

test('a test of the full run does not count for the gate', () => {
  const costly = [...'`tasks-churn.spec.ts` `pool-scenes.slow.test.ts` `npm run test:nemesis`'.matchAll(REFERENCE)]
  expect(costly.map((reference) => [isRun('ci', reference), isRun('full', reference)])).toEqual(
    Array(3).fill([false, true]),
  )
})

test('a folder, or a file that the gate runs only in part, guards no promise about lost data', () => {
  const vague = [...'`test/unit/replica` `drain.slow.test.ts` `disasters.spec.ts`'.matchAll(REFERENCE)]
  expect(vague.map((reference) => [isRun('ci', reference), isGuard(reference)])).toEqual(Array(3).fill([true, false]))
})

test('each browser test without the tag @slow, and each story, runs either in the gate or in the full run', () => {
  const expected = specs.filter(({ tags }) => !tags.includes('slow') || tags.includes('story'))
  expect(expected.length).toBeGreaterThan(200)
  const runs = (tier: Tier, spec: JSONReportSpec): boolean => selectStages(tier, []).some((one) => selects(one, spec))
  expect(expected.filter((spec) => runs('ci', spec) === runs('full', spec)).map(({ title }) => title)).toEqual([])
})
