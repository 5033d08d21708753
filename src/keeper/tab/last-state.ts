import { KeeperError } from '../../base/errors.ts'
import type { WorkerEvent } from '../../replica/service/service-api.ts'

export type State = Extract<WorkerEvent, { kind: 'changed' }>['state']

/** The last state that the worker has reported of its replica. Callers can wait for another one. */
export class LastState {
  #now: State | null = null
  #end: KeeperError | null = null
  readonly #waiting = new Set<(end: KeeperError | null) => void>()

  /** Null: it has reported none yet. */
  get now(): State | null {
    return this.#now
  }

  changed(state: State): void {
    this.#now = state
    for (const listener of [...this.#waiting]) listener(null)
  }

  /** The last state turned out to be outdated, and the worker will report a newer one. */
  correct(more: Partial<State>): void {
    if (this.#now !== null) this.#now = { ...this.#now, ...more }
  }

  /** No other state will come: all that wait are rejected with `why`. */
  end(why: KeeperError): void {
    this.#end = why
    for (const listener of [...this.#waiting]) listener(why)
  }

  /**
   * Resolves when the state fits, which may be now. Rejects with `Timeout` after `ms` milliseconds,
   * and when no other state will come.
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
