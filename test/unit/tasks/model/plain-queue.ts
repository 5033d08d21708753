// A queue as docs/guides/tasks.md and jobs.md describe it. It is told of calls and runs, and lists
// those that the guides do not allow. It imports nothing, so it shares no mistake with `src`.

/** An assignment may be this many milliseconds older than the start of its handler. */
const SLACK = 300
/** Every ended task is kept for this many milliseconds. */
const KEPT = 10_000

export type Outcome = 'open' | 'done' | 'failed' | 'cancelled' | 'deleted'
export type Rule = 'once' | 'kept' | 'order' | 'order of calls' | 'start' | 'outcome'

export interface Terms {
  readonly id: string
  readonly group: string
  readonly priority: number
  readonly delay: number
  readonly isDebounced: boolean
  readonly after: readonly string[]
  readonly runsAnyway: boolean
  readonly retries: number
}

interface Task extends Terms {
  readonly addedAt: number
  state: Outcome
  dueAt: number
  /** From this time on it has a place in its group. */
  placedAt: number
  endedAt: number
  awaited: readonly string[]
  retriesLeft: number
  hasBegun: boolean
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
    const times = { addedAt: now, dueAt, placedAt, endedAt: 0 }
    const run = { awaited: terms.after, retriesLeft: terms.retries, hasBegun: false }
    this.tasks.set(terms.id, { ...terms, ...times, ...run, state: 'open' })
    this.#failDependents()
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
    this.require(!this.isPaused, 'start', `${id} starts in a paused queue`)
    this.require(this.#now() >= task.dueAt, 'start', `${id} starts before it is due`)
    if (!task.hasBegun) {
      for (const other of task.awaited)
        this.require(this.get(other).state !== 'open', 'start', `${id} starts before ${other}`)
      if (this.#isOrdered(task)) this.#checkTurn(task)
    }
    task.hasBegun = true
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

  /** A retried task waits for its unfinished dependencies, and ignores the failed ones. */
  retry(id: string): boolean {
    const task = this.get(id)
    if (task.state !== 'failed' && task.state !== 'cancelled') return false
    const awaited = task.after.filter((other) => this.get(other).state === 'open')
    const times = { dueAt: 0, placedAt: this.#now() + SLACK }
    Object.assign(task, { ...times, state: 'open', awaited, retriesLeft: task.retries, hasBegun: false })
    return true
  }

  /** Checks that the queue may have forgotten a task. */
  missing(id: string): void {
    const task = this.get(id)
    const isOld = task.state !== 'open' && this.#now() >= task.endedAt + KEPT && !this.#stops(task)
    this.require(task.state === 'deleted' || isOld, 'kept', `${id} is gone although it is ${task.state}`)
    task.state = task.state === 'done' ? 'done' : 'deleted'
  }

  /** Checks what a job's items have committed. `size` is null if the job is incomplete. */
  booked(job: string, rows: readonly number[], size: number | null): void {
    const distinct = new Set(rows).size
    this.require(distinct === rows.length, 'once', `${job} has booked ${distinct} rows ${rows.length} times`)
    this.require(distinct === (size ?? distinct), 'outcome', `${job} has booked ${distinct} of ${size} rows`)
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

  /** A task depends only on older ones, so none has a reason to pass another of its priority. */
  #checkTurn(task: Task): void {
    for (const other of this.#open)
      this.require(other.group !== task.group || !other.hasBegun, 'order', `${task.id} interrupts ${other.id}`)
    for (const other of this.#older(task)) {
      const isAhead = other.state === 'open' && other.priority === task.priority && other.placedAt <= this.#now()
      const hasStopped = this.#stops(other) && (other.hasBegun || other.endedAt + SLACK < this.#now())
      const isPlain = other.addedAt === task.addedAt && other.delay === 0 && other.after.length === 0
      this.require(!isAhead && !hasStopped, isPlain ? 'order of calls' : 'order', `${task.id} overtakes ${other.id}`)
    }
  }

  #end(task: Task, state: Outcome): void {
    if (task.state !== 'open') return
    task.state = state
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
