import { abortError } from '../../client/abort.ts'
import { microtask } from '../../client/microtask.ts'

/** The turn of one call. */
export interface Turn {
  /**
   * Calls `write` as soon as the writes of all earlier calls have left, and settles as that does.
   * If the signal aborts before, rejects with Aborted.
   */
  write<T>(write: () => Promise<T>, signal?: AbortSignal): Promise<T>
  /**
   * Resolves when the writes of all earlier calls have left. Later calls still wait for this one.
   */
  reached(): Promise<void>
  /** To be called at the end of the call: perhaps there was nothing to write. Idempotent. */
  end(): void
}

interface Place {
  /** Null: the call has to read before it can write. */
  go: (() => void) | null
  /** Called when the writes of all earlier calls have left. */
  reached: () => void
  /** Its write leaves a microtask later, with others. */
  readonly isGathered: boolean
}

const NOTHING = (): void => {}

/**
 * Lets the writes of calls leave in the order of the calls, although some have to read before. The
 * ensemble applies the writes of a page in that order. They do not wait for one another's answers.
 */
export class WriteOrder {
  readonly #places = new Set<Place>()
  #isPassing = false

  /** Is there a call that has not written yet? Then a call that could write at once has to wait. */
  get areTaken(): boolean {
    return this.#places.size > 0
  }

  take(isGathered: boolean): Turn {
    const place: Place = { go: null, reached: NOTHING, isGathered }
    this.#places.add(place)
    return {
      write: (write, signal) =>
        new Promise((resolve, reject) => {
          // The call has written before, and tries again.
          if (!this.#places.has(place)) {
            write().then(resolve, reject)
            return
          }
          const abort = (): void => {
            place.go = NOTHING
            this.#passSoon()
            reject(abortError(signal as AbortSignal))
          }
          signal?.addEventListener('abort', abort)
          place.go = () => {
            signal?.removeEventListener('abort', abort)
            write().then(resolve, reject)
          }
          this.#passSoon()
        }),
      reached: () =>
        new Promise((resolve) => {
          place.reached = resolve
          this.#passSoon()
        }),
      end: () => {
        if (!this.#places.has(place)) return
        place.go = NOTHING
        this.#passSoon()
      },
    }
  }

  /** In a microtask, so that the writes that were gathered before have left. */
  #passSoon(): void {
    if (this.#isPassing) return
    this.#isPassing = true
    microtask(() => {
      this.#isPassing = false
      this.#pass()
    })
  }

  #pass(): void {
    let hasGathered = false
    for (const place of this.#places) {
      if (place.go === null) return place.reached()
      if (hasGathered && !place.isGathered) return this.#passSoon()
      this.#places.delete(place)
      place.go()
      hasGathered ||= place.isGathered
    }
  }
}
