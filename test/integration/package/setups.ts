import { type ChildProcess, spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../fixtures/free-ports.ts'
import { angular } from './angular.ts'
import { page } from './app.ts'
import { ofGuide } from './guide.ts'
import { installWith, MANAGERS } from './managers.ts'
import { npmInstall, run } from './run.ts'
import { type App, type Setup, write } from './setup.ts'
import { type Site, serveFolder } from './static-server.ts'

/** Serves what a bundler has written to `out/`, with a page that loads its `main.js`. */
async function built({ folder }: App, html = page('./main.js')): Promise<Site> {
  write(folder, { 'out/index.html': html })
  return serveFolder(join(folder, 'out'))
}

/** Waits until the development server answers. */
async function served(process: ChildProcess, url: string): Promise<Site> {
  const close = async (): Promise<void> => {
    const ended = new Promise((resolve) => process.once('exit', resolve))
    if (process.kill()) await ended
  }
  for (const deadline = Date.now() + 30_000; ;) {
    if (
      await fetch(url).then(
        ({ ok }) => ok,
        () => false,
      )
    )
      return { url, close }
    if (Date.now() > deadline || process.exitCode !== null) {
      await close()
      throw new Error(`Nothing answers at ${url}.`)
    }
    await new Promise((resolve) => setTimeout(resolve, 100))
  }
}

/** Vite 5 and 6 refuse `await` outside functions, unless they are told of a newer target. */
const inAFunction = (program: string): string => {
  const imports = program.match(/^import .*$/gm) ?? []
  return `${imports.join('\n')}\nconst main = async () => {${program.replace(/^import .*$/gm, '')}}\nmain()\n`
}

const vite = (version: string, change = (program: string): string => program): Setup[] => [
  {
    name: `Vite ${version}`,
    packages: [`vite@${version}`],
    async serve(app) {
      const main = readFileSync(join(app.folder, 'main.js'), 'utf8')
      write(app.folder, { 'index.html': page('./main.js'), 'main.js': change(main) })
      await app.bin('vite', 'build', '--logLevel', 'warn')
      return serveFolder(join(app.folder, 'dist'))
    },
  },
  {
    name: `the development server of Vite ${version}`,
    packages: [`vite@${version}`],
    async serve({ folder }) {
      write(folder, { 'index.html': page('./main.js') })
      const [port = 0] = await freePorts(1)
      const args = ['--host', '127.0.0.1', '--port', `${port}`, '--strictPort', '--logLevel', 'warn']
      const server = spawn(process.execPath, [join(folder, 'node_modules/vite/bin/vite.js'), ...args], {
        cwd: folder,
        stdio: ['ignore', 'inherit', 'inherit'],
      })
      return served(server, `http://127.0.0.1:${port}/`)
    },
  },
]

/** Vite bundles a Worker into one file unless it is told otherwise. */
const JOBS = "import { serveTasks } from 'tabkeeper'\nserveTasks({ square: (n) => n * n })\n"
const USES_JOBS = `
const jobs = shared.queue('jobs')
await jobs.worker(() => new Worker(new URL('./jobs.js', import.meta.url), { type: 'module' }))
const task = await jobs.add('square', 7)
const squared = await task.result()
if (squared !== 49) throw new Error('A Worker said that 7 * 7 is ' + squared)
`

const withJobs: Setup = {
  name: 'Vite 8 with tasks in a Worker',
  packages: ['vite@8'],
  quick: true,
  async serve(app) {
    const main = readFileSync(join(app.folder, 'main.js'), 'utf8')
    write(app.folder, {
      'index.html': page('./main.js'),
      'jobs.js': JOBS,
      'main.js': main.replace('window.app =', `${USES_JOBS}\nwindow.app =`),
    })
    await app.bin('vite', 'build', '--logLevel', 'warn')
    return serveFolder(join(app.folder, 'dist'))
  },
}

/** Has all entry points that pages use. Each way to start the worker opens a keeper. */
const ALL_ENTRIES = `
import { showInspector } from 'tabkeeper/inspector'
import { inlineWorker } from 'tabkeeper/inline-worker'
import { KeeperProvider } from 'tabkeeper/react'
import { TestEnsemble } from 'tabkeeper/testing'
const own = () => new Worker(new URL('./replica.js', import.meta.url), { type: 'module' })
for (const worker of [own, inlineWorker])
  showInspector(document.body, await Keeper.open({ ensemble: 'entry-points', worker })).close()
if (typeof KeeperProvider !== 'function' || typeof TestEnsemble !== 'function') throw new Error('An entry point is empty')
`

const managed = Object.entries(MANAGERS).map(
  ([name, manager]): Setup => ({
    name: `an application of ${name}`,
    packages: ['vite@8'],
    manager,
    async serve(app) {
      write(app.folder, { 'index.html': page('./main.js') })
      await app.bin('vite', 'build', '--logLevel', 'warn')
      return serveFolder(join(app.folder, 'dist'))
    },
  }),
)

/**
 * The library comes from another origin. `strict`: the page's policy allows no more than the guide
 * says.
 */
const fromCdn = (strict: boolean): Setup => ({
  name: strict ? 'a CDN under a strict policy' : 'a CDN',
  packages: [],
  async serve({ folder }) {
    const cdn = await serveFolder(join(folder, 'node_modules'))
    const imports = { tabkeeper: `${cdn.url}tabkeeper/lib/min/index.js` }
    const map = `<script type="importmap" nonce="of-this-page">${JSON.stringify({ imports })}</script>`
    write(folder, { 'cdn/index.html': page('../main.js', map) })
    const scripts = `script-src 'self' 'nonce-of-this-page' ${cdn.url}`
    const policy = `default-src 'none'; img-src data:; ${scripts}; ${ofGuide(/`(worker-src blob:)`/)}`
    const site = await serveFolder(folder, strict ? { 'content-security-policy': policy } : {})
    return {
      url: `${site.url}cdn/`,
      async close() {
        await site.close()
        await cdn.close()
      },
    }
  },
})

export const SETUPS: readonly Setup[] = [
  ...vite('8'),
  withJobs,
  ...vite('7'),
  ...vite('6', inAFunction),
  ...vite('5', inAFunction),
  ...managed,
  {
    name: 'webpack',
    packages: ['webpack@5', 'webpack-cli@8'],
    async serve(app) {
      await app.bin(
        'webpack',
        '--mode',
        'production',
        '--entry',
        './main.js',
        '--output-path',
        'out',
        '--stats',
        'errors-only',
      )
      return built(app)
    },
  },
  {
    name: 'Rspack',
    packages: ['@rspack/core', '@rspack/cli'],
    async serve(app) {
      write(app.folder, {
        'rspack.config.js':
          "export default { mode: 'production', entry: './main.js', output: { path: import.meta.dirname + '/out' } }\n",
      })
      await app.bin('rspack', 'build')
      return built(app)
    },
  },
  {
    name: 'Parcel',
    // Parcel 2.16 asks for any 1.x of this parser, and fails with the newest.
    packages: ['parcel@2', '@lezer/lr@1.4.2', 'react'],
    async serve(app) {
      const main = readFileSync(join(app.folder, 'main.js'), 'utf8')
      write(app.folder, {
        'index.html': page('./main.js'),
        'main.js': main.replace('window.app =', `${ALL_ENTRIES}\nwindow.app =`),
        'replica.js': "import 'tabkeeper/worker'\n",
      })
      const before = readFileSync(join(app.folder, 'package.json'), 'utf8')
      await app.bin('parcel', 'build', 'index.html', '--dist-dir', 'out', '--public-url', './')
      if (readFileSync(join(app.folder, 'package.json'), 'utf8') !== before)
        throw new Error('Parcel has installed another package for it.')
      return serveFolder(join(app.folder, 'out'))
    },
  },
  {
    name: 'esbuild',
    quick: true,
    packages: ['esbuild'],
    async serve(app) {
      await app.bin('esbuild', 'main.js', '--bundle', '--format=esm', '--outdir=out', '--log-level=error')
      return built(app)
    },
  },
  {
    name: 'Rollup',
    packages: ['rollup@5', '@rollup/plugin-node-resolve'],
    async serve(app) {
      await app.bin('rollup', 'main.js', '--dir', 'out', '--format', 'es', '--plugin', 'node-resolve', '--silent')
      return built(app)
    },
  },
  angular,
  {
    name: 'Next.js',
    packages: ['next@16', 'react@19', 'react-dom@19'],
    async serve(app) {
      write(app.folder, {
        'next.config.mjs': "export default { output: 'export' }\n",
        'app/layout.jsx': 'export default ({ children }) => <html lang="en"><body>{children}</body></html>\n',
        'app/page.jsx': `'use client'
import { useEffect } from 'react'
export default function Page() {
  useEffect(() => void import('../main.js'), [])
  return <p>An application</p>
}
`,
      })
      await app.bin('next', 'build')
      return serveFolder(join(app.folder, 'out'))
    },
  },
  {
    name: 'no bundler',
    packages: [],
    async serve({ folder }) {
      const imports = { tabkeeper: './node_modules/tabkeeper/lib/index.js' }
      write(folder, {
        'index.html': page('./main.js', `<script type="importmap">${JSON.stringify({ imports })}</script>`),
      })
      return serveFolder(folder)
    },
  },
  { ...fromCdn(false), quick: true },
  fromCdn(true),
  {
    name: 'Trusted Types',
    packages: [],
    async serve({ folder }) {
      const imports = { tabkeeper: './node_modules/tabkeeper/lib/index.js' }
      const allows = ofGuide(/^(<script>\n {2}trustedTypes[^`]*)^```/m)
      write(folder, {
        'index.html': page('./main.js', `${allows}<script type="importmap">${JSON.stringify({ imports })}</script>`),
      })
      return serveFolder(folder, { 'content-security-policy': "require-trusted-types-for 'script'" })
    },
  },
]

/** Installs the set-up in `folder`, which is its own. */
export async function install(setup: Setup, folder: string, tarball: string, program: string): Promise<App> {
  write(folder, {
    'package.json': JSON.stringify({ name: 'app', private: true, type: 'module' }),
    'main.js': program,
  })
  const { manager, packages } = setup
  if (manager !== undefined) return { folder, bin: await installWith(manager, folder, tarball, packages) }
  await npmInstall([tarball, ...packages], folder)
  return { folder, bin: (name, ...args) => run(join(folder, 'node_modules/.bin', name), args, folder) }
}
