import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'

test('the bundles of page and workers are within their size limits', () => {
  const weigh = fileURLToPath(new URL('../../scripts/weigh.ts', import.meta.url))
  // The script exits with 1 if a bundle is too large. This call then throws with its output.
  expect(execFileSync(process.execPath, ['--import', 'tsx', weigh, '--no-browser'], { encoding: 'utf8' })).toContain(
    'worker: ',
  )
}, 240_000)
