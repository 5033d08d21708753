import { type Speculation, sameLease, type TaskLease } from '../queue-paths.ts'
import { limitsStarts, type QueueConfig } from '../records/queue-config.ts'
import type { WorkerRecord } from '../records/worker-record.ts'
import type { TaskFacts } from '../task-facts.ts'
import { type Assign, assignToFree, prefetch } from './assignment.ts'
import { Deadlines, type Ending } from './deadlines.ts'
import { Forecast } from './forecast.ts'
import { LeaseIndex } from './lease-index.ts'
import type { RateBook } from './rate-book.ts'
import { ScheduleIndex } from './schedule-index.ts'
import { Speculations } from './speculation.ts'
import { TailRule } from './tail.ts'
import { TaskIndex } from './task-index.ts'
import { WorkerIndex } from './worker-index.ts'

/**
 * What the dispatcher is to do now. Each order is a transaction of its own, except that one
 * transaction takes all of `assigns`, and one all of `collects`. `reads` are only read.
 */
export interface Orders {
  /** At most 32. The state counts their leases as existing, unless `notAssigned` is called. */
  readonly assigns: readonly Assign[]
  /** Leases of workers that are gone. */
  readonly revokes: readonly TaskLease[]
  /**
   * Leases of tasks that ended during a run, by a cancellation for example: the worker must stop
   * that run.
   */
  readonly stops: readonly TaskLease[]
  /** Mailboxes of workers that are gone, without a lease in them. */
  readonly emptyMailboxes: readonly string[]
  /** Ended tasks to delete, because the queue keeps no more. */
  readonly collects: readonly TaskFacts[]
  /** Tasks and attempts that the dispatcher ends itself. */
  readonly endings: readonly Ending[]
  /** Schedules whose time has come. */
  readonly dueSchedules: readonly string[]
  /** Tasks that wait because each suitable worker has said that it cannot do them: some of them. */
  readonly stranded: readonly TaskFacts[]
  /** Ids of tasks whose records must be read, for the first time or again. */
  readonly reads: readonly string[]
  /** When something will be due next, in milliseconds on the leader's clock; null: nothing. */
  readonly wakeAt: number | null
}

/** Orders that follow from the workers' pace. They are late if they wait for other commits. */
interface TimedOrders {
  /** Prefetched leases that have waited for too long. */
  readonly recalls: readonly TaskLease[]
  readonly speculations: readonly Speculation[]
  /** Speculative runs that cannot complete their task any more. */
  readonly aborts: readonly Speculation[]
  /** When to ask for assignments and these orders again; infinite: only after a change. */
  readonly nextAt: number
}

/**
 * How many tasks of a queue are in each state, and how much its workers can take. Ended tasks are
 * counted as long as the queue keeps them.
 */
export interface QueueStats {
  readonly waiting: number
  readonly delayed: number
  /** Tasks that wait for other tasks to end. */
  readonly blocked: number
  readonly running: number
  readonly done: number
  readonly failed: number
  readonly cancelled: number
  readonly workers: number
  /** How many tasks all workers together can run at a time. */
  readonly slots: number
  /** How many more tasks they can take now. */
  readonly free: number
}

/** Milliseconds after which an ending that was not committed is ordered again. */
const END_AGAIN_AFTER = 1000
/** How many ended tasks a queue keeps, and as many that have failed, unless it is configured. */
const KEEP_DEFAULT = 1000
/**
 * In addition a queue keeps the tasks that have ended within so many milliseconds, so that a page
 * that adds thousands finds all results, while the ended tasks have at most so many bytes.
 */
export const RECENT: number = 5 * 60_000
export const RECENT_BYTES: number = 32 * 1024 * 1024
/** How many ended tasks one transaction deletes at most. */
const COLLECT_MAX = 64
/**
 * Milliseconds between two looks for ended tasks to delete, unless COLLECT_MAX are waiting for it.
 */
const COLLECT_EVERY = 5000
/**
 * Milliseconds for which each ended task stays, whatever the queue is to keep, so that a page that
 * is about to ask for the result finds it.
 */
export const COLLECT_AFTER = 10_000

/**
 * What the dispatcher knows of one queue, and what it has to do. Facts go in, orders come out;
 * there is no clock and no I/O in here. What a change of a task costs: see TaskIndex.
 */
export class DispatcherState {
  readonly #tasks = new TaskIndex()
  readonly #workers = new WorkerIndex()
  readonly #leases = new LeaseIndex()
  readonly #forecast = new Forecast()
  readonly speculations: Speculations = new Speculations(this.#tasks, this.#workers, this.#forecast)
  readonly #plansAhead: boolean
  /** When a worker that was passed over, as slow or as lacking files, must be considered again. */
  #reconsiderAt = Number.POSITIVE_INFINITY
  readonly #deadlines = new Deadlines((ending) => this.#isOpen(ending))
  readonly #schedules = new ScheduleIndex()
  readonly #keep: number | null
  readonly #toRead = new Set<string>()
  /** Runs whose lease is gone, by task, until its record says how the run has ended. */
  readonly #overRuns = new Map<string, Run>()
  #config: QueueConfig = {}
  readonly #configVersion = { known: 0, wanted: 0 }
  #now = 0
  #newest = 0
  #collectAt = 0
  #hasMoreToDelete = false
  /**
   * How many tasks are being added by schedules now. Their records are known before the next
   * orders.
   */
  #reserved = 0

  /**
   * `keep`: how many ended tasks are kept, unless the queue's configuration says it. Null: the
   * latest 1000, and those of the last minutes. `plansAhead`: it prefetches and speculates, which
   * needs the timely changes that only the leader's process has.
   */
  constructor(keep: number | null, plansAhead = false) {
    this.#keep = keep
    this.#plansAhead = plansAhead
  }

  /** `now`: milliseconds on the leader's clock. The facts that follow count as of this time. */
  tick(now: number): void {
    this.#now = Math.max(this.#now, now)
    this.#tasks.promote(this.#now)
    this.#forecast.tick(this.#now)
  }

  /** What is known of a task; null: nothing. */
  factsOf(id: string): TaskFacts | null {
    return this.#tasks.get(id)
  }

  /** Does a worker have the task now? */
  isLeased(id: string): boolean {
    return this.#leases.ofTask(id) !== null
  }

  /** `version`: that of the queue's node, which has the configuration. */
  config(config: QueueConfig, version = this.#configVersion.wanted): void {
    this.#configVersion.known = version
    this.#config = config
    this.#tasks.ready.configure(config)
  }

  /**
   * The configuration has changed: nothing is assigned until `config` brings this version or a
   * later one, because the queue may be paused.
   */
  configChanged(version: number): void {
    this.#configVersion.wanted = version
  }

  /**
   * `next`: milliseconds on the leader's clock; 0: never. When the schedule is due it is ordered
   * once, and again only after this was called again.
   */
  schedule(sid: string, next: number): void {
    this.#schedules.put(sid, next)
  }

  scheduleGone(sid: string): void {
    this.#schedules.remove(sid)
  }

  get rates(): RateBook {
    return this.#tasks.ready.rates
  }

  /**
   * How many more tasks schedules may add: none while the queue is paused or full. Then their times
   * pass, and count as missed.
   */
  get roomForSchedules(): number {
    const { paused, maxPending } = this.#config
    if (paused === true) return 0
    if (maxPending === undefined) return Number.POSITIVE_INFINITY
    const { waiting, delayed, blocked } = this.#counts()
    return Math.max(0, maxPending - waiting - delayed - blocked - this.#reserved)
  }

  reserve(tasks: number): void {
    this.#reserved += tasks
  }

  /** The highest czxid of all tasks that were seen. */
  get newest(): number {
    return this.#newest
  }

  /** What a task's record says now. No older record than before may be passed. */
  record(facts: TaskFacts): void {
    this.#newest = Math.max(this.#newest, facts.czxid)
    this.#toRead.delete(facts.id)
    const lease = this.#leases.ofTask(facts.id)
    if (lease !== null && lease.attempt < facts.attempt) this.#dropLease(lease)
    this.#judgeRun(facts)
    this.#tasks.put(facts, this.#leases.ofTask(facts.id) !== null)
    if (facts.state !== 'wait') this.#taskEnded(facts.id)
    else if (facts.expiresAt > 0) this.#deadlines.expires(facts.id, facts.expiresAt)
    this.#addTimeout(facts.id)
  }

  /** Learns from a run how fast its worker is, or that it may not be able to do such tasks. */
  #judgeRun(facts: TaskFacts): void {
    const run = this.#overRuns.get(facts.id)
    if (run === undefined) return
    this.#overRuns.delete(facts.id)
    const before = this.#tasks.get(facts.id)
    if (facts.state === 'done') this.#workers.succeeded(run.wid, facts.name, run.took)
    else if (before !== null && (facts.fails > before.fails || isUnfitFor(facts, run.wid))) {
      this.#workers.failed(run.wid, facts.name, this.#now)
    }
  }

  /** The record does not exist, or cannot be read. */
  noRecord(id: string): void {
    this.#toRead.delete(id)
    this.#overRuns.delete(id)
    this.#tasks.remove(id)
    this.#taskEnded(id)
  }

  #taskEnded(id: string): void {
    this.#leases.ended(id)
    this.speculations.abort(id)
  }

  /** The lease exists. */
  lease(lease: TaskLease, isPrefetched = false): void {
    const known = this.#leases.ofTask(lease.id)
    if (known !== null && known.attempt >= lease.attempt) return
    if (known !== null) this.#dropLease(known)
    const isWorkerAlive = this.#workers.changeUsed(lease.wid, 1)
    this.#leases.put(lease, isWorkerAlive, this.#now)
    this.#forecast.leased(lease, isPrefetched)
    this.#tasks.setLeased(lease.id, true)
    if (this.#tasks.hasEnded(lease.id)) this.#leases.ended(lease.id)
    this.#addTimeout(lease.id)
  }

  /** The lease was written: if it was prefetched, it has started or was stopped. */
  leaseStarted(lease: TaskLease): void {
    const known = this.#leases.ofTask(lease.id)
    if (known === null || !sameLease(known, lease) || !this.#forecast.isPrefetched(lease.id)) return
    this.#forecast.started(lease)
    this.#leases.started(lease.id, this.#now)
    this.#addTimeout(lease.id)
  }

  #addTimeout(id: string): void {
    const lease = this.#forecast.isPrefetched(id) ? null : this.#leases.ofTask(id)
    const timeout = this.#tasks.get(id)?.timeout ?? 0
    if (lease !== null && timeout > 0) this.#deadlines.timeout(lease, this.#leases.since(id) + timeout)
  }

  /**
   * The lease is gone. Unless the task had ended before, its record changed in the same
   * transaction, so the task is not assigned before that is read.
   */
  leaseGone(lease: TaskLease): void {
    const known = this.#leases.ofTask(lease.id)
    // The lease of a refused assignment never existed. By now another worker may have the same
    // attempt.
    if (known === null || !sameLease(known, lease)) return
    this.#dropLease(known)
    this.#toRead.add(lease.id)
  }

  /**
   * All changes until now are known. So a task without its lease is as its record said last: it had
   * ended before.
   */
  recordsAreKnown(): void {
    for (const id of this.#toRead) {
      const known = this.#tasks.get(id)
      if (known !== null) this.record(known)
    }
  }

  #dropLease(lease: TaskLease): void {
    this.#overRuns.set(lease.id, { wid: lease.wid, took: this.#now - this.#leases.since(lease.id) })
    this.#leases.remove(lease)
    this.#forecast.leaseGone(lease, true)
    this.speculations.abort(lease.id)
    this.#workers.changeUsed(lease.wid, -1)
    this.#tasks.setUnknown(lease.id)
  }

  worker(wid: string, record: WorkerRecord, version: number): void {
    this.#workers.put(wid, record, version, this.#leases.countOf(wid))
    this.#leases.workerAlive(wid)
    this.#forecast.worker(wid, record)
  }

  workerGone(wid: string): void {
    this.#workers.remove(wid)
    this.#leases.workerGone(wid)
    this.#forecast.workerGone(wid)
    this.speculations.workerGone(wid)
  }

  /**
   * This worker loses a lease, because its run has timed out, its task has expired, or a
   * speculative run has won. The worker gets no tasks until it writes its node.
   */
  workerUnresponsive(wid: string): void {
    this.#workers.setResponsive(wid, false)
  }

  /**
   * The end of that run was not committed, most probably because the worker has ended it itself.
   */
  workerResponsive(wid: string): void {
    this.#workers.setResponsive(wid, true)
  }

  mailboxGone(wid: string): void {
    this.#leases.mailboxGone(wid)
  }

  /** The assignment was not committed: its task is free again. */
  notAssigned(assign: Assign): void {
    const known = this.#leases.ofTask(assign.id)
    if (known === null || known.attempt !== assign.attempt || known.wid !== assign.wid) return
    this.#leases.remove(known)
    this.#forecast.leaseGone(known, false)
    this.speculations.abort(known.id)
    this.#workers.changeUsed(assign.wid, -1)
    this.#tasks.ready.giveBack(this.#tasks.get(assign.id)?.group ?? '')
    this.#tasks.setLeased(assign.id, false)
  }

  /** A revocation or a stop was not committed, and must be ordered again. */
  orderAgain(lease: TaskLease): void {
    this.#leases.orderAgain(lease, this.#workers.has(lease.wid), this.#tasks.hasEnded(lease.id))
  }

  /** An ending was not committed. It may still be due, and is ordered again a second later. */
  endLater(ending: Ending): void {
    this.#deadlines.putBack(ending, this.#now + END_AGAIN_AFTER)
  }

  /**
   * What is to be done now. No order comes again, unless this object is told that it was not
   * committed. `now`: milliseconds on the leader's clock.
   */
  orders(now: number): Orders {
    this.tick(now)
    const reads = [...this.#toRead, ...this.#tasks.takeReads()]
    this.#toRead.clear()
    const assigns = this.nextAssigns()
    this.#reserved = 0
    const hasRoom = this.roomForSchedules > 0
    return {
      assigns,
      revokes: this.#leases.takeOrphans(),
      stops: this.#leases.takeStops(),
      emptyMailboxes: this.#leases.takeEmpty(),
      collects: this.#tasksToDelete(),
      endings: this.#endings(),
      dueSchedules: hasRoom ? this.#schedules.take(this.#now) : [],
      stranded: this.#tasks.ready.stranded.splice(0),
      reads,
      wakeAt: soonest(
        this.#tasks.nextDue(),
        this.#tasks.ready.nextAt(),
        this.#deadlines.nextAt(),
        hasRoom ? this.#schedules.nextAt() : null,
      ),
    }
  }

  /**
   * Ended tasks to delete. Those with a lease stay: the attempts of a new task with the same id
   * would count from 0 again, and the old run could complete it.
   */
  #tasksToDelete(): readonly TaskFacts[] {
    const { keep = this.#keep, keepFailed = KEEP_DEFAULT, keepFor = Number.POSITIVE_INFINITY } = this.#config
    // Deletes many together, so that adding a single task does not cost the deletion of another
    // one.
    if (this.#now < this.#collectAt && !this.#hasMoreToDelete) return []
    this.#collectAt = this.#now + COLLECT_EVERY
    const all = { old: this.#now - keepFor, before: this.#now - COLLECT_AFTER, bytes: RECENT_BYTES }
    // A number that was configured holds as it is.
    const recent = keep === null ? this.#now - RECENT : this.#now
    const retention = {
      failed: { ...all, keep: keepFailed, recent: this.#now },
      // Files may take much room.
      withFiles: { ...all, keep: keep ?? 0, recent },
      others: { ...all, keep: keep ?? KEEP_DEFAULT, recent },
    }
    const taken = this.#tasks.takeEnded(retention, COLLECT_MAX, (id) => this.#leases.ofTask(id) !== null)
    this.#hasMoreToDelete = taken.length === COLLECT_MAX
    return taken
  }

  #endings(): readonly Ending[] {
    const endings: Ending[] = this.#tasks.takeHopeless().map((one) => ({ ...one, lease: null }))
    for (const ending of this.#deadlines.take(this.#now)) {
      const facts = this.#tasks.get(ending.id)
      if (facts === null || !this.#isOpen(ending)) continue
      // The id may belong to another task by now, which has a later time.
      if (ending.kind === 'Expired' && facts.expiresAt > this.#now) continue
      if (ending.kind === 'Timeout' && this.#leases.since(ending.id) + facts.timeout > this.#now) continue
      endings.push(ending.kind === 'Expired' ? { ...ending, lease: this.#leases.ofTask(ending.id) } : ending)
    }
    return endings
  }

  /**
   * Is the task, or the attempt, still open? A task that was retried by hand does not expire any
   * more.
   */
  #isOpen({ id, kind, lease }: Ending): boolean {
    const facts = this.#tasks.get(id)
    if (facts === null || facts.state !== 'wait') return false
    if (kind === 'Expired') return facts.expiresAt > 0
    const current = this.#leases.ofTask(id)
    return kind !== 'Timeout' || (lease !== null && current !== null && sameLease(current, lease))
  }

  /** The next batch of assignments, at most 32. Free slots come before prefetched leases. */
  nextAssigns(): readonly Assign[] {
    if (!this.#isConfigKnown) return []
    const [tasks, workers, forecast, now] = [this.#tasks, this.#workers, this.#forecast, this.#now]
    const tail = new TailRule(workers, forecast, tasks.waiting, now)
    let holderAt = Number.POSITIVE_INFINITY
    const wakeAt = (at: number): void => {
      holderAt = Math.min(holderAt, at)
    }
    const parts = {
      tasks,
      workers,
      forecast,
      tail,
      speculating: this.speculations.byWorker(),
      now,
      onAssign: this.#onAssign,
      wakeAt: this.#plansAhead ? wakeAt : null,
    }
    const toFree = assignToFree(parts)
    const assigns = toFree.length === 0 && this.#mayPlanAhead ? prefetch(parts) : toFree
    this.#reconsiderAt = Math.min(holderAt, tail.nextAt > now ? tail.nextAt : holderAt)
    return assigns
  }

  readonly #onAssign = ({ wid, id, attempt, isPrefetched }: Assign): void => {
    const lease = { wid, id, attempt }
    this.#leases.put(lease, true, this.#now)
    this.#forecast.leased(lease, isPrefetched)
    this.#addTimeout(id)
  }

  get #isConfigKnown(): boolean {
    return this.#configVersion.known >= this.#configVersion.wanted
  }

  get #mayPlanAhead(): boolean {
    return this.#plansAhead && this.#isConfigKnown && !limitsStarts(this.#config)
  }

  /** To be called after `nextAssigns` has returned an empty batch. */
  timedOrders(): TimedOrders {
    const { leases, nextAt: recallAt } = this.#forecast.takeRecalls()
    const search = this.#mayPlanAhead ? this.speculations.search(this.#now) : null
    const prefetchAt = search !== null && this.#tasks.waiting > 0 ? this.#forecast.nextDue : null
    return {
      // A recall would also end the speculative run.
      recalls: leases.filter(({ id }) => !this.speculations.has(id)),
      speculations: search?.found ?? [],
      aborts: this.speculations.takeObsolete(),
      nextAt:
        soonest(
          recallAt,
          search?.nextAt ?? null,
          prefetchAt,
          this.#reconsiderAt > this.#now ? this.#reconsiderAt : null,
        ) ?? 0,
    }
  }

  /** A prefetched task counts as waiting until it starts. */
  #counts(): ReturnType<TaskIndex['counts']> {
    const counts = this.#tasks.counts()
    let prefetched = 0
    for (const id of this.#forecast.prefetched()) if (this.#tasks.get(id)?.state === 'wait') prefetched++
    return { ...counts, waiting: counts.waiting + prefetched, running: counts.running - prefetched }
  }

  stats(): QueueStats {
    const { size: workers, slots, free } = this.#workers
    return { ...this.#counts(), workers, slots, free }
  }
}

interface Run {
  readonly wid: string
  /** Milliseconds. */
  readonly took: number
}

/** Was this worker the last one that has given the task back because it cannot do it? */
const isUnfitFor = ({ unfit }: TaskFacts, wid: string): boolean => unfit.at(-1)?.worker.startsWith(wid) === true

function soonest(...times: readonly (number | null)[]): number | null {
  const known = times.filter((time) => time !== null)
  return known.length === 0 ? null : Math.min(...known)
}
