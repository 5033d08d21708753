// Explains roles and elections from the members' reports.
import type { Ballot, Status } from './status.ts'
import { compareZxids } from './zxid.ts'

/** What the explanation of a role needs to know of the whole ensemble. */
export interface Company {
  readonly members: number
  readonly browsers: number
  /** Returns the letter of a replica, or `?` if no page runs it. */
  letterOf(replica: number): string
}

function whyNoVote({ voters }: Status, { members, browsers, letterOf }: Company): string {
  if (voters.length > 1) return `No vote: ${voters.length} voters are enough`
  if (voters.every((voter) => letterOf(voter) === '?')) return 'No vote: the only voter is not a tab'
  if (browsers === 2) return 'No vote: of two browsers, only one votes'
  if (members <= 2) return 'No vote: two voters are no safer than one'
  return 'Gets a vote once it has kept up for a moment'
}

export function reasonForRole(status: Status, company: Company): string {
  switch (status.role) {
    case 'leading':
      return status.epoch === 1 ? 'Leads because it was here first' : `Won the election for epoch ${status.epoch}`
    case 'following':
      return status.voters.length > 1 ? `Is one of ${status.voters.length} voters` : 'Is getting the only vote'
    case 'observing':
      return whyNoVote(status, company)
    case 'looking':
      return 'Has lost its leader, and looks for the next'
    default:
      return ''
  }
}

/**
 * True if three voters report that they vote, and that the change of voters is complete. Until then
 * the former sole voter is needed for every quorum, so the others could not elect its successor.
 */
export function hasThreeVoters(reports: readonly Status[]): boolean {
  const isSettled = ({ replica, voters, joint }: Status): boolean =>
    !joint && voters.length >= 3 && voters.includes(replica)
  return reports.filter(isSettled).length >= 3
}

export type Candidate = Ballot & Pick<Status, 'replica'>

/**
 * Explains why `winner` was elected. Zab compares the epochs, then the last entries, then the ids.
 * Returns `''` if that does not explain the result, as when a majority formed without the best
 * candidate.
 */
export function reasonForWin(winner: number, candidates: readonly Candidate[], letterOf: Company['letterOf']): string {
  const byLog = (a: Ballot, b: Ballot): number => b.epoch - a.epoch || compareZxids(b.stored, a.stored)
  const [best, next] = [...candidates].sort((a, b) => byLog(a, b) || b.replica - a.replica)
  if (best?.replica !== winner || next === undefined) return ''
  const rival = letterOf(next.replica)
  if (best.epoch > next.epoch) return `It had reached epoch ${best.epoch}, and ${rival} only epoch ${next.epoch}.`
  if (best.stored !== next.stored) return `Its log was newer: ${best.stored} against ${rival}’s ${next.stored}.`
  return `Its log and ${rival}’s both ended at ${best.stored}, so the higher id won.`
}
