import type { AnyTasks, TaskMap, TaskQuery, TaskQueue } from '../index.ts'
import { checkOptions } from '../stores/arguments.ts'
import { nameOf } from '../stores/queue.ts'
import { followTasks, NO_TASKS, TASKS_LIMIT, type Tasks } from '../stores/tasks.ts'
import { optionKey } from './option-key.ts'
import { sharedSources, useFollowed } from './use-source.ts'

/**
 * Returns the tasks of a queue, whichever pages have added them or run them. Each has its state
 * with the reason, its progress and its log. `query` filters by state, name and group, as in
 * `queue.tasks`; its `limit` is 100 by default. With `order: 'added'` the oldest tasks come first.
 * The hook scans the queue once in each session, and then follows its changes. Like the other hooks
 * for tasks and jobs, it shares the page's index of the queue, and reads nothing while nothing
 * changes. While `queue` is null, it stays pending.
 */
export function useTasks<M extends TaskMap<M> = AnyTasks>(
  queue: string | TaskQueue<M> | null,
  query: Omit<TaskQuery, 'signal'> = {},
): Tasks {
  const { limit = TASKS_LIMIT } = checkOptions(query, ['state', 'name', 'group', 'order', 'limit'])
  const kind = ['tasks', optionKey({ ...query, limit: String(limit) })]
  return useFollowed(sharedSources, kind, nameOf(queue), NO_TASKS, followTasks(query))
}
