import type { AnyTasks, TaskMap, TaskQueue } from '../index.ts'
import { followJobs, type Jobs, NO_JOBS } from '../stores/jobs.ts'
import { nameOf } from '../stores/queue.ts'
import { sharedSources, useFollowed } from './use-source.ts'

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
  return useFollowed(sharedSources, ['jobs'], nameOf(queue), NO_JOBS, followJobs<Meta, Out>())
}
