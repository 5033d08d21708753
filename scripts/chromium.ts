// Prints which Chromium the tests will use, or exits with a sentence that says why there is none.
// With `--whole`, it looks for a complete browser: some tests do not run in a headless shell.
import { spawnSync } from 'node:child_process'
import { parseArgs } from 'node:util'
import { findChromium, findWholeChromium } from '../test/browser/chromium.ts'

try {
  const { values: flags } = parseArgs({ options: { whole: { type: 'boolean' } } })
  const { executablePath, env, source } = await (flags.whole ? findWholeChromium() : findChromium())
  const { stdout, stderr, status } = spawnSync(executablePath, ['--version'], {
    encoding: 'utf8',
    env: { ...process.env, ...env },
  })
  if (status !== 0) throw new Error(`${executablePath} does not start: ${stderr}`)
  console.log(`${stdout.trim()} (${source}: ${executablePath})`)
} catch (error) {
  console.error(error instanceof Error ? error.message : error)
  process.exitCode = 1
}
