import type { AnyTasks, TaskMap, TaskQueue } from '../index.ts'
import { checkOptions } from '../stores/arguments.ts'
import { followJob, type JobStatus, type JobStoreOptions, NO_JOB } from '../stores/job.ts'
import { nameOf } from '../stores/queue.ts'
import { sharedSources, useFollowed } from './use-source.ts'

/** The options of {@link useJob}. */
export interface UseJobOptions extends JobStoreOptions {}

/**
 * Returns the progress and the results of a job, whichever page starts it. The hook follows the id
 * for as long as it is mounted: before the job exists, and when it is retried, resumed or deleted.
 * While `queue` or `id` is null, it stays pending. Once all items have ended, `error` is the first
 * failure. While a failed task stops the job's ordered group, `error` names that task and the
 * remedy.
 */
export function useJob<M extends TaskMap<M>>(
  queue: TaskQueue<M> | null,
  id: string | null,
  options?: UseJobOptions,
): JobStatus<M[keyof M & string]['out']>
/** The same with a queue's name, or with the type of the result given explicitly. */
export function useJob<Out = unknown>(
  queue: string | Pick<TaskQueue<AnyTasks>, 'name' | 'tasks'> | null,
  id: string | null,
  options?: UseJobOptions,
): JobStatus<Out>
export function useJob<Out>(
  given: string | { readonly name: string } | null,
  id: string | null,
  options: UseJobOptions = {},
): JobStatus<Out> {
  checkOptions(options, ['results'])
  const { results = true } = options
  const queue = nameOf(given) ?? ''
  const wanted = given === null ? null : id
  return useFollowed(sharedSources, ['job', queue, results], wanted, NO_JOB, followJob<Out>(queue, results))
}
