// Builds the site of the browser tests and benchmarks, so that a page or a Web Worker loads a few
// files instead of some two hundred modules. The site gets its library from lib/, as an application
// does.
import { join } from 'node:path'
import { build, type InlineConfig, type Plugin, type Rolldown } from 'vite'
import { pageChunks } from '../../scripts/page-chunks.ts'
import { withShippedLibrary } from '../fixtures/shipped-library.ts'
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
  ['src/index.ts', 'src/inspector/index.ts', 'src/testing/index.ts', 'src/keeper/inline-worker.ts'],
  [
    ...['guest', 'job', 'mortal', 'photo', 'wasm'].map((name) => `test/browser/pages/${name}-handlers.ts`),
    'test/browser/pages/storage-faults.ts',
    'test/integration/nemesis/jobs/page.ts',
    'test/integration/nemesis/jobs/worker.ts',
  ],
  ['test/browser/intruder.ts'],
  ['test/browser/pages/file-store.ts', 'test/browser/pages/file-store-worker.ts'],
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

/** Selects the sources of a checkout instead of this checkout's lib/. */
export interface Sources {
  /** The checkout. The default is this one. */
  readonly top?: string
  /** Breaks the library on purpose. */
  readonly mutant?: Mutant
}

export const THIS_CHECKOUT: string = join(import.meta.dirname, '../..')

async function bundle(
  sources: Sources | undefined,
  input: Rolldown.InputOptions,
  output: Rolldown.OutputOptions = {},
): Promise<Site> {
  const { top = THIS_CHECKOUT, mutant } = sources ?? {}
  const plugins = (): Plugin[] => (mutant === undefined ? [] : [mutating(mutant)])
  const checks = { pluginTimings: false, ineffectiveDynamicImport: false, moduleLevelDirective: false }
  const config: InlineConfig = {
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
  }
  const built = await build(sources === undefined ? await withShippedLibrary(config) : config)
  if (!('output' in built)) throw new Error('The pages were not built in one go.')
  return new Map(built.output.map((file) => [`/${file.fileName}`, file.type === 'chunk' ? file.code : file.source]))
}

/** Builds the blank page, whose `window.tabkeeper` is the library. */
export function buildBlankPage(sources?: Sources): Promise<Site> {
  const top = sources?.top ?? THIS_CHECKOUT
  const input = join(top, BLANK)
  if (sources === undefined) return bundle(sources, { input })
  // The sources are split into the chunks that the package has.
  const { plugin, fileOf } = pageChunks(top, false)
  const codeSplitting = { includeDependenciesRecursively: false, groups: [{ name: fileOf, debugName: 'page' }] }
  return bundle(sources, { input, plugins: [plugin] }, { codeSplitting })
}

/** Builds one of GROUPS. */
export function buildGroup(group: readonly string[], sources?: Sources): Promise<Site> {
  const top = sources?.top ?? THIS_CHECKOUT
  if (group === PAGES) return bundle(sources, { input: PAGES.map((page) => join(top, page)) })
  const input = Object.fromEntries(group.map((path) => [path, join(top, path)]))
  return bundle(
    sources,
    { input, treeshake: !group.includes(FAULTY_REPLICA), preserveEntrySignatures: 'strict' },
    { entryFileNames: '[name]' },
  )
}
