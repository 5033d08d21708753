/*
 * Weighs the evidence that a *runner*, a Web Worker or a child process, is broken.
 *
 * Engines often stay broken after one error, or wear out, and an error's text does not reveal that.
 * So the evidence is what happens next: whether another task fails in the same runner, and whether
 * that task also fails in a new one.
 */
import { lacksTempSpace } from '../task-model/records/failure.ts'
import type { Call } from './executor.ts'
import type { PoolFailure } from './pool-message.ts'
import { breaksRunner, isDeliberate, isLoadFailure, isTrap } from './unfit-error.ts'

/** A runner is replaced after this many consecutive failures of one task. */
const SAME_TASK_MAX = 5

/** What becomes of a runner after a failure. `rerun` also gives the task an extra run. */
export type Verdict = 'keep' | 'replace' | 'rerun'

export interface FailedRun extends Pick<Call, 'name' | 'standing'>, PoolFailure {
  /** The id of the task, or of the item of a batch. */
  readonly id: string
  /** True if the runner has had earlier runs. */
  readonly isUsed: boolean
  /** True if the page has caused the failure: it has aborted the run, or refused a call of it. */
  readonly isProvoked: boolean
}

/** The recent failures in one runner. */
export class RunnerHealth {
  /** True if code or a model has failed to load. Engines and browsers remember that. */
  hasFailedLoad = false
  /** For each handler whose last run has failed, that task and its consecutive failures. */
  readonly #rows = new Map<string, { readonly id: string | null; readonly count: number }>()
  readonly #distrusted: Set<string>

  /**
   * `distrusted` is shared by the runners of a pool. It has the handlers that have needed an extra
   * run, and have not succeeded since. Each of their failures replaces its runner, so that the next
   * bad input is the first to fail in a runner, and needs no extra run.
   */
  constructor(distrusted: Set<string>) {
    this.#distrusted = distrusted
  }

  succeeded(name: string): void {
    this.#rows.delete(name)
    this.#distrusted.delete(name)
  }

  failed(run: FailedRun): Verdict {
    const { name, id, failure, standing = 'once' } = run
    // A failed setup has no effect on other tasks, and later runs get its error without a download.
    const ifNoEvidence = run.setup === undefined && breaksRunner(failure) ? 'replace' : 'keep'
    if (run.setup !== undefined || isLoadFailure(failure)) {
      this.hasFailedLoad = true
      this.#rows.set(name, { id: null, count: 1 })
      return ifNoEvidence
    }
    if (run.isProvoked || run.isFinal || isDeliberate(failure) || lacksTempSpace(failure)) return ifNoEvidence
    const row = this.#rows.get(name)
    const isSecond = row !== undefined && row.id !== id
    const count = 1 + (row?.count ?? 0)
    this.#rows.set(name, { id, count })
    const isWorn = run.isUsed && isTrap(failure)
    const runsAgain = standing === 'last' ? isSecond || isWorn : standing === 'retryable' && isWorn
    if (runsAgain || standing === 'extra') this.#distrusted.add(name)
    if (runsAgain) return 'rerun'
    return isSecond || count >= SAME_TASK_MAX || this.#distrusted.has(name) ? 'replace' : ifNoEvidence
  }
}
