import { refuse } from '../client/arguments.ts'
import type { TaskFailure } from './records/task-record.ts'

/** Why a task has no result: it has failed for good, or was cancelled. `code` says which. */
export abstract class TaskError extends Error {
  abstract readonly code: 'TaskFailed' | 'TaskCancelled'
  readonly taskId: string
  constructor(taskId: string, message: string) {
    super(message)
    this.taskId = taskId
  }
}

/** Rejects `result()` of a task that has failed for good. */
export class TaskFailedError extends TaskError {
  override readonly name = 'TaskFailedError'
  override readonly code = 'TaskFailed'
  /** What the last attempt has thrown, or why the task has failed otherwise, such as `Expired`. */
  readonly failure: TaskFailure
  constructor(taskId: string, failure: TaskFailure) {
    super(taskId, `task ${taskId} failed: ${failure.name}: ${failure.message}`)
    this.failure = failure
  }
}

/** Rejects `result()` of a task that was cancelled. */
export class TaskCancelledError extends TaskError {
  override readonly name = 'TaskCancelledError'
  override readonly code = 'TaskCancelled'
  /**
   * As given to `cancel`, cut to 2000 characters, or ''. `replaced by <id>`: another task with the
   * same deduplication key has taken its place.
   */
  readonly reason: string
  constructor(taskId: string, reason: string) {
    super(taskId, `task ${taskId} was cancelled${reason === '' ? '' : `: ${reason}`}`)
    this.reason = reason
  }
}

/** Rejects `add`: as many tasks wait as the queue's `maxPending` allows. Nothing was added. */
export class QueueFullError extends Error {
  override readonly name = 'QueueFullError'
  readonly code = 'QueueFull'
  constructor(queue: string, pending: number, max: number) {
    super(`queue ${queue} is full: ${pending} tasks wait, ${max} may`)
  }
}

/**
 * A job lacks inputs, because the page that was adding them has stopped. `cause` says why, there.
 */
export class JobIncompleteError extends Error {
  override readonly name = 'JobIncompleteError'
  readonly code = 'JobIncomplete'
  constructor(id: string, cause?: unknown) {
    const why = cause instanceof Error ? ` (${cause.message})` : ''
    super(`not all inputs of the job ${id} were stored${why}: call map again with the same id and inputs`, { cause })
  }
}

/**
 * For handlers to throw: this worker cannot do the task, so it goes to another one. That uses none
 * of its retries. While no other worker is open, the task waits, and its report has the message.
 */
export class NotOnThisDevice extends Error {
  override readonly name = 'NotOnThisDevice'
}

/**
 * For handlers to throw: the next attempt comes after `delay` milliseconds. That uses
 * none of the task's retries; `expires` limits how long it may continue.
 */
export class RetryAfter extends Error {
  override readonly name = 'RetryAfter'
  /** The delay in milliseconds. */
  readonly code: number
  constructor(delay: number, message = 'the handler has asked for a later attempt') {
    super(message)
    if (!(Number.isFinite(delay) && delay >= 0)) throw refuse('delay', 'must be a number of milliseconds, 0 or more')
    this.code = delay
  }
}

/** For handlers to throw: the task fails at once, whatever its `retry` says. */
export class NonRetryable extends Error {
  override readonly name = 'NonRetryable'
}

/**
 * The reason of `context.signal` once it has aborted. Whatever the handler still does, this run
 * cannot complete the task.
 */
export class RunEndedError extends Error {
  override readonly name = 'RunEndedError'
  readonly code: RunEnd
  constructor(code: RunEnd, message: string) {
    super(message)
    this.code = code
  }
}

/**
 * Why a run was ended. `LeaseLost`: the worker no longer has the task, perhaps because this run has
 * completed it. `Cancelled`: the task was cancelled or has ended otherwise. `Timeout`: the attempt
 * took too long, and has failed. `Closing`: the worker closes, or its page is hidden or frozen, and
 * gives the task back.
 */
export type RunEnd = 'LeaseLost' | 'Cancelled' | 'Timeout' | 'Closing'
