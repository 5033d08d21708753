import type { AnyTasks, TaskMap, TaskQueue, TaskReport } from '../index.ts'
import { keepEqual } from '../stores/keep-equal.ts'
import { nameOf } from '../stores/queue.ts'
import { hasCode } from '../stores/reading.ts'
import { asError, type Standing } from '../stores/source.ts'
import { sharedSources, useFollowed } from './use-source.ts'

/** The result of {@link useTask}. */
export interface TaskStatus<Out> extends Standing {
  /** The task's state with its reason, its progress and its log. Null until it is loaded. */
  readonly report: TaskReport | null
  /** The task's result, or undefined until the task is done. */
  readonly result: Out | undefined
}

const UNKNOWN: TaskStatus<never> = Object.freeze({ report: null, result: undefined, isPending: true, error: null })

const hasEnded = ({ state }: TaskReport): boolean => ['done', 'failed', 'cancelled'].includes(state)

/**
 * Returns the state of a task in the queue, whichever page has added it or runs it. `id` comes from
 * the handle that `queue.add` returns; while it or `queue` is null, the hook stays pending.
 * `error` is a `TaskFailedError` or `TaskCancelledError` if the task has failed or was cancelled,
 * and has the code `NoNode` if the task does not exist. The hook follows the id for as long as it is
 * mounted, also when the task is added later or retried. It keeps a result that retention deletes.
 *
 * A change of the task itself shows immediately, and a new reason with another cause, such as a
 * pause, within a second.
 */
export function useTask<M extends TaskMap<M>>(
  queue: TaskQueue<M> | null,
  id: string | null,
): TaskStatus<M[keyof M & string]['out']>
/** The same with a queue's name, or with the type of the result given explicitly. */
export function useTask<Out = unknown>(
  queue: string | Pick<TaskQueue<AnyTasks>, 'name' | 'tasks'> | null,
  id: string | null,
): TaskStatus<Out>
export function useTask<Out>(given: string | { readonly name: string } | null, id: string | null): TaskStatus<Out> {
  const unknown: TaskStatus<Out> = UNKNOWN
  const queue = nameOf(given) ?? ''
  return useFollowed(
    sharedSources,
    ['task', queue],
    given === null ? null : id,
    unknown,
    async (keeper, known, show, signal) => {
      const tasks = keeper.queue(queue)
      // The id alone identifies the task, so the name can be empty.
      const task = tasks.handle('', known)
      let shown: TaskReport | null = null
      /** The run whose result is shown. A result is downloaded only once. */
      let downloaded = ''
      for await (const watched of tasks.watchReport(known, { signal })) {
        let report: TaskReport | null = keepEqual(shown, watched.report)
        try {
          if (watched.report === null) throw watched.error
          show({ report, isPending: false })
          if (!hasEnded(watched.report)) show({ result: undefined, error: null })
          else if (downloaded !== watched.run) show({ result: await task.result({ signal }), error: null })
          downloaded = watched.run
        } catch (error) {
          downloaded = ''
          // A result stays when the queue's retention deletes its task.
          if (report === null && shown?.state === 'done' && hasCode(error, 'NoNode')) report = shown
          else show({ report, result: undefined, isPending: false, error: asError(error) })
        }
        shown = report
      }
    },
  )
}
