/** The bounds of a window, in bytes. LEAST keeps a channel busy within a local network. */
const LEAST = 64 * 1024
const MOST = 2 * 1024 * 1024
/**
 * The queueing delay that a window aims at is half of the round trip, within these bounds in
 * milliseconds. Heartbeats and writes wait as long, and a longer queue overflows in many routers.
 */
const TARGET_MIN = 3
const TARGET_MAX = 40

/** What the acknowledgement of a frame has shown. Times are in milliseconds. */
export interface DelaySample {
  /** The shortest round trip of its link. */
  readonly base: number
  /** How much longer this frame took. */
  readonly delay: number
  /** The bytes that were in flight when it was sent. */
  readonly inFlight: number
}

/**
 * A delay-based congestion window: how many bytes may be in flight. SCTP's own window only reacts
 * to loss, from which it takes seconds to recover, so this one backs off before a queue overflows.
 * Once in each round trip it becomes what the line delivers in a round trip plus the target delay.
 * Pure: the caller gives the times.
 */
export class SendWindow {
  #bytes = LEAST
  #roundEndsAt = Number.NEGATIVE_INFINITY
  /**
   * The round's smallest delay and its highest rate, as the window that fits it. A busy thread or a
   * single slow receiver only makes samples worse, so the best ones describe the line.
   */
  #delay = Number.POSITIVE_INFINITY
  #fitting = 0

  get bytes(): number {
    return this.#bytes
  }

  get isLeast(): boolean {
    return this.#bytes === LEAST
  }

  /** Lets the queue drain once, so that a new link can measure its round trip without it. */
  drain(until: number): void {
    this.#bytes = Math.max(LEAST, this.#bytes / 2)
    this.#roundEndsAt = until
  }

  sample({ base, delay, inFlight }: DelaySample, now: number): void {
    const target = Math.min(TARGET_MAX, Math.max(TARGET_MIN, base / 2))
    this.#delay = Math.min(this.#delay, delay)
    this.#fitting = Math.max(this.#fitting, inFlight * Math.min(2, (base + target) / (base + delay)))
    if (now < this.#roundEndsAt) return
    // A window that was not used in full only shrinks if there is a queue.
    const bytes = (this.#delay <= target ? Math.max : Math.min)(this.#bytes, this.#fitting)
    this.#bytes = Math.min(MOST, Math.max(LEAST, this.#bytes / 2, bytes))
    this.#roundEndsAt = now + base + this.#delay
    this.#delay = Number.POSITIVE_INFINITY
    this.#fitting = 0
  }
}
