import type { RecordState } from '../records/task-record.ts'

/** Whether a task may run, as far as the tasks that it waits for are concerned. */
export type Readiness =
  | { readonly kind: 'ready' }
  /**
   * `unknown`: the tasks among them whose records must be read. `last`: the last one that is open.
   */
  | { readonly kind: 'blocked'; readonly unknown: readonly string[]; readonly last: string }
  | { readonly kind: 'failed'; readonly dependency: string; readonly how: string }

interface Waiter {
  readonly id: string
  /** The tasks that it waits for now. */
  readonly after: readonly string[]
  /** The tasks whose results its attempts may read. They are kept until it has ended. */
  readonly uses: readonly string[]
  readonly onDepFail: 'fail' | 'run'
}

/** Which task waits for which, and goes on using its result in all its attempts. */
export class Dependencies {
  /** The tasks that have not ended, by the task that they use. */
  readonly #users = new Map<string, Set<string>>()
  readonly #uses = new Map<string, readonly string[]>()
  /**
   * Tasks that others use and that do not exist, for example because they were deleted before
   * this dispatcher knew of them.
   */
  readonly #missing = new Set<string>()

  /** Notes which tasks this one uses. Returns those that no task uses any more. */
  put({ id, uses }: Waiter): readonly string[] {
    if (uses.length === 0) return this.remove(id)
    if (this.#uses.has(id)) return []
    this.#uses.set(id, uses)
    for (const dependency of uses) {
      const users = this.#users.get(dependency)
      if (users === undefined) this.#users.set(dependency, new Set([id]))
      else users.add(id)
    }
    return []
  }

  /** This task uses none any more. Returns those that no task uses any more. */
  remove(id: string): readonly string[] {
    const free: string[] = []
    for (const dependency of this.#uses.get(id) ?? []) {
      const users = this.#users.get(dependency)
      users?.delete(id)
      if (users?.size !== 0) continue
      this.#users.delete(dependency)
      this.#missing.delete(dependency)
      free.push(dependency)
    }
    this.#uses.delete(id)
    return free
  }

  usersOf(id: string): Iterable<string> {
    return this.#users.get(id) ?? []
  }

  isUsed(id: string): boolean {
    return this.#users.has(id)
  }

  /** The task does not exist. */
  missing(id: string): void {
    if (this.#users.has(id)) this.#missing.add(id)
  }

  readiness(
    { after, onDepFail }: Pick<Waiter, 'after' | 'onDepFail'>,
    stateOf: (id: string) => RecordState | null,
  ): Readiness {
    const unknown: string[] = []
    let last = ''
    for (const dependency of after) {
      const state = stateOf(dependency)
      if (state === 'done') continue
      if (state === 'wait' || (state === null && !this.#missing.has(dependency))) {
        last = dependency
        if (state === null) unknown.push(dependency)
      } else if (onDepFail === 'fail') return { kind: 'failed', dependency, how: state ?? 'gone' }
    }
    return last !== '' ? { kind: 'blocked', unknown, last } : { kind: 'ready' }
  }
}
