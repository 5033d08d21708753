/*
 * A task may run at the moment at which a newer one of its deduplication key replaces it. It goes
 * on, but no further attempt of it may begin. Tabs of every build must honour that, so it is said
 * in fields that all of them obey: the record requires a label that no worker has, and allows no
 * failure and no lost worker any more.
 */
import { LABELS_MAX, type Labels } from '../names.ts'
import type { TaskRecord } from './task-record.ts'

/** Its value is the id of the newer task, and the `retry.max` and `maxCrashes` of this one. */
const REPLACED_LABEL = 'tabkeeper:replaced'

/**
 * The id of the task that has replaced this one while it ran, or after it had failed; else null.
 */
export function replacedBy({ requires }: { readonly requires: Labels }): string | null {
  const label = requires[REPLACED_LABEL]
  return typeof label === 'string' ? (label.split(' ', 1)[0] ?? '') : null
}

/** The record without further attempts. Null: its labels leave no space for one more. */
export function withoutFurtherAttempts(record: TaskRecord, by: string): TaskRecord | null {
  const { requires, retry, maxCrashes } = record
  // One more label may be needed for its values: see capabilities.ts.
  if (Object.keys(requires).length + 2 > LABELS_MAX) return null
  return {
    ...record,
    requires: { ...requires, [REPLACED_LABEL]: `${by} ${retry.max} ${maxCrashes}` },
    retry: { ...retry, max: 0 },
    maxCrashes: 0,
  }
}

/** The record as it was before it was replaced, for a retry by hand. */
export function withAllAttempts(record: TaskRecord): TaskRecord {
  const { [REPLACED_LABEL]: label, ...requires } = record.requires
  if (typeof label !== 'string') return record
  const [, max = 0, maxCrashes = 0] = label.split(' ').map(Number)
  return { ...record, requires, retry: { ...record.retry, max }, maxCrashes }
}
