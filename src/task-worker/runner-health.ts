/*
 * Weighs the evidence that a *runner*, a Web Worker or a child process, is broken.
 *
 * Engines often stay broken after one error, or wear out, and an error's text does not reveal that.
 * So the evidence is what happens next: whether another task fails in the same runner, and whether
 * that task also fails in a new one. An error that is directly followed by a success is *harmless*.
 */
import { lacksTempSpace } from '../task-model/records/failure.ts'
import type { Call } from './executor.ts'
import type { PoolFailure } from './pool-message.ts'
import { breaksRunner, isDeliberate, isLoadFailure, isTrap } from './unfit-error.ts'

/** A runner is replaced after this many consecutive failures of one task. */
const SAME_TASK_MAX = 5
/** It is replaced after this many consecutive failures even if their errors are harmless. */
const ROW_MAX = 8
/** The number of errors that are remembered for each handler. */
const ERRORS_MAX = 8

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

/** What all runners of a pool have shown about one handler. */
interface HandlerEvidence {
  /**
   * True if it has needed an extra run, and has not succeeded since. Each failure that counts then
   * replaces its runner, so that the next bad input is the first to fail there, and runs only once.
   */
  isDistrusted: boolean
  /** Its errors by name and message, the latest last. A `harmful` one has only seemed harmless. */
  readonly errors: Map<string, 'harmless' | 'harmful'>
  /** The task whose harmless error has just cost a runner. Its next run puts that error to the test. */
  doubt?: { readonly id: string; readonly error: string } | undefined
}

/** The evidence by the handler's name. */
export type PoolEvidence = Map<string, HandlerEvidence>

/** The failures of one handler in one runner since its last success. */
interface Row {
  readonly length: number
  readonly lastError?: string | undefined
  /** The failures that were not harmless, and the task of the last one: null for a failed load. */
  readonly counted?: { readonly id: string | null; readonly count: number } | undefined
}

/** The recent failures in one runner. */
export class RunnerHealth {
  /** True if code or a model has failed to load. Engines and browsers remember that. */
  hasFailedLoad = false
  readonly #rows = new Map<string, Row>()
  readonly #evidence: PoolEvidence

  constructor(evidence: PoolEvidence) {
    this.#evidence = evidence
  }

  succeeded({ name, id, isUsed }: Pick<FailedRun, 'name' | 'id' | 'isUsed'>): void {
    const lastError = this.#rows.get(name)?.lastError
    this.#rows.delete(name)
    const evidence = this.#evidence.get(name)
    if (evidence === undefined) return
    const { errors, doubt } = evidence
    evidence.isDistrusted = false
    if (lastError !== undefined) remember(errors, lastError, errors.get(lastError) ?? 'harmless')
    if (doubt?.id === id) {
      remember(errors, doubt.error, 'harmful')
      evidence.doubt = undefined
    } else if (doubt !== undefined && !isUsed) {
      // That task may never run here again, so the error has to prove harmless once more.
      errors.delete(doubt.error)
    }
  }

  failed(run: FailedRun): Verdict {
    const { name, id, failure, standing = 'once' } = run
    // A failed setup has no effect on other tasks.
    const ifNoEvidence = run.setup === undefined && breaksRunner(failure) ? 'replace' : 'keep'
    if (run.setup !== undefined || isLoadFailure(failure)) {
      this.hasFailedLoad = true
      this.#rows.set(name, { length: 1, counted: { id: null, count: 1 } })
      return ifNoEvidence
    }
    if (run.isProvoked || run.isFinal || isDeliberate(failure) || lacksTempSpace(failure)) return ifNoEvidence
    const evidence: HandlerEvidence = this.#evidence.get(name) ?? { isDistrusted: false, errors: new Map() }
    this.#evidence.set(name, evidence)
    const { errors, doubt } = evidence
    const error = `${failure.name}: ${failure.message}`
    if (doubt?.id === id) {
      if (doubt.error === error) remember(errors, error, 'harmless')
      evidence.doubt = undefined
    }
    const isHarmless = ifNoEvidence === 'keep' && errors.get(error) === 'harmless'
    const before = this.#rows.get(name)
    const row = before?.counted
    const length = 1 + (before?.length ?? 0)
    const count = 1 + (row?.count ?? 0)
    this.#rows.set(name, { length, lastError: error, counted: isHarmless ? row : { id, count } })
    if (isHarmless && length < ROW_MAX) return 'keep'
    if (isHarmless) evidence.doubt = { id, error }
    const isSuspect = length >= ROW_MAX || (row !== undefined && row.id !== id)
    const isWorn = run.isUsed && isTrap(failure)
    const runsAgain = standing === 'last' ? isSuspect || isWorn : standing === 'retryable' && isWorn
    evidence.isDistrusted ||= runsAgain || standing === 'extra'
    if (runsAgain) return 'rerun'
    return isSuspect || count >= SAME_TASK_MAX || evidence.isDistrusted ? 'replace' : ifNoEvidence
  }
}

function remember(errors: HandlerEvidence['errors'], error: string, kind: 'harmless' | 'harmful'): void {
  errors.delete(error)
  errors.set(error, kind)
  const [oldest = ''] = errors.keys()
  if (errors.size > ERRORS_MAX) errors.delete(oldest)
}
