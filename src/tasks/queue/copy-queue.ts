import { abortError } from '../../client/abort.ts'
import { LARGE_FILE } from '../../files/limit-concurrency.ts'

/**
 * The limit for the total weight of concurrent copies. A copy weighs from 1 to LARGE_FILE, by its
 * size. The limit allows two large files at a time, so that the uplink stays busy when one of them
 * finishes.
 */
const WEIGHT_MAX: number = 2 * LARGE_FILE

/**
 * A permit from the CopyQueue. It allows copying a task's files to another browser or, if
 * `isHeadStart`, adding the task to the task queue before they are copied. Disposing of the permit
 * returns it, and is idempotent.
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
 * Limits how many tasks copy their files to a second browser concurrently. Normally a task is added
 * to the task queue only after that copy, so that its files survive the loss of this browser. Tasks
 * wait for a permit in FIFO order.
 *
 * A task may get a *head start* instead: it is added before its files are copied. So local workers
 * need not wait for the uplink, and if they finish the task in time, its files are never uploaded.
 * The first waiting task gets a head start if the number of current head starts is below the number
 * of this browser's worker slots that can run it.
 */
export class CopyQueue {
  readonly #waiting = new Set<Waiting>()
  #weight = 0
  #headStarts = 0

  /**
   * Waits for a permit. `weight` is the cost of the copy, from `weightOf`. `localSlots` is the
   * number of slots in this browser that can run the task, or 0 to rule out a head start.
   */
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

  /** Grants permits from the front of the line, until one task has to wait. */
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
