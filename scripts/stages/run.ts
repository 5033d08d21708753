// Runs stages. The output of each goes into out/<stage>.log, and is printed only if the stage fails.
import { spawn } from 'node:child_process'
import { createWriteStream, mkdirSync, rmSync } from 'node:fs'
import { resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { stripVTControlCharacters } from 'node:util'
import { withoutShell } from '../programs.ts'
import { measureCpuTime } from './cpu-time.ts'
import { HAS_AUTOGROUPS, runWhenIdle } from './priority.ts'
import { inShort, readReport, type Tests } from './reports.ts'
import type { Stage } from './table.ts'

export interface Result {
  readonly stage: Stage
  readonly ok: boolean
  readonly tests: Tests
}

interface Execution {
  readonly status: number
  readonly lines: readonly string[]
  /** Null on a system that cannot measure it. */
  readonly cpuSeconds: number | null
}

/** How often a running stage prints its latest line, in milliseconds. `npm test` ends sooner. */
const PROGRESS_EVERY_MS = 300_000
/** How many of its last lines a failed stage prints, not counting those of tests that passed. */
const FAILURE_LINES = 300
/** The many Node processes of a run share their compiled modules here, which halves their start. */
const COMPILE_CACHE = resolve('node_modules/.cache/tabkeeper/node')

export const secondsSince = (start: number): number => Math.round((performance.now() - start) / 1000)

function execute({ name, command, env, runner, lane }: Stage): Promise<Execution> {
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
    },
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: lane === 'background' && HAS_AUTOGROUPS,
  })
  if (lane === 'background') runWhenIdle(child)
  const stopMeasuring = child.pid === undefined ? () => null : measureCpuTime(child.pid)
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
      settle({ status: code ?? 1, lines, cpuSeconds: stopMeasuring() })
    }),
  )
}

function formatCpuTime(seconds: number, budget: number | undefined): string {
  const used = `CPU ${Math.round(seconds)} s`
  if (budget === undefined) return used
  return Math.round(seconds) > budget ? `${used}, OVER its budget of ${budget} s` : `${used}, budget ${budget} s`
}

/** Runs one stage, and prints its outcome. */
export async function runStage(stage: Stage): Promise<Result> {
  const { name, runner, budget } = stage
  mkdirSync('out', { recursive: true })
  const start = performance.now()
  const report = `out/${name}.json`
  // A stage that leaves no report must not be judged by an earlier one.
  rmSync(report, { force: true })
  const { status, lines, cpuSeconds } = await execute(stage)
  let tests: Tests = { passed: 0, skipped: 0, failed: [] }
  let problem = status === 0 ? null : `it exited with ${status}`
  try {
    if (runner !== undefined) tests = readReport(runner, report, stage.command)
    if (tests.skipped > 0) problem ??= `${tests.skipped} tests were skipped`
  } catch (error) {
    problem ??= `it left no report: ${error}`
  }
  const cost = `${secondsSince(start)} s${cpuSeconds === null ? '' : `; ${formatCpuTime(cpuSeconds, budget)}`}`
  if (problem === null) console.log(`passed  ${name} (${tests.passed > 0 ? `${tests.passed} tests, ` : ''}${cost})`)
  else {
    for (const line of lines.filter((one) => !/^\s*✓/.test(one)).slice(-FAILURE_LINES)) console.log(`${name} │ ${line}`)
    console.log(`FAILED  ${name} (${cost}): ${problem}`)
  }
  return { stage, ok: problem === null, tests }
}

/** Runs all these stages in their lanes, even if one fails. */
export async function runStages(stages: readonly Stage[], run: typeof runStage): Promise<readonly Result[]> {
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
