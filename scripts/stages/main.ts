// `npm test`, and `npm run test:ci`, `test:full` and `test:nightly`. Names of stages may follow
// `--`, and so may these options:
//
//   --list              prints the names of the stages as JSON
//   --status            for test:full: lists the stages that have not passed on the present sources
//   --without-npm-test  for test:ci: leaves out the stages of `npm test`
import { parseArgs } from 'node:util'
import { FullRun, RECORD } from './full-run.ts'
import { runStage, runStages, secondsSince } from './run.ts'
import { type Stage, selectStages, type Tier } from './table.ts'
import { type Plan, skipWithoutBrowser } from './without-browser.ts'

const [tier, ...args] = process.argv.slice(2) as [Tier, ...string[]]
const command = tier === 'test' ? 'npm test' : `npm run test:${tier}`

/** Runs the stages, prints a summary, and returns the exit code. */
async function runAll(stages: readonly Stage[], run: typeof runStage = runStage): Promise<number> {
  const start = performance.now()
  console.log(`${command}: ${stages.length} stages, with their logs in out/`)
  // A single stage builds what it needs. The simulator needs no build, and in `npm test` only one
  // stage does.
  if (tier !== 'test' && stages.filter((stage) => !stage.command.includes('sim')).length > 1) {
    const built = await runStage({
      name: 'build',
      tier,
      command: [process.execPath, 'scripts/stages/build.ts'],
      budget: 45,
    })
    if (!built.ok) return 1
    process.env['TESTS_PREBUILT'] = '1'
  }
  const results = await runStages(stages, run)
  const failed = results.filter(({ ok }) => !ok)
  for (const { stage, tests } of failed) {
    console.log(`\nFAILED  ${stage.name}: see out/${stage.name}.log. To repeat it: ${command} -- ${stage.name}`)
    if (stage.needs !== undefined) console.log(`        It needs the programs of .ci/install ${stage.needs.join(' ')}`)
    for (const test of tests.failed.slice(0, 20)) console.log(`          ${test}`)
  }
  const tests = results.reduce((sum, one) => sum + one.tests.passed, 0)
  console.log(`${command}: ${tests} tests passed, ${secondsSince(start)} s`)
  console.log(`stages: ${results.length - failed.length} passed, ${failed.length} failed`)
  return failed.length > 0 ? 1 : 0
}

/** Lists the stages that have not passed on the present sources, and returns the exit code. */
function printStatus(stages: readonly Stage[]): number {
  const fullRun = new FullRun()
  const due = new Map<string, string[]>()
  for (const stage of stages) {
    const reason = fullRun.whyDue(stage)
    if (reason !== null) due.set(reason, [...(due.get(reason) ?? []), stage.name])
  }
  for (const [reason, names] of due) console.log(`${reason}:\n  ${names.join(' ')}`)
  const passed = stages.length - [...due.values()].flat().length
  console.log(`${passed} of ${stages.length} stages have passed on the present sources, according to ${RECORD}.`)
  return due.size > 0 ? 1 : 0
}

/** Runs the named stages, or else all that are due. */
async function runFull(names: readonly string[]): Promise<number> {
  // The headless shell is cheaper than a whole browser, and shows which tests lack @whole-browser.
  const hasShell = process.platform === 'linux' && process.arch === 'x64'
  if (hasShell && !process.env['CHROMIUM_PATH']) process.env['TABKEEPER_CHROMIUM'] ??= 'npm'
  const fullRun = new FullRun()
  const stages = selectStages('full', names).filter((stage) => names.length > 0 || fullRun.whyDue(stage) !== null)
  const code = stages.length === 0 ? 0 : await runAll(stages, (stage) => fullRun.record(stage, runStage))
  const status = printStatus(selectStages('full', names))
  return Math.max(code, status)
}

async function main(): Promise<number> {
  const flag = { type: 'boolean' } as const
  const options = { list: flag, status: flag, 'without-npm-test': flag }
  const { values: flags, positionals: names } = parseArgs({ args, options, allowPositionals: true })
  const stages = selectStages(tier, names).filter((stage) => !flags['without-npm-test'] || stage.tier !== 'test')
  if (flags.list) {
    console.log(JSON.stringify(stages.map(({ name }) => name)))
    return 0
  }
  if (tier === 'full') return flags.status ? printStatus(stages) : runFull(names)
  if (flags.status) throw new Error('Only the full run has a status: use npm run test:full -- --status.')
  const maySkip = tier === 'test' && !process.env['CI']
  const plan: Plan = maySkip ? await skipWithoutBrowser(stages) : { stages }
  if (plan.notice) console.log(plan.notice)
  const code = await runAll(plan.stages)
  if (plan.notice) console.log(plan.notice)
  return code
}

try {
  process.exitCode = await main()
} catch (error) {
  console.error(error instanceof Error ? error.message : error)
  process.exitCode = 2
}
