import { KeeperError } from '../../base/errors.ts'
import type { Started } from '../../replica/service/service-api.ts'
import type { LastState } from '../tab/last-state.ts'
import { runsElsewhere } from './other-pages.ts'

/**
 * How long there must be no quorum, in milliseconds. Elections take less, and so does the adoption
 * of the votes of dead tabs.
 */
const NO_QUORUM_MS = 8000

/**
 * Resolves when the ensemble has had no quorum for `NO_QUORUM_MS`, and no other page of this
 * browser is in it. Else rejects with `StillRunning`. `failure` tells why this page's replica has
 * ended, or null: if it has, this rejects with that error.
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
