// How to declare an intended difference.
import { areAlike, type Difference, type Observed } from '../compare.ts'
import type { Case } from '../options/parts.ts'
import { ALL_CASES } from '../options.ts'
import type { FamilyName, PlanOf, Program } from '../programs.ts'

interface Runs {
  readonly program: Program | Case
  readonly before: Observed
  readonly after: Observed
}

export interface Intended {
  /** Words from the row of docs/reference/upgrading.md that announces the change. */
  readonly row: string
  /** Programs that must each show the difference, so that no entry outlives its reason. */
  readonly examples: readonly (Program | Case)[]
  /** Names the programs, the observations and their new values as narrowly as it can. */
  readonly allows: (difference: Difference, runs: Runs) => boolean
}

/** Creates an entry for the generated programs of one family. */
export function intended<F extends FamilyName>(
  row: string,
  family: F,
  example: PlanOf<F>,
  allows: (difference: Difference, plan: PlanOf<F>, runs: Runs) => boolean,
): Intended {
  return {
    row,
    examples: [{ family, plan: example } as Program],
    allows: (difference, runs) =>
      'family' in runs.program &&
      runs.program.family === family &&
      allows(difference, runs.program.plan as PlanOf<F>, runs),
  }
}

/** Creates an entry for the cases whose names match. It allows only these new values. */
export function intendedIn(row: string, names: RegExp, expected: Observed): Intended {
  return {
    row,
    examples: ALL_CASES.filter(({ name }) => names.test(name)),
    allows: (difference, { program }) => 'name' in program && names.test(program.name) && becomes(difference, expected),
  }
}

export const becomes = ({ name, after }: Difference, expected: Observed): boolean =>
  name in expected && areAlike(name, after, expected[name])

/** True for a cost that has grown by no more than its limit. */
export const growsBy = ({ name, before, after }: Difference, limits: Readonly<Record<string, number>>): boolean =>
  name in limits && Number(after) - Number(before) <= Number(limits[name])
