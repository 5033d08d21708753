// `npm test` on a machine that has only Node, and perhaps a browser where its system keeps that.
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { withoutShell } from '../../scripts/programs.ts'
import { browserPaths } from '../browser/installed-browsers.ts'

test('browsers are looked for where macOS and Windows install them', () => {
  expect(browserPaths('darwin', { HOME: '/Users/me', PATH: '/opt/bin' })).toEqual(
    expect.arrayContaining([
      '/Applications/Google Chrome.app/Contents/MacOS/Google Chrome',
      '/Users/me/Applications/Microsoft Edge.app/Contents/MacOS/Microsoft Edge',
      '/opt/bin/chromium',
    ]),
  )
  const env = { PROGRAMFILES: 'C:\\Program Files', 'PROGRAMFILES(X86)': 'C:\\Program Files (x86)' }
  const onWindows = browserPaths('win32', env)
  expect(onWindows[0]).toBe('C:\\Program Files\\Google\\Chrome\\Application\\chrome.exe')
  expect(onWindows).toContain('C:\\Program Files (x86)\\Microsoft\\Edge\\Application\\msedge.exe')
})

test.each(['tsc', 'biome', 'vitest'])('%s starts without a shell or a PATH', (program) => {
  const env = { ...process.env, PATH: '' }
  const { stdout } = spawnSync(...withoutShell(['npx', program, '--version']), { encoding: 'utf8', env })
  expect(stdout).toMatch(/\d+\.\d+\.\d+/)
})

/** Runs two stages without a browser, in a project whose browser tests fail and whose others pass. */
function runWithoutBrowser(tier: string, ci: string): { status: number | null; lines: string[] } {
  const cwd = mkdtempSync(join(tmpdir(), 'a newcomer-'))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  const scripts = { sim: 'node -e 0 --', 'test:browser': 'node -e process.exitCode=1 --' }
  writeFileSync(join(cwd, 'package.json'), JSON.stringify({ scripts }))
  const main = fileURLToPath(new URL('../../scripts/stages/main.ts', import.meta.url))
  const env = { ...process.env, CI: ci, TABKEEPER_CHROMIUM: 'playwright', PLAYWRIGHT_BROWSERS_PATH: cwd }
  const args = [main, tier, 'smoke', 'sim-quick-walk']
  const { status, stdout } = spawnSync(process.execPath, args, { cwd, env, encoding: 'utf8' })
  return { status, lines: stdout.trim().split('\n') }
}

test('without a browser, npm test runs the rest, and says first and last what it has skipped', () => {
  const { status, lines } = runWithoutBrowser('test', '')
  const notice = [
    expect.stringMatching(/^SKIPPED smoke: .*readme\.spec/),
    expect.stringContaining('playwright install'),
  ]
  expect(lines.slice(0, 2)).toEqual(notice)
  expect(lines.slice(-3)).toEqual(['stages: 1 passed, 0 failed', ...notice])
  expect(status).toBe(0)
})

test.each([
  ['test', 'true'],
  ['ci', ''],
])('the tier %s with CI=%s skips nothing', (tier, ci) => {
  const { status, lines } = runWithoutBrowser(tier, ci)
  expect(lines.at(-1)).toBe('stages: 1 passed, 1 failed')
  expect(status).toBe(1)
})
