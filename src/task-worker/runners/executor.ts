// The interface between a worker and the place where its handlers run: the page
// (page-executor.ts), Web Workers (worker-pool.ts) or a guest (../guests/served-guest.ts).
import type { TaskRecord } from '../../task-model/records/task-record.ts'
import type { TaskContext } from '../../task-model/task-types.ts'
import type { PaceSample } from '../pace-meter.ts'
import type { FailedItem, ItemSink, Items } from '../run-items.ts'

/** A handler's context without `setup`, which is added in the thread where the handler runs. */
export type CallContext = Omit<TaskContext, 'setup'>

/** What an executor with a queue of its own reports about a run. */
export interface QueuedRun {
  /** True once the executor has the whole input, so that the handler may start at any time. */
  isHandedOver: boolean
  /** Records that the handler starts. Idempotent. */
  readonly begin: () => void
  /** The run's times so far. The executor adds those that only it can tell apart. */
  readonly times: PaceSample
}

/** Describes a run to its executor, and gives the executor control over the run's timeout. */
export interface Call {
  /** The handler's name. */
  readonly name: string
  /** The key under which the job's `shared` and `setup` values are cached. Unset outside a job. */
  readonly job: string | undefined
  /** True if a trap in a used runner requeues the task, or the item of a batch. */
  readonly requeuesAfterTrap?: boolean | undefined
  /** Returns true if a worker with `whileOnline` has been offline during this run. */
  readonly wasOffline?: () => boolean
  /** True if `context.setup` must not reject with the error of another run's load. */
  readonly loadsItself?: boolean
  readonly queued?: QueuedRun
  /** Stops the timeout until the returned function is called. */
  pause(): () => void
  /** Like `pause`, while `context.setup` waits for a value, for at most `limit` milliseconds. */
  beginSetup(limit: number, key: string): () => void
  /** Resolves when the page may block for `ms` milliseconds without losing the task. */
  allowBlocking(ms: number): Promise<void>
}

/** The part of an executor that is reserved for one run, such as one Web Worker. */
export interface Runner {
  /** How many items of a batch it may run, if that is limited. */
  readonly itemsMax?: number | undefined
  /** Calls the handler once, and settles as the handler does. */
  run(call: Call, input: unknown, context: CallContext): Promise<unknown>
  /**
   * Has the effect of `runItems` over `run`, but saves the round trip for each item. Rejects if the
   * batch breaks off and no single item is known to be the cause.
   */
  readonly runItems?:
    | ((call: Call, items: Items, context: CallContext, sink: ItemSink) => Promise<FailedItem | undefined>)
    | undefined
  /** Ends the reservation. Idempotent. */
  release?(): void
}

export interface Executor {
  /** The task names that it has handlers for. */
  readonly names: readonly string[]
  /** False if nothing that its handlers do may fail a task. */
  readonly isTrusted: boolean
  /** True if the handlers run in the page's thread. */
  readonly isInPage: boolean
  /** Set if it has a queue of its own: how many runs it takes for each slot. */
  readonly depth?: number
  /** True while it misses its heartbeats. It then has no slots. */
  readonly isSilent?: boolean
  /** Who does the work, if that is not this page's device. */
  readonly identity?: TaskRecord['doneBy']
  /** The worker sets this callback. It is called when `slots` may have changed. */
  onChange?: () => void
  /** The worker sets this callback. It is called when loading fails, and leads to `tryAgain`. */
  onFailure?: () => void
  /** Lets the code and the setups that have failed to load be loaded again. */
  tryAgain?(): void
  /** Returns how many tasks it can take now, for a worker with `configured` slots. */
  slots(configured: number): number
  /**
   * Reserves a runner. Fails with GivenBackError or UnfitError if there is none. If the run's timeout
   * has already begun, `pause` stops it while a new runner loads.
   */
  take(
    run: Pick<TaskContext, 'id' | 'signal'>,
    record: Pick<TaskRecord, 'timeout' | 'crashes' | 'unfit' | 'needsNewRunner'>,
    pause?: Call['pause'],
  ): Runner | Promise<Runner>
  /** Drops a job's `shared` value, and releases its `setup` values. */
  forget(job: string): void
  /** Frees everything. It is called when the worker has ended. */
  close(): void
}
