// Reads the results that a job may take from an earlier one.
import { hasCode } from '../../base/errors.ts'
import { unlessAborted } from '../../client/abort.ts'
import { limitConcurrency, TWO_LARGE_FILES, weightOf } from '../../files/limit-concurrency.ts'
import { type JobKey, liveHead, type StoredHead } from '../../task-model/job-nodes.ts'
import { nullOn } from '../../task-model/null-on.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { doneByOf } from '../../task-model/records/job-records.ts'
import type { TaskRecord } from '../../task-model/records/task-record.ts'
import { resultItems, undecoded } from '../../task-model/values/batch-results.ts'
import type { FilePart } from '../../task-model/values/file-part.ts'
import { type EncodedItem, encodeItem } from '../../task-model/values/item.ts'
import { fromValue } from '../../task-model/values/value.ts'
import { ResultFetcher } from '../reading/result-fetcher.ts'
import { areEqualStoredValues } from './equal-values.ts'
import { type JobTask, JobTracker } from './job-tracker.ts'
import type { EarlierTask } from './reuse-plan.ts'

export interface DoneTask extends EarlierTask {
  readonly id: string
  readonly record: TaskRecord
  readonly files: readonly FilePart[]
}

function doneTask({ id, record, kind, owned, files }: JobTask): DoneTask {
  return {
    id,
    record,
    files,
    isBatch: kind === 'batch',
    keys: record.keys?.slice(0, owned) ?? [],
    bytes: files.reduce((sum, { size }) => sum + size, record.value.bytes.length),
    hasFiles: files.length > 0,
    device: JSON.stringify(doneByOf(record)),
  }
}

/** An earlier task, and what to call once its files have been fetched or given up. */
type Fetch = DoneTask & { readonly settle: (read: (() => unknown) | null) => void }

export class EarlierResults {
  readonly #context: QueueContext
  readonly #paths: QueuePaths
  readonly #signal: AbortSignal
  readonly #fetcher: ResultFetcher<Fetch>

  constructor(context: QueueContext, paths: QueuePaths, signal: AbortSignal) {
    this.#context = context
    this.#paths = paths
    this.#signal = signal
    this.#fetcher = new ResultFetcher({
      context,
      paths,
      signal,
      // The callers limit how many fetches run together.
      isNext: () => true,
      valueToFetch: ({ isBatch, record }) => (isBatch ? undecoded(record.value) : record.value),
      onFetched: (task, read) => task.settle(read),
      onReplaced: (task) => task.settle(null),
      onSkipped: (task) => task.settle(null),
    })
  }

  /**
   * Resolves with the tasks of the job `earlier` that have a result for one of these keys, once
   * their files are in this browser. Only a transfer shows that a file is available, because a
   * browser that has closed is listed as open until its session expires.
   *
   * There are none if that job is gone, or differs from `own` in its name or `shared` value.
   */
  async find(earlier: JobKey, own: StoredHead, keys: ReadonlySet<string | null>): Promise<DoneTask[]> {
    const done = await this.#readDone(earlier, own)
    const wanted = done.filter((task) => task.keys.some((key) => keys.has(key)))
    const limited = limitConcurrency(TWO_LARGE_FILES)
    const available = await Promise.all(wanted.map((task) => limited(() => this.#bring(task), weightOf(task.bytes))))
    return wanted.filter((_, at) => available[at])
  }

  async #readDone(earlier: JobKey, own: StoredHead): Promise<DoneTask[]> {
    const done = new Map<string, DoneTask>()
    const onEnd = (task: JobTask): unknown => task.record.state === 'done' && done.set(task.id, doneTask(task))
    const stored = await liveHead(this.#context.client, this.#paths, earlier).catch(nullOn('NoNode'))
    if (stored?.head.name !== own.head.name || !areEqualStoredValues(stored.record.value, own.record.value)) return []
    await new JobTracker(this.#context, this.#paths, earlier, onEnd).read().catch(nullOn('NoNode'))
    return [...done.values()]
  }

  /** Fetches the task's files unless they are here. Resolves with false if that is impossible. */
  async #bring(task: DoneTask): Promise<boolean> {
    const { files } = this.#context
    if (files === undefined) return !task.hasFiles
    const areHere = await Promise.all(task.files.map((file) => files.has(file)))
    return areHere.every(Boolean) || (await this.read(task)) !== null
  }

  /** Resolves with the task's results, or with null if they are unreachable, deleted or damaged. */
  async read(task: DoneTask): Promise<readonly EncodedItem[] | null> {
    const { value } = task.record
    try {
      const read = task.hasFiles ? await this.#fetch(task) : () => undefined
      if (read === null) return null
      if (!task.isBatch) return [encodeItem('result', task.hasFiles ? read() : fromValue(value), false)]
      const items = await resultItems(value, read())
      return items.length === task.keys.length ? items : null
    } catch (error) {
      if (hasCode(error, 'MarshallingError')) return null
      throw error
    }
  }

  #fetch(task: DoneTask): Promise<(() => unknown) | null> {
    return unlessAborted(new Promise((settle) => this.#fetcher.add({ ...task, settle })), this.#signal)
  }
}
