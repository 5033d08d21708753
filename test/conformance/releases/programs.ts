import { fc } from '../../fixtures/fast-check.ts'
import { bursts } from './programs/bursts.ts'
import { controls } from './programs/controls.ts'
import { departures } from './programs/departures.ts'
import { engines } from './programs/engines.ts'
import { holds } from './programs/holds.ts'
import type { Family } from './programs/parts.ts'
import { retention } from './programs/retention.ts'
import { schemas } from './programs/schemas.ts'
import { setups } from './programs/setups.ts'
import { steps } from './programs/steps.ts'
import { workflows } from './programs/workflows.ts'
import type { World } from './world.ts'

const FAMILIES = { workflows, controls, bursts, steps, engines, setups, departures, retention, schemas, holds }

export type FamilyName = keyof typeof FAMILIES
export type PlanOf<F extends FamilyName> = Parameters<(typeof FAMILIES)[F]['run']>[1]
export type Program = { [F in FamilyName]: { readonly family: F; readonly plan: PlanOf<F> } }[FamilyName]

export const FAMILY_NAMES = Object.keys(FAMILIES) as FamilyName[]

export function generate(family: FamilyName, count: number, seed = 1): Program[] {
  const plans = fc.sample<unknown>(FAMILIES[family].plans, { seed, numRuns: count, unbiased: true })
  return plans.map((plan) => ({ family, plan }) as Program)
}

export const runProgram = (world: World, { family, plan }: Program): Promise<void> =>
  (FAMILIES[family] as Family<unknown>).run(world, plan)
