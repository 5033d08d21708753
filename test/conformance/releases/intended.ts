import type { Release } from '../../fixtures/releases/releases.ts'
import { type Difference, differences, type Observed } from './compare.ts'
import { IN_0_8 } from './intended/0.8.ts'
import { IN_0_9 } from './intended/0.9.ts'
import type { Intended } from './intended/entries.ts'
import type { Case } from './options/parts.ts'
import { isBefore } from './options.ts'
import type { Program } from './programs.ts'

/** The intended differences, by the version that has introduced them. */
export const INTENDED: Readonly<Record<string, readonly Intended[]>> = { '0.8': IN_0_8, '0.9': IN_0_9 }

/** Lists the differences from a release that no later version has announced. */
export function unintended(release: Release, program: Program | Case, before: Observed, after: Observed): Difference[] {
  const entries = Object.entries(INTENDED).flatMap(([version, list]) => (isBefore(release, version) ? list : []))
  return differences(before, after).filter(
    (one) => one.name === 'aborted' || !entries.some(({ allows }) => allows(one, { program, before, after })),
  )
}
