/** The bounds of a window, in bytes. LEAST is enough to saturate a channel in a local network. */
const LEAST = 64 * 1024
const MOST = 2 * 1024 * 1024
/**
 * The target queueing delay is half of the round-trip time, within these bounds in milliseconds.
 * Heartbeats and writes suffer the same delay, and a longer queue overflows in many routers.
 */
const TARGET_MIN = 3
const TARGET_MAX = 40

/** The measurement from one acknowledged frame. Times are in milliseconds. */
export interface DelaySample {
  /** The minimum round-trip time of the frame's link. */
  readonly base: number
  /** How much longer than `base` this frame took: the queueing delay. */
  readonly delay: number
  /** The bytes that were in flight when it was sent. */
  readonly inFlight: number
}

/**
 * A delay-based congestion window: how many bytes may be in flight. SCTP's own window reacts only
 * to loss, from which it takes seconds to recover, so this one backs off before a queue overflows.
 * Once per round trip, it is set to what the path delivers in one round trip plus the target delay.
 * Pure: the caller supplies the times.
 */
export class SendWindow {
  #bytes = LEAST
  #roundEndsAt = Number.NEGATIVE_INFINITY
  /**
   * The best samples of this round: the smallest delay, and the window size that matches the
   * highest rate. A busy thread or one slow receiver can only make samples worse, so the best ones
   * describe the path.
   */
  #delay = Number.POSITIVE_INFINITY
  #fitting = 0

  get bytes(): number {
    return this.#bytes
  }

  get isLeast(): boolean {
    return this.#bytes === LEAST
  }

  /**
   * Halves the window, so that the queue drains and a new link can measure its base round trip. It
   * is not adjusted again before the time `until`.
   */
  drain(until: number): void {
    this.#bytes = Math.max(LEAST, this.#bytes / 2)
    this.#roundEndsAt = until
  }

  /** Takes one measurement, and adjusts the window if a round (one round trip) has ended. */
  sample({ base, delay, inFlight }: DelaySample, now: number): void {
    const target = Math.min(TARGET_MAX, Math.max(TARGET_MIN, base / 2))
    this.#delay = Math.min(this.#delay, delay)
    // Scale what was in flight to the size that would give the target delay, but at most double it.
    this.#fitting = Math.max(this.#fitting, inFlight * Math.min(2, (base + target) / (base + delay)))
    if (now < this.#roundEndsAt) return
    // Shrink only if the delay exceeds the target, not merely because the window was underused.
    const bytes = (this.#delay <= target ? Math.max : Math.min)(this.#bytes, this.#fitting)
    this.#bytes = Math.min(MOST, Math.max(LEAST, this.#bytes / 2, bytes))
    this.#roundEndsAt = now + base + this.#delay
    this.#delay = Number.POSITIVE_INFINITY
    this.#fitting = 0
  }
}
