import type { AnyTasks, ListedJob, TaskMap, TaskQueue } from '../index.ts'
import { nameOf } from './queue.ts'
import { acrossSessions } from './reading.ts'
import type { Standing } from './source.ts'
import { sharedSources, useFollowed } from './use-source.ts'

/** The result of {@link useJobs}. */
export interface Jobs<Meta = unknown, Out = unknown> extends Standing {
  /** The queue's jobs with their progress, the oldest first. */
  readonly jobs: readonly ListedJob<Meta, Out>[]
}

const NONE: Jobs<never, never> = Object.freeze({ jobs: Object.freeze([]), isPending: true, error: null })

/**
 * Returns all jobs of a queue with their progress, whichever pages have started them, as
 * `queue.watchJobs` lists them. It downloads no files. While `queue` is null, it stays pending.
 * Without type arguments, the jobs have the result types of a typed queue.
 */
export function useJobs<M extends TaskMap<M>, Meta, Out extends M[keyof M & string]['out']>(
  queue: TaskQueue<M> | null,
): Jobs<Meta, Out>
/**
 * The same with a queue's name, or with the types given explicitly.
 *
 * @typeParam Meta - The type of the jobs' `meta`, which is not checked.
 * @typeParam Out - The type of their results.
 */
export function useJobs<Meta = unknown, Out = unknown>(
  queue: string | Pick<TaskQueue<AnyTasks>, 'name' | 'tasks'> | null,
): Jobs<Meta, Out>
export function useJobs<Meta, Out>(queue: string | { readonly name: string } | null): Jobs<Meta, Out> {
  return useFollowed<Jobs<Meta, Out>>(sharedSources, ['jobs'], nameOf(queue), NONE, (keeper, name, show, signal) =>
    acrossSessions(keeper, signal, async () => {
      for await (const jobs of keeper.queue(name).watchJobs<Meta, Out>({ signal })) show({ jobs, isPending: false })
    }),
  )
}
