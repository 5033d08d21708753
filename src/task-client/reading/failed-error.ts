import { errorOf } from '../../task-model/records/failure.ts'
import { entryOf, isJobPart } from '../../task-model/records/job-records.ts'
import type { TaskRecord } from '../../task-model/records/task-record.ts'
import { TaskFailedError } from '../../task-model/task-error.ts'

/** Returns the error that the application gets for a failed task. */
export function failedError(id: string, record: TaskRecord): TaskFailedError {
  const failure = record.failure ?? { name: 'Error', message: '' }
  const entry = entryOf(id, record)
  return new TaskFailedError(id, failure, {
    index: isJobPart(entry) ? entry.range.first : undefined,
    job: entry.kind === 'item' ? entry.range.job : undefined,
    log: record.log,
    cause: errorOf(failure),
  })
}
