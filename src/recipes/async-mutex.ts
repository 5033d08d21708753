import { swallow } from '../base/debug.ts'
import { abortError, unlessAborted } from '../client/abort.ts'

/** Runs steps one at a time, in the order of the calls. */
export class AsyncMutex {
  #last: Promise<unknown> = Promise.resolve()

  /**
   * Queues the step and settles like it, or rejects when the signal aborts. A step that has not
   * started by then never runs.
   */
  run<T>(step: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    const done = this.#last.then(() => {
      if (signal?.aborted) throw abortError(signal)
      return step()
    })
    this.#last = done.catch(swallow())
    return unlessAborted(done, signal)
  }
}
