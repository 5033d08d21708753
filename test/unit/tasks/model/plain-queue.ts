// A queue as docs/reference/tasks.md and jobs.md describe it. It is told of calls and runs, and lists
// those that the guides do not allow. It imports nothing, so it shares no mistake with `src`.

/** An assignment may be this many milliseconds older than the start of its handler. */
const SLACK = 300
/** After a pause, a batch may run for 300 ms, and a guest may have had it for a second. */
const BATCH_SLACK = 1400
/** Every ended task is kept for this many milliseconds. */
const KEPT = 10_000

export type Outcome = 'open' | 'done' | 'failed' | 'cancelled' | 'deleted'
export type Rule =
  | 'once'
  | 'runs'
  | 'same call'
  | 'stop'
  | 'kept'
  | 'order'
  | 'order of calls'
  | 'start'
  | 'outcome'
  | 'chain'
  | 'ends'
  | 'pause'

export interface Terms {
  readonly id: string
  readonly group: string
  readonly priority: number
  readonly delay: number
  readonly isDebounced: boolean
  readonly after: readonly string[]
  readonly runsAnyway: boolean
  readonly retries: number
  /** A deduplication key that other tasks may have too. */
  readonly dedup?: { readonly key: string; readonly mode: 'join' | 'debounce' | 'rerun' }
}

interface Task extends Terms {
  readonly addedAt: number
  /** When its call resolved. A file's copy can make that much later than `addedAt`. */
  storedAt: number
  state: Outcome
  dueAt: number
  /** From this time on it has a place in its group. */
  placedAt: number
  endedAt: number
  awaited: readonly string[]
  retriesLeft: number
  hasBegun: boolean
  /** It stays true when the task is deleted. */
  hasSucceeded: boolean
  /** True if deduplication may have dropped the task. It need not run, and holds up no other. */
  isOptional: boolean
}

export interface Settings {
  readonly ordered: readonly string[]
  readonly stopOnFailure: boolean
}

export class PlainQueue {
  readonly violations: { readonly rule: Rule; readonly what: string }[] = []
  /** The tasks in the order of their calls. */
  readonly tasks = new Map<string, Task>()
  isPaused = false
  /** When each paused job was paused. */
  readonly pausedJobs = new Map<string, number>()
  /**
   * The tasks that a pending `retryDeadLetters` retries one after another, and until when a task
   * that was assigned before their retry may start.
   */
  readonly retrying = new Map<string, number>()
  readonly #settings: Settings
  readonly #now: () => number

  constructor(settings: Settings, now: () => number) {
    this.#settings = settings
    this.#now = now
  }

  require(isTrue: boolean, rule: Rule, what: string): void {
    if (!isTrue) this.violations.push({ rule, what })
  }

  get(id: string): Task {
    return this.tasks.get(id) as Task
  }

  add(terms: Terms): void {
    const now = this.#now()
    const dueAt = now + terms.delay
    const placedAt = terms.delay === 0 || terms.isDebounced ? now : dueAt + SLACK
    const times = { addedAt: now, storedAt: Number.POSITIVE_INFINITY, dueAt, placedAt, endedAt: 0 }
    const run = { awaited: terms.after, retriesLeft: terms.retries, hasBegun: false, hasSucceeded: false }
    const holders = [...this.tasks.values()].filter(
      ({ dedup, state, endedAt }) =>
        dedup !== undefined && dedup.key === terms.dedup?.key && (state === 'open' || now < endedAt + SLACK),
    )
    const joins = terms.dedup?.mode === 'join'
    if (!joins) for (const holder of holders) holder.isOptional = true
    this.tasks.set(terms.id, { ...terms, ...times, ...run, state: 'open', isOptional: joins && holders.length > 0 })
    this.#failDependents()
  }

  /** Adds an item of an iterator. Other tasks can depend on it, but it has no place yet. */
  announce(terms: Terms): void {
    this.add(terms)
    this.get(terms.id).placedAt = Number.POSITIVE_INFINITY
  }

  /** An announced item takes its place when it is read. */
  read(id: string): void {
    const task = this.get(id)
    task.placedAt = this.#now()
    this.tasks.delete(id)
    this.tasks.set(id, task)
  }

  /** Checks the id of the handle that a call has returned. Another id means that it has joined. */
  added(id: string, handleId: string): void {
    const task = this.get(id)
    task.storedAt = Math.min(task.storedAt, this.#now())
    if (handleId !== id) {
      const isDuplicate = task.isOptional && this.get(handleId).dedup?.key === task.dedup?.key
      this.require(isDuplicate, 'outcome', `the call for ${id} returns ${handleId}`)
      task.state = 'deleted'
    } else if (task.dedup?.mode === 'join') task.isOptional = false
  }

  /** True if the queue must keep the task for several more seconds. */
  isKept(id: string): boolean {
    const { state, endedAt } = this.get(id)
    return state === 'open' || (state !== 'deleted' && this.#now() < endedAt + KEPT / 2)
  }

  /** True if the task's failure stops its ordered group, so that the queue must keep it. */
  stopsGroup(id: string): boolean {
    return this.#stops(this.get(id))
  }

  /** A `delay` counts from when the task is stored, which a file's copy can postpone. */
  startDelay(id: string): void {
    const task = this.get(id)
    task.placedAt = this.#now() + task.delay + SLACK
  }

  start(id: string): void {
    const task = this.get(id)
    const isCurrent = task.state === 'open' || (task.state !== 'done' && this.#now() < task.endedAt + SLACK)
    this.require(isCurrent, 'start', `${id} starts although it is ${task.state}`)
    this.require(task.retriesLeft >= 0, 'runs', `${id} runs again after ${task.retries + 1} errors`)
    for (const other of task.runsAnyway ? [] : task.after)
      this.require(this.get(other).hasSucceeded, 'start', `${id} starts although ${other} has not succeeded`)
    this.require(!this.isPaused, 'start', `${id} starts in a paused queue`)
    this.require(this.#now() >= task.dueAt, 'start', `${id} starts before it is due`)
    if (!task.hasBegun) {
      for (const other of task.awaited) {
        // Only a task that is retried too is promised to wait for the retry of its dependency.
        const mayStillBeFailed = this.#now() < (this.retrying.get(other) ?? 0) && !this.retrying.has(id)
        this.require(this.get(other).state !== 'open' || mayStillBeFailed, 'start', `${id} starts before ${other}`)
      }
      if (this.#isOrdered(task)) this.#checkTurn(task)
      if (this.retrying.has(id)) this.retrying.set(id, this.#now() + SLACK)
    }
    task.hasBegun = true
  }

  /** Checks the start of an item of this job. */
  startItem(job: string, isBatched: boolean): void {
    const since = this.pausedJobs.get(job) ?? Number.POSITIVE_INFINITY
    this.require(
      this.#now() < since + (isBatched ? BATCH_SLACK : SLACK),
      'pause',
      `an item of the paused ${job} starts`,
    )
  }

  /**
   * Checks what a job reports. If it has open items, the reason must say whether the pause holds.
   */
  reported(job: string, { paused, open, reason }: { paused?: true; open: number; reason: string }): void {
    const isPaused = this.pausedJobs.has(job)
    this.require(paused === (isPaused || undefined), 'pause', `${job} has paused: ${paused}`)
    const isRight = reason.startsWith('paused') === isPaused
    this.require(open === 0 || isRight, 'pause', `${job} reports: ${reason}`)
  }

  finish(id: string, how: 'returned' | 'threw'): void {
    const task = this.get(id)
    if (how === 'returned') this.#end(task, 'done')
    else if (task.retriesLeft-- === 0) this.#end(task, 'failed')
  }

  cancel(id: string): void {
    this.#end(this.get(id), 'cancelled')
  }

  /** Returns false if the deletion must be refused. */
  delete(id: string): boolean {
    if (this.#open.some(({ after }) => after.includes(id))) return false
    this.cancel(id)
    this.get(id).state = 'deleted'
    return true
  }

  /** A retried task waits for the dependencies that have not succeeded, or fails because of them. */
  retry(id: string): boolean {
    const task = this.get(id)
    if (task.state !== 'failed' && task.state !== 'cancelled') return false
    const awaited = task.after.filter((other) => !this.get(other).hasSucceeded)
    const times = { dueAt: 0, placedAt: this.#now() + SLACK }
    Object.assign(task, { ...times, state: 'open', awaited, retriesLeft: task.retries, hasBegun: false })
    this.#failDependents()
    return true
  }

  /** True if the task has failed, and no retry of failed tasks can help it. */
  isHopeless(id: string): boolean {
    const { state, after, runsAnyway } = this.get(id)
    const isLost = ({ state, hasSucceeded }: Task): boolean => !hasSucceeded && state !== 'open' && state !== 'failed'
    return state === 'failed' && !runsAnyway && after.some((other) => isLost(this.get(other)))
  }

  /** Checks how a wait of several seconds for a task's result has ended. */
  awaited(id: string, code: unknown, since: number): void {
    const task = this.get(id)
    const stops = [...this.tasks.values()].filter((other) => this.#stops(other))
    if (code === 'GroupStopped') this.require(stops.length > 0, 'stop', `${id} is stopped by nothing`)
    const isBehind = !task.hasBegun && task.state === 'open' && task.placedAt < since
    const isStopped = isBehind && this.#older(task).some((other) => stops.includes(other) && other.endedAt < since)
    this.require(!isStopped || code === 'GroupStopped', 'stop', `the result of the stopped ${id} gives ${code}`)
  }

  /** Checks that the queue may have forgotten a task. */
  missing(id: string): void {
    const task = this.get(id)
    if (task.isOptional) return
    const isOld = task.state !== 'open' && this.#now() >= task.endedAt + KEPT && !this.#stops(task)
    this.require(task.state === 'deleted' || isOld, 'kept', `${id} is gone although it is ${task.state}`)
    task.state = task.state === 'done' ? 'done' : 'deleted'
  }

  /**
   * Checks what the jobs with one id have committed, the oldest first. A job that was interrupted
   * is resumed, whatever its retention, so only a complete one can be followed by another.
   */
  booked(id: string, jobs: readonly (readonly number[])[], size: number): void {
    this.require(jobs.length > 0, 'outcome', `${id} has booked nothing`)
    for (const [at, rows] of jobs.entries()) {
      const distinct = new Set(rows).size
      this.require(distinct === rows.length, 'once', `${id} has booked ${distinct} rows ${rows.length} times`)
      if (at < jobs.length - 1) this.require(distinct === size, 'once', `${id} starts again after ${distinct} rows`)
      else this.require(distinct === size, 'outcome', `${id} has booked ${distinct} of ${size} rows`)
    }
  }

  get #open(): Task[] {
    return [...this.tasks.values()].filter(({ state }) => state === 'open')
  }

  #isOrdered({ group }: Task): boolean {
    return this.#settings.ordered.includes(group)
  }

  #stops(task: Task): boolean {
    return task.state === 'failed' && this.#settings.stopOnFailure && this.#isOrdered(task)
  }

  #older(task: Task): Task[] {
    const group = [...this.tasks.values()].filter(({ group }) => group === task.group)
    return this.#isOrdered(task) ? group.slice(0, group.indexOf(task)) : []
  }

  /**
   * True if a task ahead of this one waits for it, also indirectly and through other groups. It is
   * enough that it did so at the assignment. Chains only break when a task ends, so it suffices to
   * look at the present, and at the moment before each recent end.
   */
  #isNeeded(task: Task): boolean {
    const now = this.#now()
    const ends = [...this.tasks.values()].map(({ endedAt }) => endedAt).filter((time) => now < time + SLACK)
    return [now, ...ends].some((time) => {
      const wasOpen = ({ state, addedAt, endedAt }: Task): boolean =>
        addedAt <= time && (state === 'open' || time <= endedAt)
      const needed = new Set(this.#older(task).filter(wasOpen))
      for (const one of needed)
        for (const other of [...one.awaited.map((id) => this.get(id)), ...this.#older(one)])
          if (wasOpen(other)) needed.add(other)
      return needed.has(task)
    })
  }

  #checkTurn(task: Task): void {
    for (const other of this.#open) {
      const isRunning = other.group === task.group && other.hasBegun && !other.isOptional
      this.require(!isRunning, 'order', `${task.id} interrupts ${other.id}`)
    }
    const mayPass = this.#isNeeded(task)
    for (const other of this.#older(task)) {
      // A task fails because of a dependency only once it is stored. It has its place until then.
      const hasFailed = other.hasBegun || Math.max(other.endedAt, other.storedAt) + SLACK < this.#now()
      const hasStopped = this.#stops(other) && hasFailed
      const hasPlace = other.state === 'open' || this.#stops(other)
      const isWaiting = hasPlace && !other.isOptional && other.placedAt <= this.#now()
      const isAhead = isWaiting && other.priority === task.priority && !mayPass
      const isPlain = other.addedAt === task.addedAt && other.delay === 0 && other.after.length === 0
      this.require(!isAhead && !hasStopped, isPlain ? 'order of calls' : 'order', `${task.id} overtakes ${other.id}`)
    }
  }

  #end(task: Task, state: Outcome): void {
    if (task.state !== 'open') return
    task.state = state
    task.hasSucceeded = state === 'done'
    task.endedAt = this.#now()
    this.#failDependents()
  }

  #failDependents(): void {
    for (const task of this.#open) {
      const hasLost = task.awaited.some((id) => !['open', 'done'].includes(this.get(id).state))
      if (hasLost && !task.runsAnyway && !task.hasBegun) this.#end(task, 'failed')
    }
  }
}
