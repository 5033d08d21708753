// `npm run release -- VERSION [--skip-tests]` runs the tests, commits the version, makes the fixtures
// of that commit, and packs it into out/. It neither pushes nor publishes.
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { unlinkMissing } from './packed-documents.ts'

const top = fileURLToPath(new URL('..', import.meta.url))
const run = (program: string, args: readonly string[], cwd = top): string =>
  execFileSync(program, args, { cwd, encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] }).trim()

function refuse(why: string): never {
  console.error(`release: ${why}`)
  process.exit(2)
}

function pack(from: string, into: string): string {
  const args = ['pack', '--json', '--ignore-scripts', '--pack-destination', into]
  const [{ filename }] = JSON.parse(run('npm', args, from)) as [{ readonly filename: string }]
  return join(into, filename)
}

const [version = '', ...rest] = process.argv.slice(2).filter((word) => word !== '--skip-tests')
if (!/^\d+\.\d+\.\d+(-[\da-z.-]+)?$/i.test(version) || rest.length > 0)
  refuse('give one version, as in `npm run release -- 1.2.3`.')
if (run('git', ['status', '--porcelain']) !== '') refuse('commit or remove your changes first.')

if (!process.argv.includes('--skip-tests')) {
  console.log('Running all tests, which takes hours. If this commit has passed them, add --skip-tests.')
  for (const script of ['test:ci', 'test:nightly'])
    if (spawnSync('npm', ['run', '--silent', script], { cwd: top, stdio: 'inherit' }).status !== 0)
      refuse(`npm run ${script} has failed, and nothing was changed.`)
}

console.log(`Setting the version to ${version}.`)
run('npm', ['version', version, '--no-git-tag-version', '--allow-same-version', '--ignore-scripts'])
const build = join(top, 'src/base/build.ts')
writeFileSync(build, readFileSync(build, 'utf8').replace(/(?<=RELEASE = 'tabkeeper )[^']+/, version))
run('git', ['commit', '--all', '--allow-empty', '--message', `Release ${version}`])
const commit = run('git', ['rev-parse', '--short=8', 'HEAD'])

const release = version.replace(/^(\d+\.\d+)\.0$/, '$1')
const commits = join(top, 'test/fixtures/releases/commits.json')
writeFileSync(
  commits,
  `${JSON.stringify({ ...JSON.parse(readFileSync(commits, 'utf8')), [release]: commit }, null, 2)}\n`,
)
console.log(`Making the fixtures of ${release}.`)
run('npx', ['tsx', 'scripts/previous-build.ts', commit])

console.log('Building and packing.')
run('npm', ['run', '--silent', 'build'])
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
