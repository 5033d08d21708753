import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { SWITCH_ON } from '../../browser/debug-log.ts'
import { REMOTE_WORKER, workerScript } from '../../browser/worker-scripts.ts'
import { nextVersionLib } from '../../fixtures/next-version.ts'
import { buildPackage } from '../../fixtures/prebuilt.ts'
import { run } from '../package/run.ts'
import { type Site, serveFolder } from '../package/static-server.ts'

const LIBRARY = './node_modules/tabkeeper/lib/index.js'

/**
 * An application that opens its keeper when it loads, as applications do. Its address has the
 * ensemble's name, and perhaps a signaling server or a session timeout. With `unopened`, it waits
 * for a call of `openKeeper`. `troubles` has all errors that it did not catch.
 */
const applicationWith = (library: string): string => `<!doctype html>
<html lang="en">
  <head>
    <meta charset="utf-8" />
    <link rel="icon" href="data:," />
    <title>An application</title>
    <script type="importmap">{ "imports": { "tabkeeper": "${library}" } }</script>
    <script>
      ${SWITCH_ON}
      window.troubles = []
      addEventListener('error', ({ message, error }) => troubles.push(error?.stack ?? message))
      addEventListener('unhandledrejection', ({ reason }) => troubles.push(reason?.stack ?? String(reason)))
      const { ensemble, signaling, sessionTimeout, unopened } = Object.fromEntries(new URLSearchParams(location.search))
      const options = { ensemble, ...(signaling && { signaling: [signaling], secret: 'open sesame' }) }
      if (sessionTimeout) options.sessionTimeout = Number(sessionTimeout)
      // WebKit may report a page as loaded before its modules have run, but never before this
      // script.
      window.openKeeper = async () => {
        const { Keeper } = await import('tabkeeper')
        window.keeper = await Keeper.open(options)
      }
      window.opened = unopened ? null : openKeeper()
    </script>
  </head>
  <body></body>
</html>
`

const ELSEWHERE = `<!doctype html>
<html lang="en">
  <head>
    <meta charset="utf-8" />
    <link rel="icon" href="data:," />
    <title>Another page of the site</title>
  </head>
  <body></body>
</html>
`

/** Import maps do not count in Workers. */
const JOBS = `import { serveTasks } from '${LIBRARY}'
serveTasks({ square: (n) => n * n })
`

/**
 * Packs the library and serves it from a folder, as it is, to an application without a bundler:
 * `index.html`, `elsewhere.html` and the workers `jobs.js` and `worker-keeper.js`.
 */
export async function serveApplication(top: string, folder: string): Promise<Site> {
  await buildPackage()
  const args = ['pack', '--json', '--ignore-scripts', '--pack-destination', folder]
  const [{ filename }] = JSON.parse(await run('npm', args, top)) as [{ readonly filename: string }]
  const installed = join(folder, 'node_modules/tabkeeper')
  mkdirSync(installed, { recursive: true })
  await run('tar', ['-xzf', join(folder, filename), '--strip-components', '1', '-C', installed], folder)
  writeFileSync(join(folder, 'index.html'), applicationWith(LIBRARY))
  writeFileSync(join(folder, 'elsewhere.html'), ELSEWHERE)
  writeFileSync(join(folder, 'jobs.js'), JOBS)
  writeFileSync(join(folder, 'worker-keeper.js'), await workerScript(REMOTE_WORKER))
  return await serveFolder(folder)
}

/** Adds `next.html` to that folder: the same application with the library of the next version. */
export async function addNextVersion(folder: string): Promise<void> {
  cpSync(await nextVersionLib(), join(folder, 'next'), { recursive: true })
  writeFileSync(join(folder, 'next.html'), applicationWith('./next/index.js'))
}
