import { Standalone } from '../fixtures/standalone.ts'
import { differences } from './compare.ts'
import { play } from './player.ts'
import type { Scenario } from './scenario.ts'

/** Plays a scenario with our client and our server. Gives the differences from the recording. */
export async function run(scenario: Scenario): Promise<string[]> {
  const host = new Standalone({
    enforceQuota: scenario.server?.enforceQuota ?? false,
  })
  return differences(scenario, await play(scenario, host))
}
