// Builds the fixtures of a release: `npx tsx scripts/previous-build.ts <commit or number>`.
// test/fixtures/releases/releases.ts describes the files.
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type Plugin, rolldown } from 'rolldown'
import commits from '../test/fixtures/releases/commits.json' with { type: 'json' }
import { COMPATIBLE_RELEASES, RELEASES } from '../test/fixtures/releases/releases.ts'
import { buildInMemory } from './in-memory-build.ts'
import { buildPage } from './page-build.ts'
import { withBuildId } from './stamp-build.ts'

const top = join(dirname(fileURLToPath(import.meta.url)), '..')
const git = (...args: string[]): Buffer => execFileSync('git', args, { cwd: top, maxBuffer: 2 ** 30 })

/** Node starts no Web Worker, so its fixtures leave out their texts. */
const withoutWorkerTexts: Plugin = {
  name: 'without-worker-texts',
  resolveId: (id: string) => (id.startsWith('virtual:worker/') ? `\0${id}` : null),
  load: (id: string) => (id.startsWith('\0virtual:worker/') ? "export default ''" : null),
}

/** Bundles a module into one file. Packages with native code remain imports. */
async function buildModule(
  source: string,
  entry: string,
  file: string,
  platform: 'node' | 'browser' = 'node',
): Promise<void> {
  const bundle = await rolldown({
    cwd: source,
    input: entry,
    platform,
    plugins: [withoutWorkerTexts],
    // Of the commands, only `tabkeeper work` imports the page's entry point, and no test runs that.
    external: [
      'ws',
      'classic-level',
      'node-datachannel',
      'pg',
      ...(entry.endsWith('cli.ts') ? ['../../index.ts'] : []),
    ],
    transform: { target: 'node20' },
  })
  await bundle.write({ file, format: 'es', minify: true, codeSplitting: false })
  await bundle.close()
}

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

/** The files that a simulated tab needs, each with the paths that it has had. */
const TASK_PARTS = [
  ['client/client'],
  ['files/host'],
  ['files/port'],
  ['task-dispatcher/dispatcher', 'tasks/dispatcher/dispatcher'],
  ['task-dispatcher/watch-queues', 'tasks/dispatcher/watch-queues'],
  ['tasks/task-queue', 'tasks/queue/task-queue'],
  ['task-worker/unfit-error', 'tasks/worker/unfit-error'],
  ['testing/loaded-extras'],
  ['task-dispatcher/leaders-dispatcher', 'tasks/dispatcher/leaders-dispatcher'],
]

const [named = ''] = process.argv.slice(2)
const release = RELEASES.find((one) => one === named || named.startsWith(commits[one]))
if (release === undefined) throw new Error('Name a release or a commit of test/fixtures/releases/commits.json.')
const commit = commits[release]
const into = join(top, 'test/fixtures/releases', release)
const source = mkdtempSync(join(tmpdir(), 'tabkeeper-release-'))
try {
  const sources = git('archive', commit, 'package.json', 'src', 'workers', 'scripts', 'tsconfig.base.json')
  execFileSync('tar', ['-x', '-C', source], { input: sources })
  symlinkSync(join(top, 'node_modules'), join(source, 'node_modules'))
  const name = join(source, 'src/base/build.ts')
  writeFileSync(name, withBuildId(readFileSync(name, 'utf8'), commit))
  rmSync(into, { recursive: true, force: true })
  await buildPage(source, join(into, 'page'))
  await buildModule(source, 'src/node/cli.ts', join(into, 'cli.js'))
  const worker = 'src/cloudflare/index.ts'
  if (existsSync(join(source, worker))) await buildModule(source, worker, join(into, 'cloudflare.js'), 'browser')
  if (existsSync(join(source, 'src/node/host/member-folder.ts'))) {
    const member = "export { Keeper } from './src/index.ts'\nexport { nodeHost } from './src/node/index.ts'\n"
    writeFileSync(join(source, 'member.ts'), member)
    await buildModule(source, 'member.ts', join(into, 'node.js'))
    writeFileSync(join(into, 'in-memory.js'), await buildInMemory(source, { minify: true }))
  }
  writeFileSync(join(into, 'examples.md'), examplesOf(commit))
  if (COMPATIBLE_RELEASES.includes(release)) {
    // Each part is in the first of its files that the release has.
    const parts = TASK_PARTS.flatMap((files) => files.find((file) => existsSync(join(source, `src/${file}.ts`))) ?? [])
    writeFileSync(join(source, 'tasks.ts'), parts.map((part) => `export * from './src/${part}.ts'\n`).join(''))
    await buildModule(source, 'tasks.ts', join(into, 'tasks.js'))
  }
} finally {
  rmSync(source, { recursive: true, force: true })
}
