import type { AddressInfo } from 'node:net'
import { fileURLToPath } from 'node:url'
import { build, type InlineConfig, type Plugin, preview } from 'vite'
import { blocksOf } from '../fixtures/documents.ts'
import { withShippedLibrary } from '../fixtures/shipped-library.ts'
import { test as base } from './fixtures.ts'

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

const PAGES = [...EXAMPLES.map((name) => `examples/${name}/index.html`), 'test/browser/pages/react-guide.html']

const configOf = (name: string, input: string[]): InlineConfig => ({
  root: top,
  configFile: `${top}examples/vite.config.ts`,
  logLevel: 'error',
  plugins: [reactGuide],
  build: {
    outDir: `out/${name}-${process.pid}`,
    minify: false,
    rolldownOptions: { input },
  },
  preview: { host: '127.0.0.1', port: 0 },
})

async function serveApplications(config: InlineConfig): Promise<string> {
  const shipped = await withShippedLibrary(config)
  const before = process.env['NODE_ENV']
  process.env['NODE_ENV'] = 'development'
  await build(shipped)
  process.env['NODE_ENV'] = before
  const { httpServer } = await preview(config)
  const address = httpServer.address() as AddressInfo
  return `http://127.0.0.1:${address.port}`
}

/**
 * The server runs until this process ends. (A fixture of Playwright's worker would give these tests
 * a browser of their own.)
 */
let serving: Promise<string> | null = null
let servingOcr: Promise<string> | null = null

/**
 * `applications`: the address of a server of applications that import the library by its name.
 * Their React is the one for development, whose StrictMode runs effects twice.
 *
 * `ocrTool`: the address of the OCR example. It has its own build, because its engines are large.
 */
export const test = base.extend<{ readonly applications: string; readonly ocrTool: string }>({
  applications: [
    // biome-ignore lint/correctness/noEmptyPattern: Playwright reads from it which fixtures are needed
    async ({}, use) => {
      serving ??= serveApplications(configOf('applications', PAGES))
      await use(await serving)
    },
    { timeout: 60_000 },
  ],
  ocrTool: [
    // biome-ignore lint/correctness/noEmptyPattern: Playwright reads from it which fixtures are needed
    async ({}, use) => {
      servingOcr ??= serveApplications(configOf('ocr', ['examples/ocr/index.html']))
      await use(`${await servingOcr}/examples/ocr/`)
    },
    { timeout: 60_000 },
  ],
})
