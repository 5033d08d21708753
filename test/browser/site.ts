// Builds the site of the browser tests and benchmarks, so that a page or a Web Worker loads a few
// files instead of some two hundred modules.
import { join } from 'node:path'
import { build, type Plugin, type Rolldown } from 'vite'
import { pageChunks } from '../../scripts/page-chunks.ts'
import { edited, type Mutant } from '../simulation/mutant.ts'

/** Most tests open this page. It is built alone, so that it has the chunks of the package. */
const BLANK = 'test/browser/pages/blank.html'

/** It imports the replica's worker only for its side effects, which tree shaking would drop. */
const FAULTY_REPLICA = 'test/browser/pages/faulty-replica.ts'

/** The demo, and the other pages of tests and benchmarks. */
const PAGES: readonly string[] = [
  'index.html',
  'test/browser/pages/files.html',
  'test/browser/pages/platform.html',
  'bench/pages/ensemble.html',
  'bench/pages/tasks.html',
]

/**
 * Tests import these modules, or start them as Web Workers, by the paths of their sources. Those
 * of one group share one copy of the library.
 */
const MODULE_GROUPS: readonly (readonly string[])[] = [
  ['src/index.ts', 'src/inspector/index.ts', 'src/testing/index.ts'],
  [
    ...['guest', 'job', 'mortal', 'photo', 'wasm'].map((name) => `test/browser/pages/${name}-handlers.ts`),
    'test/browser/pages/storage-faults.ts',
    'test/integration/nemesis/jobs/page.ts',
    'test/integration/nemesis/jobs/worker.ts',
  ],
  ['test/browser/intruder.ts'],
  ['workers/replica.ts'],
  [FAULTY_REPLICA],
]

/** Few tests need these files, so each group is built only when one of its files is requested. */
export const GROUPS: readonly (readonly string[])[] = [PAGES, ...MODULE_GROUPS]

/** Applies a mutant to the sources as they are read. */
const mutating = ({ name, edits }: Mutant): Plugin => ({
  name: 'mutant',
  enforce: 'pre',
  transform: (source, id) =>
    edits.filter(({ file }) => id.endsWith(file)).reduce((text, edit) => edited(name, text, edit), source),
})

/** The built pages and their assets, by their paths in the site. */
export type Site = Map<string, string | Uint8Array>

async function bundle(
  top: string,
  mutant: Mutant | undefined,
  input: Rolldown.InputOptions,
  output: Rolldown.OutputOptions = {},
): Promise<Site> {
  const plugins = (): Plugin[] => (mutant === undefined ? [] : [mutating(mutant)])
  const checks = { pluginTimings: false, ineffectiveDynamicImport: false, moduleLevelDirective: false }
  const built = await build({
    root: top,
    configFile: join(top, 'vite.config.ts'),
    base: '/',
    logLevel: 'warn',
    plugins: plugins(),
    worker: { plugins, rolldownOptions: { checks, output: { comments: false } } },
    // Stack traces stay readable, and nothing is on the disk that another run could find.
    build: {
      write: false,
      minify: false,
      rolldownOptions: { ...input, checks, output: { ...output, comments: false } },
    },
  })
  if (!('output' in built)) throw new Error('The pages were not built in one go.')
  return new Map(built.output.map((file) => [`/${file.fileName}`, file.type === 'chunk' ? file.code : file.source]))
}

/** Builds the blank page of the checkout at `top`. A `mutant` breaks its library on purpose. */
export function buildBlankPage(top: string, mutant?: Mutant): Promise<Site> {
  const { plugin, fileOf } = pageChunks(top, false)
  const codeSplitting = { includeDependenciesRecursively: false, groups: [{ name: fileOf, debugName: 'page' }] }
  return bundle(top, mutant, { input: join(top, BLANK), plugins: [plugin] }, { codeSplitting })
}

/** Does the same for one of GROUPS. */
export function buildGroup(top: string, group: readonly string[], mutant?: Mutant): Promise<Site> {
  if (group === PAGES) return bundle(top, mutant, { input: PAGES.map((page) => join(top, page)) })
  const input = Object.fromEntries(group.map((path) => [path, join(top, path)]))
  return bundle(
    top,
    mutant,
    { input, treeshake: !group.includes(FAULTY_REPLICA), preserveEntrySignatures: 'strict' },
    { entryFileNames: '[name]' },
  )
}
