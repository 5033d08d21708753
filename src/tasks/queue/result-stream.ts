import { abortError } from '../../client/abort.ts'
import { WakeSignal } from '../../recipes/wake-signal.ts'
import type { ItemResult } from '../jobs/job-types.ts'
import type { QueueContext } from '../queue-context.ts'
import type { QueuePaths } from '../queue-paths.ts'
import type { TaskRecord } from '../records/task-record.ts'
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
  readonly isBatch: boolean
}

/** Calls `onEnd` for each task as it ends, and resolves after the last one. */
export type FollowTasks = (onEnd: (task: EndedTask) => void, signal: AbortSignal) => Promise<void>

/** How many results have their files prefetched ahead of the reader. */
const FETCHED_AHEAD = 8

/**
 * Yields the results of a job or of `addAll` as they finish, each index once. If tasks end without
 * a result, the generator throws the error of the first one. With `failsFast` it throws
 * immediately, and otherwise after it has yielded all other results.
 */
export async function* resultStream<Out>(
  context: QueueContext,
  paths: QueuePaths,
  follow: FollowTasks,
  { signal: outer, failsFast = false }: { readonly signal?: AbortSignal | undefined; readonly failsFast?: boolean },
): AsyncGenerator<ItemResult<Out>, void, undefined> {
  const stop = new AbortController()
  const signal = outer === undefined ? stop.signal : AbortSignal.any([outer, stop.signal])
  const news = new WakeSignal()
  /**
   * Two queues of ended tasks. A task whose result must be fetched waits in `withFiles`, and then
   * moves to `ready`. Other tasks go straight to `ready`, where `read` returns the result or
   * throws. The queues are sets, because `shift` is slow on a long array.
   */
  const withFiles = new Set<EndedTask>()
  const ready = new Set<{ readonly task: EndedTask; readonly read: () => unknown }>()
  const yielded = new Set<number>()
  /** The errors by task id. An entry is removed if the task is manually retried and succeeds. */
  const failures = new Map<string, unknown>()
  // How many results are being fetched, or have been fetched and not yet read.
  let fetching = 0
  // Set once `follow` has settled, with its error if it failed.
  let end: { readonly error?: unknown } | null = null
  const add = (task: EndedTask, read: () => unknown): void => {
    ready.add({ task, read })
    news.wake()
  }
  const onEnd = (task: EndedTask): void => {
    const { id, record } = task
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
  follow(onEnd, signal).then(
    () => finish({}),
    (error: unknown) => finish({ error }),
  )
  try {
    for (;;) {
      if (signal.aborted) throw abortError(signal)
      for (const task of withFiles) {
        if (fetching === FETCHED_AHEAD) break
        withFiles.delete(task)
        fetching++
        void fetch(task)
      }
      const [next] = ready
      if (next === undefined) {
        if (end !== null && fetching === 0) break
        await news.wait()
        continue
      }
      ready.delete(next)
      const { id, first, isBatch } = next.task
      let values: readonly unknown[] = []
      try {
        values = isBatch ? (next.read() as readonly unknown[]) : [next.read()]
        failures.delete(id)
      } catch (error) {
        if (failsFast) throw error
        failures.set(id, error)
      }
      for (const [at, value] of values.entries()) {
        if (yielded.has(first + at)) continue
        yielded.add(first + at)
        yield { index: first + at, value: value as Out }
      }
    }
    for (const error of failures.values()) throw error
    if ('error' in end) throw (end as { readonly error: unknown }).error
  } finally {
    stop.abort()
  }
}
