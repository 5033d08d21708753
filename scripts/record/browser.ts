// `node scripts/record/browser.ts <release>` records what today's build stores in a browser, as
// test/fixtures/recordings/<release>/browser-*. Options of Playwright may follow.
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { withoutShell } from '../programs.ts'

const [release = '', ...options] = process.argv.slice(2)
if (!/^\d+\.\d+$/.test(release)) throw new Error('Name the release, as in `node scripts/record/browser.ts 1.2`.')

const command = ['npx', 'playwright', 'test', '--config', 'test/browser/recorder/playwright.config.ts', ...options]
const { status } = spawnSync(...withoutShell(command), {
  cwd: join(import.meta.dirname, '../..'),
  env: { ...process.env, RECORDED_RELEASE: release },
  stdio: 'inherit',
})
process.exitCode = status ?? 1
