import { refuse } from '../../client/arguments.ts'
import type { WrongNames } from '../../client/known-options.ts'
import { checkWait, SIGNAL } from '../../recipes/arguments.ts'
import { checkInteger, checkTaskName } from '../names.ts'
import type { TaskState } from '../task-types.ts'

/** Filters the tasks that `queue.tasks` yields. An omitted filter matches all tasks. */
export interface TaskQuery {
  /**
   * Only tasks in this state, or in one of these. A query for `failed`, `running` or both is cheap,
   * because it reads no other tasks.
   */
  readonly state?: TaskState | readonly TaskState[]
  /** Only tasks with this name. */
  readonly name?: string
  /**
   * The maximum number of tasks.
   *
   * @defaultValue no limit
   */
  readonly limit?: number
  /** Aborts the listing, which then throws `Aborted`. */
  readonly signal?: AbortSignal
}

const QUERY: WrongNames<TaskQuery> = {
  ...SIGNAL,
  state: 'status states statuses',
  name: 'task type',
  limit: 'max count take',
}
/** The states of a task that has not ended. */
export const OPEN = ['waiting', 'delayed', 'blocked', 'running'] as const
const STATES: readonly TaskState[] = [...OPEN, 'done', 'failed', 'cancelled']

/** A validated TaskQuery. */
export interface Wanted {
  readonly states: ReadonlySet<TaskState>
  readonly name: string | null
  readonly limit: number
  readonly signal: AbortSignal | undefined
}

/** Validates a query. Throws BadArguments, which names the invalid option. */
export function checkQuery(query: TaskQuery): Wanted {
  const { state, name, limit, signal } = checkWait(query, QUERY)
  const states = new Set<TaskState>(state === undefined ? STATES : [state].flat())
  for (const one of states)
    if (!STATES.includes(one)) throw refuse('state', `must be one or more of ${STATES.join(', ')}`)
  return {
    states,
    name: name === undefined ? null : checkTaskName('name', name),
    limit:
      limit === undefined || limit === Number.POSITIVE_INFINITY
        ? Number.POSITIVE_INFINITY
        : checkInteger('limit', limit, 0, Number.MAX_SAFE_INTEGER),
    signal,
  }
}
