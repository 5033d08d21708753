import type { TaskRecord } from './task-record.ts'

/** The error name in a task's `failure` while the task waits for files. */
export const MISSING_FILE = 'FileAway'

/**
 * True if the task is delayed because no open browser has its files, or there was no space for
 * them.
 */
export const lacksFiles = ({ state, delay, failure }: TaskRecord): boolean =>
  state === 'wait' && delay > 0 && failure?.name === MISSING_FILE

/**
 * True if the task's last worker has returned it because that browser had no space.
 */
export const lackedSpace = (record: TaskRecord): boolean =>
  lacksFiles(record) && record.failure?.code === 'QuotaExceeded'
