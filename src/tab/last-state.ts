import { KeeperError } from '../base/errors.ts'
import type { WorkerEvent } from '../replica/service/service-api.ts'

export type State = Extract<WorkerEvent, { kind: 'changed' }>['state']

/**
 * Caches the replica state that the worker reported last, and lets callers wait for a state that
 * meets a condition.
 */
export class LastState {
  #now: State | null = null
  #end: KeeperError | null = null
  readonly #waiting = new Set<(end: KeeperError | null) => void>()

  /** The latest state, or null if the worker has reported none yet. */
  get now(): State | null {
    return this.#now
  }

  changed(state: State): void {
    this.#now = state
    for (const listener of [...this.#waiting]) listener(null)
  }

  /**
   * Overwrites fields of the cached state that the caller has found to be stale. The worker's next
   * report replaces the whole state.
   */
  correct(more: Partial<State>): void {
    if (this.#now !== null) this.#now = { ...this.#now, ...more }
  }

  /** Rejects all pending and future waits with `why`, because no more states will be reported. */
  end(why: KeeperError): void {
    this.#end = why
    for (const listener of [...this.#waiting]) listener(why)
  }

  /**
   * Resolves when `fits` is true for the state, which may be immediately. Rejects with `Timeout`
   * after `ms` milliseconds, or with the error that was passed to `end`.
   */
  until(fits: (state: State) => boolean, ms: number): Promise<void> {
    const fitsNow = (): boolean => this.#now !== null && fits(this.#now)
    if (this.#end !== null) return Promise.reject(this.#end)
    if (fitsNow()) return Promise.resolve()
    return new Promise((resolve, reject) => {
      const done = (error: KeeperError | null) => {
        clearTimeout(timer)
        this.#waiting.delete(listen)
        if (error === null) resolve()
        else reject(error)
      }
      const timer = setTimeout(() => done(new KeeperError('Timeout', `Not within ${ms} ms.`)), ms)
      const listen = (end: KeeperError | null) => {
        if (end !== null || fitsNow()) done(end)
      }
      this.#waiting.add(listen)
    })
  }
}
