/*
 * A task may be running when a newer task with the same deduplication key replaces it. The current
 * attempt continues, but no further attempt may start. So `replaced` is stored as a label that no
 * worker has, and the record's `retry.max` and `maxCrashes` become 0.
 */
import { hasSpaceForLabel, type Requirements } from './capabilities.ts'
import type { TaskRecord } from './task-record.ts'

/**
 * Returns the id of the task that replaced this one while it ran or after it had failed, or null.
 */
export const replacedBy = ({ replaced }: Pick<Requirements, 'replaced'>): string | null => replaced?.by ?? null

/**
 * Marks the record as replaced by the task `by`. Returns null if it has no space for another label.
 */
export function withoutFurtherAttempts(record: TaskRecord, by: string): TaskRecord | null {
  const { retry, maxCrashes } = record
  if (!hasSpaceForLabel(record)) return null
  return { ...record, replaced: { by, retryMax: retry.max, maxCrashes }, retry: { ...retry, max: 0 }, maxCrashes: 0 }
}

/** Undoes `withoutFurtherAttempts`, for a manual retry. */
export function withAllAttempts(record: TaskRecord): TaskRecord {
  if (record.replaced === undefined) return record
  const { retryMax, maxCrashes } = record.replaced
  return { ...record, replaced: undefined, retry: { ...record.retry, max: retryMax }, maxCrashes }
}
