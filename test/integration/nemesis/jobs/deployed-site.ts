// The site of `--deploy`. It serves today's package, until `deploy` replaces that by the package
// with the next version. The files of the first one stay, as on a site with hashed file names.
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { rolldown } from 'rolldown'
import { nextVersionLib } from '../../../fixtures/next-version.ts'
import { buildPackage } from '../../../fixtures/prebuilt.ts'
import { serveFolder } from '../../package/static-server.ts'
import type { NodeProgram } from './node-member.ts'

const TOP = join(import.meta.dirname, '../../../..')
const JOBS = 'test/integration/nemesis/jobs'

export interface DeployedSite {
  readonly origin: string
  /** The member in Node after its update. */
  readonly nextNode: NodeProgram
  deploy(): void
  close(): Promise<void>
}

/** Bundles a module of the workload, which then imports the library from this address. */
async function bundle(name: string, library: string): Promise<string> {
  const bundler = await rolldown({
    input: join(TOP, JOBS, name),
    plugins: [
      { name: 'library', resolveId: (id) => (id.includes('../src/') ? { id: library, external: true } : null) },
    ],
  })
  try {
    return (await bundler.generate()).output[0].code
  } finally {
    await bundler.close()
  }
}

/** Returns the files that a deployment replaces, by their paths. */
async function filesOf(build: 'today' | 'next'): Promise<Record<string, string>> {
  const library = `/${build}/index.js`
  const script = `window.isNextVersion = ${build === 'next'}; window.tabkeeper = await import('${library}')`
  return {
    'test/browser/pages/blank.html': `<!doctype html><link rel="icon" href="data:,"><script type="module">${script}</script>`,
    [`${JOBS}/page.ts`]: await bundle('page.ts', library),
    [`${JOBS}/worker.ts`]: await bundle('worker.ts', library),
  }
}

export async function serveDeployedSite(): Promise<DeployedSite> {
  await buildPackage()
  const nextLib = await nextVersionLib()
  const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-nemesis-'))
  const write = (files: Readonly<Record<string, string>>): void => {
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(folder, path)), { recursive: true })
      writeFileSync(join(folder, path), text)
    }
  }
  cpSync(join(TOP, 'lib'), join(folder, 'today'), { recursive: true })
  cpSync(nextLib, join(folder, 'next'), { recursive: true })
  write(await filesOf('today'))
  write({ 'handlers.mjs': await bundle('node-handlers.ts', pathToFileURL(join(nextLib, 'index.js')).href) })
  const next = await filesOf('next')
  const site = await serveFolder(folder, { 'cache-control': 'no-cache' })
  return {
    origin: new URL(site.url).origin,
    nextNode: { cli: [join(nextLib, 'cli.js')], handlers: join(folder, 'handlers.mjs') },
    deploy: () => write(next),
    async close() {
      await site.close()
      rmSync(folder, { recursive: true, force: true })
    },
  }
}
