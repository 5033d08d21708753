// Judges a day with several people. The day's own checks judge rejections, holds and errors. Each
// notice and each long wait also needs a cause, and the causes are counted.
import { confirmedWithin, disconnectedLimit } from '../../../../src/base/hold-timeouts.ts'
import { checkPages, countExemptions, PROMISES, type Rules, timeOf, type Violations } from '../checks.ts'
import type { Entry } from '../page.ts'
import { type Disturbance, type History, isWriteSince } from './history.ts'
import { explainSilence, explainWait, PAUSE_MS } from './waits.ts'

export interface Limits {
  /** In milliseconds. */
  readonly sessionTimeout: number
  /** How much of a call's time needs no cause, in milliseconds. */
  readonly waitLimit: number
}

export interface Verdict {
  readonly violations: Violations
  /** How often each exemption was used. */
  readonly exemptions: readonly (readonly [string, number])[]
}

/**
 * Judges a history that may end early: nothing that happens later excuses a violation. To save
 * time, it skips the waits that had ended at `judgedUntil`.
 */
export function judge(history: History, { sessionTimeout, waitLimit }: Limits, judgedUntil = 0): Verdict {
  const rules: Rules = { sessionTimeout, stopsTabs: false, blocksVoters: false }
  const withSleeps = [...history.entries.filter((entry) => noticeOf(entry) === undefined), ...history.stops('sleep')]
  // A page that is offline may lose what a stopped one may, but it runs, so its holds still count.
  const withAbsences = [...withSleeps, ...history.stops('offline')]
  const notices = history.entries
    .filter((entry) => noticeOf(entry) !== undefined)
    .map((entry) => ({ entry, cause: causeOfNotice(history, entry, waitLimit) }))
  const waits = history.calls
    .filter(({ since, at }) => at > judgedUntil && Number.isFinite(at) && at - since > waitLimit)
    .map((call) => ({ call, ...explainWait(history, call, sessionTimeout) }))
  const ofPages = checkPages(withAbsences, rules)
  const losses = ofPages[PROMISES.keepsHolds] ?? []
  const lostInPauses = history.entries
    .flatMap((entry) => (entry.kind === 'aborted' ? [entry] : []))
    .filter((entry) => entry.text.endsWith(': suspended') && wasCutOff(history, entry, sessionTimeout))
    .map((entry) => lineOf(entry, entry.text))
    .filter((line) => losses.includes(line))
  const violations: Violations = {
    ...ofPages,
    [PROMISES.keepsHolds]: losses.filter((line) => !lostInPauses.includes(line)),
    [PROMISES.oneHolder]: checkPages(withSleeps, rules)[PROMISES.oneHolder] ?? [],
    'each notice is about a missing network or server': notices
      .filter(({ cause }) => cause === undefined)
      .map(({ entry }) => lineOf(entry, 'text' in entry ? entry.text : '')),
    'each long wait has a cause': waits
      .filter(({ unexplainedMs }) => unexplainedMs > waitLimit)
      .map(({ call, cause = 'none', unexplainedMs }) => {
        const ms = Math.round(call.at - call.since)
        return lineOf(call, `${call.name} took ${ms} ms, ${Math.round(unexplainedMs)} beyond its cause: ${cause}`)
      }),
    'an absent page is cut off': history.disturbances.flatMap((one) => writesDuring(history, one)),
  }
  const causes = [
    ...lostInPauses.map(() => 'holds lost in pauses of half a session timeout'),
    ...notices.flatMap(({ entry, cause }) => (cause === undefined ? [] : `notices ${noticeOf(entry)}: ${cause}`)),
    ...waits.flatMap(({ cause, unexplainedMs }) => (unexplainedMs > waitLimit ? [] : `long waits: ${cause}`)),
  ]
  const counts = [...Map.groupBy(causes.sort(), (cause) => cause)].map(([cause, all]) => [cause, all.length] as const)
  return { violations, exemptions: [...countExemptions(withAbsences, rules), ...counts] }
}

const lineOf = ({ at, page }: Entry, what: string): string => `${timeOf(at)} ${page} ${what}`

/**
 * How much earlier than its last contact a page's session may have been confirmed, beyond the
 * interval of confirmations, in milliseconds. A report needs several heartbeats to reach the leader.
 */
const REPORT_LAG_MS = 1000

/**
 * True if the guide's pauses have kept the page from a leader for the time after which its holds
 * must abort. A reconnection confirms the session, so there must have been none.
 */
function wasCutOff(history: History, { page, at }: Entry, sessionTimeout: number): boolean {
  const since = at - disconnectedLimit(sessionTimeout) + confirmedWithin(sessionTimeout)
  const hasReconnected = history
    .of(page)
    .some((one) => one.kind === 'note' && one.text.startsWith('connected: ') && one.at > since && one.at < at)
  const { cause, unexplainedMs } = explainSilence(history, { page, since, at })
  return !hasReconnected && cause !== undefined && unexplainedMs <= REPORT_LAG_MS
}

/** Tests the day itself: a simulated absence must stop all of a page's connections. */
function writesDuring(history: History, absence: Disturbance): string[] {
  return history.entries
    .filter((entry) => entry.at < absence.to && isWriteSince(entry, absence.inEffect))
    .filter(({ page }) => history.absencesOf(page).includes(absence))
    .map((entry) => lineOf(entry, 'has written'))
}

/**
 * Returns the code of a notice that an outage or an opening can cause. Other notices are errors.
 */
function noticeOf(entry: Entry): string | undefined {
  if (entry.kind !== 'note' && entry.kind !== 'error') return undefined
  return /^(NoQuorum|Starting|LinkFailed): /.exec(entry.text)?.[1]
}

/**
 * True if a pause of the group has prolonged the page's opening or return beyond the time after
 * which the guide allows a notice. The day spaces the pauses only for those who are present.
 */
function havePausesAddedUp(history: History, { page, at }: Entry): boolean {
  const returns = history.absencesOf(page).map(({ to }) => to)
  const since = Math.max(history.openedAt(page), ...returns.filter((to) => to <= at))
  const hasMetPause = history.disturbances.some(
    ({ stopsGroup, from, inEffect }) => stopsGroup && from < at && inEffect + PAUSE_MS > since,
  )
  return at - since > PAUSE_MS && at <= history.recoveredAt(page, since) && hasMetPause
}

/** A closed lid alone is no cause, neither the page's own nor a colleague's. */
function causeOfNotice(history: History, entry: Entry, waitLimit: number): string | undefined {
  const { page, at } = entry
  const code = noticeOf(entry)
  if (code === 'Starting' && at <= history.recoveredAt(page, 0)) return 'the page was opening'
  const explains = ({ from, to }: Disturbance): boolean =>
    at >= from && at <= Math.min(to + PAUSE_MS, history.recoveredAt(page, to))
  if (history.absencesOf(page).some((one) => one.kind === 'offline' && explains(one))) return 'the page was offline'
  if (history.disturbances.some((one) => one.kind === 'restart' && explains(one))) return 'the server restarted'
  if (code !== 'LinkFailed' && havePausesAddedUp(history, entry)) return 'pauses added up to over 5 s'
  // A day that accepts longer waits than the guide states must accept the notice that reports one.
  return code === 'NoQuorum' && waitLimit > PAUSE_MS ? 'the wait limit is raised' : undefined
}
