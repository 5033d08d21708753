import { abortError } from '../client/abort.ts'
import { LARGE_FILE } from './limit-concurrency.ts'

/**
 * The limit for the total weight of concurrent copies. A copy weighs from 1 to LARGE_FILE, by its
 * size. The limit allows two large files at a time, so that the uplink stays busy when one of them
 * finishes.
 */
const WEIGHT_MAX: number = 2 * LARGE_FILE

/** Limits how many files are copied to other browsers concurrently. */
export class CopyQueue {
  /** Each of these functions grants a permit, unless its wait was aborted. */
  readonly #inOrder = new Set<() => void>()
  readonly #deferred: (() => void)[] = []
  #weight = 0

  /**
   * Waits for a permit, and resolves with an idempotent function that returns it. `weight` is the
   * cost of the copy, from `weightOf`. Permits are granted in FIFO order, and then to deferred
   * copies in LIFO order.
   */
  enter(weight: number, signal: AbortSignal | undefined, isDeferred = false): Promise<() => void> {
    return new Promise((resolve, reject) => {
      if (signal?.aborted) return reject(abortError(signal))
      const abort = (): void => reject(abortError(signal as AbortSignal))
      const grant = (): void => {
        signal?.removeEventListener('abort', abort)
        if (!signal?.aborted) resolve(this.#permit(weight))
      }
      signal?.addEventListener('abort', abort)
      if (isDeferred) this.#deferred.push(grant)
      else this.#inOrder.add(grant)
      this.#next()
    })
  }

  #permit(weight: number): () => void {
    let held = weight
    this.#weight += weight
    return () => {
      this.#weight -= held
      held = 0
      this.#next()
    }
  }

  #next(): void {
    while (this.#weight < WEIGHT_MAX) {
      const [grant = this.#deferred.pop()] = this.#inOrder
      if (grant === undefined) return
      this.#inOrder.delete(grant)
      grant()
    }
  }
}
