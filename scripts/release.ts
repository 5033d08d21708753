// `npm run release -- 1.2.3 [--skip-tests]` runs the tests, records what the release stores, commits
// that with the version, and packs it into out/. It neither pushes nor publishes.
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { VERSION } from '../src/base/build.ts'
import { RECORDINGS } from '../test/fixtures/recordings.ts'
import { unlinkMissing } from './packed-documents.ts'
import { setToRecord, VERSION_FILE } from './release-rule.ts'
import { RECORD } from './stages/full-run.ts'

const top = fileURLToPath(new URL('..', import.meta.url))
const run = (program: string, args: readonly string[], cwd = top): string =>
  execFileSync(program, args, { cwd, encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] }).trim()

/** The record of the full run survives a failed attempt, so that the next one continues that run. */
const WITHOUT_RECORD = ['.', `:!${RECORD}`]

function refuse(why: string): never {
  console.error(`release: ${why}`)
  process.exit(2)
}

function pack(from: string, into: string): string {
  const args = ['pack', '--json', '--ignore-scripts', '--pack-destination', into]
  const [{ filename }] = JSON.parse(run('npm', args, from)) as [{ readonly filename: string }]
  return join(into, filename)
}

/** Adds a set of recordings. If that fails, it undoes all changes, so that the release can be repeated. */
function record(name: string): void {
  for (const part of ['browser', 'node', 'trees', 'traces']) {
    const script = `scripts/record/${part}.ts`
    if (spawnSync(process.execPath, [script, name], { cwd: top, stdio: 'inherit' }).status === 0) continue
    rmSync(join(RECORDINGS, name), { recursive: true, force: true })
    run('git', ['checkout', '--', ...WITHOUT_RECORD])
    refuse(`${script} has failed, and no release was made.`)
  }
  writeFileSync(join(RECORDINGS, name, VERSION_FILE), `${VERSION}\n`)
  run('git', ['add', RECORDINGS])
}

const [version = '', ...rest] = process.argv.slice(2).filter((word) => word !== '--skip-tests')
if (!/^\d+\.\d+\.\d+(-[\da-z.-]+)?$/i.test(version) || rest.length > 0)
  refuse('give one version, as in `npm run release -- 1.2.3`.')
if (run('git', ['status', '--porcelain', '--', ...WITHOUT_RECORD]) !== '')
  refuse('commit or remove your changes first.')
let newSet: string | null
try {
  newSet = setToRecord(version, VERSION, RECORDINGS)
} catch (error) {
  refuse((error as Error).message)
}

if (!process.argv.includes('--skip-tests')) {
  console.log('Running all tests, which takes hours. If this commit has passed them, add --skip-tests.')
  for (const script of ['test:ci', 'test:full', 'test:nightly'])
    if (spawnSync('npm', ['run', '--silent', script], { cwd: top, stdio: 'inherit' }).status !== 0)
      refuse(`npm run ${script} has failed, and no release was made.`)
}

console.log(`Setting the version to ${version}.`)
run('npm', ['version', version, '--no-git-tag-version', '--allow-same-version', '--ignore-scripts'])
const build = join(top, 'src/base/build.ts')
writeFileSync(build, readFileSync(build, 'utf8').replace(/(?<=RELEASE = 'tabkeeper )[^']+/, version))

console.log('Building.')
run('npm', ['run', '--silent', 'build'])
if (newSet !== null) {
  console.log(`Recording what ${newSet} stores.`)
  record(newSet)
}
run('git', ['commit', '--all', '--allow-empty', '--message', `Release ${version}`])

console.log('Packing.')
const stage = mkdtempSync(join(tmpdir(), 'tabkeeper-pack-'))
try {
  run('tar', ['-xzf', pack(top, stage)], stage)
  unlinkMissing(join(stage, 'package'))
  // The site's workspace is not in the package.
  run('npm', ['pkg', 'delete', 'workspaces'], join(stage, 'package'))
  mkdirSync(join(top, 'out'), { recursive: true })
  console.log(`The package is ${pack(join(stage, 'package'), join(top, 'out'))}. CONTRIBUTING.md has the next steps.`)
} finally {
  rmSync(stage, { recursive: true, force: true })
}
