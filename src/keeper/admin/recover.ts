// Parts of `Keeper.recover`, which *forks* an ensemble that has permanently lost its quorum: it
// creates a new ensemble from this browser's data.

import { KeeperError } from '../../base/errors.ts'
import type { EnsembleId } from '../../base/ids.ts'
import { wait } from '../../base/wait.ts'
import { refuse } from '../../client/arguments.ts'
import { attempt } from '../../signaling/uncaught.ts'
import type { Backend, TabListener } from '../backend.ts'
import type { Entered } from '../joining/ensemble-finder.ts'
import type { CheckedOptions } from '../options.ts'
import { checkPlatform } from '../platform.ts'

/** How long to wait before a worker is started again, in milliseconds. */
const RETRY = 250
/**
 * How long a terminated worker may take to release its locks, in milliseconds. A browser may take
 * two seconds to stop a busy worker.
 */
const RELEASE_WAIT = 5000

/** Throws BadArguments unless the caller has confirmed the data loss with `force: true`. */
export function demandForce(options: { readonly force?: unknown } | undefined): void {
  if (options?.force === true) return
  const why = 'this permanently creates a new ensemble, without the data that only the other voters have.'
  throw refuse('force', `must be true: ${why}`)
}

/**
 * Starts a temporary replica from this browser's data, to check that its ensemble has no quorum.
 * Resolves with the id of the ensemble to fork. Rejects as `Keeper.recover` does.
 */
export async function heldEnsembleToFork(
  options: CheckedOptions,
  start: (options: CheckedOptions, listener: TabListener) => Promise<Backend>,
): Promise<EnsembleId> {
  if (options.server !== undefined || options.role === 'client')
    throw new KeeperError('Unsupported', 'A page without a replica has nothing to recover from.')
  checkPlatform('member', options)
  const { onNotice = () => undefined } = options
  const listener: TabListener = {
    ensemble: () => undefined,
    progress: () => undefined,
    notice: (notice) => attempt(() => onNotice(notice)),
  }
  // With `heldHere`, the replica starts only from this browser's stored data. The page neither
  // creates an ensemble nor searches for one.
  const tab = await start({ ...options, heldHere: true }, listener)
  try {
    await tab.join()
    // This rejects if a quorum forms, or if other pages of this browser have the ensemble open.
    return await tab.ensembleToFork()
  } finally {
    await tab.close()
  }
}

/**
 * Calls `start`, which forks an ensemble, and retries while it rejects with `StillRunning`. This
 * page's previous worker ran a replica of the old ensemble until a moment ago, and the browser may
 * not have released its locks yet.
 */
export async function startFork(start: () => Promise<Entered>): Promise<Entered> {
  const until = performance.now() + RELEASE_WAIT
  for (;;) {
    try {
      return await start()
    } catch (error) {
      const held = error instanceof KeeperError && error.code === 'StillRunning'
      if (!held || performance.now() >= until) throw error
    }
    await wait(RETRY)
  }
}
