// Tracks for how long a worker has been able to answer the probes of other tabs.

/** How long a probe waits for a worker's answer, in milliseconds. */
export const PROBE_MS = 1000
/** A worker that has not run for this many milliseconds may have missed a probe. */
const GAP_MS = 0.75 * PROBE_MS

/** A worker has run without a gap from `since` until `until`, in milliseconds since 1970. */
export interface Uptime {
  readonly since: number
  readonly until: number
}

/** True if a gap may lie between this uptime and `now`. */
export const isOutdated = ({ until }: Uptime, now: number): boolean => now - until >= GAP_MS

/**
 * Returns the uptime of a worker that runs `now`. It must call this every 250 ms. The pause of a lull
 * counts as a gap, because the worker cannot tell it from a stop.
 */
export const extendUptime = (last: Uptime | null, now: number): Uptime => ({
  since: last === null || isOutdated(last, now) ? now : last.since,
  until: now,
})
