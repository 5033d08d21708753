import { KeeperError } from '../../base/errors.ts'
import { abortError } from '../../client/abort.ts'
import { WakeSignal } from '../../recipes/wake-signal.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import type { DoneBy, TaskRecord } from '../../task-model/records/task-record.ts'
import { StopSignal } from '../../task-model/stop-signal.ts'
import type { TaskHandle } from '../../task-model/task-types.ts'
import type { FilePart } from '../../task-model/values/file-part.ts'
import { missingFileMessage } from '../../task-model/values/files.ts'
import { hasFiles } from '../../task-model/values/value.ts'
import type { ItemResult } from '../jobs/job-types.ts'
import { noTask, readHandles, resultOf, savedResults } from '../task-handle.ts'
import { ResultFetcher } from './result-fetcher.ts'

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

/**
 * Delays each task until all items before it have ended. A task that ends again after its turn,
 * because it was retried, is left out, or passed on immediately with `takesLate`.
 */
const inOrder =
  (follow: FollowTasks, takesLate: boolean, yielded: ReadonlySet<number>): FollowTasks =>
  async (onEnd, signal) => {
    const early = new Map<number, EndedTask>()
    let next = 0
    const nextTask = (): EndedTask | undefined => {
      // The tasks of results that the reader already has may have been deleted.
      while (takesLate && !early.has(next) && yielded.has(next)) next++
      return early.get(next)
    }
    const take = (ended: EndedTask): void => {
      if (ended.count === 0) return
      if (ended.first >= next) early.set(ended.first, ended)
      else if (takesLate) {
        next = Math.max(next, ended.first + ended.count)
        onEnd(ended)
      }
      for (let task = nextTask(); task !== undefined; task = nextTask()) {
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

export interface StreamOptions {
  readonly signal?: AbortSignal | undefined
  readonly failsFast?: boolean
  readonly ordered?: boolean
  /** With `ordered`, whether an item that is retried after its turn is still yielded. */
  readonly takesLate?: boolean
  /** The indexes that the reader has. The stream skips them, and adds each one that it yields. */
  readonly yielded?: Set<number>
  /** If present, the stream skips results whose files are unreachable, and calls this for each. */
  readonly onUnreachable?: (missing: FilePart) => void
}

/** True if the task has items, and the reader has all of them. */
export function isYielded({ first, count }: Pick<EndedTask, 'first' | 'count'>, yielded: ReadonlySet<number>): boolean {
  for (let index = first; index < first + count; index++) if (!yielded.has(index)) return false
  return count > 0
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
  options: StreamOptions,
): AsyncGenerator<Result, void, undefined> {
  const { yielded = new Set<number>() } = options
  // A task that runs again may do so after `follow` has ended, and a batch may then split.
  for (let end = 'replaced'; end === 'replaced';) end = yield* onePass<Result>(context, paths, follow, options, yielded)
}

type DoneTask = EndedTask & { readonly record: TaskRecord }

const needsFetch = (task: EndedTask): task is DoneTask => task.record?.state === 'done' && hasFiles(task.record.value)

/** Returns a result that needs no fetch, or throws the task's error. */
function localResult({ id, record, handle }: EndedTask): unknown {
  if (record !== null) return resultOf(handle?.id ?? id, record)
  const saved = handle && savedResults.get(handle)
  if (saved === undefined) throw noTask(id)
  return saved()
}

/**
 * Yields the results that are not in `yielded`. Ends early if a task with files has lost its
 * result.
 */
async function* onePass<Result extends ItemResult<unknown>>(
  context: QueueContext,
  paths: QueuePaths,
  follow: FollowTasks,
  { signal: outer, failsFast = false, ordered = false, takesLate = false, onUnreachable }: StreamOptions,
  yielded: Set<number>,
): AsyncGenerator<Result, 'complete' | 'replaced', undefined> {
  using stop = new StopSignal(outer)
  const { signal } = stop
  const news = new WakeSignal()
  signal.addEventListener('abort', () => news.wake())
  /**
   * The ended tasks that have not been read. It is no array, because `shift` is slow on a long one.
   */
  const unread = new Set<EndedTask>()
  /** Those of them that can be read, each with a function that returns the result or throws. */
  const ready = new Map<EndedTask, () => unknown>()
  /** The errors by task id. An entry is removed if the task is manually retried and succeeds. */
  const failures = new Map<string, unknown>()
  let isReplaced = false
  // Set once `follow` has settled, with its error if it failed.
  let end: { readonly error?: unknown } | null = null
  const add = (task: EndedTask, read: () => unknown): void => {
    ready.set(task, read)
    news.wake()
  }
  const fetcher = new ResultFetcher<DoneTask>({
    context,
    paths,
    signal,
    isNext: (task) => ordered && unread.values().next().value === task,
    onFetched: add,
    onReplaced: () => {
      isReplaced = true
      news.wake()
    },
    onSkipped:
      onUnreachable &&
      ((task, missing) => {
        onUnreachable(missing)
        unread.delete(task)
        news.wake()
      }),
  })
  const onEnd = (task: EndedTask): void => {
    if (isYielded(task, yielded)) return
    unread.add(task)
    if (needsFetch(task)) fetcher.add(task)
    else add(task, () => localResult(task))
  }
  const finish = (how: NonNullable<typeof end>): void => {
    end = how
    news.wake()
  }
  const source = ordered ? inOrder(follow, takesLate, yielded) : follow
  source(onEnd, signal).then(
    () => finish({}),
    (error: unknown) => finish({ error }),
  )
  for (;;) {
    if (signal.aborted) {
      const error = abortError(signal)
      const [missing] = fetcher.unreachable.values()
      throw missing === undefined
        ? error
        : new KeeperError(error.code, missingFileMessage(missing), { cause: error.cause })
    }
    const [next] = ordered ? unread : ready.keys()
    const read = next && ready.get(next)
    if (next === undefined || read === undefined) {
      if (isReplaced) return 'replaced'
      if (end !== null && unread.size === 0) break
      if (next !== undefined && needsFetch(next)) fetcher.start(next)
      await news.wait()
      continue
    }
    ready.delete(next)
    unread.delete(next)
    const { id, first, isBatch, by } = next
    let values: readonly unknown[] = []
    try {
      values = isBatch ? (read() as readonly unknown[]) : [read()]
      failures.delete(id)
      if (next.handle !== undefined && needsFetch(next)) readHandles.add(next.handle)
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
  return 'complete'
}
