// Runs stages. The output of each goes into out/<stage>.log, and is printed only if the stage fails.
import { spawn } from 'node:child_process'
import { createWriteStream, mkdirSync, rmSync } from 'node:fs'
import { resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { stripVTControlCharacters } from 'node:util'
import { withoutShell } from '../programs.ts'
import { HAS_AUTOGROUPS, runWhenIdle } from './priority.ts'
import { inShort, readReport, type Tests } from './reports.ts'
import type { Stage } from './table.ts'

export interface Result {
  readonly name: string
  readonly ok: boolean
  readonly tests: Tests
}

/** How often a running stage prints its latest line, in milliseconds. `npm test` ends sooner. */
const PROGRESS_EVERY_MS = 300_000
/** How many of its last lines a failed stage prints, not counting those of tests that passed. */
const FAILURE_LINES = 300
/** The many Node processes of a run share their compiled modules here, which halves their start. */
const COMPILE_CACHE = resolve('node_modules/.cache/tabkeeper/node')

export const secondsSince = (start: number): number => Math.round((performance.now() - start) / 1000)

/** Runs the stage's command, and resolves with its exit code and its lines. */
function execute({ name, command, env, runner, lane }: Stage): Promise<{ status: number; lines: string[] }> {
  const [program, args] = withoutShell(command)
  if (runner === 'vitest') args.push('--reporter=default', '--reporter=json', `--outputFile.json=out/${name}.json`)
  const lines: string[] = []
  const log = createWriteStream(`out/${name}.log`)
  const progress = setInterval(
    () => console.log(`        ${name}: ${inShort(lines.at(-1) ?? 'running').slice(0, 100)}`),
    PROGRESS_EVERY_MS,
  )
  const child = spawn(program, args, {
    env: {
      NODE_COMPILE_CACHE: COMPILE_CACHE,
      ...process.env,
      ...env,
      BROWSER_TESTS: name,
      TESTS_ALONE: lane === 'alone' ? '1' : undefined,
      TESTS_IN_BACKGROUND: lane === 'background' ? '1' : undefined,
    },
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: lane === 'background' && HAS_AUTOGROUPS,
  })
  if (lane === 'background') runWhenIdle(child)
  for (const input of [child.stdout, child.stderr])
    createInterface({ input }).on('line', (coloured) => {
      const line = stripVTControlCharacters(coloured)
      log.write(`${line}\n`)
      if (line.trim() !== '') lines.push(line)
    })
  child.once('error', (error) => lines.push(`It could not be started: ${error.message}`))
  return new Promise((settle) =>
    child.once('close', (code) => {
      clearInterval(progress)
      log.end()
      settle({ status: code ?? 1, lines })
    }),
  )
}

async function run(stage: Stage): Promise<Result> {
  const { name, runner } = stage
  const start = performance.now()
  const report = `out/${name}.json`
  // A stage that leaves no report must not be judged by an earlier one.
  rmSync(report, { force: true })
  const { status, lines } = await execute(stage)
  let tests: Tests = { passed: 0, skipped: 0, failed: [] }
  let problem = status === 0 ? null : `it exited with ${status}`
  try {
    if (runner !== undefined) tests = readReport(runner, report)
    if (tests.skipped > 0) problem ??= `${tests.skipped} tests were skipped`
  } catch (error) {
    problem ??= `it left no report: ${error}`
  }
  if (problem === null)
    console.log(`passed  ${name} (${tests.passed > 0 ? `${tests.passed} tests, ` : ''}${secondsSince(start)} s)`)
  else {
    for (const line of lines.filter((one) => !/^\s*✓/.test(one)).slice(-FAILURE_LINES)) console.log(`${name} │ ${line}`)
    console.log(`FAILED  ${name} (${secondsSince(start)} s): ${problem}`)
  }
  return { name, ok: problem === null, tests }
}

/** Runs all these stages in their lanes, even if one fails. */
export async function runStages(stages: readonly Stage[]): Promise<readonly Result[]> {
  mkdirSync('out', { recursive: true })
  const results: Result[] = []
  const drain = async (...queues: Stage[][]): Promise<void> => {
    for (const queue of queues)
      for (let stage = queue.shift(); stage !== undefined; stage = queue.shift()) results.push(await run(stage))
  }
  const queueOf = (lane: Stage['lane']): Stage[] => stages.filter((stage) => stage.lane === lane)
  const ordinary = queueOf(undefined)
  const background = queueOf('background')
  const fillingIdleTime = drain(background)
  await drain(queueOf('all-cores'))
  await Promise.all([drain(ordinary, background), drain(ordinary), fillingIdleTime])
  await drain(queueOf('alone'))
  return results
}
