// Adds the inputs of a job (`queue.map`), which applies one handler to many inputs, its *items*. A
// task's *record* is the data of its znode. An OutgoingValue is a serialized input whose files are
// not stored yet.

import { fromUtf8 } from '../../base/bytes.ts'
import { swallow } from '../../base/debug.ts'
import { abortError, unlessAborted } from '../../client/abort.ts'
import { sleep } from '../../recipes/deadline.ts'
import { untilTrue } from '../../recipes/node-change.ts'
import { dataOrNull } from '../../recipes/nodes.ts'
import { WakeSignal } from '../../recipes/wake-signal.ts'
import type { QueueCapacity } from '../queue/capacity.ts'
import type { FileSubmitter } from '../queue/file-submitter.ts'
import { submitGuarded } from '../queue/guarded-submit.ts'
import type { Schemas } from '../queue/queue-options.ts'
import { checkInput } from '../queue/schemas.ts'
import { QueueFacts } from '../queue/task-report.ts'
import type { QueueContext } from '../queue-context.ts'
import type { QueuePaths } from '../queue-paths.ts'
import { requireFilesLabel } from '../records/capabilities.ts'
import { limitsOf, limitsStarts } from '../records/queue-config.ts'
import { readRecord, type TaskRecord } from '../records/task-record.ts'
import { QueueFullError, TaskCancelledError } from '../task-error.ts'
import { type OutgoingValue, toOutgoing, type ValueLimit } from '../values/outgoing.ts'
import type { StoredJob } from './job.ts'
import { headOf, type ItemText, idOfRange, parseRange, recordOfItems } from './job-records.ts'
import { noJob, taskIds } from './job-tracker.ts'

/** The parts of a TaskQueue that its jobs use. */
export interface WriterParts {
  /**
   * `context` is bound to the session that adds the inputs, so its calls fail when that session
   * ends. `lasting` continues in later sessions.
   */
  readonly context: QueueContext
  readonly lasting: QueueContext
  readonly paths: QueuePaths
  /** Enforces the queue's `maxPending`, and caches its configuration. */
  readonly capacity: QueueCapacity
  readonly fileSubmitter: FileSubmitter
  readonly schemas: Schemas
  readonly valueLimit: ValueLimit
}

export type Inputs = Iterable<unknown> | AsyncIterable<unknown>

/** The most items in a batch, and the most bytes of their serialized inputs. */
const BATCH_ITEMS = 500
const BATCH_BYTES: number = 24 * 1024
/**
 * Each of a job's first items gets a task of its own. That holds for SINGLES_MIN items, or for two
 * per worker slot if that is more. After those, the size of a batch is BATCH_SHARE of the number of
 * items before it. So a job with few long items is spread over all workers immediately.
 */
const SINGLES_MIN = 16
const BATCH_SHARE = 1 / 8
/** How long an item waits for further inputs to fill its batch, in milliseconds. */
const LINGER = 20
/**
 * Backpressure: no further input is read while this many writes, or bytes of files, are in flight.
 */
const WRITES_MAX = 32
const FILE_BYTES_MAX: number = 128 * 1024 * 1024
/** The pause before a full queue is tried again, in milliseconds. */
const FULL_PAUSE = 500

/**
 * Adds one task, unless it exists. Waits while the queue is full. `value` is the task's input, or
 * null if `record` already has it. `isItem` is false for the job's head, the task with its
 * metadata.
 */
export async function write(
  { context, paths, capacity, fileSubmitter }: WriterParts,
  id: string,
  record: TaskRecord,
  value: OutgoingValue | null,
  { signal, isItem = false }: { readonly signal: AbortSignal | undefined; readonly isItem?: boolean },
): Promise<void> {
  for (;;) {
    try {
      await unlessAborted(capacity.admitTask(id), signal)
      break
    } catch (error) {
      if (!(error instanceof QueueFullError)) throw error
      await sleep(context.clock, FULL_PAUSE, signal)
    }
  }
  const task = { id, record, dedup: null, joinsSameId: true }
  if (value === null || value.files.length === 0) {
    await submitGuarded(
      context,
      paths,
      value === null ? task : { ...task, record: { ...record, value: value.value() } },
    )
    return
  }
  // Only workers that can fetch files may run the task. `mayStartEarly` lets an item start before
  // its files are copied to a second browser. `hasConditions` checks whether the head already
  // exists before its files are uploaded.
  const withLabel = { ...task, record: { ...record, requires: requireFilesLabel(record.requires) } }
  await fileSubmitter.submit(withLabel, value, { signal, hasConditions: !isItem, mayStartEarly: isItem })
}

/**
 * Reads the inputs of a job, and adds them as tasks, each with one item or a batch of items. At the
 * end it stores the number of items in the job's *head*, the task that holds its metadata. `single`
 * is the template record for a task with one item.
 */
export class JobWriter {
  readonly #parts: WriterParts
  readonly #job: StoredJob<unknown>
  readonly #single: TaskRecord
  readonly #stop = new AbortController()
  readonly #signal: AbortSignal
  /** Wakes the waiting loop when a write ends or the job fails. */
  readonly #written = new WakeSignal()
  #batches: boolean
  #writesMax = WRITES_MAX
  /** The items that wait for their batch to fill. */
  #pending: {
    readonly first: number
    readonly texts: ItemText[]
    bytes: number
    readonly stopTimer: () => void
  } | null = null
  /** The writes in flight, and the bytes of their files. */
  #writes = 0
  #fileBytes = 0
  #failure: { readonly error: unknown } | null = null

  constructor(parts: WriterParts, job: StoredJob<unknown>, single: TaskRecord, batches: boolean, signal?: AbortSignal) {
    this.#parts = parts
    this.#job = job
    this.#single = single
    // The combined results of a batch may exceed the size limit of a record. So batches are used
    // only if large values can be stored as files (`spills`).
    this.#batches = batches && parts.valueLimit.spills
    this.#signal = signal === undefined ? this.#stop.signal : AbortSignal.any([signal, this.#stop.signal])
  }

  /** Resolves when all inputs are stored, and their number is recorded in the head. */
  async run(inputs: Inputs): Promise<void> {
    const job = this.#job
    // This only reads the head. If it has a `total`, an earlier call has stored all inputs.
    const before = await job.rewriteHead((head) => head)
    if (before.total !== null) return
    if (before.cancelled !== undefined) throw new TaskCancelledError(job.id, before.cancelled)
    this.#untilCancelled().catch((error: unknown) => this.#fail(error))
    let total = 0
    try {
      total = await this.#addAll(inputs)
    } catch (error) {
      // The inputs before a bad one are still added.
      this.#failure ??= { error }
    }
    this.#flush()
    while (this.#writes > 0) await this.#written.wait()
    const failure = this.#failure
    this.#stop.abort()
    const { cancelled } = await job.rewriteHead((head) => (failure === null ? { ...head, total } : head))
    // If another page has cancelled the job, it has missed the tasks that were still being written.
    // So cancel again.
    if (cancelled !== undefined) await job.cancel(cancelled)
    if (failure !== null) throw cancelled === undefined ? failure.error : new TaskCancelledError(job.id, cancelled)
  }

  /** Watches the head, and rejects when the job is cancelled or deleted. */
  async #untilCancelled(): Promise<never> {
    const { context, paths } = this.#parts
    const { id } = this.#job
    const isCancelled: Parameters<typeof untilTrue>[1] = async (watch) => {
      const head = headOf(readRecord((await dataOrNull(context.client, paths.record(id), { watch }))?.data ?? null))
      return head === null || head.cancelled !== undefined
    }
    await untilTrue(context.client, isCancelled, this.#signal)
    throw noJob(id)
  }

  #fail(error: unknown): void {
    this.#failure ??= { error }
    this.#stop.abort()
    this.#written.wake()
  }

  /** Reads all inputs and starts their writes. Resolves with the number of inputs. */
  async #addAll(inputs: Inputs): Promise<number> {
    const { context, paths, capacity, schemas, valueLimit } = this.#parts
    const { name, group } = this.#single
    const [workers, stored] = await Promise.all([new QueueFacts(context, paths).workers(), this.#storedItems()])
    const singles = Math.max(SINGLES_MIN, 2 * workers.reduce((sum, { slots }) => sum + slots, 0))
    // Concurrency and rate limits count tasks, but the application means them to count items.
    // Batches would bypass them, so use none if the queue has such limits.
    if (limitsStarts({ ...capacity.config, paused: false })) this.#batches = false
    if (limitsOf(capacity.config, group).ordered === true) this.#writesMax = 1
    const isAsync = Symbol.asyncIterator in inputs
    const iterator = isAsync ? inputs[Symbol.asyncIterator]() : inputs[Symbol.iterator]()
    try {
      for (let index = 0; ; index++) {
        while (!this.#signal.aborted && (this.#writes >= this.#writesMax || this.#fileBytes > FILE_BYTES_MAX)) {
          await this.#written.wait()
        }
        if (this.#signal.aborted) throw abortError(this.#signal)
        const step = iterator.next()
        const next = isAsync
          ? await unlessAborted(Promise.resolve(step), this.#signal)
          : (step as IteratorResult<unknown>)
        if (next.done === true) return index
        // Skip an item that exists already. A batch must be consecutive, so the current one ends
        // here.
        if (stored.has(index)) {
          this.#flush()
          continue
        }
        const value = toOutgoing(`inputs[${index}]`, next.value, valueLimit)
        if (schemas.has(name)) await checkInput(schemas, name, next.value, value)
        this.#add(index, value, this.#batches && index >= singles)
      }
    } catch (error) {
      // Close the iterator, which may hold resources. An error from that is ignored, because it
      // would hide the error that stopped the job.
      Promise.resolve()
        .then(() => iterator.return?.())
        .catch(swallow())
      throw error
    }
  }

  /** Returns the indexes of the items that an earlier `map` call with this id has added. */
  async #storedItems(): Promise<ReadonlySet<number>> {
    const { context, paths } = this.#parts
    const ranges = (await taskIds(context.client, paths, this.#job.key.prefix)).flatMap((id) => parseRange(id) ?? [])
    return new Set(ranges.flatMap(({ first, count }) => Array.from({ length: count }, (_, at) => first + at)))
  }

  /**
   * Appends an item to the pending batch. Files and raw bytes cannot be batched, and get a task of
   * their own.
   */
  #add(index: number, value: OutgoingValue, mayBatch: boolean): void {
    const plain = value.files.length === 0 ? value.value() : null
    if (!mayBatch || plain === null || plain.kind === 'bytes') {
      this.#flush()
      return this.#start(index, [null], value)
    }
    const { length } = plain.bytes
    if ((this.#pending?.bytes ?? 0) + length > BATCH_BYTES) this.#flush()
    this.#pending ??= {
      first: index,
      texts: [],
      bytes: 0,
      stopTimer: this.#parts.context.clock.after(LINGER, () => this.#flush()),
    }
    const { first, texts } = this.#pending
    this.#pending.bytes += length
    if (texts.push(plain.kind === 'none' ? null : fromUtf8(plain.bytes)) >= Math.min(BATCH_ITEMS, first * BATCH_SHARE))
      this.#flush()
  }

  /** Starts the write of the pending batch, if there is one. */
  #flush(): void {
    const pending = this.#pending
    this.#pending = null
    pending?.stopTimer()
    if (pending !== null && !this.#signal.aborted) this.#start(pending.first, pending.texts, null)
  }

  /**
   * Starts the write of one task, for the items from the index `first` on. `texts` are their
   * serialized inputs. For an item that is not batched, `value` is its input, and `texts` has only
   * a placeholder.
   */
  #start(first: number, texts: readonly ItemText[], value: OutgoingValue | null): void {
    const id = idOfRange({ prefix: this.#job.key.prefix, first, count: texts.length })
    const bytes = value?.files.reduce((sum, { content }) => sum + content.size, 0) ?? 0
    this.#writes++
    this.#fileBytes += bytes
    void write(this.#parts, id, recordOfItems(this.#single, first, texts), value, {
      signal: this.#signal,
      isItem: true,
    })
      .catch((error: unknown) => this.#fail(error))
      .then(() => {
        this.#writes--
        this.#fileBytes -= bytes
        this.#written.wake()
      })
  }
}
