// The rule by which `add` and `job.added` resolve. A task is *safe* when its input or its result is
// in two browsers, or no other browser takes it. A task that is done need not be safe.
//
// A task can start before its second copy exists. If it is done first, `add` waits for the copy of
// its result instead. A task with `id`, `dedup`, `after` or `signal`, or in an ordered group, waits
// for its copy unless it has `waitForCopy: false`. A task whose handler has used `alsoCommit`
// always completes after the copy of its result, because it cannot run again.
//
// A single task without input files does not record the browser that added it. If another device
// runs it, it completes once any second browser has the result.
import { unlessAborted } from '../../client/abort.ts'
import type { ZnodeClient } from '../../client/api.ts'
import { acrossSessions } from '../../client/retrying/across-sessions.ts'
import type { FileRef } from '../../files/api.ts'
import { limitConcurrency } from '../../files/limit-concurrency.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { TaskRecord } from '../../task-model/records/task-record.ts'
import { StopSignal } from '../../task-model/stop-signal.ts'
import { spareCopy } from '../../task-model/values/file-holders.ts'

/** For how many results the second copy is requested concurrently. */
export const COPIED_TOGETHER = 32

export interface AddedTask {
  readonly record: Pick<TaskRecord, 'state'>
  /** The files of its input, or of its result if it is done. */
  readonly files: readonly FileRef[]
  /** True if it is done, and has kept its input. */
  readonly canRerun: boolean
}

/** The tasks of one call. */
export interface AddedTasks {
  /** Resolves when each file of their inputs has its second copy, needs none, or can get none. */
  readonly copyInputs: (signal: AbortSignal) => Promise<unknown>
  readonly untilEnded: (signal: AbortSignal) => Promise<unknown>
  /** Reads those of them that exist and may need a copy. */
  readonly read: (client: ZnodeClient) => Promise<readonly AddedTask[]>
}

const hasOnlyResult = ({ record, canRerun }: AddedTask): boolean => record.state === 'done' && !canRerun

/** Resolves when all tasks are safe. */
export async function untilSafe(context: QueueContext, tasks: AddedTasks, signal?: AbortSignal): Promise<void> {
  using stop = new StopSignal()
  const read = async (): Promise<readonly AddedTask[]> =>
    stop.signal.aborted ? [] : acrossSessions(context, ({ client }) => tasks.read(client), stop.signal)
  const wait = async (): Promise<void> => {
    // A task that completes after the copy of its input keeps that input (see completion.ts). So a
    // read that follows the copies finds all tasks that depend on their results.
    const afterCopies = tasks.copyInputs(stop.signal).then(read)
    const afterEnd = tasks.untilEnded(stop.signal).then(read)
    const found = await Promise.race([
      afterCopies,
      afterEnd.then((ended) => (ended.every(hasOnlyResult) ? ended : afterCopies)),
    ])
    const limited = limitConcurrency(COPIED_TOGETHER)
    const copy = (file: FileRef) => limited(() => spareCopy(context, file, { purpose: 'spare result' }))
    await Promise.all(found.filter(hasOnlyResult).flatMap(({ files }) => files.map(copy)))
  }
  await unlessAborted(wait(), signal)
}
