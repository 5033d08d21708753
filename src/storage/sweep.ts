import { isWebKit } from '../base/engine.ts'
import type { IdentityCandidate } from './choose.ts'
import type { ClaimOptions } from './claim.ts'
import { claimedAt } from './incarnation.ts'
import type { LogPosition } from './txn-log.ts'

const WEEK_MS = 7 * 24 * 3600 * 1000

/**
 * Returns the unowned logs of the same ensemble that can be deleted when a tab opens `chosen`. A
 * log is deleted only if all of these hold:
 * - Its replica is not a voter in the chosen log's newest configuration, and that is committed.
 * - It is no more recent than the chosen log, and no evicted owner has it open.
 * - Its replica is a voter by its own outdated log, or it was last opened more than a week ago. In
 *   WebKit only the age counts: a reloaded tab may keep a recent log open, and a blocked deletion
 *   would delay every later claim.
 * - It is not the log that records which ensemble this one was forked from. Without that record the
 *   browser might open the parent ensemble again.
 *
 * `wall` is in milliseconds since 1970.
 */
export function unneededLogs(
  chosen: LogPosition & Pick<IdentityCandidate, 'local'>,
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
      !one.local.isStillOpen &&
      one.local.identity.ensemble === local.identity.ensemble &&
      (one.config === null || one.config.zxid <= config.zxid) &&
      !votersOf(config).includes(one.local.identity.replica) &&
      one.currentEpoch <= currentEpoch &&
      one.last <= last &&
      // The incarnation follows the clock, so it shows when the log was last opened.
      ((wasVoter(one, votersOf) && !isWebKit()) || wall - claimedAt(one.incarnation) > WEEK_MS),
  )
}

const wasVoter = ({ config, local }: IdentityCandidate, votersOf: ClaimOptions['votersOf']): boolean =>
  config !== null && votersOf(config).includes(local.identity.replica)
