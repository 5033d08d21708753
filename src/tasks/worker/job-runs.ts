/*
 * The worker's support for jobs and for task dependencies (`after`). A *job* (`queue.map`) runs one
 * handler over many inputs, its *items*. They are packed into *batches*: tasks that hold a range of
 * items. A batch runs items until its time budget is spent, and passes the remaining items on to
 * new tasks.
 */
import type { Op } from '../../client/api.ts'
import { randomFraction } from '../../recipes/context.ts'
import { readNodes } from '../../recipes/nodes.ts'
import { StoredJob } from '../jobs/job.ts'
import {
  type ItemRange,
  idOfRange,
  itemTexts,
  JOB_OPEN,
  parseRange,
  recordOfItems,
  singleOf,
} from '../jobs/job-records.ts'
import { taskIds } from '../jobs/job-tracker.ts'
import { needBuckets, readNode } from '../nodes.ts'
import { QueuedTask } from '../queue/task-handle.ts'
import type { QueueContext } from '../queue-context.ts'
import type { QueuePaths } from '../queue-paths.ts'
import { failureOf, isFinal } from '../records/failure.ts'
import { readRecord, type TaskFailure, type TaskRecord } from '../records/task-record.ts'
import { JobIncompleteError, NonRetryable, TaskError } from '../task-error.ts'
import { failedRecord, passOn } from '../transitions.ts'
import { toJsonPart } from '../values/value.ts'
import { type FileRun, fetchInput } from './file-handler.ts'
import { SHARED_KEPT } from './pool-message.ts'
import type { ItemsOutcome } from './run-items.ts'
import { CHECKPOINT_BYTES } from './run-journal.ts'

/** An LRU cache of the jobs' `shared` values: the common input that all items of a job receive. */
export class SharedValues {
  /** Keyed by the id prefix of the job's tasks, the most recently used last. */
  readonly #values = new Map<string, unknown>()

  async of(run: FileRun, { job, prefix }: ItemRange): Promise<unknown> {
    const values = this.#values
    let fetched = values.get(prefix)
    if (!values.has(prefix)) {
      // The value is stored in the job's *head*, the task record that has the job's id.
      const head = readRecord((await readNode(run.queue.client, run.paths.record(job)))?.data ?? null)
      if (head === null) throw new NonRetryable(`the job ${job} was deleted`)
      fetched = await fetchInput(run, head.value)
    }
    // Another run may have fetched the value meanwhile. All runs must get the same object.
    const shared = values.has(prefix) ? values.get(prefix) : fetched
    values.delete(prefix)
    values.set(prefix, shared)
    for (const oldest of values.keys()) if (values.size > SHARED_KEPT) values.delete(oldest)
    return shared
  }
}

/** Milliseconds after which a batch starts no further item. */
const BATCH_MS = 300
/**
 * A batch passes its remaining items on to at most about this many tasks. Without the limit, one
 * slow item could distort the estimated time per item, and cause many tiny tasks.
 */
const PARTS_MAX = 32

/**
 * Returns a batch's time budget in milliseconds. It stays well below the timeout of one item,
 * because a batch that times out is rerun item by item.
 */
export const budgetOf = ({ timeout }: TaskRecord): number => (timeout > 0 ? Math.min(BATCH_MS, timeout / 4) : BATCH_MS)

/**
 * Returns the operations that add new tasks for the items of a batch that have no result. `values`
 * are the results of its first items, and `failed` is set if the item after those has thrown. `by`
 * identifies the run. `took` is the run's duration in milliseconds. It is null if the batch failed
 * or crashed as a whole, and then each item gets its own task.
 */
export function passOnRest(
  { queue: { client, random }, paths }: Pick<FileRun, 'queue' | 'paths'>,
  batch: { readonly range: ItemRange; readonly record: TaskRecord; readonly by: string },
  { values, failed }: ItemsOutcome,
  took: number | null,
): readonly Op[] {
  const { range, record, by } = batch
  if (values.length === range.count) return []
  // The record of a task with one item, as a template, and the serialized inputs of all items.
  const [single, texts] = [singleOf(record), itemTexts(record.value)]
  const ops: Op[] = []
  let at = values.length
  // Adds a task for the next `count` items. `needBuckets` creates its parent znode if necessary.
  const add = (count: number, change = (part: TaskRecord): TaskRecord => part): void => {
    const [first, part] = [range.first + at, texts.slice(at, at + count)]
    const id = idOfRange({ prefix: range.prefix, first, count: part.length })
    needBuckets(client, [paths.record(id)])
    ops.push(...passOn(paths, id, change(recordOfItems(single, first, part))))
    at += part.length
  }
  // The failed item gets its own task, which starts with that failure counted as an attempt.
  if (failed !== undefined) {
    const checkpoint = toJsonPart('checkpoint', failed.checkpoint, CHECKPOINT_BYTES)
    const { error } = failed
    add(1, (item) =>
      failedRecord({ ...item, checkpoint }, by, failureOf(error), isFinal(error), randomFraction(random)),
    )
  }
  const rest = range.count - at
  // How many items fit into one time budget, at the speed of this run.
  const fitting = took === null ? 1 : Math.max(rest / PARTS_MAX, (budgetOf(record) * at) / Math.max(took, 1))
  // After a failure, split the rest into at least two tasks. A batch stops at its first failure, so
  // many failing items would otherwise be found one run after another.
  const size = Math.max(1, Math.floor(Math.min(fitting, failed === undefined ? rest : Math.ceil(rest / 2))))
  while (at < range.count) add(size)
  return ops
}

/**
 * Resolves with the results of the tasks and jobs in `after`, in the same order. For a task or job
 * that did not succeed, the array has its error instead.
 */
export function resultsOfAfter(
  queue: QueueContext,
  paths: QueuePaths,
  { after }: TaskRecord,
  signal: AbortSignal,
): Promise<unknown[]> {
  const resultOf = async (id: string): Promise<unknown> => {
    const source = (await StoredJob.find(queue, paths, id)) ?? new QueuedTask(queue, paths, id)
    // Each wait has a signal of its own, because thousands of listeners on one are slow.
    return source.result({ signal: AbortSignal.any([signal]) }).catch((error: unknown) => {
      if (error instanceof TaskError || error instanceof JobIncompleteError) return error
      throw error
    })
  }
  return Promise.all(after.map(resultOf))
}

/**
 * How many tasks at the end of a job `checkJobs` reads first. They are the most likely to be
 * unfinished.
 */
const LAST_TASKS = 8

/**
 * Checks whether the jobs in a task's `after` have ended. The worker must do this, because batches
 * add tasks as they run, so the dispatcher cannot tell when a job ends. Returns null if the task
 * can start. Otherwise returns a failure, whose name is JOB_OPEN if the task must wait, or
 * DependencyFailed if it must fail.
 */
export async function checkJobs(
  queue: QueueContext,
  paths: QueuePaths,
  { after, onDepFail }: TaskRecord,
): Promise<TaskFailure | null> {
  const jobs: (StoredJob<unknown> | null)[] = []
  await readNodes(
    queue.client,
    after.map((id) => paths.record(id)),
    (at, node) => {
      jobs[at] = StoredJob.of(queue, paths, after[at] as string, node)
    },
  )
  for (const job of jobs) {
    if (job === null) continue
    const waits = { name: JOB_OPEN, message: `waits for the job ${job.id} to end` }
    const ranges = (await taskIds(queue.client, paths, job.key.prefix)).flatMap((id) => parseRange(id) ?? [])
    const last = ranges.sort((a, b) => b.first - a.first).slice(0, LAST_TASKS)
    let isOpen = false
    await readNodes(
      queue.client,
      last.map((range) => paths.record(idOfRange(range))),
      (_, node) => {
        isOpen ||= readRecord(node?.data ?? null)?.state === 'wait'
      },
    )
    // Only if none of the last tasks is unfinished, read the progress of the whole job.
    if (isOpen) return waits
    const { total, open, done, inputs } = await job.progress()
    if (open > 0 || inputs === 'adding') return waits
    if (onDepFail === 'run' || (done === total && inputs === 'stored')) continue
    const why = inputs === 'stored' ? `${total - done} of its ${total} items have no result` : 'it is incomplete'
    return { name: 'DependencyFailed', message: `the job ${job.id} did not succeed: ${why}` }
  }
  return null
}
