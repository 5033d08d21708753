import { unlessAborted } from '../../client/abort.ts'
import { repeatable } from '../../client/retrying/after-stop.ts'
import { leaseName, type QueuePaths } from '../../task-model/queue-paths.ts'
import { headOf } from '../../task-model/records/job-records.ts'
import { replacedBy } from '../../task-model/records/replaced.ts'
import { noteDue, type ReportContext } from '../../task-model/report-basis.ts'
import type { TaskFacts } from '../../task-model/task-facts.ts'
import type { TaskReport } from '../../task-model/task-types.ts'
import { type IndexedTasks, readIndex } from './queue-index.ts'
import { idsOf, READ_MAX, readTasks, scopesOf } from './stored-tasks.ts'
import { mayMatch, OPEN, type Wanted } from './task-query.ts'
import { ReportFacts, reportOf } from './task-report.ts'

/** Records are read in chunks that grow from this size to READ_MAX. */
const READ_FIRST = 32

/**
 * Implements `queue.tasks`: yields a report for each matching task, as of the time when it was
 * read. Without an order it reads on demand, so taking a few tasks from a long queue costs only a
 * few reads. Throws Aborted as soon as the signal aborts.
 */
export async function* listTasks(
  context: ReportContext,
  paths: QueuePaths,
  wanted: Wanted,
): AsyncGenerator<TaskReport, void, undefined> {
  let reports = reportsOf(context, paths, wanted)
  // If the list has to start over in the next session, it skips the tasks that it has yielded.
  const read = (): Promise<IteratorResult<TaskReport, void>> =>
    reports.next().catch((error: unknown) => {
      reports = reportsOf(context, paths, wanted)
      throw error
    })
  const yielded = new Set<string>()
  do {
    const next = await unlessAborted(repeatable(context, read), wanted.signal)
    if (next.done === true) return
    if (yielded.has(next.value.id)) continue
    yielded.add(next.value.id)
    yield next.value
  } while (yielded.size < wanted.limit)
}

/** Yields the matching reports. */
export async function* reportsOf(
  context: ReportContext,
  paths: QueuePaths,
  wanted: Wanted,
): AsyncGenerator<TaskReport, void, undefined> {
  const { states, order, limit, signal } = wanted
  let left = limit
  if (left === 0) return
  const first = new ReportFacts(context, paths)
  const scopes = scopesOf(states)
  // Only the reasons of these tasks can name another task of an ordered group.
  const namesBlocker = states.has('waiting') || states.has('blocked')
  const index = order && (await readIndex(context, paths, { scopes, order, signal }))
  let most = index ? Math.min(Math.max(limit, READ_FIRST), READ_MAX) : READ_FIRST
  const batches = index ? candidates(context, index, wanted, first, most) : idsOf(context.client, paths, scopes)
  for await (const ids of batches) {
    for (let from = 0; from < ids.length; from += most, most = Math.min(2 * most, READ_MAX)) {
      const facts = new ReportFacts(context, paths, first.blockers)
      // Read the leases (the znodes that assign running tasks to workers) before the records, so
      // that a task that ends in between is reported as ended, not as waiting. `facts` caches them.
      await facts.leases()
      for (const { id, record, stat } of await readTasks(context, paths, ids.slice(from, from + most), signal)) {
        if (headOf(record) !== null || !mayMatch(record, wanted)) continue
        const report = await reportOf(context, paths, id, record, stat, facts, namesBlocker)
        if (!states.has(report.state)) continue
        yield report
        if (--left === 0) return
      }
    }
  }
}

/**
 * Yields the ids of the tasks that may match, in order and in chunks of `size`, so that a list
 * reads hardly more records than it shows.
 */
async function* candidates(
  context: ReportContext,
  { tasks, sorted }: IndexedTasks,
  wanted: Wanted,
  facts: ReportFacts,
  size: number,
): AsyncGenerator<readonly string[], void, undefined> {
  const { states } = wanted
  const open = OPEN.filter((state) => states.has(state))
  const leases = open.length === 0 || open.length === OPEN.length ? null : await facts.leases()
  let time: Awaited<ReturnType<ReportFacts['time']>> | undefined
  const stateOf = (id: string) => tasks.get(id)?.state
  const isTimed = ({ due, ctime }: TaskFacts): boolean => due > ctime
  const wantsUnleased = open.some((state) => state !== 'running')
  /** Filters the unfinished tasks without a lease. In doubt, the task's report decides. */
  const mayHaveState = (task: TaskFacts): boolean => {
    if (replacedBy(task) !== null || task.after.some((id) => stateOf(id) === 'wait')) return states.has('blocked')
    if (task.uses.some((id) => id !== task.job || stateOf(id) !== 'done')) return true
    if (time === undefined || !isTimed(task) || task.due <= time.now) return states.has('waiting')
    noteDue(context, task.due, time.now)
    // An earlier leader's clock may have been ahead, and a task without a delay needs no clock.
    const isDoubtful = task.due <= task.mtime || (task.mzxid <= time.term.zxid && task.mtime > time.term.at)
    return isDoubtful || states.has('delayed')
  }
  const ids: string[] = []
  for (const task of sorted) {
    if (task.head !== undefined || !mayMatch(task, wanted)) continue
    if (
      task.state === 'wait' &&
      leases !== null &&
      !(leases.size > 0 && leases.has(leaseName(task.id, task.attempt)))
    ) {
      if (!wantsUnleased) continue
      if (isTimed(task)) time ??= await facts.time()
      if (!mayHaveState(task)) continue
    }
    if (ids.push(task.id) === size) yield ids.splice(0)
  }
  yield ids
}
