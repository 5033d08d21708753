import type { SignalingSetup } from '../../member/signaling-setup.ts'
import type { KeeperEvents } from '../api.ts'
import { backgroundChunk, networkChunk } from '../lazy.ts'
import type { CheckedOptions } from '../options.ts'
import type { Entered, Start } from './ensemble-finder.ts'
import type { PageSignaling } from './page-signaling.ts'

/**
 * Starts this page's replica in the ensemble that the options name, after finishing any pending
 * change of the secret. If members may be in other browsers, EnsembleFinder searches for them.
 * Rejects as `Keeper.open` does.
 */
export async function joinEnsemble(
  setup: SignalingSetup & Pick<PageSignaling, 'hasChanges'>,
  options: CheckedOptions,
  start: Start,
  notice: (notice: KeeperEvents['notice']) => void,
): Promise<Entered> {
  // `join` is the ensemble that an invitation names. `fork` is the one from whose data
  // `Keeper.recover` creates a new ensemble. `heldHere` allows only this browser's stored data.
  const { create, join, fork, heldHere } = options
  const changed =
    (await setup.hasChanges?.()) && (await (await backgroundChunk()).finishChange(setup, options, start, notice))
  if (changed) return changed
  if (join !== undefined) return start({ create: 'never', join })
  if (fork !== undefined)
    return (await backgroundChunk()).startFork(() => start({ create: 'never', join: fork, fork: true }))
  if (heldHere === true) return start({ create: 'never' })
  if (!setup.acrossBrowsers || create === 'always' || options.hasNewName === true) return start({ create })
  return (await networkChunk()).enterEnsemble(setup, options, start, notice)
}
