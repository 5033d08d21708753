import type { CallOptions } from '../../client/api.ts'
import type { WaitOptions } from '../../recipes/deadline.ts'
import type { BatchProgress } from '../queue/batch.ts'
import type { TaskFailure } from '../records/task-record.ts'
import type { AddOptions } from '../task-types.ts'

/** The options of {@link TaskQueue.map}. `retry`, `timeout` and `maxCrashes` apply to each item. */
export interface MapOptions
  extends Pick<AddOptions, 'priority' | 'retry' | 'maxCrashes' | 'timeout' | 'requires' | 'group'> {
  /**
   * The job's id, with which any page can find it. If a job with this id exists, only its missing
   * inputs are added. The syntax is that of a task id, with at most 96 characters.
   *
   * @defaultValue a random id
   */
  readonly id?: string
  /** A value for all items, which handlers find in `context.shared`. It may contain files. */
  readonly shared?: unknown
  /**
   * How long the job and its results are retained at least, in milliseconds after it was added,
   * unless {@link Job.delete} is called.
   *
   * @defaultValue 604800000 (7 days)
   */
  readonly keepFor?: number
  /**
   * Whether short items may share a task. Pass false to make each item a task of its own, for
   * example if handlers need durable checkpoints or progress.
   *
   * @defaultValue true
   */
  readonly batches?: boolean
  /** Stops reading inputs. `job.added` then rejects with `Aborted`, and the job is incomplete. */
  readonly signal?: AbortSignal
}

/** The result of one item of a job or a batch. */
export interface ItemResult<Out> {
  /** The position of the item's input, from 0. */
  readonly index: number
  /** The value that the handler returned. */
  readonly value: Out
}

/** An item that has failed permanently. */
export interface ItemFailure {
  /** The position of the item's input, from 0. */
  readonly index: number
  /** The id of the item's task. Pass it to {@link TaskQueue.handle}, for example to retry it. */
  readonly task: string
  /** Why the item has failed. */
  readonly failure: TaskFailure
}

/** The number of a job's items in each state. `total` grows until all inputs are stored. */
export interface JobProgress extends BatchProgress {
  /**
   * Whether the inputs are still being added (`adding`), are all stored (`stored`), or are partly
   * missing because the page that was adding them has stopped (`incomplete`).
   */
  readonly inputs: 'adding' | 'stored' | 'incomplete'
}

/**
 * A job: one handler applied to many inputs. {@link TaskQueue.map} starts a job, and
 * {@link TaskQueue.job} finds it on any page.
 *
 * A `for await` loop over the job yields each result once, as it finishes. Leaving the loop cancels
 * nothing.
 *
 * If the session is lost, waits continue in the next session. Once the job is deleted, all methods
 * except `delete` reject with a {@link KeeperError} `NoNode`.
 */
export interface Job<Out> extends AsyncIterable<ItemResult<Out>> {
  /** The job's id. */
  readonly id: string
  /** The name of the job's tasks, which selects their handler. */
  readonly name: string
  /**
   * Resolves when all inputs are stored as durably as `add` stores a task.
   *
   * On the page that adds the inputs, it rejects like `add`, or with the error that the iterator of
   * the inputs threw. On other pages it rejects with {@link JobIncompleteError}. If the job is
   * cancelled first, it rejects with {@link TaskCancelledError}.
   */
  readonly added: Promise<void>
  /**
   * Yields the results as the items finish, each with the index of its input.
   *
   * @throws `TaskFailedError` or {@link TaskCancelledError} for the first item without a
   * result, after all other results have been yielded.
   * @throws `JobIncompleteError` at the end, if inputs are missing.
   */
  results(options?: CallOptions): AsyncGenerator<ItemResult<Out>, void, undefined>
  /**
   * Resolves with all results, in the order of the inputs.
   *
   * @throws `TaskFailedError` or {@link TaskCancelledError} as soon as an item ends without a
   * result. The other items continue.
   * @throws `JobIncompleteError` if inputs are missing.
   * @throws `KeeperError` with `Timeout` or `Aborted` as the options demand.
   */
  result(options?: WaitOptions): Promise<Out[]>
  /** Resolves with the current number of items in each state. */
  progress(): Promise<JobProgress>
  /**
   * Yields the progress now and after each change, until all items have ended and no more are being
   * added.
   */
  events(options?: CallOptions): AsyncGenerator<JobProgress, void, undefined>
  /** Lists the items that have failed permanently so far, sorted by index. */
  failures(): Promise<ItemFailure[]>
  /** Cancels all unfinished items, and stops adding inputs. Existing results remain. Idempotent. */
  cancel(reason?: string): Promise<void>
  /** Cancels the job, and deletes it with its results. Its id can then be reused. Idempotent. */
  delete(): Promise<void>
}
