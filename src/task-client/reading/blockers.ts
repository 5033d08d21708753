import { getOrAdd } from '../../task-model/get-or-add.ts'
import { Line, OrderedGroups } from '../../task-model/ordered-groups.ts'
import { leaseName } from '../../task-model/queue-paths.ts'
import { limitsOf, type QueueConfig } from '../../task-model/records/queue-config.ts'
import type { TaskFacts } from '../../task-model/task-facts.ts'

/** The leases of a queue, by name. */
type Leases = ReadonlyMap<string, unknown>

function count(counts: Map<string, number>, id: string, change: 1 | -1): void {
  const sum = (counts.get(id) ?? 0) + change
  if (sum > 0) counts.set(id, sum)
  else counts.delete(id)
}

const joinLine = (lines: Map<string, Line>, key: string, task: TaskFacts): void =>
  getOrAdd(lines, key, () => new Line()).add(task)

function leaveLine(lines: Map<string, Line>, key: string, { id }: TaskFacts): void {
  const line = lines.get(key)
  if (line?.tasks.delete(id) && line.tasks.size === 0) lines.delete(key)
}

/** Finds the task behind which another waits in its ordered group, by the dispatcher's rules. */
export class Blockers {
  readonly #config: QueueConfig
  readonly #tasks: ReadonlyMap<string, TaskFacts>
  readonly #groups: OrderedGroups
  /** For each ordered group, the tasks that have begun and keep their turn. */
  readonly #begun = new Map<string, Line>()
  /**
   * The tasks that take their place in a group when they are due: those that are not due at `#now`,
   * and the others. The front of each is the first that a change of the time affects.
   */
  readonly #later = new Line((a, b) => a.due - b.due)
  readonly #joined = new Line((a, b) => b.due - a.due)
  #now = 0
  /** For each task, how many unfinished tasks depend on it. */
  readonly #users = new Map<string, number>()
  /** For each task, how many ended tasks have it among their unmet dependencies. */
  readonly #endedUsers = new Map<string, number>()
  /** For each job in an ordered group, its unfinished items. */
  readonly #openItems = new Map<string, Line>()
  /** Caches the results of `stopOf`, because many tasks wait behind one failure. */
  readonly #stops = new Map<string, TaskFacts | null>()
  /** The leases for which `#stops` holds. */
  #leases: Leases | undefined
  /** Caches the last search of `runningAhead`, because a list has many tasks behind one blocker. */
  #ahead: { readonly blocker: TaskFacts; readonly ids: ReadonlySet<string> } | null = null

  /** `tasks` has all tasks of the queue. Call `replace` after each of its changes. */
  constructor(config: QueueConfig, tasks: ReadonlyMap<string, TaskFacts>) {
    this.#config = config
    this.#tasks = tasks
    this.#groups = new OrderedGroups(config, (id) => tasks.get(id) ?? null)
    for (const task of tasks.values()) this.#add(task)
  }

  replace(old: TaskFacts | undefined, task: TaskFacts | undefined): void {
    this.#ahead = null
    if (this.#stops.size > 0) this.#stops.clear()
    if (old !== undefined) this.#remove(old)
    if (task !== undefined) this.#add(task)
  }

  #add(task: TaskFacts): void {
    const { group } = task
    this.#groups.put(task, this.#now)
    this.#countUses(task, 1)
    if (task.state !== 'wait' || !limitsOf(this.#config, group).ordered) return
    if (task.joinsWhenDue) (task.due > this.#now ? this.#later : this.#joined).add(task)
    if (task.job !== undefined) joinLine(this.#openItems, task.job, task)
    if (task.hasBegun) joinLine(this.#begun, group, task)
  }

  #remove(task: TaskFacts): void {
    this.#groups.remove(task.id)
    this.#countUses(task, -1)
    for (const line of [this.#later, this.#joined]) line.tasks.delete(task.id)
    leaveLine(this.#openItems, task.job ?? '', task)
    leaveLine(this.#begun, task.group, task)
  }

  #countUses({ uses, unmet = [] }: TaskFacts, change: 1 | -1): void {
    for (const id of uses) count(this.#users, id, change)
    for (const id of unmet) count(this.#endedUsers, id, change)
  }

  /** True if the order of a group depends on the time, so that `setTime` must be called. */
  get needsTime(): boolean {
    return this.#later.tasks.size + this.#joined.tasks.size > 0
  }

  /**
   * Moves the tasks into or out of their groups, because the time may also go backwards. Returns
   * when the next task takes its place, or 0.
   */
  setTime(now: number): number {
    this.#now = now
    for (let task = this.#later.front; task && task.due <= now; task = this.#later.front) this.replace(task, task)
    for (let task = this.#joined.front; task && task.due > now; task = this.#joined.front) this.replace(task, task)
    return this.#later.front?.due ?? 0
  }

  of(id: string): TaskFacts | null {
    const task = this.#tasks.get(id)
    if (task === undefined || task.hasBegun) return null
    // No task is held here, so this only drops the search for cycles if a change has outdated it.
    this.#groups.takeFreed(Number.POSITIVE_INFINITY)
    return this.#groups.blockerOf(task) ?? this.#begun.get(task.group)?.front ?? null
  }

  /** Returns the task with this id. For a job in an ordered group, returns its next item. */
  nextOf(id: string): TaskFacts | undefined {
    return this.#openItems.get(id)?.front ?? this.#tasks.get(id)
  }

  /**
   * Returns the failed task that keeps this task or job from ending, or null. It has stopped the
   * task's own group, or that of a task or job for which this one waits, also indirectly. A task
   * that runs waits for nothing, and during its first attempt only its lease shows that.
   */
  stopOf(id: string, leases: Leases): TaskFacts | null {
    if (!this.#groups.hasStopped) return null
    if (leases !== this.#leases) this.#stops.clear()
    this.#leases = leases
    // A breadth-first search, which notes from where it has reached each task.
    const reachedFrom = new Map<string, string | undefined>([[id, undefined]])
    for (const at of reachedFrom.keys()) {
      const known = this.#stops.get(at)
      if (known === null) continue
      const task = this.nextOf(at)
      if (task?.state !== 'wait' || task.hasBegun || this.#isAboutToFail(task)) continue
      if (leases.has(leaseName(task.id, task.attempt))) continue
      const blocker = known ?? this.of(task.id)
      if (blocker?.state === 'failed') {
        for (let one: string | undefined = at; one !== undefined; one = reachedFrom.get(one))
          this.#stops.set(one, blocker)
        return blocker
      }
      const dependencies = task.uses.filter((other) => other !== task.job)
      for (const other of blocker ? [...dependencies, blocker.id] : dependencies)
        if (!reachedFrom.has(other)) reachedFrom.set(other, at)
    }
    for (const at of reachedFrom.keys()) this.#stops.set(at, null)
    return null
  }

  /** Returns the id of any task that a failure keeps from ending. */
  findStopped(leases: Leases): string | undefined {
    if (!this.#groups.hasStopped) return undefined
    for (const { id, state } of this.#tasks.values()) if (state === 'wait' && this.stopOf(id, leases)) return id
    return undefined
  }

  #isAboutToFail({ after, onDepFail }: TaskFacts): boolean {
    const hasLost = (id: string): boolean => ['failed', 'cancelled'].includes(this.#tasks.get(id)?.state ?? '')
    return onDepFail === 'fail' && after.some(hasLost)
  }

  /** Returns the ended tasks that have this one among their unmet dependencies. */
  endedUsersOf(id: string): readonly TaskFacts[] {
    return this.#endedUsers.has(id) ? [...this.#tasks.values()].filter(({ unmet }) => unmet?.includes(id)) : []
  }

  /** True if `delete` refuses the task, because an unfinished one depends on it. */
  isUsed(id: string): boolean {
    return this.#users.has(id)
  }

  /** Returns a running task that is the blocker, or for which that waits, also indirectly. */
  runningAhead(blocker: TaskFacts, running: readonly string[]): TaskFacts | undefined {
    if (running.length === 0) return undefined
    if (this.#ahead?.blocker !== blocker) {
      const ids = new Set([blocker.id])
      for (const id of ids) for (const other of this.#groups.waitsFor(id)) ids.add(other)
      this.#ahead = { blocker, ids }
    }
    const { ids } = this.#ahead
    return running.flatMap((id) => this.#tasks.get(id) ?? []).find(({ id, job = '' }) => ids.has(id) || ids.has(job))
  }
}
