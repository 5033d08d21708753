import { hasCode } from '../base/errors.ts'
import { refuse } from '../client/arguments.ts'
import type { TaskFailure } from './records/task-record.ts'

/**
 * The base class of the errors for a task without a result: it has failed permanently, or was
 * cancelled.
 */
export abstract class TaskError extends Error {
  /** Tells the two subclasses apart. */
  abstract readonly code: 'TaskFailed' | 'TaskCancelled'
  /** The id of the task. */
  readonly taskId: string
  /** @hidden */
  constructor(taskId: string, message: string, options?: ErrorOptions) {
    super(message, options)
    this.taskId = taskId
  }
}

/**
 * The error with which `result()` rejects if the task has failed permanently. Its `cause` is
 * `failure` as an Error, so that consoles show the handler's stack.
 */
export class TaskFailedError extends TaskError {
  /** The name of the error class. */
  override readonly name = 'TaskFailedError'
  /** Identifies this error without `instanceof`. */
  override readonly code = 'TaskFailed'
  /**
   * The error that the last attempt threw, or another cause of the failure, such as `Expired`.
   *
   * Of a thrown object that is not an error, it has the fields as text. A message of more than 2000
   * characters keeps its beginning and its end.
   */
  readonly failure: TaskFailure
  /** For an item of a job, the position of its input. */
  readonly index: number | undefined
  /** The lines that the handler has passed to `context.log`. */
  readonly log: readonly string[]
  /** @hidden */
  constructor(
    taskId: string,
    failure: TaskFailure,
    about: ErrorOptions & Partial<Pick<TaskFailedError, 'index' | 'log'>> & { readonly job?: string | undefined } = {},
  ) {
    const file = failure.file === undefined ? '' : ` (${failure.file})`
    const what = about.job === undefined ? `task ${taskId}` : `item ${about.index} of the job ${about.job}`
    super(taskId, `${what}${file} failed: ${failure.name}: ${failure.message}`, about)
    this.index = about.index
    this.log = about.log ?? []
    this.failure = failure
  }
}

/** The error with which `result()` rejects if the task was cancelled. */
export class TaskCancelledError extends TaskError {
  /** The name of the error class. */
  override readonly name = 'TaskCancelledError'
  /** Identifies this error without `instanceof`. */
  override readonly code = 'TaskCancelled'
  /**
   * The reason that was passed to `cancel`, truncated to 2000 characters, or `''`. It is `replaced
   * by <id>` if a newer task with the same deduplication key has replaced this task.
   */
  readonly reason: string
  /** @hidden */
  constructor(taskId: string, reason: string) {
    super(taskId, `task ${taskId} was cancelled${reason === '' ? '' : `: ${reason}`}`)
    this.reason = reason
  }
}

/**
 * The error with which `add` rejects if the queue already has `maxPending` pending tasks. Nothing
 * was added.
 */
export class QueueFullError extends Error {
  /** The name of the error class. */
  override readonly name = 'QueueFullError'
  /** Identifies this error without `instanceof`. */
  readonly code = 'QueueFull'
  /** @hidden */
  constructor(queue: string, pending: number, max: number) {
    super(`queue ${queue} is full: ${pending} tasks wait, maxPending is ${max}`)
  }
}

/**
 * The error for a job that lacks inputs, because the page that was adding them has stopped. On that
 * page, `cause` is the error that stopped it. To add the missing inputs, call `map` again with the
 * same id and inputs. If an input was refused, follow the advice of `cause` first.
 */
export class JobIncompleteError extends Error {
  /** The name of the error class. */
  override readonly name = 'JobIncompleteError'
  /** Identifies this error without `instanceof`. */
  readonly code = 'JobIncomplete'
  /** @hidden */
  constructor(id: string, cause?: unknown) {
    const why = cause instanceof Error ? ` (${cause.message})` : ''
    const isRefused = hasCode(cause, 'Unsupported', 'TooLarge', 'BadArguments')
    const remedy = isRefused ? '' : ': call map again with the same id and inputs'
    super(`not all inputs of the job ${id} were stored${why}${remedy}`, { cause })
  }
}

/**
 * Throw this from a handler if this worker cannot run the task. The task goes to another worker,
 * and uses none of its retries. While there is no other worker, the task waits, and its report
 * shows the error's message.
 */
export class NotOnThisDevice extends Error {
  /** The name of the error class. */
  override readonly name = 'NotOnThisDevice'
}

/**
 * Throw this from a handler to postpone the task: its next attempt starts after `delay`
 * milliseconds. This uses none of the task's retries. Use the option `expires` to limit how long a
 * task can be postponed.
 */
export class RetryAfter extends Error {
  /** The name of the error class. */
  override readonly name = 'RetryAfter'
  /** The delay in milliseconds, as passed to the constructor. */
  readonly code: number
  /**
   * @param delay - Milliseconds until the next attempt.
   * @param message - Appears in the task's report.
   * @throws `KeeperError` with `BadArguments` if `delay` is negative or not a finite number.
   */
  constructor(delay: number, message = 'the handler has asked for a later attempt') {
    super(message)
    if (!(Number.isFinite(delay) && delay >= 0)) throw refuse('delay', 'must be a number of milliseconds, 0 or more')
    this.code = delay
  }
}

/** Throw this from a handler to fail the task immediately, even if it has retries left. */
export class NonRetryable extends Error {
  /** The name of the error class. */
  override readonly name = 'NonRetryable'
}

/**
 * The `reason` of a handler's `context.signal` once it has aborted. From then on, this run cannot
 * complete the task, whatever the handler does.
 */
export class RunEndedError extends Error {
  /** The name of the error class. */
  override readonly name = 'RunEndedError'
  /** Why the run has ended. */
  readonly code: RunEnd
  /** @hidden */
  constructor(code: RunEnd, message: string) {
    super(message)
    this.code = code
  }
}

/**
 * Why a run has ended:
 *
 * - `LeaseLost`: the worker no longer has the task, possibly because this run has completed it.
 * - `Cancelled`: the task was cancelled, or has ended in another way.
 * - `Timeout`: the attempt exceeded the task's `timeout`, and has failed.
 * - `Closing`: the worker returns the task to the queue, because it is closing, its storage
 *   restarts, or its page is hidden or frozen.
 */
export type RunEnd = 'LeaseLost' | 'Cancelled' | 'Timeout' | 'Closing'
