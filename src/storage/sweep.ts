import type { IdentityCandidate } from './choose.ts'
import type { ClaimOptions } from './claim.ts'
import { claimedAt } from './incarnation.ts'

const WEEK_MS = 7 * 24 * 3600 * 1000

/**
 * The free logs that can be deleted when `chosen` is taken up. By a configuration that the chosen
 * log holds and knows to be committed, such a log belongs to no voter. It has no entry that the
 * chosen log lacks. And it either once belonged to a voter, or was claimed last more than a week
 * ago. The log that says what the ensemble was forked from stays: without it this browser might
 * open the parent again. `wall`: milliseconds since 1970.
 */
export function unneededLogs(
  chosen: IdentityCandidate,
  candidates: readonly IdentityCandidate[],
  votersOf: ClaimOptions['votersOf'],
  wall: number,
): IdentityCandidate[] {
  const { config, committed, currentEpoch, last, local } = chosen
  if (config === null || config.zxid > committed) return []
  return candidates.filter(
    (one) =>
      one !== chosen &&
      !one.forked &&
      one.local.identity.ensemble === local.identity.ensemble &&
      (one.config === null || one.config.zxid <= config.zxid) &&
      !votersOf(config).includes(one.local.identity.replica) &&
      one.currentEpoch <= currentEpoch &&
      one.last <= last &&
      (wasVoter(one, votersOf) || wall - claimedAt(one.incarnation) > WEEK_MS),
  )
}

const wasVoter = ({ config, local }: IdentityCandidate, votersOf: ClaimOptions['votersOf']): boolean =>
  config !== null && votersOf(config).includes(local.identity.replica)
