import type { Clock } from '../client/clock.ts'
import { sleep } from '../recipes/deadline.ts'

/**
 * The ensemble counts as writing for this many milliseconds after the replica last applied a
 * transaction.
 */
const WRITING_FOR = 500
/** The replica's zxid is polled at most once in this many milliseconds. */
const ASK_EVERY = 50
/**
 * After each piece (fixed-size chunk) of a file, a transfer pauses for this many times as long as
 * the piece took.
 */
const PAUSE_SHARE = 3
/** The longest of these pauses, in milliseconds. */
const PAUSE_MAX = 500

/**
 * Throttles file transfers while the ensemble is applying writes. On a small device a transfer
 * saturates the CPU, and concurrent writes would take several times as long. So a transfer pauses
 * repeatedly, but only while there are writes.
 */
export class WritePauses {
  readonly #applied: () => number
  readonly #clock: Clock
  #zxid: number | null = null
  #askedAt = Number.NEGATIVE_INFINITY
  #writtenAt = Number.NEGATIVE_INFINITY

  /** `applied` returns the zxid of the last transaction that the replica has applied. */
  constructor(applied: () => number, clock: Clock) {
    this.#applied = applied
    this.#clock = clock
  }

  /** True if the replica has applied a transaction recently. */
  isWriting(): boolean {
    const now = this.#clock.now()
    if (now - this.#askedAt >= ASK_EVERY) {
      const zxid = this.#applied()
      if (this.#zxid !== null && zxid !== this.#zxid) this.#writtenAt = now
      this.#zxid = zxid
      this.#askedAt = now
    }
    return now - this.#writtenAt < WRITING_FOR
  }

  /**
   * Returns a function that a transfer awaits after each piece. While the ensemble is writing, the
   * function pauses; otherwise it resolves immediately.
   */
  between(signal: AbortSignal): () => Promise<void> {
    let since = this.#clock.now()
    return async () => {
      const took = this.#clock.now() - since
      if (this.isWriting()) await sleep(this.#clock, Math.min(PAUSE_MAX, PAUSE_SHARE * took), signal)
      since = this.#clock.now()
    }
  }
}
