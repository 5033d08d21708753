import { swallow } from '../../base/debug.ts'
import { KeeperError } from '../../base/errors.ts'
import { isReplicaId, type ReplicaId } from '../../base/ids.ts'
import { LIMITS } from '../../base/limits.ts'
import { refuse } from '../../client/arguments.ts'
import type { LastState } from '../../tab/last-state.ts'

/** How long another member may take to become the leader, in milliseconds. */
const STEP_DOWN_MS = 8000

/** Validates the argument of `Keeper.reconfig`. Throws `BadArguments`. */
export function checkVoters(voters: unknown): void {
  if (!Array.isArray(voters) || !voters.every(isReplicaId)) throw refuse('voters', 'must be an array of replica ids')
  if (new Set(voters).size !== voters.length) throw refuse('voters', 'must name each one once')
  // An even number of voters tolerates no more failures than the odd number below it.
  if (voters.length % 2 === 0 || voters.length > LIMITS.votersMax)
    throw refuse('voters', `must be an odd number of members, at most ${LIMITS.votersMax}`)
}

/**
 * Implements `Keeper.stepDown`. `ask` sends the request to the leader, and this then waits for a
 * different leader.
 */
export async function stepDown(state: LastState, ask: (leader: ReplicaId) => unknown): Promise<void> {
  const leader = state.now?.leader ?? null
  if (leader === null) throw new KeeperError('Timeout', 'No member leads at the moment.')
  const other = state.until((now) => now.leader !== null && now.leader !== leader, STEP_DOWN_MS)
  // Avoid an unhandled rejection: if `ask` fails, `other` is never awaited.
  other.catch(swallow())
  await ask(leader)
  await other
}
