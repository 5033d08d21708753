// The builds that the benches `map`, `open`, `idle` and `errors` measure. Set BASELINE to the `lib`
// folder of another build, such as an earlier release, to compare it with today's.
import { fileURLToPath } from 'node:url'
import { buildPackage } from '../test/fixtures/prebuilt.ts'

export type KeeperBuild = 'today' | 'baseline'

const BASELINE = process.env['BASELINE']

export const KEEPER_BUILDS: readonly KeeperBuild[] = BASELINE ? ['baseline', 'today'] : ['today']

/** Builds today's package, and returns the `lib` folder of each build by its name. */
export async function libraries(): Promise<Record<string, string>> {
  await buildPackage()
  const today = fileURLToPath(new URL('../lib', import.meta.url))
  return BASELINE ? { baseline: BASELINE, today } : { today }
}
