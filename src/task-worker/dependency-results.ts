// Implements `context.after()`. A run must not wait in its slot for a dependency that was retried,
// or for a result that only an absent device has, because the dependency may need that slot to run
// again. The task returns to the queue instead, which uses no retry.
import { backoff } from '../base/backoff.ts'
import { swallow } from '../base/debug.ts'
import { limitConcurrency } from '../files/limit-concurrency.ts'
import { sleep } from '../recipes/deadline.ts'
import { resultsOfAfter } from '../task-client/jobs/dependents.ts'
import { JobTracker } from '../task-client/jobs/job-tracker.ts'
import { readEach } from '../task-model/known-tasks.ts'
import { nullOn } from '../task-model/null-on.ts'
import { lacksFiles, MISSING_FILE } from '../task-model/records/file-wait.ts'
import { entryOf, JOB_OPEN } from '../task-model/records/job-records.ts'
import type { TaskFailure, TaskRecord } from '../task-model/records/task-record.ts'
import { StopSignal } from '../task-model/stop-signal.ts'
import { givenBackRecord, postponedRecord, unstartedRecord } from '../task-model/transitions.ts'
import { holdersOf, unreachableFile } from '../task-model/values/file-holders.ts'
import { type FilePart, filesOf } from '../task-model/values/file-part.ts'
import type { ActiveRun } from './completion.ts'
import { awayFailure, fetchOrGiveBack, giveBack } from './file-handler.ts'
import { GIVEN_BACK, type Outcome } from './write-outcome.ts'

/** The bounds of the delay after which a returned task looks again, in milliseconds. */
const LOOK_AFTER = 1000
const LOOK_AFTER_MAX = 10_000
/** How often a run that is reading results checks whether a dependency was retried meanwhile. */
const CHECK_EVERY = 5000
const FETCHED_TOGETHER = 8

interface Dependencies {
  /** The files of their results of which this browser is no holder. */
  readonly files: readonly FilePart[]
  /** The ids of those that are done or open. The task has already passed the others. */
  readonly waitsFor: readonly string[]
  /** Why the results cannot be read now, or null. */
  readonly obstacle: TaskFailure | null
}

async function readDependencies({ queue, paths, record: { after } }: ActiveRun): Promise<Dependencies> {
  const records = new Map<string, TaskRecord | undefined>()
  await readEach(queue.client, paths, after, (id, task) => records.set(id, task?.record))
  const all: FilePart[] = []
  const waitsFor: string[] = []
  let open: string | undefined
  for (const id of after) {
    const record = records.get(id)
    if (record?.state !== 'wait' && record?.state !== 'done') continue
    waitsFor.push(id)
    const entry = entryOf(id, record)
    if (record.state === 'wait') open = id
    else if (entry.kind !== 'head') all.push(...filesOf(record.value))
    else {
      const job = new JobTracker(queue, paths, { job: id, prefix: entry.prefix })
      // `resultsOfAfter` reports a job that was deleted.
      const isRead = await job.read().catch(nullOn('NoNode'))
      if (isRead && !job.hasEnded) open = id
      for (const task of job.tasks.values()) if (task.record.state === 'done') all.push(...task.files)
    }
  }
  const holders = await holdersOf(queue.client, all)
  const files = all.filter((_, at) => !holders[at]?.includes(queue.files?.browser ?? ''))
  if (open !== undefined) return { files, waitsFor, obstacle: { name: JOB_OPEN, message: `waits for ${open} to end` } }
  const missing = await unreachableFile(queue, files)
  return { files, waitsFor, obstacle: missing && awayFailure(missing) }
}

/**
 * Returns the record of a task that waits for its dependencies again, as before its first attempt.
 * In an ordered group it thereby gives up its turn to those that are retried.
 */
function waitingAgain(
  returned: TaskRecord,
  before: TaskRecord,
  why: TaskFailure,
  waitsFor: readonly string[],
): TaskRecord {
  const isStillAway = why.name === MISSING_FILE && lacksFiles(before)
  const delay = isStillAway ? Math.max(LOOK_AFTER, backoff(before.delay, 1, LOOK_AFTER_MAX)) : LOOK_AFTER
  return postponedRecord({ ...returned, waitsFor, waitsAt: returned.attempt }, delay, why)
}

/**
 * If `after()` has returned the task for files that are still away, this resolves with the outcome
 * that returns it again, so that its handler does not start in vain. Otherwise with null.
 */
export async function stillWithoutResults(run: ActiveRun): Promise<Outcome | null> {
  if (!lacksFiles(run.record) || run.record.waitsAt !== run.record.attempt) return null
  const { obstacle, waitsFor } = await readDependencies(run)
  return (
    obstacle && { ...GIVEN_BACK, record: (before) => waitingAgain(unstartedRecord(before), before, obstacle, waitsFor) }
  )
}

/**
 * Resolves with the results of the task's dependencies. If the task is returned to the queue
 * instead, this rejects when the run's signal aborts.
 */
export async function dependencyResults(run: ActiveRun): Promise<unknown[]> {
  const { queue, paths, record, task } = run
  using stop = new StopSignal(task.signal)
  const { signal } = stop
  const returning = (waitsFor: readonly string[], why: TaskFailure) => (before: TaskRecord) =>
    waitingAgain(givenBackRecord(before), before, why, waitsFor)
  const check = async (): Promise<Dependencies> => {
    const found = await readDependencies(run)
    // If returning the task fails, the run continues, and the next check tries again.
    if (found.obstacle) await giveBack(run, returning(found.waitsFor, found.obstacle), signal).catch(swallow())
    return found
  }
  const checkAgain = async (): Promise<never> => {
    for (;;) await sleep(queue.clock, CHECK_EVERY, signal).then(check)
  }
  const { files, waitsFor } = await check()
  // This only rejects when the results are read, or the run or its session has ended.
  checkAgain().catch(swallow())
  // The files are fetched first, because a device may be online and yet unreachable.
  const limited = limitConcurrency(FETCHED_TOGETHER)
  const fetch = async (file: FilePart): Promise<void> => {
    signal.throwIfAborted()
    if (await queue.files?.has(file)) return
    await fetchOrGiveBack(
      run,
      (why) => returning(waitsFor, why),
      async (onWaiting) =>
        queue.files?.open(file, { signal, onWaiting: () => onWaiting([file]), onProgress: () => onWaiting([]) }),
    )
  }
  await Promise.all(files.map((file) => limited(() => fetch(file))))
  return await resultsOfAfter(queue, paths, record, task.signal)
}
