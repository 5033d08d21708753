import { KeeperError } from '../../base/errors.ts'
import type { EnsembleId } from '../../base/ids.ts'
import type { SignalingSetup } from '../../member/signaling-setup.ts'
import type { KeeperEvents } from '../api.ts'
import { networkChunk } from '../lazy.ts'
import type { CheckedOptions } from '../options.ts'
import { wait } from '../page/clock.ts'
import type { Entered, Start } from './ensemble-finder.ts'

/** How long to wait before a worker is started again, in milliseconds. */
const RETRY = 250
/**
 * After how many milliseconds a worker that was ended has surely released its locks. A browser may
 * take two seconds to stop one that is busy.
 */
const RELEASE_WAIT = 5000

/**
 * Starts this page's replica in the ensemble that the options name. If its members may be in other
 * browsers, EnsembleFinder looks for them there. Rejects as `Keeper.open` does.
 */
export async function joinEnsemble(
  setup: SignalingSetup,
  options: CheckedOptions,
  start: Start,
  notice: (notice: KeeperEvents['notice']) => void,
): Promise<Entered> {
  const { create, join, fork, heldHere } = options
  if (join !== undefined) return start({ create: 'never', join })
  if (fork !== undefined) return startFork(start, fork)
  if (heldHere === true) return start({ create: 'never' })
  if (!setup.acrossBrowsers || create === 'always') return start({ create })
  return (await networkChunk()).enterEnsemble(setup, options, start, notice)
}

/**
 * Starts a new ensemble with the data of `parent`. This page's earlier worker ran a replica of
 * `parent` until a moment ago, and the browser may still hold its locks. So this tries again while
 * they are held.
 */
async function startFork(start: Start, parent: EnsembleId): Promise<Entered> {
  const until = performance.now() + RELEASE_WAIT
  for (;;) {
    try {
      return await start({ create: 'never', join: parent, fork: true })
    } catch (error) {
      const held = error instanceof KeeperError && error.code === 'StillRunning'
      if (!held || performance.now() >= until) throw error
    }
    await wait(RETRY)
  }
}
