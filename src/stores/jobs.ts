import type { AnyTasks, ListedJob, TaskMap, TaskQueue } from '../index.ts'
import { checkKeeper, checkQueue } from './arguments.ts'
import type { Follower, Standing } from './source.ts'
import { type KeeperOrPromise, type Store, storeOf } from './store.ts'

/** The jobs of a queue. */
export interface Jobs<Meta = unknown, Out = unknown> extends Standing {
  /** The queue's jobs with their progress, the oldest first. */
  readonly jobs: readonly ListedJob<Meta, Out>[]
}

export const NO_JOBS: Jobs<never, never> = Object.freeze({ jobs: Object.freeze([]), isPending: true, error: null })

/** Returns the function that follows the jobs of a queue by its name. */
export function followJobs<Meta, Out>(): Follower<Jobs<Meta, Out>> {
  return async (keeper, name, show, signal) => {
    for await (const jobs of keeper.queue(name).watchJobs<Meta, Out>({ signal })) show({ jobs, isPending: false })
  }
}

/**
 * Returns a store of all jobs of a queue with their progress, whichever pages have started them, as
 * `queue.watchJobs` lists them. It downloads no files. Without type arguments, the jobs have the
 * result types of a typed queue.
 *
 * @throws `BadArguments` if `keeper` or `queue` is invalid.
 */
export function jobsStore<M extends TaskMap<M>, Meta, Out extends M[keyof M & string]['out']>(
  keeper: KeeperOrPromise,
  queue: TaskQueue<M>,
): Store<Jobs<Meta, Out>>
/**
 * The same with a queue's name, or with the types given explicitly.
 *
 * @typeParam Meta - The type of the jobs' `meta`, which is not checked.
 * @typeParam Out - The type of their results.
 */
export function jobsStore<Meta = unknown, Out = unknown>(
  keeper: KeeperOrPromise,
  queue: string | Pick<TaskQueue<AnyTasks>, 'name' | 'tasks'>,
): Store<Jobs<Meta, Out>>
export function jobsStore<Meta, Out>(
  keeper: KeeperOrPromise,
  queue: string | { readonly name: string },
): Store<Jobs<Meta, Out>> {
  checkKeeper(keeper)
  return storeOf(keeper, checkQueue(queue), NO_JOBS, followJobs<Meta, Out>())
}
