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
  // This only ends a test that hangs. A wait whose length matters has its own limit.
  timeout: 180_000,
  reporter: [['list'], ['json', { outputFile: `out/${name}.json` }]],
  use: { trace: 'off', screenshot: 'off', video: 'off' },
})
