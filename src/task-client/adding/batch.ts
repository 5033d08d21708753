// Supports `queue.addAll`: builds the Batch that it returns, and sorts its items by their
// dependencies. A task's *record* is its znode, whose state is `wait` until the task has ended.

import { hasCode, KeeperError } from '../../base/errors.ts'
import type { CallOptions } from '../../client/api.ts'
import { refuse } from '../../client/arguments.ts'
import { checkOptions } from '../../client/known-options.ts'
import { repeatable } from '../../client/retrying/after-stop.ts'
import { checkWait, SIGNAL } from '../../recipes/arguments.ts'
import { type WaitOptions, waitSignal } from '../../recipes/deadline.ts'
import { WakeSignal } from '../../recipes/wake-signal.ts'
import { type KnownTask, readEach } from '../../task-model/known-tasks.ts'
import { nullOn } from '../../task-model/null-on.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import type { TaskRecord } from '../../task-model/records/task-record.ts'
import { StopSignal } from '../../task-model/stop-signal.ts'
import { storedTaskId } from '../../task-model/task-ids.ts'
import type { AddOptions, TaskHandle } from '../../task-model/task-types.ts'
import type { ItemResult } from '../jobs/job-types.ts'
import { warnOfStop } from '../reading/group-stops.ts'
import { Subscription } from '../reading/queue-view.ts'
import { type FollowTasks, resultStream } from '../reading/result-stream.ts'
import { saveResults } from '../reading/saved-results.ts'
import { waitForEnd } from '../reading/wait-for-end.ts'
import { noTask } from '../task-handle.ts'
import { ITEM, idOf } from './new-task.ts'

/** The number of a batch's tasks in each state. */
export interface BatchProgress {
  /** The number of all tasks. */
  readonly total: number
  /** Tasks that have not ended. */
  readonly open: number
  /** Tasks that have a result. */
  readonly done: number
  /** Tasks that have failed permanently. */
  readonly failed: number
  /** Tasks that were cancelled. */
  readonly cancelled: number
  /** Tasks that ended so long ago that the queue has deleted them. */
  readonly collected: number
}

/**
 * The result of {@link TaskQueue.addAll}: an array of task handles in the order of the items, with
 * methods for their combined result and progress.
 */
export type Batch<Out> = TaskHandle<Out>[] & {
  /**
   * Resolves with the results of all tasks, in the order of the items.
   *
   * While its page is awake, a batch saves up to 128 MiB of unread results in memory, so that they
   * outlive the tasks in the queue.
   *
   * @throws `TaskFailedError` or {@link TaskCancelledError} for the first task that ends
   * without a result. The other tasks continue.
   * @throws `KeeperError` with `GroupStopped` if a task waits behind a failure in an ordered group.
   * @throws `KeeperError` with `NoNode` if a task was deleted and its result was not saved.
   * @throws `KeeperError` with `Timeout` or `Aborted` as the options demand, and `SessionExpired`
   * or `Closed` if no new session follows.
   */
  result(options?: WaitOptions): Promise<Out[]>
  /**
   * Yields the results as the tasks finish, each with the index of its item.
   *
   * @throws `TaskFailedError` or {@link TaskCancelledError} for the first task without a
   * result, after all other results have been yielded.
   * @throws `KeeperError` with `GroupStopped` at the end, if tasks wait behind another task's
   * failure in an ordered group.
   */
  results(options?: CallOptions): AsyncGenerator<ItemResult<Out>, void, undefined>
  /** Resolves with the current number of tasks in each state. */
  progress(): Promise<BatchProgress>
  /**
   * Yields the progress now, and again whenever tasks have ended, until all have ended.
   *
   * @throws `KeeperError` with `Aborted` if the signal aborts, and `SessionExpired` or `Closed` if
   * no new session follows.
   */
  events(options?: CallOptions): AsyncGenerator<BatchProgress, void, undefined>
  /**
   * Subscribes to the changes of the batch's tasks, for `useBatch`.
   *
   * @internal
   */
  subscribe(signal: AbortSignal): Subscription
}

/** How many tasks of a batch share one signal. */
const TASKS_PER_SIGNAL = 256

/**
 * Returns a function that maps a task's index to a signal that aborts with `signal`. Platforms scan
 * all listeners of a signal whenever one is added, so a single signal for all tasks would take
 * quadratic time.
 */
function signalsFor(signal: AbortSignal): (at: number) => AbortSignal {
  const signals: AbortSignal[] = []
  return (at) => {
    const index = Math.floor(at / TASKS_PER_SIGNAL)
    signals[index] ??= AbortSignal.any([signal])
    return signals[index]
  }
}

type BatchState = Exclude<keyof BatchProgress, 'total'>

/**
 * Turns the array of handles into a Batch. The added methods are not enumerable, so the batch is
 * copied, compared and serialized like an ordinary array.
 */
export function batchOf<Out>(context: QueueContext, paths: QueuePaths, handles: TaskHandle<Out>[]): Batch<Out> {
  const tasks: readonly TaskHandle<Out>[] = [...handles]
  const ids = tasks.map(({ id }) => storedTaskId(id))

  /** Resolves with a task's final record, or with null if it was deleted. It downloads no files. */
  const endOf = (id: string, signal: AbortSignal, purpose: 'result' | 'end'): Promise<TaskRecord | null> =>
    waitForEnd(context, paths.record(id), { signal }, () => noTask(id), purpose).catch(nullOn('NoNode'))

  const readStates = async (signal?: AbortSignal): Promise<BatchState[]> => {
    const found = new Map<string, BatchState>()
    const take = (id: string, task: KnownTask | null): unknown => found.set(id, stateOf(task?.record))
    await repeatable(context, () => readEach(context.client, paths, ids, take, signal))
    return ids.map((id) => found.get(id) as BatchState)
  }

  async function result(options: WaitOptions = {}): Promise<Out[]> {
    using wait = waitSignal(context.clock, options)
    // After a failure the other results are not needed.
    using stop = new StopSignal(wait.signal)
    const signalOf = signalsFor(stop.signal)
    return await Promise.all(tasks.map((task, at) => task.result({ signal: signalOf(at) })))
  }

  async function* events(options: CallOptions = {}): AsyncGenerator<BatchProgress, void, undefined> {
    const { signal } = checkWait(options, SIGNAL)
    using stop = new StopSignal(signal)
    const signalOf = signalsFor(stop.signal)
    const wakeSignal = new WakeSignal()
    const states = await readStates(signal)
    // Each unfinished task gets its own wait, which updates `states` and wakes the loop below.
    let failure: { readonly error: unknown } | null = null
    const follow = async (id: string, at: number): Promise<void> => {
      try {
        using _ = warnOfStop(context, 'events()', { queue: paths.name, id })
        states[at] = stateOf(await endOf(id, signalOf(at), 'end'))
      } catch (error) {
        failure ??= { error }
      }
      wakeSignal.wake()
    }
    for (const [at, id] of ids.entries()) if (states[at] === 'open') void follow(id, at)

    yield progressOf(states)
    while (states.includes('open')) {
      await wakeSignal.wait()
      if (failure !== null) throw (failure as { readonly error: unknown }).error
      yield progressOf(states)
    }
  }

  // Feeds `results`: calls `onEnd` for each task as it ends, with a null record if the task was
  // deleted. `resultStream` also serves the jobs of `queue.map`, where one task can have several
  // items. That is what its `isBatch` means, and `first` is the index of a task's first item. Here
  // each task is one item.
  const follow: FollowTasks = async (onEnd, signal) => {
    const signalOf = signalsFor(signal)
    const wait = async (id: string, first: number): Promise<void> => {
      const record = await endOf(id, signalOf(first), 'result')
      onEnd({ id, record, first, count: 1, isBatch: false, handle: tasks[first] })
    }
    // A stopped group is reported last, like a failure, so that the other groups' results arrive.
    let stopped: unknown
    const deferStop = (error: unknown): void => {
      if (!hasCode(error, 'GroupStopped')) throw error
      stopped ??= error
    }
    await Promise.all(ids.map((id, first) => wait(id, first).catch(deferStop)))
    if (stopped !== undefined) throw stopped
  }
  const results = (options: CallOptions = {}): AsyncGenerator<ItemResult<Out>, void, undefined> =>
    resultStream(context, paths, follow, checkWait(options, SIGNAL))

  function subscribe(signal: AbortSignal): Subscription {
    const records = new Set(ids.map((id) => paths.record(id)))
    return new Subscription(context, { roots: [paths.tasks], signal, onChange: ({ path }) => records.has(path) })
  }

  // Keeps unread results in memory, in case the queue deletes the tasks.
  saveResults(context, paths, handles)
  const more = { result, results, progress: async () => progressOf(await readStates()), events, subscribe }
  const hidden = Object.entries(more).map(([name, value]) => [name, { value, enumerable: false }] as const)
  return Object.defineProperties(handles, Object.fromEntries(hidden)) as Batch<Out>
}

const stateOf = (record: TaskRecord | null | undefined): BatchState =>
  record?.state === 'wait' ? 'open' : (record?.state ?? 'collected')

function progressOf(states: readonly BatchState[]): BatchProgress {
  const progress = { total: states.length, open: 0, done: 0, failed: 0, cancelled: 0, collected: 0 }
  for (const state of states) progress[state]++
  return progress
}

interface Item {
  readonly options?: AddOptions
}

/** Returns for each item the indices of the items that it depends on, in ascending order. */
export function dependenciesOf(items: readonly Item[]): readonly (readonly number[])[] {
  if (!Array.isArray(items as unknown)) throw refuse('items', 'must be a list')
  for (const [i, item] of items.entries()) checkOptions(item, ITEM, `items[${i}]`)
  const byId = new Map<string, number>()
  // `add` refuses an id of another type.
  for (const [i, { options }] of items.entries())
    if (typeof options?.id === 'string') byId.set(storedTaskId(options.id), i)
  return items.map(({ options }) =>
    (Array.isArray(options?.after) ? options.after : [])
      .flatMap((one) => byId.get(idOf(one)) ?? [])
      .sort((a, b) => a - b),
  )
}

/**
 * Returns the indices of the items in topological order: each after its dependencies. Throws
 * BadArguments for a cycle.
 */
export function sortByDependencies(
  items: readonly Item[],
  dependencies: readonly (readonly number[])[],
): readonly number[] {
  const sorted = new Set<number>()
  for (const start of items.keys()) {
    // The stack of a depth-first search: each item depends on the next. Recursion could overflow,
    // because a chain may be long.
    const chain = [start]
    const inChain = new Set(chain)
    for (let item = chain.at(-1); item !== undefined; item = chain.at(-1)) {
      const next = sorted.has(item) ? undefined : dependencies[item]?.find((one) => !sorted.has(one))
      if (next === undefined) {
        sorted.add(item)
        inChain.delete(item)
        chain.pop()
      } else if (inChain.has(next)) {
        throw new KeeperError('BadArguments', `${items[next]?.options?.id} would wait for itself: a cycle`, {
          path: 'after',
        })
      } else {
        inChain.add(next)
        chain.push(next)
      }
    }
  }
  return [...sorted]
}
