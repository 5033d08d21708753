import { hasCode } from '../../base/errors.ts'
import type { Op } from '../../client/api.ts'
import { FILES } from '../../files/records.ts'
import { sleep } from '../../recipes/deadline.ts'
import { sessionIsOver, untilConnected } from '../../recipes/retry.ts'
import { readNode } from '../nodes.ts'
import type { QueueContext } from '../queue-context.ts'
import type { QueuePaths, TaskLease } from '../queue-paths.ts'
import { errorOf, failureOf, isInstance } from '../records/failure.ts'
import { isTerminal, readRecord, type TaskRecord } from '../records/task-record.ts'
import * as transitions from '../transitions.ts'
import { type FailedOp, failedOp } from '../transitions.ts'
import type { RunJournal } from './run-journal.ts'

/** What a run has to write: a function of the record, which may have to be read again. */
export interface Outcome {
  readonly record: (before: TaskRecord) => TaskRecord
  readonly also: readonly Op[]
  /**
   * A result that cannot be written becomes a failure. Other outcomes have to be written as they
   * are.
   */
  readonly isResult: boolean
  /** The task is given back. */
  readonly isGivenBack?: boolean
}

export const GIVEN_BACK: Outcome = { record: transitions.givenBackRecord, also: [], isResult: false, isGivenBack: true }

/** The handler has not started. */
export const UNSTARTED: Outcome = { ...GIVEN_BACK, record: transitions.unstartedRecord }

/**
 * Milliseconds after which an outcome is written again for which there was no room or no
 * permission.
 */
const WRITE_AGAIN_AFTER = 5000

/**
 * Was the `multi` refused because the lease or the record has changed? Otherwise it was refused
 * because of what it would write.
 */
const hasChanged = ({ index, code }: FailedOp): boolean =>
  index === 0 || (index === 1 && (code === 'BadVersion' || code === 'NoNode'))

interface EndedRun {
  readonly lease: TaskLease
  /** The record as it was read last, and its version. */
  readonly record: TaskRecord
  readonly version: number
  readonly journal: RunJournal
  /** What to write if the result is refused. Null: nothing. */
  readonly failure: (error: unknown) => Outcome | null
  readonly commit: (ops: readonly Op[]) => Promise<void>
  readonly mustGiveBack: () => boolean
  /** Is the worker closing, so that it cannot wait for room? */
  readonly isClosing: () => boolean
}

/**
 * Writes the outcome, and repeats that until it is known to be written or void. The lease decides:
 * only the transaction that deletes it writes the end of this attempt. Gives what is left: nothing;
 * or another transaction has taken the lease; or the task has ended otherwise, and the lease is
 * still there.
 */
export async function writeOutcome(
  { client, clock }: QueueContext,
  paths: QueuePaths,
  first: Outcome,
  run: EndedRun,
): Promise<'written' | 'lease lost' | 'task ended'> {
  const { lease, journal } = run
  let outcome = first
  let { record, version } = run
  let isWithoutJournal = false
  for (;;) {
    let refused: FailedOp | null
    try {
      const next = outcome.record(isWithoutJournal ? record : journal.into(record))
      await run.commit(transitions.settleRun(paths, lease, version, next, outcome.also))
      return 'written'
    } catch (thrown) {
      // The handler's own operations may throw anything while they are read.
      const error = isInstance(thrown, Error) ? thrown : errorOf(failureOf(thrown))
      if (hasCode(error, 'ConnectionLoss')) {
        await untilConnected(client)
        continue
      }
      refused = failedOp(error)
      if (refused === null || !hasChanged(refused)) {
        if (sessionIsOver(error)) throw error
        // The result is refused, or an operation of the handler: the attempt has failed.
        // But it is not the task's fault if the reservation of a file has ended.
        if (outcome.also[(refused?.index ?? 0) - 2]?.path.startsWith(`${FILES}/`) && refused?.code === 'NoNode') {
          if (run.failure(error) === null) return 'lease lost'
          outcome = GIVEN_BACK
        } else if (outcome.isResult) {
          const failure = run.failure(error)
          if (failure === null) return 'lease lost'
          outcome = failure
        } else if (!hasCode(error, 'QuotaExceeded', 'NoAuth')) throw error
        // There may be room without the latest progress, checkpoint and log.
        else if (!isWithoutJournal) isWithoutJournal = true
        // The worker must not wait for ever. Once it is gone, the dispatcher takes the lease.
        else if (outcome.isGivenBack && run.isClosing()) throw error
        else {
          await sleep(clock, WRITE_AGAIN_AFTER)
          if (run.mustGiveBack() && !outcome.isGivenBack) outcome = GIVEN_BACK
        }
      }
    }
    // The lease is gone: another transaction has taken it, or this run's own, whose reply was lost.
    // In both cases nothing is left to write.
    if (refused?.index === 0) return 'lease lost'
    const task = await readNode(client, paths.record(lease.id))
    const now = readRecord(task?.data ?? null)
    if (task === null || now === null || isTerminal(now)) return 'task ended'
    record = now
    version = task.stat.version
  }
}
