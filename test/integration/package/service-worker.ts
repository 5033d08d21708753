// Builds a service worker from the installed package, as one classic script.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Script } from 'node:vm'
import { build } from 'vite'
import { run } from './run.ts'

const PROGRAM = `import { Keeper, workerHost } from 'tabkeeper/service-worker'
addEventListener('sync', (event) => event.waitUntil(Keeper.open({ ensemble: 'app', host: workerHost() })))
`

/** Throws if Vite or esbuild fails, or leaves something that a service worker cannot run. */
export async function checkServiceWorker(folder: string, esbuild: string): Promise<void> {
  const entry = join(folder, 'service-worker.js')
  writeFileSync(entry, PROGRAM)
  await run(esbuild, [entry, '--bundle', '--minify', '--outfile=built/esbuild.js'], folder)
  const lib = { entry, name: 'worker', formats: ['iife' as const], fileName: () => 'vite.js' }
  await build({
    root: folder,
    configFile: false,
    logLevel: 'warn',
    build: { lib, outDir: 'built', emptyOutDir: false },
  })
  // Vite sets this to production, with which later commands would install no development tools.
  delete process.env['NODE_ENV']
  for (const name of ['esbuild', 'vite']) {
    const code = readFileSync(join(folder, `built/${name}.js`), 'utf8')
    // This throws for the syntax of modules, such as `import.meta`.
    new Script(code)
    if (/\bimport\(/.test(code)) throw new Error(`The service worker that ${name} has built calls import().`)
  }
}
