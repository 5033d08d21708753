import type { Op } from '../../client/api.ts'
import { type ItemRange, itemValue, JOB_OPEN, rangeOf } from '../jobs/job-records.ts'
import type { QueueContext } from '../queue-context.ts'
import type { QueuePaths } from '../queue-paths.ts'
import { isInstance } from '../records/failure.ts'
import type { TaskRecord } from '../records/task-record.ts'
import type { Handler, TaskContext } from '../task-types.ts'
import { doneRecord, endedRecord, postponedRecord, unstartedRecord } from '../transitions.ts'
import { toOutgoing, type ValueLimit } from '../values/outgoing.ts'
import { fromMarkedText, UnfetchedValue, type Value } from '../values/value.ts'
import { fetchInput, storeResult } from './file-handler.ts'
import { budgetOf, checkJobs, passOnRest, resultsOfAfter, type SharedValues } from './job-runs.ts'
import { type Items, type ItemsOutcome, runItems } from './run-items.ts'
import { GivenBackError, unfitOf } from './unfit-error.ts'
import type { WorkerPool } from './worker-pool.ts'
import { GIVEN_BACK, type Outcome } from './write-outcome.ts'

/**
 * Connects a worker to the *guest* that runs its handlers: an untrusted page that only lends its
 * CPU. Nothing that a guest does counts as a failure of the task.
 */
export interface GuestPlan {
  runItems(name: string, items: Items, context: TaskContext): Promise<ItemsOutcome>
  /** Set by the worker. Called when the number of tasks that the guest can take changes. */
  onresize: (slots: number) => void
}

/** What all attempts of a worker share. */
export interface AttemptPlan {
  readonly valueLimit: ValueLimit
  /** The Web Workers that run the handlers; null if the page runs them. */
  readonly pool: WorkerPool | null
  readonly guest?: GuestPlan | undefined
  /**
   * True if this task name has a schema. The page must then validate each item of a batch, so a Web
   * Worker cannot run the whole batch by itself.
   */
  readonly hasSchema: (name: string) => boolean
  /** Caches each job's `shared` value, which all its items receive besides their own input. */
  readonly sharedValues: SharedValues
  /**
   * Called after a successful run with its handler's duration and the time of its file transfers,
   * in milliseconds.
   */
  readonly onResult: (duration: number, transfers: number) => void
}

/**
 * The part of a handler's context that is derived from the lease, the znode that assigns this
 * attempt to the worker.
 */
export type RunContext = Omit<TaskContext, 'checkpoint' | 'index' | 'shared' | 'after'>

/** A task that waits for a job polls with a growing delay between these bounds, in milliseconds. */
const LOOK_AFTER_MIN = 100
const LOOK_AFTER_MAX = 3000
const LOOK_GROWTH = 1.25

/**
 * The part of a task's run that deals with values: it fetches the input, calls the handler, and
 * stores the result. It returns an *outcome*: a function that computes the task's new *record* (the
 * data of its znode), and further operations (`also`) for the same transaction.
 *
 * A *job* (`queue.map`) runs one handler over many inputs, its *items*. The task may be a *batch*,
 * which holds several items and moves those that it does not finish into new tasks.
 */
export class Attempt {
  readonly #run: { readonly queue: QueueContext; readonly paths: QueuePaths; readonly task: RunContext }
  readonly #plan: AttemptPlan
  readonly #record: TaskRecord
  readonly #by: string
  /** The job's items that this task holds; null if the task is not part of a job. */
  readonly #range: ItemRange | null

  /** `by` identifies the run in the task's record, as `<worker id>/<lease name>`. */
  constructor(
    queue: QueueContext,
    paths: QueuePaths,
    plan: AttemptPlan,
    task: RunContext,
    record: TaskRecord,
    by: string,
  ) {
    this.#run = { queue, paths, task }
    this.#plan = plan
    this.#record = record
    this.#by = by
    this.#range = rangeOf(task.id, record)
  }

  /**
   * Returns the task's outcome if its handler must not be called, and null if it must. The answer
   * is a promise only if the task may depend on a job, whose state has to be read first.
   */
  withoutHandler(): Promise<Outcome | null> | Outcome | null {
    const [range, record] = [this.#range, this.#record]
    // The dispatcher cannot tell when a job has ended, so the worker checks that. Any dependency
    // may be a job, because the record has only their ids.
    if (range === null) return record.after.length > 0 ? this.#checkJobs() : null
    if (range.count === 1 || record.fails + record.crashes === 0) return null
    // An earlier attempt of this batch failed or crashed, and the faulty item is unknown. Complete
    // the batch with no results. The last argument, null, adds a separate task for each item.
    const rest = passOnRest(this.#run, { range, record, by: this.#by }, { values: [] }, null)
    return this.#done(itemValue('[]'), rest, 0)
  }

  /**
   * Returns null if the jobs that the task depends on allow it to run. Otherwise the outcome fails
   * the task or, if a job is still open, requeues it with a delay.
   */
  async #checkJobs(): Promise<Outcome | null> {
    const why = await checkJobs(this.#run.queue, this.#run.paths, this.#record)
    if (why === null) return null
    if (why.name !== JOB_OPEN) return { record: (before) => endedRecord(before, why), also: [], isResult: false }
    const delay = Math.round(Math.min(LOOK_AFTER_MAX, Math.max(LOOK_AFTER_MIN, this.#record.delay * LOOK_GROWTH)))
    return { ...GIVEN_BACK, record: (before) => postponedRecord(unstartedRecord(before), delay, why) }
  }

  /**
   * Calls the handler, synchronously unless something must be fetched first. `also` collects the
   * operations that the handler wants committed with its result. `release` frees the slot, so that
   * the next task can start while the result's files are stored.
   */
  async call(
    handler: Handler<unknown, unknown>,
    { input, checkpoint }: { readonly input: unknown; readonly checkpoint: unknown },
    also: readonly Op[],
    release: () => void,
  ): Promise<Outcome> {
    const [run, range, record] = [this.#run, this.#range, this.#record]
    const { queue, paths, task } = run
    const { clock } = queue
    const { valueLimit, sharedValues, onResult } = this.#plan
    const since = clock.now()
    const shared = range === null ? undefined : await sharedValues.of(run, range)
    // An UnfetchedValue is an input with files, which may have to come from another browser.
    const given = input instanceof UnfetchedValue ? await fetchInput(run, input.value) : input
    const after = async (): Promise<unknown[]> => (range ? [] : resultsOfAfter(queue, paths, record, task.signal))
    const context = Object.assign(task, { checkpoint, shared, after, index: range?.first })
    const fetchedAt = clock.now()
    const items = range !== null && range.count > 1 ? await this.#runItems(handler, range, given, context) : null
    // Serialize the result. Blobs and large binary data are split off as `sent.files`.
    const sent = toOutgoing('result', items?.values ?? (await handler(given, context)), valueLimit)
    const handledAt = clock.now()
    // Operations that add new tasks for the items that the batch did not finish.
    const rest = range && items ? passOnRest(run, { range, record, by: this.#by }, items, handledAt - fetchedAt) : []
    const own = [...also, ...rest]
    if (sent.files.length === 0) {
      onResult(handledAt - since, fetchedAt - since)
      return this.#done(sent.value(), own, items?.values.length)
    }
    release()
    // `near` lists the browsers that had the input's files. The last one added the task, so it is
    // the preferred place for a second copy of the result's files.
    const { value, ops, mayBecomeUnreachable } = await storeResult(run, sent, record.near?.at(-1))
    onResult(handledAt - since, fetchedAt - since + clock.now() - handledAt)
    // If the result's files may become unreachable, keep the input so that the task can run again.
    // Do not keep it if there are extra operations, because a rerun would commit them twice.
    const keepsInput = mayBecomeUnreachable && own.length === 0
    return this.#done(value, [...own, ...ops], items?.values.length, keepsInput)
  }

  /**
   * Runs a batch's items on the guest, in a Web Worker or in the page, until one fails or the time
   * budget is spent. The outcome has `failed` only if the item itself is to blame.
   */
  async #runItems(
    handler: Handler<unknown, unknown>,
    range: ItemRange,
    texts: unknown,
    context: TaskContext,
  ): Promise<ItemsOutcome> {
    const { guest, hasSchema } = this.#plan
    const pool = guest ?? this.#plan.pool
    const { name, value } = this.#record
    const inputs = (texts as readonly (string | null)[]).map((text) =>
      text === null ? undefined : fromMarkedText(text),
    )
    const items = { inputs, prefix: range.prefix, first: range.first, budget: budgetOf(this.#record) }
    const outcome = await (pool === null || hasSchema(name)
      ? runItems(handler, items, context, () => this.#run.queue.clock.now())
      : pool.runItems(name, items, context))
    const { values, failed } = outcome
    if (failed === undefined) return outcome
    // True if the run was aborted, or the guest or Web Worker handed the task back.
    const isTakenBack = context.signal.aborted || isInstance(failed.error, GivenBackError)
    // A failure on a guest is not the item's fault, so do not report it. The unfinished items move
    // into new tasks, so that the one that failed does not block the others.
    if (guest !== undefined && !isTakenBack) return { values }
    // `unfitOf` recognizes errors that mean this worker cannot run the task, such as missing code.
    const isOwn = isTakenBack || unfitOf(failed.error, value) !== null
    if (!isOwn) return outcome
    // The worker is at fault, not the item. The item moves to a new task or, if there are no
    // results yet, the whole batch is returned to the queue.
    if (values.length === 0) throw failed.error
    return { values }
  }

  /** Builds the outcome of a successful run. For a batch, `count` is the number of results. */
  #done(value: Value, also: readonly Op[], count: number | undefined, keepsInput = false): Outcome {
    const record = (before: TaskRecord): TaskRecord =>
      doneRecord(count === undefined ? before : { ...before, progress: count }, this.#by, value, keepsInput)
    return { record, also, isResult: true }
  }
}
