// Builds the fixtures of a release into test/releases/<commit>:
// `npx tsx scripts/previous-build.ts <commit>`. test/releases/releases.ts describes the files.
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { rolldown } from 'rolldown'
import { build } from 'vite'
import { PREVIOUS_RELEASE } from '../test/releases/releases.ts'
import { withBuildId } from './stamp-build.ts'

const top = join(dirname(fileURLToPath(import.meta.url)), '..')
const git = (...args: string[]): Buffer => execFileSync('git', args, { cwd: top, maxBuffer: 2 ** 30 })

/** Builds the library for a page, with its workers and lazy chunks. */
async function buildPage(source: string, outDir: string): Promise<void> {
  // Some releases embed the text of their workers, which a plugin of that commit provides.
  const texts = join(source, 'scripts/worker-texts.ts')
  const plugins = existsSync(texts) ? [(await import(pathToFileURL(texts).href)).workerTexts()] : []
  await build({
    root: source,
    plugins,
    configFile: false,
    base: './',
    logLevel: 'warn',
    worker: { format: 'es', rolldownOptions: { output: { entryFileNames: '[name].js' } } },
    build: {
      outDir,
      emptyOutDir: true,
      target: 'es2022',
      minify: true,
      modulePreload: false,
      rolldownOptions: {
        input: join(source, 'src/index.ts'),
        preserveEntrySignatures: 'strict',
        output: { entryFileNames: 'tabkeeper.js', chunkFileNames: '[name].js', assetFileNames: '[name][extname]' },
      },
    },
  })
}

/** Bundles a module for Node into one file. Packages with native code remain imports. */
async function buildForNode(source: string, entry: string, file: string): Promise<void> {
  const bundle = await rolldown({
    cwd: source,
    input: entry,
    platform: 'node',
    external: ['ws', 'classic-level', 'node-datachannel'],
    transform: { target: 'node20' },
  })
  await bundle.write({ file, format: 'es', minify: true, codeSplitting: false })
  await bundle.close()
}

/** Returns the code blocks of the README and the guides, under the path of each document. */
function examplesOf(commit: string): string {
  const documents = git('ls-tree', '-r', '--name-only', commit, 'README.md', 'docs/guides').toString().trim()
  const sections = documents.split('\n').map((path) => {
    const text = git('show', `${commit}:${path}`).toString()
    return [`## ${path}`, ...(text.match(/^```\w*\n.*?^```$/gms) ?? [])].join('\n\n')
  })
  return `${sections.join('\n\n')}\n`
}

const [commit = ''] = process.argv.slice(2)
// The commit names a folder that is emptied, so it must not contain a path.
if (!/^[0-9a-f]{7,40}$/.test(commit)) throw new Error('Usage: tsx scripts/previous-build.ts <hash of a commit>')
const into = join(top, 'test/releases', commit)
const source = mkdtempSync(join(tmpdir(), 'tabkeeper-release-'))
try {
  const sources = git('archive', commit, 'package.json', 'src', 'workers', 'scripts', 'tsconfig.base.json')
  execFileSync('tar', ['-x', '-C', source], { input: sources })
  symlinkSync(join(top, 'node_modules'), join(source, 'node_modules'))
  const name = join(source, 'src/base/build.ts')
  writeFileSync(name, withBuildId(readFileSync(name, 'utf8'), commit))
  rmSync(into, { recursive: true, force: true })
  await buildPage(source, join(into, 'page'))
  await buildForNode(source, 'src/node/cli.ts', join(into, 'cli.js'))
  writeFileSync(join(into, 'examples.md'), examplesOf(commit))
  if (commit === PREVIOUS_RELEASE) {
    const parts = [
      'client/client',
      'files/host',
      'files/port',
      'tasks/dispatcher/dispatcher',
      'tasks/dispatcher/watch-queues',
      'tasks/queue/task-queue',
      'tasks/worker/unfit-error',
    ]
    writeFileSync(join(source, 'tasks.ts'), parts.map((part) => `export * from './src/${part}.ts'\n`).join(''))
    await buildForNode(source, 'tasks.ts', join(into, 'tasks.js'))
  }
} finally {
  rmSync(source, { recursive: true, force: true })
}
