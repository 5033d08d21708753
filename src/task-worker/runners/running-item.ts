import type { Clock } from '../../client/clock.ts'
import { SLOW_ITEM_AFTER } from '../run-items.ts'

/** Shorter items are not worth a message each. This is their average time in milliseconds. */
const REPORTED_FROM = 5

/**
 * Reports to the page which item of a batch its Web Worker runs, so that a job's report can name one
 * that is stuck. An item may block the thread, so its start is reported in advance. Very short items
 * are reported only by a timer. The page assumes that the first item runs until it hears otherwise.
 */
export class RunningItem {
  /** Call it when the batch has ended. */
  readonly end: () => void
  readonly #clock: Clock
  readonly #send: (at: number | undefined) => void
  readonly #since: number
  #at = 0
  /** The position that the page has. */
  #reported: number | undefined = 0

  constructor(clock: Clock, send: (at: number | undefined) => void) {
    this.#clock = clock
    this.#send = send
    this.#since = clock.now()
    this.end = clock.after(SLOW_ITEM_AFTER / 2, () => this.#report(this.#at))
  }

  /** Call it before each item but the first. Returns true if it has sent a message. */
  next(): boolean {
    const average = (this.#clock.now() - this.#since) / ++this.#at
    return this.#report(average >= REPORTED_FROM ? this.#at : undefined)
  }

  #report(at: number | undefined): boolean {
    if (at === this.#reported) return false
    this.#reported = at
    this.#send(at)
    return true
  }
}
