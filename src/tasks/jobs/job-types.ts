import type { CallOptions } from '../../client/api.ts'
import type { WaitOptions } from '../../recipes/deadline.ts'
import type { BatchProgress } from '../queue/batch.ts'
import type { TaskFailure } from '../records/task-record.ts'
import type { AddOptions } from '../task-types.ts'

/** The options of `queue.map`. `retry`, `timeout` and `maxCrashes` apply to each item. */
export interface MapOptions
  extends Pick<AddOptions, 'priority' | 'retry' | 'maxCrashes' | 'timeout' | 'requires' | 'group'> {
  /**
   * By this id any page finds the job. If it exists, nothing is added; if it is incomplete, the
   * missing inputs are. Written like the id of a task, with at most 96 characters. Default: random.
   */
  readonly id?: string
  /** A value for all items, which handlers find in `context.shared`. It may contain files. */
  readonly shared?: unknown
  /**
   * Milliseconds after it was added for which the job and its results are kept at least, unless it
   * is deleted. Default: 7 days.
   */
  readonly keepFor?: number
  /** False: each item is a task of its own. Default true. */
  readonly batches?: boolean
  /** Stops reading inputs. `added` rejects with Aborted, and the job is incomplete. */
  readonly signal?: AbortSignal
}

/** The result of one item. `index` is the position of its input, from 0. */
export interface ItemResult<Out> {
  readonly index: number
  readonly value: Out
}

/** An item that has failed permanently. */
export interface ItemFailure {
  readonly index: number
  /** The id of its task, for `queue.handle`. */
  readonly task: string
  readonly failure: TaskFailure
}

/** How many items of a job are in which state. Until all inputs are stored, `total` grows. */
export interface JobProgress extends BatchProgress {
  /** `incomplete`: the page that was adding them has stopped, so further inputs are missing. */
  readonly inputs: 'adding' | 'stored' | 'incomplete'
}

/**
 * The tasks that `queue.map` has added, on any page. Its methods reject with NoNode once the job is
 * deleted, and their waits continue in the next session.
 *
 * A loop over the job yields each result once, as it finishes. Leaving the loop cancels nothing.
 */
export interface Job<Out> extends AsyncIterable<ItemResult<Out>> {
  readonly id: string
  /** The name of its tasks. */
  readonly name: string
  /**
   * Resolves when all inputs are as safe as `add` makes them. On the adding page it rejects as
   * `add` does, or with what the inputs have thrown. Elsewhere it rejects with JobIncompleteError.
   */
  readonly added: Promise<void>
  /**
   * The results as they finish. After the last one it throws if there are items without a result:
   * the first TaskFailedError or TaskCancelledError, or JobIncompleteError.
   */
  results(options?: CallOptions): AsyncGenerator<ItemResult<Out>, void, undefined>
  /**
   * All results in the order of the inputs. Rejects with the first failure, while other items
   * continue.
   */
  result(options?: WaitOptions): Promise<Out[]>
  /** How many items are in which state now. */
  progress(): Promise<JobProgress>
  /** The progress now, and after each change, until no item is open and none can be added. */
  events(options?: CallOptions): AsyncGenerator<JobProgress, void, undefined>
  /** The items that have failed so far, by their index. */
  failures(): Promise<ItemFailure[]>
  /** Cancels all items that have not ended, and stops adding. Results stay. Idempotent. */
  cancel(reason?: string): Promise<void>
  /** Cancels the job, and deletes it with its results. Its id is free again. Idempotent. */
  delete(): Promise<void>
}
