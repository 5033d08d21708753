import { hasCode, KeeperError } from '../../base/errors.ts'
import type { CallOptions } from '../../client/api.ts'
import { refuse } from '../../client/arguments.ts'
import { checkOptions } from '../../client/known-options.ts'
import { checkWait, SIGNAL } from '../../recipes/arguments.ts'
import { type WaitOptions, waitSignal } from '../../recipes/deadline.ts'
import { readNodes } from '../../recipes/nodes.ts'
import { WakeSignal } from '../../recipes/wake-signal.ts'
import type { ItemResult } from '../jobs/job-types.ts'
import type { QueueContext } from '../queue-context.ts'
import type { QueuePaths } from '../queue-paths.ts'
import { readRecord } from '../records/task-record.ts'
import type { AddOptions, TaskHandle } from '../task-types.ts'
import { ITEM, idOf } from './new-task.ts'
import { type FollowTasks, resultStream } from './result-stream.ts'
import { saveResults } from './saved-results.ts'
import { noTask, StoredTask } from './task-handle.ts'
import { waitForEnd } from './wait-for-end.ts'

/** How many tasks of a batch are in which state. */
export interface BatchProgress {
  readonly total: number
  /** They have not ended. */
  readonly open: number
  readonly done: number
  readonly failed: number
  readonly cancelled: number
  /** They ended so long ago that the queue has deleted them. */
  readonly collected: number
}

/**
 * The handles of the tasks that `addAll` has added, in the order of the items, and what all of them
 * together have given.
 */
export type Batch<Out> = TaskHandle<Out>[] & {
  /**
   * The results of all tasks, in the order of the items. Rejects with the first TaskFailedError or
   * TaskCancelledError, while the other tasks go on; with Timeout or Aborted; with SessionExpired
   * or Closed if there is no further session; with NoNode if a task ended long ago and was deleted,
   * and the batch could not save its result: it saves up to 128 MiB of unread results while its
   * page is awake.
   */
  result(options?: WaitOptions): Promise<Out[]>
  /**
   * The results as they finish, each with the index of its item. After the last one it throws the
   * first TaskFailedError or TaskCancelledError, if there is one.
   */
  results(options?: CallOptions): AsyncGenerator<ItemResult<Out>, void, undefined>
  /** How many tasks are in which state now. */
  progress(): Promise<BatchProgress>
  /**
   * The progress now, and again after tasks have ended, until all have. Throws Aborted, or what has
   * ended the session.
   */
  events(options?: CallOptions): AsyncGenerator<BatchProgress, void, undefined>
}

/** How many tasks of a batch share one signal. */
const TASKS_PER_SIGNAL = 256

/**
 * Signals that abort with this one, for the tasks of a batch by their index. Platforms look through
 * all listeners of a signal when one is added, so one signal for all would cost the square of their
 * number.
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
 * An ordinary list: its additional methods do not show when it is copied, compared or written as
 * JSON.
 */
export function batchOf<Out>(context: QueueContext, paths: QueuePaths, handles: TaskHandle<Out>[]): Batch<Out> {
  const tasks: readonly TaskHandle<Out>[] = [...handles]

  const readStates = async (signal?: AbortSignal): Promise<readonly BatchState[]> => {
    const found: BatchState[] = []
    const nodes = tasks.map(({ id }) => paths.record(id))
    const take = (at: number, node: { readonly data: Uint8Array | null } | null): void => {
      const state = readRecord(node?.data ?? null)?.state ?? 'collected'
      found[at] = state === 'wait' ? 'open' : state
    }
    await readNodes(context.client, nodes, take, signal)
    return found
  }

  async function result(options: WaitOptions = {}): Promise<Out[]> {
    using wait = waitSignal(context.clock, options)
    const stop = new AbortController()
    const signalOf = signalsFor(AbortSignal.any([wait.signal, stop.signal]))
    try {
      return await Promise.all(tasks.map((task, at) => task.result({ signal: signalOf(at) })))
    } finally {
      // After a failure the other results are not needed.
      stop.abort()
    }
  }

  async function* events(options: CallOptions = {}): AsyncGenerator<BatchProgress, void, undefined> {
    const { signal } = checkWait(options, SIGNAL)
    const stop = new AbortController()
    const overOf = signalsFor(signal === undefined ? stop.signal : AbortSignal.any([signal, stop.signal]))
    const wakeSignal = new WakeSignal()
    const states = [...(await readStates(signal))]
    let failure: { readonly error: unknown } | null = null
    const follow = async (at: number): Promise<void> => {
      try {
        states[at] = await endOf(new StoredTask(context, paths, (tasks[at] as TaskHandle<Out>).id), overOf(at))
      } catch (error) {
        failure ??= { error }
      }
      wakeSignal.wake()
    }
    states.forEach((state, at) => {
      if (state === 'open') void follow(at)
    })
    try {
      yield progressOf(states)
      while (states.includes('open')) {
        await wakeSignal.wait()
        if (failure !== null) throw (failure as { readonly error: unknown }).error
        yield progressOf(states)
      }
    } finally {
      stop.abort()
    }
  }

  const follow: FollowTasks = async (onEnd, signal) => {
    const signalOf = signalsFor(signal)
    const wait = async ({ id }: TaskHandle<Out>, first: number): Promise<void> => {
      const record = await waitForEnd(context, paths.record(id), { signal: signalOf(first) }, () => noTask(id)).catch(
        (error: unknown) => (hasCode(error, 'NoNode') ? null : Promise.reject(error)),
      )
      onEnd({ id, record, first, isBatch: false, handle: tasks[first] })
    }
    await Promise.all(tasks.map(wait))
  }
  const results = (options: CallOptions = {}): AsyncGenerator<ItemResult<Out>, void, undefined> =>
    resultStream(context, paths, follow, checkWait(options, SIGNAL))

  saveResults(context, paths, handles)
  const more = { result, results, progress: async () => progressOf(await readStates()), events }
  const hidden = Object.entries(more).map(([name, value]) => [name, { value, enumerable: false }] as const)
  return Object.defineProperties(handles, Object.fromEntries(hidden)) as Batch<Out>
}

/** How a task ends. A StoredTask does not fetch the files of the result. */
async function endOf(task: StoredTask<unknown>, signal: AbortSignal): Promise<BatchState> {
  try {
    await task.result({ signal })
    return 'done'
  } catch (error) {
    const { code } = error as { readonly code?: unknown }
    if (code === 'TaskFailed') return 'failed'
    if (code === 'TaskCancelled') return 'cancelled'
    if (code === 'NoNode') return 'collected'
    throw error
  }
}

function progressOf(states: readonly BatchState[]): BatchProgress {
  const progress = { total: states.length, open: 0, done: 0, failed: 0, cancelled: 0, collected: 0 }
  for (const state of states) progress[state]++
  return progress
}

interface Item {
  readonly options?: AddOptions
}

/** For each item, the indices of those that it waits for. */
export function dependenciesOf(items: readonly Item[]): readonly (readonly number[])[] {
  if (!Array.isArray(items as unknown)) throw refuse('items', 'must be a list')
  for (const [i, item] of items.entries()) checkOptions(item, ITEM, `items[${i}]`)
  const byId = new Map(items.flatMap(({ options }, i) => (options?.id === undefined ? [] : [[options.id, i] as const])))
  return items.map(({ options }) =>
    (Array.isArray(options?.after) ? options.after : []).flatMap((one) => byId.get(idOf(one)) ?? []),
  )
}

/**
 * The indices of the items, sorted so that each item comes after those that it waits for. Throws
 * BadArguments for a cycle.
 */
export function sortByDependencies(
  items: readonly Item[],
  dependencies: readonly (readonly number[])[],
): readonly number[] {
  const sorted = new Set<number>()
  for (const start of items.keys()) {
    // Each item here waits for the next one. Not by recursion, because a chain may be long.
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
