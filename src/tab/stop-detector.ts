import { connectedLimit } from '../base/hold-timeouts.ts'
import type { Uptime } from '../base/uptime.ts'
import { judgeAbsence, type Verdict } from '../lifecycle/absence.ts'
import { isRenewalDue, judgeWaking } from '../lifecycle/stops.ts'
import type { HeldSession } from './held-session.ts'

/** The page, as it is now. */
export interface WatchedPage {
  readonly session: HeldSession
  /** The session timeout, in milliseconds. */
  readonly timeout: number
  /** True if the page is hidden, and has not announced an absence. */
  readonly mayBeStopped: boolean
  /** See `Tab.isAlone`. */
  readonly isAlone: boolean
  /** The current lull in milliseconds, by which the next tick may be late. */
  readonly lull: number
  /** Called when the record is renewed. */
  renewed(): void
  /** Returns a text that changes with the records of the other pages' sessions. */
  others(): string
}

/** What a hidden page knew when it last recorded its timeout. */
interface Recorded {
  readonly session: HeldSession
  /** When the session times out if the page stops immediately. The record adds `lull` to that. */
  readonly timesOutAt: number
  readonly lull: number
  readonly wasAlone: boolean
  readonly others: string
}

/**
 * Detects that this page was stopped without an event, and meanwhile keeps the record by which
 * `StoppedSessions` ends its session in another tab. lifecycle/stops.ts has the rules.
 */
export class StopDetector {
  #recorded: Recorded | null = null

  /**
   * Judges the time since the last call, and renews the record. Must be called on each tick, with
   * the `worker`'s uptime, and before the application learns that the page runs.
   */
  look(page: WatchedPage, worker: Uptime | null): Verdict {
    const { session, timeout, isAlone, lull } = page
    const now = Date.now()
    const last = this.#recorded?.session === session ? this.#recorded : null
    // The leader may expire the session a little sooner, because it has not heard the last tick.
    const margin = timeout - connectedLimit(timeout)
    const waking = last === null ? 'inTime' : judgeWaking(last.timesOutAt - margin, worker, now)
    const hasTimedOut = waking === 'tooLate'
    const verdict = judgeAbsence({
      kind: 'stopped',
      wasAlone: last?.wasAlone ?? isAlone,
      hasOtherRun: hasTimedOut && page.others() !== last?.others,
      wasEnded: session.isEnding,
      hasTimedOut,
    })
    if (waking === 'unknown') return verdict
    if (!page.mayBeStopped) this.#clear()
    else if (last?.wasAlone !== isAlone || last.lull < lull || isRenewalDue(last.timesOutAt, timeout, now)) {
      this.#recorded = { session, timesOutAt: now + timeout, lull, wasAlone: isAlone, others: page.others() }
      session.markHidden(now + timeout + lull)
      page.renewed()
    }
    return verdict
  }

  #clear(): void {
    this.#recorded?.session.markHidden(null)
    this.#recorded = null
  }
}
