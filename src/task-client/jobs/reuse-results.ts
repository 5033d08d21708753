/*
 * Implements the option `reuse` of `map`. Before `map` resolves, each input whose key has a result
 * in the earlier job is stored as a task that is done. The new job then needs nothing of the earlier
 * one, and the JobWriter adds the other inputs as it does when it resumes a job.
 */
import { hasCode } from '../../base/errors.ts'
import { abortError, unlessAborted } from '../../client/abort.ts'
import type { Op } from '../../client/api.ts'
import { limitConcurrency, TWO_LARGE_FILES, weightOf } from '../../files/limit-concurrency.ts'
import { useOp } from '../../files/records.ts'
import {
  type JobKey,
  liveHead,
  noJob,
  readHead,
  rewriteHead,
  type StoredHead,
  untilHeadChanges,
} from '../../task-model/job-nodes.ts'
import { doneByOf, idOfRange, recordOfReused, SINGLES_MIN } from '../../task-model/records/job-records.ts'
import { StopSignal } from '../../task-model/stop-signal.ts'
import { TaskCancelledError } from '../../task-model/task-error.ts'
import { resultsInRecord, resultsToOutgoing } from '../../task-model/values/batch-values.ts'
import { decodeItem, type EncodedItem } from '../../task-model/values/item.ts'
import { type OutgoingValue, toOutgoing } from '../../task-model/values/outgoing.ts'
import { FilesGone } from '../adding/guarded-submit.ts'
import { BATCH_ITEMS } from './batcher.ts'
import { compareInputs } from './compare-inputs.ts'
import { type DoneTask, EarlierResults } from './earlier-results.ts'
import type { JobInputs } from './job-inputs.ts'
import { JobLedger } from './job-ledger.ts'
import { JobTracker } from './job-tracker.ts'
import { type JobPlan, type WriterParts, write } from './job-writer.ts'
import { isUnchanged, leadOf, planReuse, type ReusingTask } from './reuse-plan.ts'
import { spanOf } from './spans.ts'
import type { WriterLock } from './writer-lock.ts'

/** The most bytes of reused results in one record. No worker leaves more in the tree. */
const RECORD_BYTES: number = 768 * 1024

const CUT_SHORT = 'it has not got the results of the earlier job. Keep that job, and delete this one or use another id'

const isOpen = ({ total, cancelled }: StoredHead['head']): boolean => total === null && cancelled === undefined

/**
 * Resolves when the job has all results that it can reuse. If another call holds the lock, this
 * waits until that call has stored them, or has stopped. If the job is cancelled or deleted before,
 * a call with `reuse` rejects, because its caller would otherwise delete the only results.
 */
export async function reuseResults(parts: WriterParts, key: JobKey, plan: JobPlan, lock: WriterLock): Promise<void> {
  const { context, paths } = parts
  const { client } = context
  const isAdding = async (): Promise<boolean> => {
    const stored = await readHead(client, paths, key.job)
    return stored?.prefix === key.prefix && isOpen(stored.head)
  }
  try {
    while (!(await lock.tryAcquire(plan.signal))) {
      const { head, path, version } = await liveHead(client, paths, key)
      if (!head.isReusing) return
      await lock.untilFreeOrChanged(path, version, plan.signal)
    }
    const { head } = await liveHead(client, paths, key)
    if (head.isReusing && head.cancelled !== undefined) throw noJob(plan.givenId)
    if (plan.reuse !== null && isOpen(head)) await new ReuseWriter(parts, key, plan).run(plan.reuse)
    await rewriteHead(client, paths, key, (head) => ({ ...head, isReusing: undefined }))
  } catch (error) {
    if (!hasCode(error, 'NoNode') || (await isAdding())) throw error
    // Without `reuse`, the JobWriter reports that the job was cancelled or deleted.
    if (plan.reuse !== null) throw new TaskCancelledError(plan.givenId, CUT_SHORT)
  }
}

/** Writes the reused results, within one session and under the job's lock. */
class ReuseWriter {
  readonly #parts: WriterParts
  readonly #key: JobKey
  readonly #plan: JobPlan
  /** A copy, so that the call's own inputs stay unread for the JobWriter. */
  readonly #inputs: JobInputs
  readonly #stop: StopSignal
  readonly #signal: AbortSignal
  readonly #earlier: EarlierResults
  readonly #tracker: JobTracker
  readonly #ledger: JobLedger
  /** The results of the earlier tasks that are cut or merged, while pieces of them are unwritten. */
  readonly #sources = new Map<DoneTask, { pieces: number; results?: Promise<readonly EncodedItem[] | null> }>()

  constructor(parts: WriterParts, key: JobKey, plan: JobPlan) {
    this.#parts = parts
    this.#key = key
    this.#plan = plan
    this.#inputs = plan.inputs.copyToCompare()
    this.#stop = new StopSignal(plan.signal)
    this.#signal = this.#stop.signal
    this.#earlier = new EarlierResults(parts.context, parts.paths, this.#signal)
    this.#tracker = new JobTracker(parts.context, parts.paths, key)
    this.#ledger = new JobLedger(parts.paths, key, this.#inputs)
  }

  async run(earlier: JobKey): Promise<void> {
    using _ = this.#stop
    await this.#tracker.read()
    this.#stopWithJob()
    await this.#storeAll(await unlessAborted(this.#planTasks(earlier), this.#signal))
  }

  /** Ends all transfers and writes with NoNode once the job is cancelled or deleted. */
  #stopWithJob(): void {
    const { context, paths } = this.#parts
    const { head, headVersion } = this.#tracker
    const ended = noJob(this.#plan.givenId)
    if (head.cancelled !== undefined) throw ended
    untilHeadChanges(context.client, paths.record(this.#key.job), headVersion, this.#signal).then(
      () => this.#stop.abort(ended),
      (error: unknown) => this.#stop.abort(error),
    )
  }

  async #planTasks(earlier: JobKey): Promise<ReusingTask<DoneTask>[]> {
    const { context, paths, valueLimit } = this.#parts
    const { givenId, batches } = this.#plan
    const inputs = this.#inputs
    const tracker = this.#tracker
    const ledger = await this.#ledger.read(context.client, tracker)
    await compareInputs({ givenId, inputs, tracker, ledger, signal: this.#signal })
    ledger.begin()
    const wanted = (inputs.keys?.keys ?? []).map((key, index) => (ledger.has(index) ? null : key))
    const found = await this.#earlier.find(earlier, await liveHead(context.client, paths, this.#key), new Set(wanted))
    // Readers know the ids of a small job's tasks without a listing, so it must have no batch.
    const mayBatch = batches && valueLimit.spills && wanted.length > SINGLES_MIN
    return planReuse(wanted, found, mayBatch ? BATCH_ITEMS : 1)
  }

  /** Settles only when no write is in flight, because the lock may be released next. */
  async #storeAll(planned: readonly ReusingTask<DoneTask>[]): Promise<void> {
    for (const { task } of planned.flatMap(({ pieces }) => pieces))
      this.#sources.set(task, { pieces: (this.#sources.get(task)?.pieces ?? 0) + 1 })
    const limited = limitConcurrency(2 * TWO_LARGE_FILES)
    const failures: unknown[] = []
    const store = async (task: ReusingTask<DoneTask>): Promise<void> => {
      try {
        if (this.#signal.aborted) throw abortError(this.#signal)
        await this.#store(task)
      } catch (error) {
        // These results have just been deleted, or exceed this page's limits, so their items run.
        if (error instanceof FilesGone || hasCode(error, 'TooLarge', 'Unsupported')) return
        failures.push(error)
        this.#stop.abort()
      } finally {
        this.#release(task)
      }
    }
    await Promise.all(planned.map((task) => limited(() => store(task), isUnchanged(task) ? 1 : weightOf(task.bytes))))
    if (failures.length > 0) throw failures[0]
  }

  async #store(planned: ReusingTask<DoneTask>): Promise<void> {
    const { first, count } = planned
    const lead = leadOf(planned)
    const id = idOfRange({ prefix: this.#key.prefix, first, count })
    const record = {
      ...recordOfReused(this.#plan.single, first, count, doneByOf(lead.record)),
      ...this.#inputs.identityOf(first, count),
      value: lead.record.value,
    }
    let value: OutgoingValue | null = null
    let uses: readonly Op[] = []
    if (isUnchanged(planned)) uses = lead.files.map((file) => useOp(file.id, this.#parts.paths.record(id)))
    else {
      const results = await this.#resultsOf(planned)
      if (results === null) return
      value = await this.#serialize(results, lead)
    }
    const task = { id, record, afterVersion: this.#tracker.headVersion }
    await this.#ledger.record(spanOf(planned), 'readable', (op) =>
      write(this.#parts, { ...task, also: [...uses, op] }, value, this.#signal),
    )
    // The task has no input, so `added` must wait for the second copies that it still lacks.
    if (lead.hasFiles || value?.files.length) this.#parts.copies.hasFiles = true
  }

  /** Resolves with null if one of the results cannot be read any more. */
  async #resultsOf({ pieces }: ReusingTask<DoneTask>): Promise<EncodedItem[] | null> {
    const results: EncodedItem[] = []
    for (const { task, from, count } of pieces) {
      const source = this.#sources.get(task) ?? { pieces: 0 }
      source.results ??= this.#earlier.read(task)
      const all = await source.results
      if (all === null) return null
      results.push(...all.slice(from, from + count))
    }
    return results
  }

  #release({ pieces }: ReusingTask<DoneTask>): void {
    for (const { task } of pieces) {
      const source = this.#sources.get(task)
      if (source !== undefined && --source.pieces === 0) this.#sources.delete(task)
    }
  }

  async #serialize(items: readonly EncodedItem[], { hasFiles }: DoneTask): Promise<OutgoingValue> {
    if (items.length === 1) return toOutgoing('result', decodeItem(items[0] as EncodedItem), this.#parts.valueLimit)
    return (hasFiles ? null : resultsInRecord(items, RECORD_BYTES)) ?? resultsToOutgoing(items, Promise.resolve(true))
  }
}
