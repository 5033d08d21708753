import type { TaskLease } from '../queue-paths.ts'
import { gainsByPrefetch, PREFETCH_WAIT_MAX, type WorkerPace, type WorkerRecord } from '../records/worker-record.ts'
import { Heap } from './heap.ts'

/**
 * A prefetched lease is to arrive early by this share of the task's duration and the lag, but by at
 * most so many milliseconds.
 */
const MARGIN_SHARE = 0.25
const MARGIN_MAX = 400
/** How many leases a worker has beyond its slots, at most. */
const PREFETCHED_MAX = 256
/**
 * Milliseconds, beyond the worker's lag, after which the dispatcher recalls a prefetched lease. A
 * worker that responds has started it or given it back by then.
 */
const RECALL_AFTER: number = PREFETCH_WAIT_MAX + 300

const NEVER = Number.POSITIVE_INFINITY

export interface ForecastRun {
  readonly lease: TaskLease
  /** When the dispatcher has learnt of its start, or would at the earliest. */
  startsAt: number
}

/** What is known of one worker's timing. */
export interface Timeline {
  readonly wid: string
  record: Pick<WorkerRecord, 'slots' | 'pace' | 'speculative'>
  /** Its leases by task, in the order in which they were given. */
  readonly runs: Map<string, ForecastRun>
  /** A prefetched lease has come back, and no run has ended since. It gets no further one. */
  isStalled: boolean
  /** When it is to get its next prefetched lease. */
  dueAt: number
}

/** The tasks that a worker with this pace does in a millisecond and slot. */
const rateOf = (pace: WorkerPace | undefined): number => (pace === undefined ? 0 : 1 / pace.duration)

/**
 * Predicts when each worker will have a free slot, by the pace that it publishes. All times are
 * those at which the dispatcher learns of an event, in milliseconds on the leader's clock.
 */
export class Forecast {
  /** The workers that are to get a prefetched lease now, those that have waited longest first. */
  readonly due = new Set<Timeline>()
  /** The workers that take part in speculation. */
  readonly speculative = new Set<Timeline>()
  readonly #lines = new Map<string, Timeline>()
  readonly #later = new Heap<{ readonly line: Timeline; readonly at: number }>((a, b) => a.at < b.at)
  /** The prefetched leases that have not started, by task, the oldest first. */
  readonly #prefetched = new Map<string, { readonly lease: TaskLease; readonly since: number }>()
  #rates = 0
  #paced = 0
  #now = 0

  tick(now: number): void {
    this.#now = now
    for (let first = this.#later.peek(); first !== undefined && first.at <= now; first = this.#later.peek()) {
      this.#later.pop()
      if (first.at === first.line.dueAt) this.due.add(first.line)
    }
  }

  /** When the next worker may become due. */
  get nextDue(): number {
    return this.#later.peek()?.at ?? NEVER
  }

  /** The mean number of tasks that a slot does in a millisecond; 0: unknown. */
  get meanRate(): number {
    return this.#paced === 0 ? 0 : this.#rates / this.#paced
  }

  lineOf(wid: string): Timeline | undefined {
    return this.#lines.get(wid)
  }

  #ensureLine(wid: string): Timeline {
    const line = this.#lines.get(wid) ?? { wid, record: { slots: 0 }, runs: new Map(), isStalled: false, dueAt: NEVER }
    this.#lines.set(wid, line)
    return line
  }

  worker(wid: string, record: Timeline['record']): void {
    const line = this.#ensureLine(wid)
    this.#rates += rateOf(record.pace) - rateOf(line.record.pace)
    this.#paced += Number(record.pace !== undefined) - Number(line.record.pace !== undefined)
    line.record = record
    if (record.speculative === true) this.speculative.add(line)
    else this.speculative.delete(line)
    this.#plan(line)
  }

  workerGone(wid: string): void {
    this.worker(wid, { slots: 0 })
    this.#lines.delete(wid)
  }

  leased(lease: TaskLease, isPrefetched: boolean): void {
    const line = this.#ensureLine(lease.wid)
    line.runs.set(lease.id, { lease, startsAt: this.#now + (line.record.pace?.lag ?? 0) })
    if (isPrefetched) this.#prefetched.set(lease.id, { lease, since: this.#now })
    this.#plan(line)
  }

  /** The worker has started a prefetched lease. */
  started({ wid, id }: TaskLease): void {
    this.#prefetched.delete(id)
    const line = this.#lines.get(wid)
    const run = line?.runs.get(id)
    if (line === undefined || run === undefined) return
    run.startsAt = this.#now
    this.#plan(line)
  }

  /** `hasExisted` is false if the assignment was refused. */
  leaseGone({ wid, id }: TaskLease, hasExisted: boolean): void {
    const wasPrefetched = this.#prefetched.delete(id)
    const line = this.#lines.get(wid)
    if (line === undefined) return
    line.runs.delete(id)
    if (hasExisted) line.isStalled = wasPrefetched
    this.#plan(line)
  }

  isPrefetched(id: string): boolean {
    return this.#prefetched.has(id)
  }

  /** The ids of the tasks whose prefetched leases have not started. */
  prefetched(): Iterable<string> {
    return this.#prefetched.keys()
  }

  #plan(line: Timeline): void {
    const at = dueAt(line)
    if (at === line.dueAt && at > this.#now) return
    line.dueAt = at
    this.due.delete(line)
    if (at <= this.#now) this.due.add(line)
    else if (at !== NEVER) this.#later.push({ line, at })
  }

  /**
   * The prefetched leases to recall now, and when to look again. A lease that is still here after
   * another RECALL_AFTER is returned again.
   */
  takeRecalls(): { readonly leases: readonly TaskLease[]; readonly nextAt: number } {
    const leases: TaskLease[] = []
    let nextAt = NEVER
    for (const { lease, since } of this.#prefetched.values()) {
      // The leases behind this one are younger.
      if (since + RECALL_AFTER > this.#now) {
        nextAt = Math.min(nextAt, since + RECALL_AFTER)
        break
      }
      const at = since + RECALL_AFTER + (this.#lines.get(lease.wid)?.record.pace?.lag ?? 0)
      if (at <= this.#now) leases.push(lease)
      nextAt = Math.min(nextAt, at <= this.#now ? this.#now + RECALL_AFTER : at)
    }
    for (const lease of leases) {
      this.#prefetched.delete(lease.id)
      this.#prefetched.set(lease.id, { lease, since: this.#now })
    }
    return { leases, nextAt }
  }
}

/** When a busy worker is to get one more lease: a lag and a margin before a slot is free for it. */
function dueAt({ record: { slots, pace }, runs, isStalled }: Timeline): number {
  const ahead = runs.size - slots
  if (pace === undefined || !gainsByPrefetch(pace) || isStalled) return NEVER
  if (slots === 0 || ahead < 0 || ahead >= PREFETCHED_MAX) return NEVER
  const { duration, lag } = pace
  const lead = lag + Math.min(MARGIN_MAX, MARGIN_SHARE * (duration + lag))
  const queued = Math.floor(ahead / slots) * duration
  // However late its runs are, a worker gets no more than it can do within the lead time.
  if (queued > lead) return NEVER
  let skip = ahead % slots
  for (const { startsAt } of runs.values()) if (skip-- === 0) return Math.ceil(startsAt + duration + queued - lead)
  return NEVER
}
