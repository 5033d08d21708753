import type { TaskRecord } from './records/task-record.ts'
import { isRetryable } from './transitions.ts'

/** True if the task's handler has run since it was added or retried, so its `after` was met. */
const hasRun = ({ state, fails, failure }: TaskRecord): boolean =>
  state === 'done' || failure?.name === 'WorkerCrashed' || (fails > 0 && failure?.name !== 'DependencyFailed')

/**
 * Returns the dependencies of an ended task that it has not seen succeed. If one of them is missing
 * at a retry, it counts as failed. So retention keeps those that are done, and whoever deletes
 * one first takes it off this list.
 */
export const unmetDependencies = (record: TaskRecord): readonly string[] =>
  hasRun(record) ? [] : (record.waitsFor ?? record.after)

/** Returns the unmet dependencies that could make a retry of the task fail, if there are any. */
export function neededForRetry(record: TaskRecord): readonly string[] | undefined {
  const unmet = record.onDepFail === 'fail' && isRetryable(record) ? unmetDependencies(record) : undefined
  return unmet?.length ? unmet : undefined
}

/** Returns an ended task's record without these unmet dependencies, or null if it has none. */
export function withSuccesses(record: TaskRecord, done: ReadonlySet<string>): TaskRecord | null {
  const unmet = record.state === 'wait' ? [] : unmetDependencies(record)
  const waitsFor = unmet.filter((id) => !done.has(id))
  return waitsFor.length === unmet.length ? null : { ...record, waitsFor }
}
