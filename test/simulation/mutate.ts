import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { applyEdits, fileOf, type Mutant } from './mutant.ts'
import { MUTANTS } from './mutants.ts'
import { unknownNames } from './unknown-names.ts'

const top = join(dirname(fileURLToPath(import.meta.url)), '../..')

/**
 * The mutants that the exhaustive search of the small world must notice (README.md), each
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

/** Vitest caches compiled modules by their content, so a run compiles only what its mutant changes. */
const CACHE = ['--fsModuleCachePath', 'out/vitest-cache']

export interface Verdict {
  readonly mutant: Mutant
  readonly killed: boolean
  /** The number of walks or seeds that it took. */
  readonly took: string
  readonly seconds: number
  readonly by: string
}

/**
 * Copies of the sources that no mutant uses now. They are reused because Node caches compiled files
 * by their path.
 */
const idleCopies: string[] = []
let copies = 0

function newCopy(): string {
  const dir = join(top, 'out/mutants', `${process.pid}-${++copies}`)
  process.once('exit', () => rmSync(dir, { recursive: true, force: true }))
  mkdirSync(join(dir, 'test'), { recursive: true })
  const tests = ['test/fixtures', 'test/scenarios', 'test/simulation', 'test/unit', 'test/conformance']
  // The profile `takeover` uses the checks of the ordinary day.
  for (const part of ['src', 'tsconfig.base.json', 'test/integration/day', ...tests])
    cpSync(join(top, part), join(dir, part), { recursive: true })
  writeFileSync(join(dir, 'package.json'), '{ "type": "module" }\n')
  return dir
}

/** Calls `use` with the folder of a copy of the sources to which the mutant is applied. */
async function withMutant<T>(mutant: Mutant, use: (dir: string) => Promise<T>): Promise<T> {
  const dir = idleCopies.pop() ?? newCopy()
  const originals = mutant.edits.map(({ file }) => [join(dir, file), readFileSync(join(dir, file))] as const)
  try {
    applyEdits(mutant, dir)
    return await use(dir)
  } finally {
    for (const [path, text] of originals) writeFileSync(path, text)
    idleCopies.push(dir)
  }
}

const simulator = (dir: string, args: readonly string[]): readonly string[] => [
  join(dir, 'test/simulation/main.ts'),
  ...args,
]

/** Runs the command line `args` on the mutant's sources. Resolves with its exit code. */
export function playMutant(name: string, args: readonly string[]): Promise<number> {
  const mutant = MUTANTS.find((one) => one.name === name)
  if (mutant === undefined) throw new Error(`--mutation ${name}: no such mutant`)
  return withMutant(mutant, async (dir) => {
    const [code] = await once(spawn(process.execPath, simulator(dir, args), { stdio: 'inherit' }), 'close')
    return code ?? 1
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

const controls = new Map<string, Promise<boolean>>()

/** Returns whether this command passes on the original sources. Each command runs only once. */
function passesUnchanged(command: readonly string[]): Promise<boolean> {
  const passes = controls.get(command.join(' ')) ?? outcome(top, command).then(({ code }) => code === 0)
  controls.set(command.join(' '), passes)
  return passes
}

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
  const began = performance.now()
  const { harness } = mutant
  const args = exhaustive ? ['--exhaustive', ...(SMALL_WORLD_MUTANTS[mutant.name] ?? [])] : argsFor(mutant)
  const { code, out } = await withMutant(mutant, (dir) => outcome(dir, simulator(dir, args)))
  const seconds = (performance.now() - began) / 1000
  const by = /(?:seed|world) (\d+) failed.*?: (.*)/.exec(out)
  // A violation in a callback may end the whole run before it counts.
  const counts = /(\d+) passed, (\d+) failed/.exec(out) ?? (by === null ? null : ['', '0', '1'])
  if (counts === null) throw new Error(`mutant ${mutant.name} did not run:\n${out.slice(-2000)}`)
  let killed = code === 1 && Number(counts[2]) > 0
  let cause = (by?.[2] ?? '').slice(0, 100)
  if (killed && !exhaustive && harness !== 'scenario' && by !== null) {
    const harnessArgs = harness === 'walk' ? ['--walk'] : ['--profile', harness]
    if (!(await passesUnchanged(simulator(top, [...harnessArgs, '--trace', by[1] ?? ''])))) {
      killed = false
      cause = `nothing: without the mutant seed ${by[1]} fails too`
    }
  }
  const unit = harness === 'walk' ? 'walks' : harness === 'scenario' ? harness : 'seeds'
  const took = exhaustive ? `${by?.[1] ?? 'all'} states` : `${Number(counts[1]) + Number(counts[2])} ${unit}`
  const steps = /seeds, (\d+) steps/.exec(out)?.[1]
  return { mutant, killed, took: steps === undefined ? took : `${took} (${steps} steps)`, seconds, by: cause }
}

/**
 * Runs the unit tests of one file: they must pass on the sources, and fail on the mutant's copy.
 */
async function test(mutant: Mutant): Promise<Verdict> {
  const began = performance.now()
  const file = fileOf(mutant)
  const vitest = [join(top, 'node_modules/vitest/vitest.mjs'), 'run', '--no-color', '--bail', '1', file, ...CACHE]
  const { code, out } = await withMutant(mutant, (dir) => outcome(dir, [...vitest, '--root', dir]))
  const by = /FAIL .*?\.test\.ts > (.*)/.exec(out)?.[1]
  if (code !== 0 && by === undefined) throw new Error(`mutant ${mutant.name} did not run:\n${out.slice(-2000)}`)
  const sound = code === 0 || (await passesUnchanged(vitest))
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
  const absent = names.filter((name) => !chosen.some((one) => one.name === name))
  if (absent.length > 0) throw new Error(`--mutation ${absent}: no such mutant`)
  if (names.length === 0) {
    const unknown = unknownNames(chosen)
    for (const one of unknown) console.log(`unknown name in ${one}`)
    if (unknown.length > 0) return 1
  }
  const waiting = [...chosen]
  let killed = 0
  const work = async (): Promise<void> => {
    for (let mutant = waiting.shift(); mutant !== undefined; mutant = waiting.shift()) {
      const verdict = await tryMutant(mutant, exhaustive).catch(console.error)
      // A mutant that cannot run counts as failed, and the others still get their verdicts.
      if (verdict === undefined) continue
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
