import type { TaskReport } from '../index.ts'
import { keepEqual } from './keep-equal.ts'
import type { Standing } from './source.ts'
import { sharedSources, useFollowed } from './use-source.ts'

/** The result of {@link useTask}. */
export interface TaskStatus<Out> extends Standing {
  /** The task's state with its reason, its progress and its log. Null until it is loaded. */
  readonly report: TaskReport | null
  /** The task's result, or undefined until the task is done. */
  readonly result: Out | undefined
}

const UNKNOWN: TaskStatus<never> = Object.freeze({ report: null, result: undefined, isPending: true, error: null })

/**
 * Returns the state of a task in the queue, whichever page has added it or runs it. `id` comes from
 * the handle that `queue.add` returns; while it is null, the hook stays pending. `error` is a
 * `TaskFailedError` or `TaskCancelledError` if the task has failed or was cancelled, and has the
 * code `NoNode` if the task does not exist, or no longer does.
 */
export function useTask<Out = unknown>(queue: string, id: string | null): TaskStatus<Out> {
  const unknown: TaskStatus<Out> = UNKNOWN
  // `useFollowed` runs its callback once the keeper (this page's connection to the ensemble) is
  // open, and aborts it when no component needs it. The callback publishes new state with `show`.
  // `known` is the non-null `id`. `keepEqual` reuses the unchanged parts of the previous value,
  // which avoids re-renders.
  return useFollowed(sharedSources, ['task', queue], id, unknown, async (keeper, known, show, signal) => {
    // The id alone identifies the task, so the name can be empty.
    const task = keeper.queue(queue).handle('', known)
    let shown: TaskReport | null = null
    for await (const report of task.events({ signal })) {
      shown = keepEqual(shown, report)
      show({ report: shown, isPending: false })
    }
    show({ result: await task.result({ signal }) })
  })
}
