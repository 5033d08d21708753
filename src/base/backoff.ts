/**
 * Returns the delay of an exponential backoff: `first`, doubled `doublings` times, and at most
 * `max`. Callers add their own jitter, because the pure modules have no source of randomness.
 */
export const backoff = (first: number, doublings: number, max: number): number => Math.min(max, first * 2 ** doublings)
