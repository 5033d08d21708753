import { compareAge, type TaskFacts } from '../../task-model/task-facts.ts'
import type { TaskQuery } from './task-query.ts'

export type Order = NonNullable<TaskQuery['order']>

const compareIds = (a: TaskFacts, b: TaskFacts): number => (a.id < b.id ? -1 : Number(a.id > b.id))

/**
 * The tasks of an index in one order. It only collects their changes until a list needs it, because
 * applying them copies the array.
 */
export class SortedTasks {
  /** `merge` replaces the array, so a list in progress keeps its own. */
  tasks: readonly TaskFacts[] = []
  readonly #all: ReadonlyMap<string, TaskFacts>
  readonly #compare: typeof compareAge
  /** For the id of each changed task, its outdated entry in `tasks`, if it has one. */
  readonly #changed = new Map<string, TaskFacts | undefined>()

  constructor(order: Order, all: ReadonlyMap<string, TaskFacts>) {
    this.#all = all
    this.#compare = order === 'added' ? compareAge : compareIds
    for (const id of all.keys()) this.#changed.set(id, undefined)
  }

  /** Call this when the index has added, replaced or removed a task, which was `old` before. */
  changed(id: string, old: TaskFacts | undefined): void {
    const entry = this.#changed.has(id) ? this.#changed.get(id) : old
    if (entry !== undefined || this.#all.has(id)) this.#changed.set(id, entry)
    else this.#changed.delete(id)
  }

  /** Applies at most this many changes. Returns true if others are left. */
  merge(most: number): boolean {
    const moved: TaskFacts[] = []
    let left = most
    for (const [id, old] of this.#changed) {
      if (left-- === 0) break
      this.#changed.delete(id)
      for (const task of [old, this.#all.get(id)]) if (task !== undefined) moved.push(task)
    }
    if (moved.length === 0) return false
    // The array is copied once, because a `splice` for each task would make a scan quadratic.
    const parts: (readonly TaskFacts[])[] = []
    let from = 0
    for (const task of moved.sort(this.#compare)) {
      const place = Math.max(from, this.#placeOf(task))
      const isNew = this.#all.get(task.id) === task
      parts.push(this.tasks.slice(from, place), isNew ? [task] : [])
      from = isNew ? place : place + 1
    }
    this.tasks = ([] as TaskFacts[]).concat(...parts, this.tasks.slice(from))
    return this.#changed.size > 0
  }

  #placeOf(task: TaskFacts): number {
    let low = 0
    for (let high = this.tasks.length; low < high;) {
      const middle = (low + high) >>> 1
      if (this.#compare(this.tasks[middle] as TaskFacts, task) < 0) low = middle + 1
      else high = middle
    }
    return low
  }
}
