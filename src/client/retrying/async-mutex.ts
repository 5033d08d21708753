import { hasCode, KeeperError } from '../../base/errors.ts'
import { abortError, unlessAborted } from '../abort.ts'

/** Runs steps one at a time, in the order of the calls. */
export class AsyncMutex {
  #last: Promise<unknown> = Promise.resolve()
  readonly #sharesExpiry: boolean
  #expiries = 0

  /**
   * With `sharesExpiry`, a step that rejects with SessionExpired also rejects those that wait for it.
   * Otherwise each would wait a further timeout for a session.
   */
  constructor(sharesExpiry = false) {
    this.#sharesExpiry = sharesExpiry
  }

  /**
   * Queues the step and settles like it, or rejects when the signal aborts. A step that has not
   * started by then never runs.
   */
  run<T>(step: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    const expiries = this.#expiries
    const done = this.#last.then(() => {
      if (signal?.aborted) throw abortError(signal)
      if (expiries < this.#expiries) throw new KeeperError('SessionExpired', undefined, { outcome: 'not-applied' })
      return step()
    })
    this.#last = done.catch((error: unknown) => {
      if (this.#sharesExpiry && hasCode(error, 'SessionExpired')) this.#expiries++
    })
    return unlessAborted(done, signal)
  }
}
