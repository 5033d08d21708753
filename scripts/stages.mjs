// Runs the stages of `npm test` and of the longer test commands. The output of each stage goes into
// out/<stage>.log, and is printed only if the stage fails.
import { spawn } from 'node:child_process'
import { createWriteStream, mkdirSync, readFileSync, rmSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { stripVTControlCharacters } from 'node:util'

export const top = join(dirname(fileURLToPath(import.meta.url)), '..')
export const npm = (...args) => ['npm', 'run', '--silent', ...args]
const readReport = (name) => JSON.parse(readFileSync(join(top, `out/${name}.json`), 'utf8'))

const fileOf = (stage) => stage.replace(/\W+/g, '-')

/** How often a running stage prints its latest line, in milliseconds. */
const PROGRESS_EVERY_MS = 60_000
/** How many of its last lines a failed stage prints, not counting those of tests that passed. */
const FAILURE_LINES = 100

/** The beginning of an error message, on one line and without colours. */
const inShort = (message) =>
  stripVTControlCharacters(message ?? 'no error given')
    .replace(/\s+/g, ' ')
    .trim()
    .slice(0, 300)

/** The tests of a run of Playwright. */
function playwrightTests(report) {
  const { stats, suites } = readReport(report)
  const all = (suite) => [...(suite.specs ?? []), ...(suite.suites ?? []).flatMap(all)]
  const failed = suites
    .flatMap(all)
    .filter((spec) => !spec.ok)
    .map((spec) => {
      const errors = spec.tests.flatMap((test) => test.results.flatMap((result) => result.errors ?? []))
      return `${spec.file}:${spec.line} ${spec.title}: ${inShort(errors[0]?.message)}`
    })
  return { passed: stats.expected, skipped: stats.skipped + stats.flaky, failed }
}

/** The tests of a run of Vitest. */
function vitestTests(name) {
  const report = readReport(name)
  const failed = report.testResults.flatMap((file) => [
    ...file.assertionResults
      .filter((test) => test.status === 'failed')
      .map((test) => `${relative(top, file.name)} ${test.fullName}: ${inShort(test.failureMessages[0])}`),
    // A file that could not be loaded has no tests.
    ...(file.status === 'failed' && file.assertionResults.length === 0
      ? [`${relative(top, file.name)}: ${inShort(file.message)}`]
      : []),
  ])
  return { passed: report.numPassedTests, skipped: report.numPendingTests + report.numTodoTests, failed }
}

/** A stage that runs Vitest with these options. */
export const vitest = (name, ...options) => ({
  name,
  command: [
    ...['npx', 'vitest', 'run', '--reporter=default', '--reporter=json', `--outputFile.json=out/${fileOf(name)}.json`],
    ...options,
  ],
  count: () => vitestTests(fileOf(name)),
})

/** A stage that runs the simulator with these options. */
export const sim = (name, ...options) => ({ name, command: npm('sim', '--', ...options) })

/** A stage that runs Playwright with these options. */
export function browserTests(name, ...options) {
  const report = fileOf(name)
  return {
    name,
    command: npm('test:browser', '--', ...options),
    env: { BROWSER_TESTS: report },
    count: () => playwrightTests(report),
  }
}

/**
 * Runs a command, and writes its output into the stage's log. Resolves with its exit code and
 * lines.
 */
function execute(name, [command, ...args], env) {
  return new Promise((resolve) => {
    const lines = []
    const log = createWriteStream(join(top, `out/${fileOf(name)}.log`))
    const progress = setInterval(
      () => console.log(`        ${name}: ${inShort(lines.at(-1) ?? 'running').slice(0, 100)}`),
      PROGRESS_EVERY_MS,
    )
    const end = (status) => {
      clearInterval(progress)
      log.end()
      resolve({ status, lines })
    }
    const child = spawn(command, args, {
      cwd: top,
      env: { ...process.env, ...env },
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    for (const stream of [child.stdout, child.stderr])
      createInterface({ input: stream }).on('line', (coloured) => {
        const line = stripVTControlCharacters(coloured)
        log.write(`${line}\n`)
        if (line.trim() !== '') lines.push(line)
      })
    child.once('error', (error) => lines.push(`It could not be started: ${error.message}`))
    child.once('close', (code) => end(code ?? 1))
  })
}

const secondsSince = (start) => Math.round((performance.now() - start) / 1000)

async function run({ name, command, env, count }) {
  const start = performance.now()
  const { status, lines } = await execute(name, command, env)
  const seconds = secondsSince(start)
  let tests = { passed: 0, skipped: 0, failed: [] }
  let problem = status === 0 ? null : `it exited with ${status}`
  try {
    tests = count?.() ?? tests
    if (tests.skipped > 0) problem ??= `${tests.skipped} tests were skipped`
  } catch (error) {
    problem ??= `it left no report: ${error.message}`
  }
  if (problem === null)
    console.log(`passed  ${name} (${tests.passed > 0 ? `${tests.passed} tests, ` : ''}${seconds} s)`)
  else {
    for (const line of lines.filter((one) => !/^\s*✓/.test(one)).slice(-FAILURE_LINES)) console.log(`${name} │ ${line}`)
    console.log(`FAILED  ${name} (${seconds} s): ${problem}. To repeat it: ${command.join(' ')}`)
  }
  return { name, ok: problem === null, tests }
}

async function runList(stages) {
  const results = []
  for (const stage of stages) results.push(await run(stage))
  return results
}

/**
 * Runs several lists of stages concurrently, and the stages of each list in order. Stages marked
 * `alone` run after all others. All stages run, even if one fails. Prints the failed tests and a
 * line of totals, and resolves with the exit code.
 */
export async function runStages(name, ...lists) {
  const start = performance.now()
  mkdirSync(join(top, 'out'), { recursive: true })
  // A stage that leaves no report must not be judged by an earlier one.
  for (const stage of lists.flat()) rmSync(join(top, `out/${fileOf(stage.name)}.json`), { force: true })
  console.log(`${name}: ${lists.flat().length} stages, with their logs in out/`)
  const results = (await Promise.all(lists.map((list) => runList(list.filter(({ alone }) => !alone))))).flat()
  results.push(...(await runList(lists.flat().filter(({ alone }) => alone))))
  const failed = results.filter((one) => !one.ok)
  for (const { name, tests } of failed) {
    console.log(`\nFAILED  ${name}: see out/${fileOf(name)}.log`)
    for (const test of tests.failed.slice(0, 20)) console.log(`          ${test}`)
  }
  const tests = results.reduce((sum, one) => sum + one.tests.passed, 0)
  console.log(
    `${name}: ${results.length - failed.length} of ${results.length} stages passed${tests > 0 ? `, ${tests} tests passed` : ''}, ${secondsSince(start)} s`,
  )
  return failed.length > 0 ? 1 : 0
}
