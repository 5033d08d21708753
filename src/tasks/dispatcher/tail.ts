import { canDo, type Demand, type WorkerLoad } from './choose-worker.ts'
import type { Forecast } from './forecast.ts'
import type { WorkerIndex } from './worker-index.ts'

/**
 * A worker is slow if its tasks take more than this many times as long as those of other workers.
 */
const SLOW_FACTOR = 2
/** Differences of fewer milliseconds than this are noise. */
const SLACK = 100

/**
 * Avoids stragglers: keeps the *tail*, the last waiting tasks of a queue, away from a slow worker
 * if faster workers would finish them sooner. One instance serves one batch of assignments.
 *
 * `Forecast.lineOf` returns a worker's current runs and its *pace*. The pace consists of
 * `duration`, the typical time of a handler, and `lag`, the time for a write and the file
 * transfers. Both are in milliseconds.
 */
export class TailRule {
  /**
   * When the rule must be applied again to the workers that it has skipped, because a faster
   * worker's run is overdue by then.
   */
  nextAt = Number.POSITIVE_INFINITY
  readonly #workers: WorkerIndex
  readonly #forecast: Forecast
  readonly #waiting: number
  readonly #now: number

  /**
   * `waiting` is the number of tasks that wait for a worker. `now` is in milliseconds on the
   * leader's clock.
   */
  constructor(workers: WorkerIndex, forecast: Forecast, waiting: number, now: number) {
    this.#workers = workers
    this.#forecast = forecast
    this.#waiting = waiting
    this.#now = now
  }

  /**
   * True if faster workers will finish all waiting tasks before this worker would finish one.
   * `demand` is the handler and labels that the task needs. Workers with overdue runs are ignored,
   * so a task never waits long for a faster worker.
   */
  isTooSlow(worker: WorkerLoad, demand: Demand): boolean {
    const { meanRate } = this.#forecast
    const duration = this.#forecast.lineOf(worker.wid)?.record.pace?.duration ?? 0
    // `meanRate` is 1 / duration averaged over all workers, so the product is this one's slowdown.
    if (duration <= SLACK || duration * meanRate <= SLOW_FACTOR) return false
    // These accumulate over the faster workers: `rate` is their total tasks per millisecond,
    // `latency` their longest time for one task, and `until` the earliest time at which a run of
    // theirs is overdue.
    let rate = 0
    let latency = 0
    let until = Number.POSITIVE_INFINITY
    for (const other of this.#workers.all()) {
      const line = this.#forecast.lineOf(other.wid)
      const pace = line?.record.pace
      if (line === undefined || pace === undefined || pace.duration * SLOW_FACTOR > duration) continue
      // Skip workers whose last run of this handler failed (`row` counts consecutive failures).
      if (!canDo(other, demand) || (other.failures.get(demand.name)?.row ?? 0) > 0) continue
      const [oldest] = line.runs.values()
      const overdueAt = (oldest?.startsAt ?? this.#now) + SLOW_FACTOR * pace.duration + SLACK
      if (overdueAt <= this.#now) continue
      rate += other.slots / pace.duration
      latency = Math.max(latency, pace.duration + pace.lag)
      until = Math.min(until, overdueAt)
      // The latency counts twice: a task first waits for a run in progress, and then runs itself.
      if (this.#waiting / rate + 2 * latency + SLACK < duration) {
        this.nextAt = Math.min(this.nextAt, until)
        return true
      }
    }
    return false
  }
}
