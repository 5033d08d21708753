// Builds the examples with the library in lib/, as applications would.
import { fileURLToPath } from 'node:url'
import { build, type InlineConfig, type Plugin } from 'vite'
import { blocksOf } from '../fixtures/documents.ts'
import { withShippedLibrary } from '../fixtures/shipped-library.ts'

const top = fileURLToPath(new URL('../..', import.meta.url))
const EXAMPLES = [
  'one-tab-polls',
  'shared-settings',
  'spread-job',
  'convert-photos',
  'outbox',
  'board',
  'invitation',
  'who-is-here',
  'shared-text',
]

/**
 * `virtual:react-guide` has the examples of the React guide that are marked to run, in their order.
 */
const reactGuide: Plugin = {
  name: 'react-guide',
  resolveId: (id) => (id.startsWith('virtual:react-guide') ? id.replace('virtual:', top) : null),
  load(id) {
    if (!id.startsWith(`${top}react-guide`)) return null
    const codes = blocksOf('test/browser/react-guide.spec.ts', 'docs/guides/react.md', 5)
    const example = /(\d+)\.tsx$/.exec(id)?.[1]
    if (example !== undefined) return codes[Number(example) - 1]
    const imports = codes.map((_, i) => `() => import('virtual:react-guide-${i + 1}.tsx')`)
    return `export const examples = [${imports.join()}]`
  },
}

/** The pages of each build. The OCR example has its own, because its engines are large. */
const PAGES = {
  applications: [...EXAMPLES.map((name) => `examples/${name}/index.html`), 'test/browser/pages/react-guide.html'],
  ocr: ['examples/ocr/index.html'],
}

export type BuildName = keyof typeof PAGES

/** Returns the configuration of a build. Without `isShared`, its folder belongs to this process. */
export const configOf = (name: BuildName, { isShared }: { readonly isShared: boolean }): InlineConfig => ({
  root: top,
  configFile: `${top}examples/vite.config.ts`,
  logLevel: 'error',
  plugins: [reactGuide],
  build: {
    outDir: isShared ? `out/${name}` : `out/${name}-${process.pid}`,
    minify: false,
    rolldownOptions: { input: PAGES[name] },
  },
  preview: { host: '127.0.0.1', port: 0 },
})

/** Changes `NODE_ENV` meanwhile, so no other build may run in this process. */
export async function buildApplications(config: InlineConfig): Promise<void> {
  const shipped = await withShippedLibrary(config)
  const before = process.env['NODE_ENV']
  process.env['NODE_ENV'] = 'development'
  await build(shipped)
  process.env['NODE_ENV'] = before
}
