import type { Clock } from '../client/clock.ts'
import { sleep } from '../recipes/deadline.ts'

/** The ensemble counts as writing until it has applied nothing for this many milliseconds. */
const WRITING_FOR = 500
/** The replica's zxid is polled at most once in this many milliseconds. */
const ASK_EVERY = 50
/**
 * After copying pieces into the store, a worker pauses for this many times as long as that took.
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
   * Returns a function for a loop to call after each piece. It resolves when the next piece may
   * begin.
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
