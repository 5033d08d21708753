// Decides what a run does in a checkout without the git history, from which releases are built.
import { NO_HISTORY } from '../../test/fixtures/releases/built.ts'
import type { Result } from './run.ts'

/** Throws in the GitHub workflow, where a shallow checkout would silently test less. */
export function refuseInWorkflow(env: NodeJS.ProcessEnv): void {
  if (env['GITHUB_ACTIONS']) throw new Error(`${NO_HISTORY} In the workflow, check out with \`fetch-depth: 0\`.`)
}

/** Returns the last lines of such a run, or null if it has skipped nothing. */
export function skippedWithoutHistory(results: readonly Result[]): string | null {
  const lines = results
    .filter(({ tests }) => tests.skipped > 0)
    .map(({ name, tests }) => `SKIPPED ${name}: ${tests.skipped} of its tests`)
  return lines.length === 0 ? null : [...lines, `        ${NO_HISTORY}`].join('\n')
}
