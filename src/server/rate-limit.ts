/**
 * A token bucket, which refills at `perSecond` up to `burst`. It has no clock: callers pass `now`,
 * in milliseconds.
 */
export class RateLimit {
  readonly #perSecond: number
  readonly #burst: number
  #left: number
  #filledAt: number

  constructor(perSecond: number, burst: number, now: number) {
    this.#perSecond = perSecond
    this.#burst = burst
    this.#left = burst
    this.#filledAt = now
  }

  /** Takes `amount` from the bucket. Returns false, and takes nothing, if the bucket holds less. */
  take(amount: number, now: number): boolean {
    if (this.#perSecond === Number.POSITIVE_INFINITY) return true
    this.#left = Math.min(this.#burst, this.#left + ((now - this.#filledAt) / 1000) * this.#perSecond)
    this.#filledAt = now
    if (amount > this.#left) return false
    this.#left -= amount
    return true
  }
}

/** The most addresses that are tracked. At this number, all of them are forgotten. */
const ADDRESSES_MAX = 10_000

/** A token bucket for each address, in bounded memory. */
export class RatesByAddress {
  readonly #rates = new Map<string, RateLimit>()
  readonly #perSecond: number
  readonly #burst: number

  constructor(perSecond: number, burst: number) {
    this.#perSecond = perSecond
    this.#burst = burst
  }

  take(address: string, now: number): boolean {
    if (this.#rates.size >= ADDRESSES_MAX) this.#rates.clear()
    const rate = this.#rates.get(address) ?? new RateLimit(this.#perSecond, this.#burst, now)
    this.#rates.set(address, rate)
    return rate.take(1, now)
  }
}
