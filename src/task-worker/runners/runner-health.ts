/*
 * Decides what becomes of a *runner*, a Web Worker or a child process, whose handler has thrown.
 *
 * Engines often stay broken after one error, and an error's text does not reveal that. So a runner
 * is replaced, unless the error has a known cause outside the engine.
 */
import { lacksTempSpace } from '../../task-model/records/failure.ts'
import { breaksRunner, isDeliberate, isLoadFailure, reportsTrap } from '../unfit-error.ts'
import type { PoolFailure } from './pool-message.ts'

/**
 * - `keep`: the runner gets further tasks.
 * - `keepUntilNextLoad`: the same, until the worker tries again to load what has failed to load.
 *   Engines and browsers remember such a failure.
 * - `replace`: the runner ends.
 * - `requeue`: the runner ends, and the task runs again in a new one without using a retry.
 */
export type Verdict = 'keep' | 'keepUntilNextLoad' | 'replace' | 'requeue'

export interface FailedRun extends PoolFailure {
  /** True if the runner has had earlier runs, and the task allows a requeue after a trap. */
  readonly mayBeWorn: boolean
  /** True if the page has aborted the run. */
  readonly isAborted: boolean
  /** True if a worker with `whileOnline` was offline during the run. */
  readonly wasOffline: boolean
}

export function verdictOn(run: FailedRun): Verdict {
  const { failure } = run
  // A failed setup has no effect on other tasks.
  if (run.setup !== undefined) return 'keepUntilNextLoad'
  const isBroken = run.isTrap === true || breaksRunner(failure)
  if (isLoadFailure(failure)) return isBroken ? 'replace' : 'keepUntilNextLoad'
  if (run.isAborted || run.isFinal || isDeliberate(failure) || lacksTempSpace(failure))
    return isBroken ? 'replace' : 'keep'
  if (run.mayBeWorn && (run.isTrap || reportsTrap(failure))) return 'requeue'
  // A new runner might be unable to load its code and its model without a network.
  return run.wasOffline && !isBroken ? 'keep' : 'replace'
}
