/*
 * A task may be running when a newer task with the same deduplication key replaces it. The current
 * attempt continues, but no further attempt may start. Tabs of every version must respect that, so
 * it is expressed in fields that all versions obey: the record requires a label that no worker has,
 * and its `retry.max` and `maxCrashes` become 0.
 */
import { LABELS_MAX, type Labels } from '../names.ts'
import type { TaskRecord } from './task-record.ts'

/**
 * The label's value is the newer task's id, followed by this task's original `retry.max` and
 * `maxCrashes`.
 */
const REPLACED_LABEL = 'tabkeeper:replaced'

/**
 * Returns the id of the task that replaced this one while it ran or after it had failed, or null.
 */
export function replacedBy({ requires }: { readonly requires: Labels }): string | null {
  const label = requires[REPLACED_LABEL]
  return typeof label === 'string' ? (label.split(' ', 1)[0] ?? '') : null
}

/**
 * Marks the record as replaced by the task `by`. Returns null if it has no space for another label.
 */
export function withoutFurtherAttempts(record: TaskRecord, by: string): TaskRecord | null {
  const { requires, retry, maxCrashes } = record
  // Also reserve space for VALUES_LABEL (capabilities.ts), which `encodeRecord` may add.
  if (Object.keys(requires).length + 2 > LABELS_MAX) return null
  return {
    ...record,
    requires: { ...requires, [REPLACED_LABEL]: `${by} ${retry.max} ${maxCrashes}` },
    retry: { ...retry, max: 0 },
    maxCrashes: 0,
  }
}

/** Undoes `withoutFurtherAttempts`, for a manual retry. */
export function withAllAttempts(record: TaskRecord): TaskRecord {
  const { [REPLACED_LABEL]: label, ...requires } = record.requires
  if (typeof label !== 'string') return record
  const [, max = 0, maxCrashes = 0] = label.split(' ').map(Number)
  return { ...record, requires, retry: { ...record.retry, max }, maxCrashes }
}
