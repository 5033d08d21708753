import type { Clock } from '../../client/clock.ts'

/**
 * How long an outage lasts before it is reported, in milliseconds. This is longer than an election
 * takes, and longer than a live replica needs to take over the vote of a dead tab.
 */
const NO_QUORUM_MS = 8000

/**
 * Reports when a gateway's replica has been unable to serve clients for `NO_QUORUM_MS`, and again
 * when it has recovered. Each outage is reported once.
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

  /** Call this on every state change of the replica, with whether it now serves clients. */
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
