import { LIMITS } from '../base/limits.ts'

/** The bounds of a window, in bytes. LEAST is enough to saturate a channel in a local network. */
const LEAST = 64 * 1024
const MOST = 2 * 1024 * 1024
/**
 * The bounds of the target queueing delay, in milliseconds. Within them, the target is TARGET_SHARE
 * of the round-trip time. The target is kept low, because heartbeats and writes wait in the same
 * network queues, and because many routers drop packets from a longer queue.
 */
const TARGET_MIN = 3
const TARGET_MAX = 30
const TARGET_SHARE = 0.375

/**
 * A thread that waits for a core delays frames just as a queue does, but only some of them. So a
 * round may halve the window only if this many frames in a row were late, or all frames of so many
 * milliseconds. Until then it keeps at least the share KEPT_IN_DOUBT.
 */
const LATE_FRAMES = 16
const LATE_FOR = 500
const KEPT_IN_DOUBT = 0.875
/** A frame carries this many milliseconds of the link's rate, within the bounds of `frameBytes`. */
const FRAME_MS = 5

/** Returns the target queueing delay for a link with this minimum round-trip time. */
export const targetDelay = (base: number): number => Math.min(TARGET_MAX, Math.max(TARGET_MIN, base * TARGET_SHARE))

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
 * A delay-based congestion window: how many bytes may be in flight. WebRTC's transport, SCTP, slows
 * down only after packet loss, and then takes seconds to recover. This window shrinks as soon as
 * the delay grows, before packets are lost.
 *
 * Once per round trip, the window is set to the bytes that the network delivers within one round
 * trip plus the target delay. The class reads no clock: the caller supplies the times.
 */
export class SendWindow {
  #bytes = LEAST
  #roundEndsAt = Number.NEGATIVE_INFINITY
  /**
   * The best measurements of this round. `#delay` is the smallest queueing delay. `#fitting` is the
   * largest window size that a sample has suggested. A busy thread or one slow receiver can only
   * make samples worse, so the best ones describe the network.
   */
  #delay = Number.POSITIVE_INFINITY
  #fitting = 0
  /** How many frames in a row have exceeded the target delay, and when the first of them arrived. */
  #lateFrames = 0
  #lateSince = 0
  #sampledAt = 0

  get bytes(): number {
    return this.#bytes
  }

  get isLeast(): boolean {
    return this.#bytes === LEAST
  }

  /**
   * Returns the size for the next frame on a link with this minimum round-trip time. Each frame has
   * a high fixed cost in CPU time, so a fast link gets larger ones.
   */
  frameBytes(base: number | null): number {
    // A window must hold four frames. A very short round trip may also be only that to a page which
    // bridges the channel, and then says nothing about the line.
    const bytes = base === null || base < 4 * FRAME_MS ? 0 : Math.floor((this.#bytes * FRAME_MS) / base)
    return Math.min(LIMITS.fileFrameBytesMax, Math.max(LIMITS.frameBytesMax, bytes))
  }

  /**
   * Halves the window, so that the network's queues drain and a new link can measure its minimum
   * round-trip time. The window is not adjusted again before the time `until`.
   */
  drain(until: number): void {
    this.#bytes = Math.max(LEAST, this.#bytes / 2)
    this.#roundEndsAt = until
  }

  /** Takes one measurement, and adjusts the window if a round (one round trip) has ended. */
  sample({ base, delay, inFlight }: DelaySample, now: number): void {
    const target = targetDelay(base)
    this.#delay = Math.min(this.#delay, delay)
    // A frame that was sent after the previous sample continues no run: the link was idle in between.
    if (now - base - delay > this.#sampledAt) this.#lateFrames = 0
    this.#sampledAt = now
    this.#lateFrames = delay > target ? this.#lateFrames + 1 : 0
    if (this.#lateFrames <= 1) this.#lateSince = now
    // Bytes are sent in whole frames, so a window grows from its own size if less than a frame of
    // it was unused. On a long path, a smaller step would never add a frame.
    const isFull = delay <= target && inFlight + this.frameBytes(base) >= this.#bytes
    const used = isFull ? Math.max(inFlight, this.#bytes) : inFlight
    // Scale that to the size that would give the target delay, but at most double it.
    this.#fitting = Math.max(this.#fitting, used * Math.min(2, (base + target) / (base + delay)))
    if (now < this.#roundEndsAt) return
    // Shrink only if the delay exceeds the target, not merely because the window was underused.
    const bytes = (this.#delay <= target ? Math.max : Math.min)(this.#bytes, this.#fitting)
    const isQueue = this.#lateFrames >= LATE_FRAMES || now - this.#lateSince >= LATE_FOR
    this.#bytes = Math.min(MOST, Math.max(LEAST, this.#bytes * (isQueue ? 0.5 : KEPT_IN_DOUBT), bytes))
    this.#roundEndsAt = now + base + this.#delay
    this.#delay = Number.POSITIVE_INFINITY
    this.#fitting = 0
  }
}
