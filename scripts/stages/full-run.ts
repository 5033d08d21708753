// Remembers on which sources each stage of `npm run test:full` has passed. The record is committed,
// so that a run can continue in another clone.
import { execFileSync } from 'node:child_process'
import { hash, randomInt } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs'
import type { Stage } from './table.ts'

export const RECORD = 'test/full-run.json'

/** The latest run of a stage. It counts as failed from its start until it has passed. */
interface Entry {
  readonly passed: boolean
  /** A hash of the stage's command, and of the files that it may use. */
  readonly sources: string
  /** The commit that was checked out. The files may have differed from it. */
  readonly commit: string
  readonly seed?: number | undefined
}

/** The hash of each file's content, by its path. */
type Files = ReadonlyMap<string, string>

const git = (...args: string[]): string => execFileSync('git', args, { encoding: 'utf8' })

/** Of a document only the fenced code blocks count, so that an edit of prose costs no full run. */
const contentOf = (path: string): string | Buffer | undefined =>
  path.endsWith('.md')
    ? readFileSync(path, 'utf8')
        .match(/^```.*?^```/gms)
        ?.join()
    : readFileSync(path)

/** Hashes all files that Git does not ignore, apart from those that only start or record stages. */
function readFiles(): Files {
  const paths = git('ls-files', '-z', '--cached', '--others', '--exclude-standard').split('\0').sort()
  const files = new Map<string, string>()
  for (const path of paths) {
    // Git also lists deleted files, and links to folders.
    const isFile = statSync(path, { throwIfNoEntry: false })?.isFile()
    const isInput = isFile && path !== RECORD && !/^(\.|scripts\/stages\/)/.test(path)
    const content = isInput ? contentOf(path) : undefined
    if (content !== undefined) files.set(path, hash('sha256', content))
  }
  return files
}

function sourcesOf({ command, env, runner }: Stage, files: Files): string {
  const isOfOtherRunner = (path: string): boolean =>
    (path.endsWith('.spec.ts') && runner !== 'playwright') || (path.endsWith('.test.ts') && runner === 'playwright')
  const used = [...files].filter(([path]) => !isOfOtherRunner(path))
  return hash('sha256', JSON.stringify([command, env, used])).slice(0, 16)
}

const readRecord = (): Record<string, Entry> => (existsSync(RECORD) ? JSON.parse(readFileSync(RECORD, 'utf8')) : {})

function save(name: string, entry: Entry): void {
  const entries = Object.entries({ ...readRecord(), [name]: entry })
  // Each stage has one line, which keeps diffs short.
  const lines = entries.map(([stage, one]) => `  "${stage}": ${JSON.stringify(one)}`).sort()
  mkdirSync('out', { recursive: true })
  writeFileSync('out/full-run.json', `{\n${lines.join(',\n')}\n}\n`)
  // The rename leaves a whole record even if the run is interrupted.
  renameSync('out/full-run.json', RECORD)
}

/** The record of the full run, compared with the files as they were when this was constructed. */
export class FullRun {
  readonly #files = readFiles()
  readonly #commit = git('rev-parse', '--short=8', 'HEAD').trim()

  /** Returns why the stage must run, or null if it has passed on these sources. */
  whyDue(stage: Stage): string | null {
    const last = readRecord()[stage.name]
    if (last === undefined) return 'has never run'
    const seed = last.seed === undefined ? '' : ` with TEST_SEED=${last.seed}`
    if (!last.passed) return `failed or was interrupted at ${last.commit}${seed}`
    return last.sources === sourcesOf(stage, this.#files) ? null : `passed on other sources, at ${last.commit}`
  }

  /** Runs the stage with `run`, and records the outcome. */
  async record<Result extends { readonly ok: boolean }>(
    stage: Stage,
    run: (stage: Stage) => Promise<Result>,
  ): Promise<Result> {
    const last = readRecord()[stage.name]
    // A seed stays until it has passed, so that repeating a stage cannot hide what the seed has found.
    const unfinishedSeed = last?.passed ? undefined : last?.seed
    const seed = stage.hasFreshSeed ? (unfinishedSeed ?? randomInt(1e6, 1e9)) : undefined
    const entry = { passed: false, sources: sourcesOf(stage, this.#files), commit: this.#commit, seed }
    save(stage.name, entry)
    const result = await run({ ...stage, env: { ...stage.env, TEST_SEED: seed?.toString() } })
    if (!result.ok) return result
    // After an edit during the run, the stage may have used both old and new files.
    const isUnchanged = sourcesOf(stage, readFiles()) === entry.sources
    save(stage.name, { ...entry, passed: true, sources: isUnchanged ? entry.sources : 'changed during the run' })
    return result
  }
}
