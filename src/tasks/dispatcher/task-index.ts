import { replacedBy } from '../records/replaced.ts'
import type { RecordState } from '../records/task-record.ts'
import type { TaskFacts } from '../task-facts.ts'
import { Dependencies, type Readiness } from './dependencies.ts'
import { EndedTasks, type Retention } from './ended-tasks.ts'
import { Heap } from './heap.ts'
import { ReadyTasks } from './ready-tasks.ts'

/** The state of a task as the dispatcher sees it. `unknown`: its record must be read first. */
type TaskStage = 'waiting' | 'delayed' | 'blocked' | 'running' | 'unknown' | 'done' | 'failed' | 'cancelled'

interface Task {
  facts: TaskFacts
  stage: TaskStage
  /**
   * Grows with each change of the stage, so that older entries in the heaps are known to be void.
   */
  stamp: number
  /** An attempt has ended, and another one will follow. */
  isBetween: boolean
  /** If it is blocked, a task that it waits for. */
  blockedBy?: string
}

interface Entry {
  readonly task: Task
  readonly facts: TaskFacts
  readonly stamp: number
  readonly isLive: () => boolean
}

/**
 * A task that must end without a further run: a task that it waits for has not succeeded, or a
 * newer one of its deduplication key has replaced it.
 */
interface Hopeless {
  readonly id: string
  readonly kind: 'DependencyFailed' | 'Replaced'
  /** Which task has not succeeded, and how it ended; or the id of the newer task. */
  readonly detail: string
}

/** `withFiles`: cancelled tasks that keep the files of their input. */
type EndedKind = 'failed' | 'withFiles' | 'others'

/** How many deleted tasks are remembered at least. */
const COLLECTED_MIN = 2048

/**
 * All tasks of a queue by their stage. A change of a task costs O(log n), and as much for each task
 * that waits for it.
 */
export class TaskIndex {
  readonly ready = new ReadyTasks()
  readonly #tasks = new Map<string, Task>()
  readonly #dependencies = new Dependencies()
  readonly #delayed = new Heap<Entry>((a, b) => a.facts.due < b.facts.due)
  /** Ended tasks by how long they are kept. */
  readonly #ended: Readonly<Record<EndedKind, EndedTasks>> = {
    failed: new EndedTasks(),
    withFiles: new EndedTasks(),
    others: new EndedTasks(),
  }
  readonly #allEnded = Object.values(this.#ended)
  /**
   * How the latest deleted tasks had ended. A task that was added just before may wait for one of
   * them.
   */
  readonly #collected = new Recent<string, RecordState>(COLLECTED_MIN)
  readonly #count: Record<TaskStage, number> = {
    waiting: 0,
    delayed: 0,
    blocked: 0,
    running: 0,
    unknown: 0,
    done: 0,
    failed: 0,
    cancelled: 0,
  }
  /**
   * Tasks whose records must be read, and tasks that must end. `takeReads` and `takeHopeless` empty
   * them.
   */
  #reads = new Set<string>()
  #hopeless = new Map<string, Hopeless>()
  #now = 0

  #endedLike({ state, keepsFiles }: TaskFacts): EndedTasks {
    return this.#ended[state === 'failed' ? state : keepsFiles ? 'withFiles' : 'others']
  }

  get(id: string): TaskFacts | null {
    return this.#tasks.get(id)?.facts ?? null
  }

  put(facts: TaskFacts, hasLease: boolean): void {
    const known = this.#tasks.get(facts.id)
    if (known !== undefined && known.facts.czxid === facts.czxid && known.facts.mzxid > facts.mzxid) return
    const task = known ?? { facts, stage: 'unknown', stamp: 0, isBetween: false }
    if (known === undefined) {
      this.#tasks.set(facts.id, task)
      this.#collected.delete(facts.id)
      this.#count.unknown++
    }
    this.#setStage(task, 'unknown')
    const isRevived = task.facts.state !== 'wait' && facts.state === 'wait'
    task.facts = facts
    this.#release(this.#dependencies.put(facts))
    this.#place(task, hasLease)
    if (facts.state !== 'wait' || isRevived) this.#recheckWaiting(facts.id, isRevived)
  }

  remove(id: string): void {
    const task = this.#tasks.get(id)
    if (task !== undefined) {
      this.#setStage(task, 'unknown')
      this.#count.unknown--
      if (task.isBetween) this.ready.changeBetween(task.facts.group, -1)
      this.#tasks.delete(id)
      this.#release(this.#dependencies.remove(id))
    }
    this.#dependencies.missing(id)
    this.#recheckWaiting(id)
  }

  /** These tasks may no longer be needed by others, and can be deleted as any other. */
  #release(ids: readonly string[]): void {
    for (const id of ids) for (const ended of this.#allEnded) ended.release(id)
  }

  /**
   * Looks again at the tasks that wait for this one. If it was revived by hand, also at those that
   * took it for ended.
   */
  #recheckWaiting(id: string, isRevived = false): void {
    for (const user of [...this.#dependencies.usersOf(id)]) {
      const task = this.#tasks.get(user)
      if (task === undefined) continue
      const { stage } = task
      // A task that waits for thousands is not checked after each of them.
      const isStillBlocked = this.get(id)?.state === 'done' && this.get(task.blockedBy ?? '')?.state === 'wait'
      if (stage === 'blocked' && isStillBlocked) continue
      const isFree = stage === 'waiting' || stage === 'delayed'
      if (stage === 'blocked' || (isRevived && isFree)) this.#place(task, false)
    }
  }

  /** The task got a lease, or turned out to have none. */
  setLeased(id: string, hasLease: boolean): void {
    const task = this.#tasks.get(id)
    if (task !== undefined) this.#place(task, hasLease)
  }

  /**
   * Until `put` brings its record, the task is not assigned, and does not count as running. The
   * statistics count it as waiting.
   */
  setUnknown(id: string): void {
    const task = this.#tasks.get(id)
    if (task !== undefined && task.facts.state === 'wait') this.#setStage(task, 'unknown')
  }

  hasEnded(id: string): boolean {
    const task = this.#tasks.get(id)
    return task !== undefined && task.facts.state !== 'wait'
  }

  #setStage(task: Task, stage: TaskStage): void {
    const { facts } = task
    const hasBegun = facts.state === 'wait' && (facts.attempt > 0 || task.stage === 'running')
    const isBetween = hasBegun && (stage === 'unknown' || stage === 'delayed' || stage === 'waiting')
    // Before the running task counts as stopped, which may let another one of its group start.
    if (isBetween && !task.isBetween) this.ready.changeBetween(facts.group, 1)
    if (task.stage === 'running') this.ready.stopped(facts.group)
    if (task.stage === facts.state) this.#endedLike(facts).remove(facts)
    this.#count[task.stage]--
    this.#count[stage]++
    task.stage = stage
    task.stamp++
    if (stage === 'running') this.ready.started(facts.group)
    if (!isBetween && task.isBetween) this.ready.changeBetween(facts.group, -1)
    task.isBetween = isBetween
  }

  #place(task: Task, hasLease: boolean): void {
    const { facts } = task
    if (facts.state !== 'wait') {
      this.#setStage(task, facts.state)
      this.#endedLike(facts).add(entryOf(task))
      return
    }
    if (hasLease) return this.#setStage(task, 'running')
    const { id } = facts
    const newer = replacedBy(facts)
    const readiness = this.#readiness(facts)
    this.#hopeless.delete(id)
    task.blockedBy = readiness.kind === 'blocked' ? readiness.last : ''
    if (newer !== null) {
      this.#setStage(task, 'blocked')
      this.#hopeless.set(id, { id, kind: 'Replaced', detail: newer })
    } else if (readiness.kind !== 'ready') {
      this.#setStage(task, 'blocked')
      if (readiness.kind === 'failed') {
        this.#hopeless.set(id, { id, kind: 'DependencyFailed', detail: `${readiness.dependency} ${readiness.how}` })
      } else for (const id of readiness.unknown) this.#reads.add(id)
    } else if (facts.due > this.#now) {
      this.#setStage(task, 'delayed')
      // Entries of cancelled tasks would otherwise stay until the tasks had been due.
      if (this.#delayed.size > 2 * this.#count.delayed + 1024) this.#delayed.sweep((entry) => entry.isLive())
      this.#delayed.push(entryOf(task))
    } else {
      this.#setStage(task, 'waiting')
      // The same for tasks that were cancelled before it was their turn.
      if (this.ready.size > 4 * (this.#count.waiting + this.#count.running) + 1024) this.ready.sweep()
      this.ready.push(entryOf(task))
    }
  }

  #readiness(facts: TaskFacts): Readiness {
    return this.#dependencies.readiness(
      facts,
      (id) => this.#tasks.get(id)?.facts.state ?? this.#collected.get(id) ?? null,
    )
  }

  /**
   * Lets the delayed tasks that are due by now (milliseconds, leader's clock) wait for a worker.
   */
  promote(now: number): void {
    this.#now = Math.max(this.#now, now)
    this.ready.promote(this.#now)
    for (const ended of this.#allEnded) ended.promote(this.#now)
    for (;;) {
      const first = this.#delayed.peek()
      if (first === undefined || (first.isLive() && first.facts.due > this.#now)) return
      this.#delayed.pop()
      if (first.isLive()) this.#place(first.task, false)
    }
  }

  nextDue(): number | null {
    return this.#delayed.peek()?.facts.due ?? null
  }

  takeReads(): readonly string[] {
    const reads = [...this.#reads].filter((id) => !this.#tasks.has(id))
    this.#reads = new Set()
    return reads
  }

  /** Tasks that must end without a further run. Each is returned once. */
  takeHopeless(): readonly Hopeless[] {
    const hopeless = [...this.#hopeless.values()].filter(({ id }) => this.#tasks.get(id)?.stage === 'blocked')
    this.#hopeless = new Map()
    return hopeless
  }

  /**
   * Removes ended tasks that the queue need not keep, at most `max`, and returns them. Tasks stay
   * that others use, or for which `isLeased` is true.
   */
  takeEnded(
    retention: Readonly<Record<EndedKind, Retention>>,
    max: number,
    isLeased: (id: string) => boolean,
  ): readonly TaskFacts[] {
    const taken: TaskFacts[] = []
    const isNeeded = (id: string): boolean => this.#dependencies.isUsed(id) || isLeased(id)
    for (const kind of Object.keys(this.#ended) as EndedKind[]) {
      while (taken.length < max) {
        const facts = this.#ended[kind].next(retention[kind], this.#now, isNeeded)
        if (facts === null) break
        taken.push(facts)
        this.remove(facts.id)
        this.#collected.set(facts.id, facts.state)
      }
    }
    return taken
  }

  /** How many tasks wait only for a worker and for their turn. */
  get waiting(): number {
    return this.#count.waiting
  }

  counts(): Record<Exclude<TaskStage, 'unknown'>, number> {
    const { unknown, ...known } = this.#count
    return { ...known, waiting: known.waiting + unknown }
  }
}

function entryOf(task: Task): Entry {
  const { stamp, facts } = task
  return { task, facts, stamp, isLive: () => stamp === task.stamp }
}

/** The latest entries of a map, at least `count` of them and at most twice as many. O(1). */
export class Recent<K, V> {
  readonly #count: number
  #latest = new Map<K, V>()
  #older = new Map<K, V>()

  constructor(count: number) {
    this.#count = count
  }

  get(key: K): V | undefined {
    return this.#latest.get(key) ?? this.#older.get(key)
  }

  set(key: K, value: V): void {
    if (this.#latest.size === this.#count) {
      this.#older = this.#latest
      this.#latest = new Map()
    }
    this.#latest.set(key, value)
  }

  delete(key: K): void {
    this.#latest.delete(key)
    this.#older.delete(key)
  }
}
