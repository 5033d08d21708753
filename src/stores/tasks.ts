import type { AnyTasks, TaskMap, TaskQuery, TaskQueue, TaskReport } from '../index.ts'
import { checkKeeper, checkOptions, checkQueue } from './arguments.ts'
import { keepEqual } from './keep-equal.ts'
import type { Follower, Standing } from './source.ts'
import { type KeeperOrPromise, type Store, storeOf } from './store.ts'

/** The tasks of a queue that match a query. */
export interface Tasks extends Standing {
  /** The matching tasks, sorted by id unless the query has another `order`. */
  readonly tasks: readonly TaskReport[]
}

export const NO_TASKS: Tasks = Object.freeze({ tasks: Object.freeze([]), isPending: true, error: null })

/**
 * The default `limit`. A queue may have very many tasks, and a change rereads each listed one.
 */
export const TASKS_LIMIT = 100

/** Returns the function that follows the matching tasks of a queue by its name. */
export function followTasks(query: Omit<TaskQuery, 'signal'>): Follower<Tasks> {
  const { limit = TASKS_LIMIT } = query
  return async (keeper, name, show, signal) => {
    let shown = NO_TASKS.tasks
    for await (const tasks of keeper.queue(name).watchTasks({ ...query, limit, signal })) {
      // An unchanged report keeps its identity, also when its position in the list changes.
      const before = new Map(shown.map((task) => [task.id, task]))
      const next = tasks.map((task) => keepEqual(before.get(task.id), task))
      if (next.length !== shown.length || next.some((task, at) => task !== shown[at])) shown = next
      show({ tasks: shown, isPending: false })
    }
  }
}

/**
 * Returns a store of the tasks of a queue, whichever pages have added them or run them. Each has
 * its state with the reason, its progress and its log. `query` filters by state, name and group, as
 * in `queue.tasks`; its `limit` is 100 by default. With `order: 'added'` the oldest tasks come
 * first. The store scans the queue once in each session, and then follows its changes.
 *
 * @throws `BadArguments` if `keeper` or `queue` is invalid, or `query` has an unknown option.
 */
export function tasksStore<M extends TaskMap<M> = AnyTasks>(
  keeper: KeeperOrPromise,
  queue: string | TaskQueue<M>,
  query: Omit<TaskQuery, 'signal'> = {},
): Store<Tasks> {
  checkKeeper(keeper)
  checkOptions(query, ['state', 'name', 'group', 'order', 'limit'])
  return storeOf(keeper, checkQueue(queue), NO_TASKS, followTasks({ ...query }))
}
