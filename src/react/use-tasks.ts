import type { AnyTasks, TaskMap, TaskQuery, TaskQueue, TaskReport } from '../index.ts'
import { Changes, hasEnded, QUEUES, READ_EVERY } from './changes.ts'
import { keepEqual } from './keep-equal.ts'
import { nameOf } from './queue.ts'
import { acrossSessions } from './reading.ts'
import type { Standing } from './source.ts'
import { sharedSources, useFollowed } from './use-source.ts'

/** The result of {@link useTasks}. */
export interface Tasks extends Standing {
  /** The matching tasks, sorted by id. */
  readonly tasks: readonly TaskReport[]
}

const NONE: Tasks = Object.freeze({ tasks: Object.freeze([]), isPending: true, error: null })

/**
 * The default `limit`. A queue may have very many tasks, and each listed one is read repeatedly.
 */
const LIMIT = 100
/** The shortest time between two reads, in milliseconds. */
const READ_PAUSE = 100

/**
 * Returns the tasks of a queue, whichever pages have added them or run them. Each has its state
 * with the reason, its progress and its log. `query` filters by state and name, as in
 * `queue.tasks`; its `limit` is 100 by default. While `queue` is null, the hook stays pending.
 */
export function useTasks<M extends TaskMap<M> = AnyTasks>(
  queue: string | TaskQueue<M> | null,
  query: Omit<TaskQuery, 'signal'> = {},
): Tasks {
  const { state, name, limit = LIMIT } = query
  const kind = ['tasks', state, name, String(limit)]
  // `useFollowed` runs its callback once the keeper (this page's connection to the ensemble) is
  // open, and aborts it when no component needs it. The callback publishes new state with `show`.
  // Components with the same `kind` and queue share that state.
  return useFollowed(sharedSources, kind, nameOf(queue), NONE, async (keeper, queueName, show, signal) => {
    const changes = new Changes(keeper, [`${QUEUES}/${queueName}`], () => true, signal)
    const read = async (): Promise<readonly TaskReport[]> => {
      const found: TaskReport[] = []
      for await (const report of keeper.queue(queueName).tasks({ ...query, limit })) found.push(report)
      return found.sort((a, b) => (a.id < b.id ? -1 : 1))
    }
    let shown = NONE.tasks
    while (!signal.aborted) {
      // `acrossSessions` retries after a lost connection or session. `keepEqual` reuses the
      // unchanged parts of the previous value, which avoids re-renders.
      shown = keepEqual(shown, await acrossSessions(keeper, signal, read))
      show({ tasks: shown, isPending: false })
      await new Promise((resolve) => setTimeout(resolve, READ_PAUSE))
      await changes.next(shown.every(hasEnded) ? null : READ_EVERY)
    }
  })
}
