import type { Keeper, TaskQuery, TaskReport } from '../index.ts'
import { keepEqual } from './keep-equal.ts'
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
/**
 * The polling interval while the list has unfinished tasks, in milliseconds. Polling is needed
 * because a queue emits no event when a task starts to run, or when its reason for waiting changes.
 */
const READ_EVERY = 1000
/** The shortest time between two reads, in milliseconds. */
const READ_PAUSE = 100

/** Waits for the changes of a queue's tasks. */
class Changes {
  /** True if there was a change since `next` last resolved. */
  #isNew = false
  #wake = (): void => undefined

  constructor(keeper: Keeper, queue: string, signal: AbortSignal) {
    const follow = async (): Promise<void> => {
      for await (const _ of keeper.queue(queue).events({ signal })) this.#changed()
    }
    // The error can be dropped here, because the next read of the tasks gets it too.
    follow().catch(() => this.#changed())
  }

  #changed(): void {
    this.#isNew = true
    this.#wake()
  }

  /**
   * Resolves after a change, or after `most` milliseconds unless that is null. It always waits at
   * least READ_PAUSE.
   */
  async next(most: number | null): Promise<void> {
    await new Promise((resolve) => setTimeout(resolve, READ_PAUSE))
    let timer: ReturnType<typeof setTimeout> | undefined
    if (!this.#isNew)
      await new Promise<void>((resolve) => {
        this.#wake = resolve
        if (most !== null) timer = setTimeout(resolve, most)
      })
    clearTimeout(timer)
    this.#isNew = false
  }
}

const ENDED: readonly string[] = ['done', 'failed', 'cancelled']

/**
 * Returns the tasks of a queue, whichever pages have added them or run them. Each has its state
 * with the reason, its progress and its log. `query` filters by state and name, as in
 * `queue.tasks`; its `limit` is 100 by default. While `queue` is null, the hook stays pending.
 */
export function useTasks(queue: string | null, query: Omit<TaskQuery, 'signal'> = {}): Tasks {
  const { state, name, limit = LIMIT } = query
  const kind = ['tasks', state, name, String(limit)]
  // `useFollowed` runs its callback once the keeper (this page's connection to the ensemble) is
  // open, and aborts it when no component needs it. The callback publishes new state with `show`.
  // Components with the same `kind` and queue share that state.
  return useFollowed(sharedSources, kind, queue, NONE, async (keeper, queueName, show, signal) => {
    const changes = new Changes(keeper, queueName, signal)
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
      await changes.next(shown.every((task) => ENDED.includes(task.state)) ? null : READ_EVERY)
    }
  })
}
