// Builds earlier releases from the git history, with pinned dependencies.
//
//   npx tsx scripts/previous-build.ts <commit or number>…   also writes their committed fixtures
//   npx tsx scripts/previous-build.ts --cache [<number>…]   builds what the cache lacks
//
// test/fixtures/releases/releases.ts describes the files.
import { execFileSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { BUNDLING_SCRIPTS, CACHE, cacheOf, HAS_HISTORY, NO_HISTORY, PINNED } from '../test/fixtures/releases/built.ts'
import commits from '../test/fixtures/releases/commits.json' with { type: 'json' }
import { COMPATIBLE_RELEASES, RELEASES, type Release } from '../test/fixtures/releases/releases.ts'
import { withoutShell } from './programs.ts'
import { withBuildId } from './stamp-build.ts'

const top = join(import.meta.dirname, '..')
const git = (...args: string[]): Buffer => execFileSync('git', args, { cwd: top, maxBuffer: 2 ** 30 })

/** Returns the code blocks of the README and the manual, under the path of each document. */
function examplesOf(commit: string): string {
  const documents = git('ls-tree', '-r', '--name-only', commit, 'README.md', 'docs/guides', 'docs/reference')
    .toString()
    .trim()
  const sections = documents.split('\n').map((path) => {
    const text = git('show', `${commit}:${path}`).toString()
    return [`## ${path}`, ...(text.match(/^```\w*\n.*?^```$/gms) ?? [])].join('\n\n')
  })
  return `${sections.join('\n\n')}\n`
}

/** Lets `fill` write `folder` unless it exists. Concurrent tests never see a half-written one. */
async function fillOnce(folder: string, fill: (draft: string) => void | Promise<void>): Promise<void> {
  if (existsSync(folder)) return
  mkdirSync(dirname(folder), { recursive: true })
  const draft = mkdtempSync(`${folder}-draft-`)
  try {
    await fill(draft)
    renameSync(draft, folder)
  } catch (error) {
    // Another process may have finished first.
    if (!existsSync(folder)) throw error
  } finally {
    rmSync(draft, { recursive: true, force: true })
  }
}

/** Installs the pinned dependencies, and returns their `node_modules`. */
async function installPinned(): Promise<string> {
  const folder = join(CACHE, 'pinned')
  await fillOnce(folder, (draft) => {
    for (const file of PINNED) cpSync(join(top, file), join(draft, basename(file)))
    const install = withoutShell(['npm', 'ci', '--ignore-scripts', '--no-audit', '--no-fund'])
    execFileSync(...install, { cwd: draft, stdio: ['ignore', 'ignore', 'inherit'] })
  })
  return join(folder, 'node_modules')
}

type Parts = typeof import('./release-parts.ts')

/** Unpacks the release's sources into a temporary folder, and calls `build` with it. */
async function withSources(release: Release, build: (source: string, parts: Parts) => Promise<void>): Promise<void> {
  const commit = commits[release]
  const dependencies = await installPinned()
  const source = mkdtempSync(join(tmpdir(), 'tabkeeper-release-'))
  try {
    const sources = git('archive', commit, 'package.json', 'src', 'workers', 'scripts', 'tsconfig.base.json')
    execFileSync('tar', ['-x'], { cwd: source, input: sources })
    // On Windows, only a junction needs no privilege. Other systems ignore the type.
    symlinkSync(dependencies, join(source, 'node_modules'), 'junction')
    const name = join(source, 'src/base/build.ts')
    writeFileSync(name, withBuildId(readFileSync(name, 'utf8'), commit))
    for (const file of BUNDLING_SCRIPTS) cpSync(join(top, file), join(source, 'today', basename(file)))
    await build(source, await import(pathToFileURL(join(source, 'today/release-parts.ts')).href))
  } finally {
    rmSync(source, { recursive: true, force: true })
  }
}

async function writeCommittedFixtures(release: Release): Promise<void> {
  const into = join(top, 'test/fixtures/releases', release)
  mkdirSync(into, { recursive: true })
  writeFileSync(join(into, 'examples.md'), examplesOf(commits[release]))
  if (COMPATIBLE_RELEASES.includes(release))
    await withSources(release, (source, { buildTasks }) => buildTasks(source, join(into, 'tasks.js')))
}

function releaseNamed(name: string): Release {
  const release = RELEASES.find((one) => one === name || name.startsWith(commits[one]))
  if (release === undefined) throw new Error(`${name} is no release or commit of test/fixtures/releases/commits.json.`)
  return release
}

const isCacheOnly = process.argv.includes('--cache')
const named = process.argv
  .slice(2)
  .filter((word) => word !== '--cache')
  .map(releaseNamed)
if (named.length === 0 && !isCacheOnly) throw new Error('Name a release or its commit, or pass --cache.')
if (!HAS_HISTORY) throw new Error(NO_HISTORY)
for (const release of named.length > 0 ? named : RELEASES) {
  await fillOnce(cacheOf(release), (draft) =>
    withSources(release, (source, { buildParts }) => buildParts(source, draft)),
  )
  if (!isCacheOnly) await writeCommittedFixtures(release)
}
