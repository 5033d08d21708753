// The differences from the latest release that are intended. A new release empties the list.
import { type Difference, differences, type Observed } from './compare.ts'
import type { Program } from './programs.ts'

interface Runs {
  readonly program: Program
  readonly before: Observed
  readonly after: Observed
}

export interface Intended {
  /** Words from the row of docs/guides/upgrading.md that announces the change. */
  readonly row: string
  /** A program that shows the difference, so that no entry outlives its reason. */
  readonly example: Program
  /** Names the programs, the observations and their new values as narrowly as it can. */
  readonly allows: (difference: Difference, runs: Runs) => boolean
}

export const INTENDED: readonly Intended[] = []

export const unintended = (program: Program, before: Observed, after: Observed): Difference[] =>
  differences(before, after).filter(
    (one) => one.name === 'aborted' || !INTENDED.some(({ allows }) => allows(one, { program, before, after })),
  )
