// An *incarnation* is a number that grows each time a replica's log is *claimed*: opened for
// exclusive use by the Web Worker or Node process that runs the replica.

const SINCE = Date.UTC(2025, 0, 1)

/** The incarnation of a log that has never been claimed. */
export const UNOPENED = 1

/** Leaves room for a million further claims within the 31 bits that a LevelDB log stores. */
const SECONDS_MAX = 2 ** 31 - 2 ** 20

/**
 * Returns the latest time, rounded down to a second, at which this incarnation can have been
 * claimed if the clock was correct. The result is in milliseconds since 1970.
 */
export const claimedAt = (incarnation: number): number => SINCE + incarnation * 1000

/**
 * Returns the incarnation for a new claim. Peers remember it, and refuse links with a lower one. It
 * also follows the clock (seconds since 2025), so that it still grows after the store was restored
 * from a backup. `wall` is in milliseconds since 1970.
 */
export function nextIncarnation(before: number, wall: number): number {
  const seconds = Math.floor((wall - SINCE) / 1000)
  return Math.max(before + 1, Math.min(seconds, SECONDS_MAX))
}
