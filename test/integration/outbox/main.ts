// `npm run test:outbox`: uses examples/outbox through its controls in Chromium, Firefox and WebKit.
// `-- WORD…` selects engines. It runs in a network namespace of its own, whose interface goes up and
// down, so that `navigator.onLine` is the browser's own. It needs Linux and root.
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { chromiumArgs, findChromium } from '../../browser/chromium.ts'
import type { Browser } from '../engines/browser.ts'
import { launch } from '../engines/engines.ts'
import { Trail, within } from '../engines/trail.ts'
import { launchWebKit } from '../engines/webkit.ts'
import { buildPage, createInterfaces, Site } from './site.ts'
import { story } from './story.ts'

const ENGINES: Readonly<Record<string, (profile: string) => Promise<Browser>>> = {
  async chromium(userDataDir) {
    const { executablePath, env } = await findChromium()
    return launch({ executablePath, env: { ...process.env, ...env }, args: chromiumArgs(), userDataDir })
  },
  firefox: (userDataDir) =>
    launch({
      browser: 'firefox',
      executablePath: '/usr/bin/firefox-esr',
      userDataDir,
      // Automation switches off Firefox's detection of the network, unless it is told otherwise.
      extraPrefsFirefox: { 'network.manage-offline-status': true, 'remote.prefs.recommended': false },
    }),
  webkit: launchWebKit,
}

if (process.env['OUTBOX_ISOLATED'] === undefined) {
  const command = ['--net', process.execPath, ...process.execArgv, ...process.argv.slice(1)]
  const { status, error } = spawnSync('unshare', command, {
    stdio: 'inherit',
    env: { ...process.env, OUTBOX_ISOLATED: '1' },
  })
  if (error) throw error
  process.exit(status ?? 1)
}

const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-outbox-'))
try {
  createInterfaces()
  await buildPage(join(folder, 'page'))
  for (const name of process.argv.length > 2 ? process.argv.slice(2) : Object.keys(ENGINES)) {
    const start = ENGINES[name]
    if (start === undefined)
      throw new Error(`There is no engine ${name}; there are: ${Object.keys(ENGINES).join(', ')}.`)
    const began = performance.now()
    const site = await Site.start(join(folder, 'page'), join(folder, `${name}-uploads`))
    const trail = new Trail()
    const browser = trail.follow(await within(start(join(folder, name))), name)
    try {
      await within(story(browser, site))
      console.log(`passed  ${browser.version} (${Math.round((performance.now() - began) / 1000)} s)`)
    } catch (error) {
      process.exitCode = 1
      console.log(`FAILED  ${browser.version}`, error, site.requests.slice(-8), trail.report())
    } finally {
      await browser.kill()
      site.close()
    }
  }
} finally {
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
}
process.exit()
