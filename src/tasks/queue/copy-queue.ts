import { abortError } from '../../client/abort.ts'
import { LARGE_FILE } from '../../files/limit-concurrency.ts'

/** Two large files are copied at the same time, so that the uplink is not idle between two. */
const WEIGHT_MAX: number = 2 * LARGE_FILE

/**
 * The permission to copy the files of a task, or to write the task before they are copied. Its end
 * is idempotent.
 */
export interface CopyTurn extends Disposable {
  readonly isHeadStart: boolean
}

interface Waiting {
  readonly weight: number
  readonly localSlots: number
  readonly grant: (turn: CopyTurn) => void
}

/**
 * The tasks whose files wait for their second copy, in the order of their arrival. The first one
 * gets a head start instead while fewer tasks have one than this browser has slots for it. So the
 * browser's own workers need not wait for the uplink, and the files that they finish never use it.
 */
export class CopyQueue {
  readonly #waiting = new Set<Waiting>()
  #weight = 0
  #headStarts = 0

  /** `weight`: see `weightOf`. `localSlots`: 0 for a task that must not get a head start. */
  enter(weight: number, localSlots: number, signal: AbortSignal | undefined): Promise<CopyTurn> {
    return new Promise((resolve, reject) => {
      if (signal?.aborted) return reject(abortError(signal))
      const abort = (): void => {
        this.#waiting.delete(waiting)
        reject(abortError(signal as AbortSignal))
        this.#next()
      }
      const grant = (turn: CopyTurn): void => {
        signal?.removeEventListener('abort', abort)
        resolve(turn)
      }
      const waiting = { weight, localSlots, grant }
      signal?.addEventListener('abort', abort)
      this.#waiting.add(waiting)
      this.#next()
    })
  }

  #next(): void {
    for (const waiting of this.#waiting) {
      const isHeadStart = this.#headStarts < waiting.localSlots
      if (!isHeadStart && this.#weight >= WEIGHT_MAX) return
      this.#waiting.delete(waiting)
      const count = (sign: number): void => {
        if (isHeadStart) this.#headStarts += sign
        else this.#weight += sign * waiting.weight
      }
      count(1)
      let hasLeft = false
      const leave = (): void => {
        if (hasLeft) return
        hasLeft = true
        count(-1)
        this.#next()
      }
      waiting.grant({ isHeadStart, [Symbol.dispose]: leave })
    }
  }
}
