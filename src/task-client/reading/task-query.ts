import { refuse } from '../../client/arguments.ts'
import type { WrongNames } from '../../client/known-options.ts'
import { checkWait, SIGNAL } from '../../recipes/arguments.ts'
import { checkInteger, checkOneOf, checkTaskName } from '../../task-model/names.ts'
import type { TaskRecord } from '../../task-model/records/task-record.ts'
import { checkId } from '../../task-model/task-ids.ts'
import type { TaskState } from '../../task-model/task-types.ts'

/** Selects the tasks of `queue.tasks` and `queue.watchTasks`. An omitted filter matches all. */
export interface TaskQuery {
  /**
   * Only tasks in this state, or in one of these. A query for `failed`, `running` or both is cheap,
   * because it reads no other tasks.
   */
  readonly state?: TaskState | readonly TaskState[]
  /** Only tasks with this name. */
  readonly name?: string
  /** Only tasks of this group. Null selects the tasks without a group. */
  readonly group?: string | null
  /**
   * Sorts the tasks before `limit` applies: the oldest first (`'added'`), or by id. A retried task
   * keeps its place. Sorting reads the whole queue once, in chunks, however small the limit is.
   * Calls that follow within five seconds read only its changes.
   *
   * @defaultValue no particular order for `queue.tasks`, and `'id'` for `queue.watchTasks`
   */
  readonly order?: 'added' | 'id'
  /**
   * The maximum number of tasks.
   *
   * @defaultValue no limit
   */
  readonly limit?: number
  /**
   * Aborts the listing, which then throws `Aborted`.
   *
   * That keeps a part of the list from being mistaken for the whole. The endless `queue.watchTasks`
   * ends without an error instead.
   */
  readonly signal?: AbortSignal
}

const QUERY: WrongNames<TaskQuery> = {
  ...SIGNAL,
  state: 'status states statuses',
  name: 'task type',
  group: 'groupId groups',
  order: 'sort sortBy orderBy',
  limit: 'max count take',
}
/** The states of a task that has not ended. */
export const OPEN = ['waiting', 'delayed', 'blocked', 'running'] as const
const STATES: readonly TaskState[] = [...OPEN, 'done', 'failed', 'cancelled']

/** A validated TaskQuery. */
export interface Wanted {
  readonly states: ReadonlySet<TaskState>
  readonly name: string | null
  /** Null matches every group, and `''` the tasks without one. */
  readonly group: string | null
  readonly order: TaskQuery['order']
  readonly limit: number
  readonly signal: AbortSignal | undefined
}

/**
 * False if the task's record rules out a match. A record has the state `wait` for every unfinished
 * task, which may be in any of the OPEN states.
 */
export const mayMatch = (
  task: Pick<TaskRecord, 'state' | 'name' | 'group'>,
  { states, name, group }: Wanted,
): boolean =>
  (name === null || task.name === name) &&
  (group === null || task.group === group) &&
  (task.state === 'wait' ? OPEN.some((state) => states.has(state)) : states.has(task.state))

/** Validates a query. Throws BadArguments, which names the invalid option. */
export function checkQuery(query: TaskQuery): Wanted {
  const { state, name, group, order, limit, signal } = checkWait(query, QUERY)
  checkOneOf('order', order, ['added', 'id'])
  const states = new Set<TaskState>(state === undefined ? STATES : [state].flat())
  for (const one of states)
    if (!STATES.includes(one)) throw refuse('state', `must be one or more of ${STATES.join(', ')}`)
  return {
    states,
    name: name === undefined ? null : checkTaskName('name', name),
    group: group === undefined ? null : group === null ? '' : checkId('group', group),
    order,
    limit:
      limit === undefined || limit === Number.POSITIVE_INFINITY
        ? Number.POSITIVE_INFINITY
        : checkInteger('limit', limit, 0, Number.MAX_SAFE_INTEGER),
    signal,
  }
}
