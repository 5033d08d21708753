import { defineConfig } from '@playwright/test'

// Two runs at the same time have two names, so that neither writes into the other's files.
const name = process.env['BROWSER_TESTS'] ?? 'playwright'

// One worker, no retries: a test that passes the second time has found something.
export default defineConfig({
  testDir: 'test/browser',
  outputDir: `out/${name}`,
  workers: 1,
  retries: 0,
  forbidOnly: true,
  // These limits only end a test that hangs, so no test depends on a fast machine.
  timeout: 300_000,
  expect: { timeout: 60_000, toPass: { timeout: 60_000 } },
  reporter: [['list'], ['json', { outputFile: `out/${name}.json` }]],
  use: { trace: 'off', screenshot: 'off', video: 'off' },
})
