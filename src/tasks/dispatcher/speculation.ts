import { type Speculation, sameLease, type TaskLease } from '../queue-paths.ts'
import type { WorkerPace } from '../records/worker-record.ts'
import { canDo } from './choose-worker.ts'
import type { Forecast, ForecastRun, Timeline } from './forecast.ts'
import type { TaskIndex } from './task-index.ts'
import type { WorkerIndex } from './worker-index.ts'

/** A run is late once it has taken this many times as long as an idle worker would. */
const LATE_FACTOR = 1.5
const LATE_SLACK = 50
/** The least time between two searches for late runs, in milliseconds. Each visits all leases. */
const SEARCH_EVERY = 50
/** How many speculative runs a lease gets in all. One may fail, or lose its slot. */
const TRIES_MAX = 3

/**
 * Decides which late tasks an idle worker runs a second time. Both workers must have opted in. A
 * lease has one speculative run at a time. That run takes no slot here, because its worker ends it
 * when a lease arrives.
 */
export class Speculations {
  readonly #tasks: TaskIndex
  readonly #workers: WorkerIndex
  readonly #forecast: Forecast
  /** By task. */
  readonly #active = new Map<string, Speculation>()
  readonly #tries = new WeakMap<ForecastRun, number>()
  #obsolete: Speculation[] = []
  #searchAt = 0

  constructor(tasks: TaskIndex, workers: WorkerIndex, forecast: Forecast) {
    this.#tasks = tasks
    this.#workers = workers
    this.#forecast = forecast
  }

  has(id: string): boolean {
    return this.#active.has(id)
  }

  /** How many speculative runs each worker has. */
  byWorker(): ReadonlyMap<string, number> {
    const runs = new Map<string, number>()
    for (const { wid } of this.#active.values()) runs.set(wid, (runs.get(wid) ?? 0) + 1)
    return runs
  }

  /** The task has ended or lost its lease, so its speculative run cannot complete it. */
  abort(id: string): void {
    const speculation = this.#active.get(id)
    if (speculation !== undefined) this.#obsolete.push(speculation)
    this.#active.delete(id)
  }

  workerGone(wid: string): void {
    for (const [id, speculation] of this.#active) if (speculation.wid === wid) this.abort(id)
  }

  /** A dispatcher of an earlier term has left this node behind. */
  leftOver(speculation: Speculation): void {
    this.#obsolete.push(speculation)
  }

  /** The node is gone, or could not be created. */
  gone({ wid, lease }: Speculation): void {
    const isSame = (other: Speculation | undefined): boolean => other?.wid === wid && sameLease(other.lease, lease)
    if (isSame(this.#active.get(lease.id))) this.#active.delete(lease.id)
    this.#obsolete = this.#obsolete.filter((other) => !isSame(other))
  }

  /** The nodes to delete. Each is returned once. */
  takeObsolete(): readonly Speculation[] {
    return this.#obsolete.splice(0)
  }

  /** The runs to start, and when to search again. Times are milliseconds on the leader's clock. */
  search(now: number): { readonly found: readonly Speculation[]; readonly nextAt: number } {
    const found: Speculation[] = []
    let nextAt = Number.POSITIVE_INFINITY
    if (this.#forecast.speculative.size < 2 || this.#workers.free === 0) return { found, nextAt }
    if (now < this.#searchAt) return { found, nextAt: this.#searchAt }
    this.#searchAt = now + SEARCH_EVERY
    const idle = this.#idleWorkers()
    for (const owner of this.#forecast.speculative) {
      for (const run of owner.runs.values()) {
        const tries = this.#tries.get(run) ?? 0
        const helper = tries >= TRIES_MAX || this.has(run.lease.id) ? undefined : this.#helperFor(run.lease, idle)
        const pace = helper?.record.pace ?? owner.record.pace
        if (helper === undefined || pace === undefined) continue
        const at = lateAt(run, owner.record.pace, pace, now)
        if (at > now) nextAt = Math.min(nextAt, Math.ceil(at))
        else {
          idle.splice(idle.indexOf(helper), 1)
          this.#tries.set(run, tries + 1)
          const speculation = { wid: helper.wid, lease: run.lease }
          this.#active.set(run.lease.id, speculation)
          found.push(speculation)
        }
      }
    }
    return { found, nextAt }
  }

  /** One entry for each slot that is free, the fastest first, and those of unknown pace last. */
  #idleWorkers(): Timeline[] {
    const used = this.byWorker()
    const costOf = ({ record: { pace } }: Timeline): number => (pace ? pace.duration + pace.lag : Number.MAX_VALUE)
    return [...this.#forecast.speculative]
      .filter(({ isStalled }) => !isStalled)
      .sort((a, b) => costOf(a) - costOf(b))
      .flatMap((line) => {
        const free = line.record.slots - line.runs.size - (used.get(line.wid) ?? 0)
        return Array<Timeline>(Math.max(0, free)).fill(line)
      })
  }

  #helperFor(lease: TaskLease, idle: readonly Timeline[]): Timeline | undefined {
    const task = this.#tasks.get(lease.id)
    // No run of a task may begin after a newer task of its deduplication key was added.
    if (task?.state !== 'wait' || task.dedup !== '') return undefined
    return idle.find(({ wid }) => {
      const worker = this.#workers.get(wid)
      return wid !== lease.wid && worker !== undefined && canDo(worker, task)
    })
  }
}

/** When a worker with the pace `helper` is to run the task of one with the pace `owner`, too. */
function lateAt({ startsAt }: ForecastRun, owner: WorkerPace | undefined, helper: WorkerPace, now: number): number {
  const patience = LATE_FACTOR * helper.duration + LATE_SLACK
  // Without a pace, `startsAt` lacks the owner's lag.
  if (owner === undefined) return startsAt + helper.lag + patience
  const isKnownSlow = startsAt + owner.duration > now + helper.lag + patience + owner.lag
  return isKnownSlow ? now : startsAt + patience
}
