import { swallow } from '../../base/debug.ts'
import { inChunks } from '../../task-model/in-chunks.ts'
import { CHANGED_TOGETHER } from '../../task-model/job-ending.ts'
import { readTask } from '../../task-model/known-tasks.ts'
import { nullOn } from '../../task-model/null-on.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { COLLECT_AFTER } from '../../task-model/records/queue-config.ts'
import { encodeRecord } from '../../task-model/records/task-record.ts'
import { hasFiles } from '../../task-model/values/value.ts'
import { type EndedTask, isYielded } from './result-stream.ts'

/** The pause between two rounds, in milliseconds. A task is held long before it can be deleted. */
const ROUND: number = COLLECT_AFTER / 5
/**
 * A hold is renewed after this many milliseconds, or after as long as its result has waited. It
 * lasts for several such periods, so that it survives throttled timers and a lost session.
 */
const PERIOD_MIN = 30_000
const PERIODS = 3

interface Hold extends Pick<EndedTask, 'id' | 'first' | 'count'> {
  /** When the result arrived, and when its hold is due, on the page's monotonic clock. */
  readonly since: number
  dueAt: number
}

/**
 * Keeps the results with files that a job's loop has not read yet, by extending the `retention` of
 * their tasks. A slow loop has the records in memory, but their files are deleted with the tasks.
 */
export class ResultHolds {
  readonly #context: QueueContext
  readonly #paths: QueuePaths
  readonly #yielded: ReadonlySet<number>
  readonly #holds = new Map<string, Hold>()
  /** Cancels the next round. Null if none is planned or running. */
  #stopTimer: (() => void) | null = null
  /** True once the loop has ended. A read that was in flight may still report tasks. */
  #isOver = false

  constructor(context: QueueContext, paths: QueuePaths, yielded: ReadonlySet<number>) {
    this.#context = context
    this.#paths = paths
    this.#yielded = yielded
  }

  add({ id, record, first, count }: EndedTask): void {
    if (this.#isOver || record?.state !== 'done' || !hasFiles(record.value)) return
    const since = this.#context.clock.now()
    this.#holds.set(id, { id, first, count, since, dueAt: since + ROUND / 2 })
    this.#planRound()
  }

  [Symbol.dispose](): void {
    this.#isOver = true
    this.#holds.clear()
    this.#stopTimer?.()
  }

  #planRound(): void {
    const { client, clock } = this.#context
    if (this.#holds.size > 0 && client.state !== 'closed')
      this.#stopTimer ??= clock.after(ROUND, () => void this.#round())
  }

  async #round(): Promise<void> {
    for (const hold of this.#holds.values()) if (isYielded(hold, this.#yielded)) this.#holds.delete(hold.id)
    const now = this.#context.clock.now()
    const due = [...this.#holds.values()].filter(({ dueAt }) => dueAt <= now)
    // The next round repeats a renewal that has failed.
    await inChunks(due, CHANGED_TOGETHER, (hold) => this.#renew(hold).catch(swallow()))
    this.#stopTimer = null
    this.#planRound()
  }

  async #renew(hold: Hold): Promise<void> {
    const { client, clock, wallTime } = this.#context
    const path = this.#paths.record(hold.id)
    const task = await readTask(client, this.#paths, hold.id)
    const period = Math.max(PERIOD_MIN, clock.now() - hold.since)
    if (task?.record.state === 'done') {
      const { ctime, mtime, version } = task.stat
      const retention = Math.ceil(Math.max(wallTime(), mtime) - ctime + PERIODS * period)
      // These refusals last, so the next round would only repeat them.
      if (retention > task.record.retention)
        await client
          .setData(path, encodeRecord({ ...task.record, retention }), { version })
          .catch(nullOn('NoAuth', 'QuotaExceeded'))
    }
    hold.dueAt = clock.now() + period
  }
}
