import { KeeperError } from '../../base/errors.ts'
import { isReplicaId, type ReplicaId } from '../../base/ids.ts'
import { LIMITS } from '../../base/limits.ts'
import { refuse } from '../../client/arguments.ts'
import type { LastState } from '../tab/last-state.ts'

/** How long another member may take to become the leader, in milliseconds. */
const STEP_DOWN_MS = 8000

/** Throws `BadArguments` unless these could be the voters of some ensemble. */
export function checkVoters(voters: unknown): void {
  if (!Array.isArray(voters) || !voters.every(isReplicaId)) throw refuse('voters', 'must be an array of replica ids')
  if (new Set(voters).size !== voters.length) throw refuse('voters', 'must name each one once')
  // One voter more than an odd number tolerates no failure more.
  if (voters.length % 2 === 0 || voters.length > LIMITS.votersMax)
    throw refuse('voters', `must be an odd number of members, at most ${LIMITS.votersMax}`)
}

/** See `Keeper.stepDown`. `ask` tells the leader to hand over. */
export async function stepDown(state: LastState, ask: (leader: ReplicaId) => unknown): Promise<void> {
  const leader = state.now?.leader ?? null
  if (leader === null) throw new KeeperError('Timeout', 'No member leads at the moment.')
  const other = state.until((now) => now.leader !== null && now.leader !== leader, STEP_DOWN_MS)
  // If `ask` fails, nothing awaits this.
  other.catch(() => undefined)
  await ask(leader)
  await other
}
