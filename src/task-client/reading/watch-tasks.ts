// The readings that lists and hooks follow.
import { sessionIsOver } from '../../client/retrying/retry.ts'
import { readNode } from '../../task-model/nodes.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { roomWaitPath } from '../../task-model/records/job-records.ts'
import { decodeRecord } from '../../task-model/records/task-record.ts'
import type { ReportContext } from '../../task-model/report-basis.ts'
import { storedTaskId } from '../../task-model/task-ids.ts'
import type { TaskReport } from '../../task-model/task-types.ts'
import { StoredJob } from '../jobs/job.ts'
import { checkIsTask, noTask } from '../task-handle.ts'
import { reportsOf } from './task-list.ts'
import type { Wanted } from './task-query.ts'
import { reportOf } from './task-report.ts'
import { LIST_PAUSE, LONG_PAUSE, NEVER, watchReading } from './watch-reading.ts'

/**
 * The shortest time between two reports of a job, in milliseconds, if only tasks have changed. Each
 * report reads all tasks of the job.
 */
const JOB_PAUSE = 10_000

/** Implements `queue.watchTasks`. */
export function watchTasks(
  context: QueueContext,
  paths: QueuePaths,
  query: Wanted,
): AsyncGenerator<readonly TaskReport[], void, undefined> {
  const read = async (session: ReportContext): Promise<readonly TaskReport[]> => {
    const wanted = { ...query, order: query.order ?? 'id', signal: session.basis?.inUse.signal }
    const reports: TaskReport[] = []
    for await (const report of reportsOf(session, paths, wanted)) reports.push(report)
    return reports
  }
  return watchReading(context, paths, { read, pause: LIST_PAUSE, pauseAfter: () => LIST_PAUSE, signal: query.signal })
}

/**
 * A task's report, or why there is none. `run` identifies the outcome of an ended task: it changes
 * if the task is retried, or another task gets its id.
 *
 * @internal
 */
export type WatchedReport =
  { readonly report: TaskReport; readonly run: string } | { readonly report: null; readonly error: unknown }

/** Implements `queue.watchReport`. */
export function watchReport(
  context: QueueContext,
  paths: QueuePaths,
  id: string,
  signal: AbortSignal,
): AsyncGenerator<WatchedReport, void, undefined> {
  const storedId = storedTaskId(id)
  /** False while only the task's own changes matter, because it is missing or has ended. */
  let needsOthers = true
  const read = async (session: ReportContext): Promise<WatchedReport> => {
    needsOthers = true
    try {
      const node = await readNode(session.client, paths.record(storedId))
      const record = node && decodeRecord(node.data)
      needsOthers = record?.state === 'wait'
      if (node === null || record === null) throw noTask(id)
      const report = await reportOf(session, paths, storedId, checkIsTask(record), node.stat)
      // The reason reports whether another task has taken the deduplication key.
      needsOthers ||= report.reasonCode === 'result-unavailable'
      return { report, run: [node.stat.czxid, record.attempt, record.by, record.state].join() }
    } catch (error) {
      if (sessionIsOver(error)) throw error
      return { report: null, error }
    }
  }
  const pauseAfter = (changed: string | null): number => (changed === storedId ? 0 : needsOthers ? LONG_PAUSE : NEVER)
  return watchReading(context, paths, { read, pause: 0, pauseAfter, signal })
}

/** Implements `queue.watchJobReason`. */
export function watchJobReason(
  context: QueueContext,
  paths: QueuePaths,
  id: string,
  signal: AbortSignal,
): AsyncGenerator<string | null, void, undefined> {
  const read = async (session: ReportContext): Promise<string | null> => {
    session.basis?.roots.add(roomWaitPath(paths.name, id))
    const job = await StoredJob.find(session, paths, id)
    return job && (await job.report()).reason
  }
  const pauseAfter = (changed: string | null): number => (changed === null ? 2 * LONG_PAUSE : JOB_PAUSE)
  return watchReading(context, paths, { read, pause: 2 * LONG_PAUSE, pauseAfter, signal })
}
