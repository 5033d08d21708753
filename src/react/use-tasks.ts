import type { AnyTasks, TaskMap, TaskQuery, TaskQueue, TaskReport } from '../index.ts'
import { keepEqual } from './keep-equal.ts'
import { optionKey } from './option-key.ts'
import { nameOf } from './queue.ts'
import { acrossSessions } from './reading.ts'
import type { Standing } from './source.ts'
import { sharedSources, useFollowed } from './use-source.ts'

/** The result of {@link useTasks}. */
export interface Tasks extends Standing {
  /** The matching tasks, sorted by id unless the query has another `order`. */
  readonly tasks: readonly TaskReport[]
}

const NONE: Tasks = Object.freeze({ tasks: Object.freeze([]), isPending: true, error: null })

/**
 * The default `limit`. A queue may have very many tasks, and a change rereads each listed one.
 */
const LIMIT = 100

/**
 * Returns the tasks of a queue, whichever pages have added them or run them. Each has its state
 * with the reason, its progress and its log. `query` filters by state, name and group, as in
 * `queue.tasks`; its `limit` is 100 by default. With `order: 'added'` the oldest tasks come first.
 * The hook scans the queue once in each session, and then follows its changes. While `queue` is
 * null, it stays pending.
 */
export function useTasks<M extends TaskMap<M> = AnyTasks>(
  queue: string | TaskQueue<M> | null,
  query: Omit<TaskQuery, 'signal'> = {},
): Tasks {
  const { limit = LIMIT } = query
  const kind = ['tasks', optionKey({ ...query, limit: String(limit) })]
  return useFollowed(sharedSources, kind, nameOf(queue), NONE, async (keeper, name, show, signal) => {
    let shown = NONE.tasks
    await acrossSessions(keeper, signal, async () => {
      for await (const tasks of keeper.queue(name).watchTasks({ ...query, limit, signal })) {
        // An unchanged report keeps its identity, also when its position in the list changes.
        const before = new Map(shown.map((task) => [task.id, task]))
        const next = tasks.map((task) => keepEqual(before.get(task.id), task))
        if (next.length !== shown.length || next.some((task, at) => task !== shown[at])) shown = next
        show({ tasks: shown, isPending: false })
      }
    })
  })
}
