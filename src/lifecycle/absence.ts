// Decides what becomes of a page's session and holds after a time in which the page did not run.

/**
 * - `stopped`: the hidden page may have been stopped without an event (see stops.ts).
 * - `withReplica`: the page was frozen together with its worker.
 * - `withoutReplica`: the page had no worker, but kept its session's Web Lock.
 * - `afterGoodbye`: the page had released that lock too, so any page could end the session.
 */
export type AbsenceKind = 'stopped' | 'withReplica' | 'withoutReplica' | 'afterGoodbye'

/** What a page knows when it runs again. */
export interface Absence {
  readonly kind: AbsenceKind
  /** True if no other tab was running at its start, and no other device could continue. */
  readonly wasAlone: boolean
  /** True if the records of this browser's sessions show that another page has run meanwhile. */
  readonly hasOtherRun: boolean
  /** True if they show that another page has ended this session. */
  readonly wasEnded: boolean
  /** True if the absence has lasted for the session timeout. */
  readonly hasTimedOut: boolean
}

/** `abortHolds` concerns the default signals. The session itself may still be alive then. */
export type Verdict = 'keep' | 'abortHolds' | 'endSession'

/** Holds survive only if the whole ensemble has stood still, and then for any length of time. */
export function judgeAbsence({ kind, wasAlone, hasOtherRun, wasEnded, hasTimedOut }: Absence): Verdict {
  const hasStoodStill = wasAlone && !hasOtherRun
  // A replica that has stayed finds out by itself whether the session is over.
  if (kind === 'withReplica') return hasStoodStill ? 'keep' : 'abortHolds'
  if (wasEnded) return 'endSession'
  // The clock alone ends no session here, because the other tabs may have slept too.
  if (kind === 'stopped') return hasTimedOut && !hasStoodStill ? 'abortHolds' : 'keep'
  if (kind === 'withoutReplica' && hasStoodStill) return 'keep'
  return hasTimedOut ? 'endSession' : 'abortHolds'
}
