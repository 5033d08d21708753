import { KeeperError } from '../../base/errors.ts'
import type { Started } from '../../replica/service/service-api.ts'
import type { LastState } from '../../tab/last-state.ts'
import { runsElsewhere } from './other-pages.ts'

/**
 * How long to wait for a quorum, in milliseconds. An election takes less, and so does adoption, in
 * which a tab runs the replicas of this browser's dead tabs to use their votes.
 */
const NO_QUORUM_MS = 8000

/**
 * The safety check of `Keeper.recover`. Resolves if the ensemble has no quorum for `NO_QUORUM_MS`,
 * and no other page of this browser has it open. Otherwise it rejects with `StillRunning`. If this
 * page's replica has stopped, `failure` returns the error, and this rejects with it.
 */
export async function noQuorum(
  name: string,
  { ensemble, lock }: Started,
  state: LastState,
  failure: () => KeeperError | null,
): Promise<void> {
  const demandAlone = async (): Promise<void> => {
    if (failure() === null && (await runsElsewhere(ensemble, lock)))
      throw new KeeperError('StillRunning', `Other pages of this browser are in the ensemble "${name}": close them.`)
  }
  await demandAlone()
  const quorum = await state
    .until(({ serving }) => serving, NO_QUORUM_MS)
    .then(
      () => true,
      () => false,
    )
  const why = failure()
  if (why !== null) throw why
  if (quorum) throw new KeeperError('StillRunning', `The ensemble "${name}" has a quorum: nothing is to be recovered.`)
  await demandAlone()
}
