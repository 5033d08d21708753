import { expect, test } from 'vitest'
import type { Result } from '../../scripts/stages/run.ts'
import { refuseInWorkflow, skippedWithoutHistory } from '../../scripts/stages/without-history.ts'

const result = (name: string, skipped: number): Result => ({
  name,
  ok: true,
  tests: { passed: 1, skipped, failed: [] },
})

test('a run without the history names the stages that have skipped tests, and the remedy', () => {
  expect(skippedWithoutHistory([result('lint', 0)])).toBeNull()
  expect(skippedWithoutHistory([result('lint', 0), result('servers', 3)])).toMatch(
    /^SKIPPED servers: 3 of its tests\n.*git fetch --unshallow/,
  )
})

test('the GitHub workflow fails without the history', () => {
  expect(() => refuseInWorkflow({ GITHUB_ACTIONS: 'true' })).toThrow('fetch-depth: 0')
  expect(() => refuseInWorkflow({ CI: 'true' })).not.toThrow()
})
