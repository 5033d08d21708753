// Decides whether a download has grown enough to need a review.

/** A size may exceed its recorded figure by this percentage. */
const GROWTH_PERCENT_MAX = 2

export interface SizeComparison {
  /** The change in words, such as `+0.4 %`. */
  readonly change: string
  readonly needsReview: boolean
}

export function compareSize(bytes: number, recorded: number | undefined): SizeComparison {
  if (recorded === undefined) return { change: 'not recorded', needsReview: true }
  const percent = (100 * (bytes - recorded)) / recorded
  return { change: `${percent < 0 ? '' : '+'}${percent.toFixed(1)} %`, needsReview: percent > GROWTH_PERCENT_MAX }
}
