import type { Clock } from '../../client/clock.ts'

/**
 * Milliseconds. Longer than an election takes, and longer than a live replica needs to adopt the
 * vote of a dead tab.
 */
const NO_QUORUM_MS = 8000

/**
 * Reports that a replica has not served for `NO_QUORUM_MS`, and later that it serves again: each
 * once for each time without service.
 */
export class QuorumNotice {
  readonly #clock: Clock
  readonly #report: (serving: boolean) => void
  #stop: (() => void) | null = null
  #reported = false

  constructor(clock: Clock, report: (serving: boolean) => void) {
    this.#clock = clock
    this.#report = report
  }

  /** To be called with each new state of the replica: does it serve clients? */
  serving(serving: boolean): void {
    if (!serving) {
      this.#stop ??= this.#clock.after(NO_QUORUM_MS, () => {
        this.#reported = true
        this.#report(false)
      })
      return
    }
    const wasReported = this.#reported
    this.end()
    if (wasReported) this.#report(true)
  }

  end(): void {
    this.#stop?.()
    this.#stop = null
    this.#reported = false
  }
}
