import { abortError } from '../../client/abort.ts'
import { microtask } from '../../client/microtask.ts'

/** The turn of one call. */
export interface Turn {
  /**
   * Calls `write` as soon as the writes of all earlier calls have left, and settles as that does.
   * If the signal aborts before, rejects with Aborted.
   */
  write<T>(write: () => Promise<T>, signal?: AbortSignal): Promise<T>
  /** To be called at the end of the call: perhaps there was nothing to write. Idempotent. */
  end(): void
}

interface Place {
  /** Null: the call is not ready to write. */
  go: (() => void) | null
  /** Its write joins a batch, which leaves with `flush`. */
  readonly isBatched: boolean
}

const NOTHING = (): void => {}

/**
 * Sends the writes of calls in the order of the calls, although some have to read or validate
 * first. The ensemble applies the writes of a page in that order. They do not wait for one
 * another's replies.
 */
export class WriteOrder {
  readonly #flush: () => void
  readonly #places = new Set<Place>()
  #isPassing = false

  /** `flush` sends the batched writes. */
  constructor(flush: () => void) {
    this.#flush = flush
  }

  take(isBatched: boolean): Turn {
    const place: Place = { go: null, isBatched }
    this.#places.add(place)
    const ready = (go: () => void): void => {
      place.go = go
      this.#passSoon()
    }
    return {
      write: (write, signal) =>
        new Promise((resolve, reject) => {
          const abort = (): void => {
            ready(NOTHING)
            reject(abortError(signal as AbortSignal))
          }
          if (signal?.aborted) return abort()
          signal?.addEventListener('abort', abort)
          ready(() => {
            signal?.removeEventListener('abort', abort)
            write().then(resolve, reject)
          })
        }),
      end: () => {
        if (this.#places.has(place)) ready(NOTHING)
      },
    }
  }

  /** The pass waits for a microtask, so that calls that become ready together share a batch. */
  #passSoon(): void {
    if (this.#isPassing) return
    this.#isPassing = true
    microtask(() => {
      this.#isPassing = false
      for (const place of this.#places) {
        if (place.go === null) break
        if (!place.isBatched) this.#flush()
        this.#places.delete(place)
        place.go()
      }
      this.#flush()
    })
  }
}
