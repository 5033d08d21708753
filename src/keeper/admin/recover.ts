import { KeeperError } from '../../base/errors.ts'
import type { EnsembleId } from '../../base/ids.ts'
import { refuse } from '../../client/arguments.ts'
import { attempt } from '../../signaling/uncaught.ts'
import type { Entered } from '../joining/ensemble-finder.ts'
import type { startMember } from '../open-keeper.ts'
import { type CheckedOptions, mayHaveMembersElsewhere } from '../options.ts'
import { wait } from '../page/clock.ts'
import { checkPlatform } from '../page/platform.ts'
import type { TabListener } from '../tab/tab.ts'

/** How long to wait before a worker is started again, in milliseconds. */
const RETRY = 250
/**
 * After how many milliseconds a worker that was ended has surely released its locks. A browser may
 * take two seconds to stop one that is busy.
 */
const RELEASE_WAIT = 5000

/** Throws BadArguments unless the caller of `recover` knows what that does. */
export function demandForce(options: { readonly force?: unknown } | undefined): void {
  if (options?.force === true) return
  const why = 'this permanently creates a new ensemble, without the data that only the other voters have.'
  throw refuse('force', `must be true: ${why}`)
}

/**
 * Makes sure that the ensemble of which this browser holds a replica has no quorum. Returns its id,
 * for a new ensemble that begins with its data. Rejects as `Keeper.recover` does.
 */
export async function heldEnsembleToFork(options: CheckedOptions, start: typeof startMember): Promise<EnsembleId> {
  if (options.server !== undefined || options.role === 'client')
    throw new KeeperError('Unsupported', 'A page without a replica has nothing to recover from.')
  checkPlatform('member', mayHaveMembersElsewhere(options))
  const { onNotice = () => undefined } = options
  const listener: TabListener = {
    ensemble: () => undefined,
    progress: () => undefined,
    notice: (notice) => attempt(() => onNotice(notice)),
  }
  const tab = await start({ ...options, heldHere: true }, listener)
  try {
    await tab.join()
    return await tab.ensembleToFork()
  } finally {
    await tab.close()
  }
}

/**
 * Starts a new ensemble with the data of another one. This page's earlier worker ran a replica of
 * that until a moment ago, and the browser may still hold its locks. So this tries again while
 * they are held.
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
