import { hasCode } from '../../base/errors.ts'
import { abortError } from '../../client/abort.ts'
import { WakeSignal } from '../../recipes/wake-signal.ts'
import type { ItemResult } from '../job-types.ts'
import type { QueueContext } from '../queue-context.ts'
import type { QueuePaths } from '../queue-paths.ts'
import type { DoneBy, TaskRecord } from '../records/task-record.ts'
import type { TaskHandle } from '../task-types.ts'
import { hasFiles } from '../values/value.ts'
import { QueuedTask, resultOf } from './task-handle.ts'

/**
 * A task that has ended. `record` is the data of its znode. With `isBatch`, it holds several items
 * of a job (`queue.map`), and its result is the array of their results.
 */
export interface EndedTask {
  readonly id: string
  /** Null if the task was deleted. Its `handle` may still have a saved result. */
  readonly record: TaskRecord | null
  readonly handle?: TaskHandle<unknown> | undefined
  /** The index of the task's first result among all results of the job or of `addAll`. */
  readonly first: number
  /** The number of its items. */
  readonly count: number
  readonly isBatch: boolean
  /** Who has done a task of a job. */
  readonly by?: DoneBy
}

/** Calls `onEnd` for each task as it ends, and resolves after the last one. */
export type FollowTasks = (onEnd: (task: EndedTask) => void, signal: AbortSignal) => Promise<void>

/** How many results have their files prefetched ahead of the reader. */
const FETCHED_AHEAD = 8

/**
 * Delays each task until all items before it have ended. A task that ends again after its turn,
 * because it was retried, is left out.
 */
const inOrder =
  (follow: FollowTasks): FollowTasks =>
  async (onEnd, signal) => {
    const early = new Map<number, EndedTask>()
    let next = 0
    const take = (ended: EndedTask): void => {
      if (ended.count > 0 && ended.first >= next) early.set(ended.first, ended)
      for (let task = early.get(next); task !== undefined; task = early.get(next)) {
        early.delete(next)
        next += task.count
        onEnd(task)
      }
    }
    try {
      await follow(take, signal)
    } finally {
      // These tasks follow items that were never added, or whose results were deleted.
      for (const task of [...early.values()].sort((a, b) => a.first - b.first)) onEnd(task)
    }
  }

interface StreamOptions {
  readonly signal?: AbortSignal | undefined
  readonly failsFast?: boolean
  readonly ordered?: boolean
}

/**
 * Yields the results of a job or of `addAll` as they finish, each index once. If tasks end without
 * a result, the generator throws the error of the first one. With `failsFast` it throws
 * immediately, and otherwise after it has yielded all other results.
 */
export async function* resultStream<Result extends ItemResult<unknown>>(
  context: QueueContext,
  paths: QueuePaths,
  follow: FollowTasks,
  { signal: outer, failsFast = false, ordered = false }: StreamOptions,
): AsyncGenerator<Result, void, undefined> {
  const stop = new AbortController()
  const signal = outer === undefined ? stop.signal : AbortSignal.any([outer, stop.signal])
  const news = new WakeSignal()
  /**
   * Two queues of ended tasks. A task whose result must be fetched waits in `withFiles`, and then
   * moves to `ready`. Other tasks go straight to `ready`, where `read` returns the result or
   * throws. The queues are no arrays, because `shift` is slow on a long array.
   */
  const withFiles = new Set<EndedTask>()
  const ready = new Map<EndedTask, () => unknown>()
  /** With `ordered`, the tasks that have not been read, in the order in which they must be. */
  const turns = new Set<EndedTask>()
  /** The error of a fetch that the signal has ended, if it names an unreachable file. */
  let unreachable: unknown
  const yielded = new Set<number>()
  /** The errors by task id. An entry is removed if the task is manually retried and succeeds. */
  const failures = new Map<string, unknown>()
  // How many results are being fetched, or have been fetched and not yet read.
  let fetching = 0
  // Set once `follow` has settled, with its error if it failed.
  let end: { readonly error?: unknown } | null = null
  const add = (task: EndedTask, read: () => unknown): void => {
    ready.set(task, read)
    news.wake()
  }
  const onEnd = (task: EndedTask): void => {
    const { id, record } = task
    if (ordered) turns.add(task)
    // Take the result or the error directly from the record, unless the result has files or the
    // task was deleted. In those two cases, `fetch` asks the task's handle.
    if (record !== null && (record.state !== 'done' || !hasFiles(record.value)))
      return add(task, () => resultOf(id, record))
    withFiles.add(task)
    news.wake()
  }
  const fetch = async (task: EndedTask): Promise<void> => {
    const { id, handle = new QueuedTask(context, paths, id) } = task
    const [outcome] = await Promise.allSettled([handle.result({ signal })])
    if (signal.aborted && outcome.status === 'rejected' && outcome.reason.message !== abortError(signal).message) {
      unreachable = outcome.reason
    }
    add(task, () => {
      fetching--
      if (outcome.status === 'rejected') throw outcome.reason
      return outcome.value
    })
  }
  const finish = (how: NonNullable<typeof end>): void => {
    end = how
    news.wake()
  }
  const source = ordered ? inOrder(follow) : follow
  source(onEnd, signal).then(
    () => finish({}),
    (error: unknown) => finish({ error }),
  )
  try {
    for (;;) {
      if (signal.aborted) throw hasCode(unreachable, 'Timeout', 'Aborted') ? unreachable : abortError(signal)
      for (const task of withFiles) {
        if (fetching === FETCHED_AHEAD) break
        withFiles.delete(task)
        fetching++
        void fetch(task)
      }
      const [next] = ordered ? turns : ready.keys()
      const read = next && ready.get(next)
      if (next === undefined || read === undefined) {
        if (end !== null && fetching === 0) break
        await news.wait()
        continue
      }
      ready.delete(next)
      turns.delete(next)
      const { id, first, isBatch, by } = next
      let values: readonly unknown[] = []
      try {
        values = isBatch ? (read() as readonly unknown[]) : [read()]
        failures.delete(id)
      } catch (error) {
        if (failsFast) throw error
        failures.set(id, error)
      }
      for (const [at, value] of values.entries()) {
        if (yielded.has(first + at)) continue
        yielded.add(first + at)
        const index = first + at
        yield (by === undefined ? { index, value } : { index, value, by }) as Result
      }
    }
    for (const error of failures.values()) throw error
    if ('error' in end) throw (end as { readonly error: unknown }).error
  } finally {
    stop.abort()
  }
}
