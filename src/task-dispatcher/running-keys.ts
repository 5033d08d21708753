import type { TaskFacts } from '../task-model/task-facts.ts'

interface Key {
  /** The tasks with this key that have a lease. */
  readonly running: Set<string>
  /** The debounced tasks that wait for them. */
  readonly held: Set<string>
}

/**
 * Holds a debounced task back while another task with its deduplication key has a lease, so that an
 * older handler cannot finish after a newer one. The lease decides, and not the record, because the
 * handler of a cancelled task keeps its lease until it returns.
 */
export class RunningKeys {
  readonly #keys = new Map<string, Key>()

  /** Records whether the task has a lease. Returns the ids of the held tasks that this has freed. */
  setLeased({ id, dedup }: TaskFacts, hasLease: boolean): Iterable<string> {
    if (dedup === '') return []
    const key = this.#keys.get(dedup) ?? { running: new Set(), held: new Set() }
    key.held.delete(id)
    if (hasLease) key.running.add(id)
    else key.running.delete(id)
    if (key.running.size === 0) {
      this.#keys.delete(dedup)
      return key.held
    }
    this.#keys.set(dedup, key)
    return []
  }

  /** Returns true if the task must wait. `setLeased` returns it when that has ended. */
  holds({ id, dedup, isDebounced }: TaskFacts): boolean {
    const key = isDebounced ? this.#keys.get(dedup) : undefined
    key?.held.add(id)
    return key !== undefined
  }
}
