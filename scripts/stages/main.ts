// `npm test`, `npm run test:ci` and `npm run test:nightly`. Names of stages may follow `--`, and
// `--list` only prints the names as JSON.
import { runStages, secondsSince } from './run.ts'
import { type Stage, selectStages } from './table.ts'
import { type Plan, skipWithoutBrowser } from './without-browser.ts'

const [tier, ...words] = process.argv.slice(2) as [Stage['tier'], ...string[]]
const command = tier === 'test' ? 'npm test' : `npm run test:${tier}`

async function main(stages: readonly Stage[]): Promise<number> {
  const start = performance.now()
  console.log(`${command}: ${stages.length} stages, with their logs in out/`)
  // A single stage builds what it needs, and of the tier `test` only one needs a build.
  if (tier !== 'test' && stages.filter(({ lane }) => lane !== 'background').length > 1) {
    const [built] = await runStages([{ name: 'build', tier, command: [process.execPath, 'scripts/stages/build.ts'] }])
    if (!built?.ok) return 1
    process.env['TESTS_PREBUILT'] = '1'
  }
  const results = await runStages(stages)
  const failed = results.filter(({ ok }) => !ok)
  for (const { name, tests } of failed) {
    console.log(`\nFAILED  ${name}: see out/${name}.log. To repeat it: ${command} -- ${name}`)
    for (const test of tests.failed.slice(0, 20)) console.log(`          ${test}`)
  }
  const tests = results.reduce((sum, one) => sum + one.tests.passed, 0)
  console.log(`${command}: ${tests} tests passed, ${secondsSince(start)} s`)
  console.log(`stages: ${results.length - failed.length} passed, ${failed.length} failed`)
  return failed.length > 0 ? 1 : 0
}

try {
  const stages = selectStages(
    tier,
    words.filter((word) => word !== '--list'),
  )
  if (words.includes('--list')) console.log(JSON.stringify(stages.map(({ name }) => name)))
  else {
    const maySkip = tier === 'test' && !process.env['CI']
    const plan: Plan = maySkip ? await skipWithoutBrowser(stages) : { stages }
    if (plan.notice) console.log(plan.notice)
    process.exitCode = await main(plan.stages)
    if (plan.notice) console.log(plan.notice)
  }
} catch (error) {
  console.error(error instanceof Error ? error.message : error)
  process.exitCode = 2
}
