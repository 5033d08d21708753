// Notifies the store of a job when to read again. It follows the id, whether or not a job has it.
import type { WatchNotice } from '../../client/api.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { WRITERS, writerPath } from '../../task-model/records/job-records.ts'
import { Subscription, type WatchCause } from '../reading/queue-view.ts'

/** @internal */
export interface JobSubscriber {
  readonly signal: AbortSignal
  /** Returns true while the job has unfinished items, which another task's failure may stop. */
  readonly hasOpenItems: () => boolean
  /** Called when the id may name another job from now on. */
  readonly onReplaced: (cause: 'deleted' | 'gap') => void
}

/** Implements `queue.subscribeToJob`. `job` is the stored id. */
export function subscribeToJob(
  context: QueueContext,
  paths: QueuePaths,
  job: string,
  { signal, hasOpenItems, onReplaced }: JobSubscriber,
): Subscription {
  const onChange = ({ type, path }: WatchNotice): boolean => {
    const name = path.slice(path.lastIndexOf('/') + 1)
    if (type === 'NodeDeleted' && name === job) onReplaced('deleted')
    // A task that stops the job's group loses its dead letter when it is retried or deleted.
    if (type === 'NodeDeleted' && path === paths.deadLetter(name) && hasOpenItems()) return true
    // The queue's own node lists the paused jobs.
    return name === job || name.startsWith(`${job}:`) || path === paths.root || path === writerPath(paths.name, job)
  }
  const onWatching = (cause: WatchCause): unknown => cause === 'gap' && onReplaced('gap')
  return new Subscription(context, { roots: [paths.root, WRITERS], signal, onChange, onWatching })
}
