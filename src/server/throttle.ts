/** A stream that can be paused. */
export interface Flow {
  pause(): void
  resume(): void
}

/**
 * Pauses a stream while it exceeds its rate limit (a burst of one second's worth is allowed), or
 * while its receiver is full (backpressure). The stream resumes when neither is the case.
 */
export class Throttle {
  readonly #bytesPerSecond: number
  readonly #flow: Flow
  #allowance: number
  #filledAt = performance.now()
  #full = false
  #timer: ReturnType<typeof setTimeout> | null = null

  constructor(bytesPerSecond: number, flow: Flow) {
    this.#bytesPerSecond = bytesPerSecond
    this.#allowance = bytesPerSecond
    this.#flow = flow
  }

  /** Call this for each message that was forwarded, with its size. */
  passed(bytes: number): void {
    if (this.#bytesPerSecond === Number.POSITIVE_INFINITY) return
    const now = performance.now()
    const filled = this.#allowance + ((now - this.#filledAt) / 1000) * this.#bytesPerSecond
    this.#allowance = Math.min(this.#bytesPerSecond, filled) - bytes
    this.#filledAt = now
    if (this.#allowance >= 0 || this.#timer !== null) return
    this.#flow.pause()
    const wait = (-this.#allowance / this.#bytesPerSecond) * 1000
    this.#timer = setTimeout(() => {
      this.#timer = null
      if (!this.#full) this.#flow.resume()
    }, wait)
  }

  /** Call this when the receiver is full. */
  hold(): void {
    if (this.#full) return
    this.#full = true
    this.#flow.pause()
  }

  /** Call this when the receiver has room again. */
  release(): void {
    if (!this.#full) return
    this.#full = false
    if (this.#timer === null) this.#flow.resume()
  }

  stop(): void {
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = null
  }
}
