// Builds the library as it was at a commit into a folder in test/browser/fixtures, for the old tabs
// of the browser tests: `npx tsx scripts/previous-build.ts <commit> [folder]`. The default folder
// is previous-build.
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { build } from 'vite'

const top = join(dirname(fileURLToPath(import.meta.url)), '..')
const git = (...args: string[]) => execFileSync('git', args, { cwd: top, maxBuffer: 2 ** 30 })

const [wanted, folder = 'previous-build'] = process.argv.slice(2)
// The folder is emptied first, so it must be a plain name.
if (wanted === undefined || !/^[\w-]+$/.test(folder))
  throw new Error('Usage: tsx scripts/previous-build.ts <commit> [name of a folder in test/browser/fixtures]')
const into = join(top, 'test/browser/fixtures', folder)
const commit = git('rev-parse', `${wanted}^{commit}`).toString().trim()
const source = mkdtempSync(join(tmpdir(), 'tabkeeper-previous-'))
try {
  const sources = git('archive', commit, 'package.json', 'src', 'workers', 'scripts', 'tsconfig.base.json')
  execFileSync('tar', ['-x', '-C', source], { input: sources })
  symlinkSync(join(top, 'node_modules'), join(source, 'node_modules'))
  // Some builds contain the text of small workers, which a plugin of that commit provides.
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
      outDir: into,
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
  writeFileSync(join(into, 'commit.txt'), `${commit}\n`)
} finally {
  rmSync(source, { recursive: true, force: true })
}
