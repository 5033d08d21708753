// WebKit and phones *stop* a hidden page together with its worker, without an event. So a hidden
// page keeps recording when its session would time out. These functions decide when another tab
// may end that session, and whether the page must expect that it has. All times are in
// milliseconds since 1970.
import { TIMES } from '../base/limits.ts'
import { extendUptime, isOutdated, PROBE_MS, type Uptime } from '../base/uptime.ts'

/**
 * How long a tab runs before it sends a probe, in milliseconds. After a sleep of the whole device,
 * the other tabs need that time to wake too.
 */
const AWAKE_MS = 1000

/**
 * True if a hidden page must renew its record. The record ages by less than a probe takes, so the
 * session lasts for a full `timeout` after the stop.
 */
export const isRenewalDue = (timesOutAt: number, timeout: number, now: number): boolean =>
  now + timeout - timesOutAt >= Math.min(PROBE_MS / 2, timeout / 10)

/** True if a probe may be due so soon that a lull would delay it, which allows no uptime. */
export const isProbeNear = (timesOutAt: number, now: number): boolean => timesOutAt - now < TIMES.lull + AWAKE_MS

/** True if a tab whose worker has this uptime must probe the page that has recorded `timesOutAt`. */
export function isProbeDue(timesOutAt: number, own: Uptime, now: number): boolean {
  return now >= timesOutAt && now - extendUptime(own, now).since >= AWAKE_MS
}

/** What a tab knows when its probe is over. */
export interface Probe {
  /** The page's record before the probe, and after it. Null if the page has removed it. */
  readonly timesOutAt: number
  readonly timesOutAtAfter: number | null
  /** True if no answer came within `PROBE_MS`, during which the sender ran without a gap. */
  readonly isSilent: boolean
  /** True if the sender's replica serves. Otherwise the end could take effect much later. */
  readonly isServing: boolean
}

/** True if the sender of this probe may end the page's session. */
export const mayEndStopped = ({ timesOutAt, timesOutAtAfter, isSilent, isServing }: Probe): boolean =>
  isSilent && isServing && timesOutAtAfter === timesOutAt

/**
 * Decides whether others may have ended the session of a hidden page, which they may do from
 * `timesOutAt` on. `worker` is the uptime from the tick that the page is handling. It is null if the
 * page must decide without one, because the application's listeners run next.
 *
 * A page whose main thread was only blocked is `inTime`, because its worker has answered all
 * probes. That is `unknown` until the page has handled the ticks that were queued meanwhile.
 */
export function judgeWaking(timesOutAt: number, worker: Uptime | null, now: number): 'inTime' | 'tooLate' | 'unknown' {
  if (now < timesOutAt) return 'inTime'
  if (worker === null || worker.since > timesOutAt) return 'tooLate'
  return isOutdated(worker, now) ? 'unknown' : 'inTime'
}
