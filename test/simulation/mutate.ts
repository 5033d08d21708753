import { spawn } from 'node:child_process'
import { cpSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { applyEdits, type Mutant } from './mutant.ts'
import { MUTANTS } from './mutants.ts'
import { unknownNames } from './unknown-names.ts'

const top = join(dirname(fileURLToPath(import.meta.url)), '../..')
const tsx = join(top, 'node_modules/tsx/dist/cli.mjs')

/**
 * The mutants that the exhaustive search of the small world must notice (docs/simulation.md), each
 * with the options that the search needs for it.
 */
const SMALL_WORLD_MUTANTS: Readonly<Record<string, readonly string[]>> = {
  'ack-before-durable': [],
  'leader-counts-itself-early': [],
  'newleader-acked-early': [],
  'no-truncation': ['--transactions', '2', '--follows', '3'],
  'history-committed-early': [],
  'followers-may-be-ahead': [],
  'promise-before-durable': [],
  'half-is-a-quorum': [],
  'no-session-nonce': [],
  'epoch-not-raised': [],
  'delivered-before-durable': [],
}

export interface Verdict {
  readonly mutant: Mutant
  readonly killed: boolean
  /** The number of walks or seeds that it took. */
  readonly took: string
  readonly seconds: number
  readonly by: string
}

/** Applies the mutant to a copy of the sources, and returns the folder of that copy. */
function copyWith(mutant: Mutant): string {
  const dir = join(top, 'out/mutants', `${mutant.name}-${process.pid}`)
  rmSync(dir, { recursive: true, force: true })
  mkdirSync(join(dir, 'test'), { recursive: true })
  const helpers = readdirSync(join(top, 'test'))
    .filter((name) => name.endsWith('.ts'))
    .map((name) => `test/${name}`)
  const forTests = mutant.harness === 'test' ? ['test/unit', 'test/conformance', 'tsconfig.base.json'] : []
  for (const part of ['src', 'test/releases', 'test/scenarios', 'test/simulation', ...helpers, ...forTests])
    cpSync(join(top, part), join(dir, part), { recursive: true })
  writeFileSync(join(dir, 'package.json'), '{ "type": "module" }\n')
  applyEdits(mutant, dir)
  return dir
}

/** Runs the command line `args` on the mutant's sources. Resolves with its exit code. */
export function playMutant(name: string, args: readonly string[]): Promise<number> {
  const mutant = MUTANTS.find((one) => one.name === name)
  if (mutant === undefined) throw new Error(`--mutation ${name}: no such mutant`)
  const dir = copyWith(mutant)
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, [tsx, join(dir, 'test/simulation/main.ts'), ...args], { stdio: 'inherit' })
    child.on('error', reject)
    child.on('close', (code) => {
      rmSync(dir, { recursive: true, force: true })
      resolve(code ?? 1)
    })
  })
}

function argsFor({ harness, shownBy, budget }: Mutant): string[] {
  if (harness === 'scenario') return ['--scenario', shownBy ?? '']
  const seeds = ['--seeds', `1-${budget}`, '--stop']
  return harness === 'walk' ? ['--walk', ...seeds] : ['--profile', harness, ...seeds]
}

interface Ran {
  readonly code: number | null
  readonly out: string
}

const run = (dir: string, args: readonly string[]): Promise<Ran> =>
  outcome(dir, [tsx, join(dir, 'test/simulation/main.ts'), ...args])

function outcome(dir: string, command: readonly string[]): Promise<Ran> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, command, { cwd: dir })
    let out = ''
    const collect = (bytes: Buffer): void => {
      out += bytes.toString()
    }
    child.stdout.on('data', collect)
    child.stderr.on('data', collect)
    child.on('error', reject)
    child.on('close', (code) => resolve({ code, out }))
  })
}

/**
 * Runs the harness on the mutant until it notices, or until its budget is used up. A failure does
 * not count if the original sources fail with the same seed.
 */
async function tryMutant(mutant: Mutant, exhaustive: boolean): Promise<Verdict> {
  if (mutant.harness === 'test') return test(mutant)
  const dir = copyWith(mutant)
  const began = performance.now()
  const { harness } = mutant
  const { code, out } = await run(
    dir,
    exhaustive ? ['--exhaustive', ...(SMALL_WORLD_MUTANTS[mutant.name] ?? [])] : argsFor(mutant),
  )
  const seconds = (performance.now() - began) / 1000
  rmSync(dir, { recursive: true, force: true })
  const by = /(?:seed|world) (\d+) failed.*?: (.*)/.exec(out)
  // A violation in a callback may end the whole run before it counts.
  const counts = /(\d+) passed, (\d+) failed/.exec(out) ?? (by === null ? null : ['', '0', '1'])
  if (counts === null) throw new Error(`mutant ${mutant.name} did not run:\n${out.slice(-2000)}`)
  let killed = code === 1 && Number(counts[2]) > 0
  let cause = (by?.[2] ?? '').slice(0, 100)
  if (killed && !exhaustive && harness !== 'scenario' && by !== null) {
    const harnessArgs = harness === 'walk' ? ['--walk'] : ['--profile', harness]
    if ((await run(top, [...harnessArgs, '--trace', by[1] ?? ''])).code !== 0) {
      killed = false
      cause = `nothing: without the mutant seed ${by[1]} fails too`
    }
  }
  const unit = {
    walk: 'walks',
    scenario: 'scenario',
    test: 'tests',
    zab: 'seeds',
    journal: 'seeds',
    tree: 'seeds',
    tasks: 'seeds',
    restored: 'seeds',
    visits: 'seeds',
    witness: 'seeds',
  }[harness]
  const took = exhaustive ? `${by?.[1] ?? 'all'} states` : `${Number(counts[1]) + Number(counts[2])} ${unit}`
  const steps = /seeds, (\d+) steps/.exec(out)?.[1]
  return { mutant, killed, took: steps === undefined ? took : `${took} (${steps} steps)`, seconds, by: cause }
}

/**
 * Runs the unit tests of one file: they must pass on the sources, and fail on the mutant's copy.
 */
async function test(mutant: Mutant): Promise<Verdict> {
  const began = performance.now()
  const file = `test/unit/${mutant.shownBy}.test.ts`
  const vitest = (dir: string): Promise<Ran> =>
    outcome(dir, [join(top, 'node_modules/vitest/vitest.mjs'), 'run', '--root', dir, '--no-color', file])
  const dir = copyWith(mutant)
  const { code, out } = await vitest(dir)
  rmSync(dir, { recursive: true, force: true })
  const by = /FAIL +\S+ > (.*)/.exec(out)?.[1]
  if (code !== 0 && by === undefined) throw new Error(`mutant ${mutant.name} did not run:\n${out.slice(-2000)}`)
  const sound = code === 0 || (await vitest(top)).code === 0
  const seconds = (performance.now() - began) / 1000
  return { mutant, killed: code === 1 && by !== undefined && sound, took: 'one file of tests', seconds, by: by ?? '' }
}

/**
 * Plays the mutants with these names, or all if there are none; `exhaustive`: only those for which
 * the small world is large enough. Two run at a time. A run of all begins with a check of the names
 * that they use. Returns the exit code.
 */
export async function mutateAll(names: readonly string[], exhaustive: boolean): Promise<number> {
  const chosen = MUTANTS.filter(({ name }) =>
    names.length === 0 ? !exhaustive || name in SMALL_WORLD_MUTANTS : names.includes(name),
  )
  if (names.length === 0) {
    const unknown = unknownNames(chosen)
    for (const one of unknown) console.log(`unknown name in ${one}`)
    if (unknown.length > 0) return 1
  }
  const waiting = [...chosen]
  let killed = 0
  const work = async (): Promise<void> => {
    for (let mutant = waiting.shift(); mutant !== undefined; mutant = waiting.shift()) {
      const verdict = await tryMutant(mutant, exhaustive)
      if (verdict.killed) killed++
      const how = verdict.killed
        ? `killed in ${verdict.took}, ${verdict.seconds.toFixed(1)} s, by ${verdict.by}`
        : `SURVIVED ${verdict.took} ${verdict.by}`
      console.log(`${mutant.name}: ${how}`)
    }
  }
  await Promise.all([work(), work()])
  console.log(`${killed} passed, ${chosen.length - killed} failed`)
  return killed === chosen.length && chosen.length > 0 ? 0 : 1
}
