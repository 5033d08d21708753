// Finds the causes of a call's wait. A cause covers only the time in which it can have stopped
// that page, and never more than the guide states.
import { type Call, type Disturbance, type History, NO_ANSWER, personOf } from './history.ts'

/**
 * The longest pause that the guide states, in milliseconds. It also bounds opening and
 * reconnecting.
 */
export const PAUSE_MS = 5000

/**
 * The longest backoff, the `sync` and the write of a compare-and-swap's next attempt, in
 * milliseconds.
 */
const RETRY_MS = 750

/**
 * The release, the event and the read that hand a lock to the next page, in milliseconds. The
 * day's holds, which make one write, take no longer.
 */
const HANDOVER_MS = 500

export type Cause =
  | 'the leader was lost'
  | 'the server restarted'
  | "the page's relay was lost"
  | 'the page was opening'
  | 'the page was away or reconnecting'
  | 'others had the lock first'
  | 'others changed the counter first'
  | 'an absent page had the lock or the task'

interface Span {
  readonly cause: Cause
  readonly from: number
  readonly to: number
}

type Period = Pick<Call, 'page' | 'since' | 'at'>

export interface Wait {
  /** The cause that covers most of the wait. */
  readonly cause: Cause | undefined
  readonly unexplainedMs: number
}

export function explainWait(history: History, call: Call, sessionTimeout: number): Wait {
  return cover(call, [
    ...pauses(history, call),
    ...turns(history, call),
    ...holds(history, call),
    ...conflicts(history, call),
    ...leftovers(history, call, sessionTimeout),
  ])
}

/** Like `explainWait`, but only with the causes that cut a page off from the leader. */
export const explainSilence = (history: History, period: Period): Wait => cover(period, pauses(history, period))

function cover({ since, at }: Period, causes: readonly Span[]): Wait {
  const spans = causes
    .map(({ cause, from, to }) => ({ cause, from: Math.max(from, since), to: Math.min(to, at) }))
    .filter(({ from, to }) => from < to)
    .sort((a, b) => a.from - b.from)
  let unexplainedMs = 0
  let reached = since
  for (const { from, to } of spans) {
    unexplainedMs += Math.max(0, from - reached)
    reached = Math.max(reached, to)
  }
  const [longest] = spans.sort((a, b) => b.to - b.from - (a.to - a.from))
  return { cause: longest?.cause, unexplainedMs: unexplainedMs + at - reached }
}

/** Returns the times in which the page could not write. Each ends with its next write. */
function pauses(history: History, { page, since, at }: Period): Span[] {
  const span = (cause: Cause, from: number, inEffect: number, limit: number): Span[] =>
    from < at && limit > since ? [{ cause, from, to: Math.min(limit, history.recoveredAt(page, inEffect)) }] : []
  const opened = history.openedAt(page)
  return [
    ...span('the page was opening', opened, opened, opened + PAUSE_MS),
    ...history
      .absencesOf(page)
      .flatMap(({ from, to }) => span('the page was away or reconnecting', from, to, to + PAUSE_MS)),
    ...history.disturbances
      .filter(({ stopsGroup }) => stopsGroup)
      .flatMap(({ kind, from, inEffect }) =>
        span(kind === 'restart' ? 'the server restarted' : 'the leader was lost', from, inEffect, inEffect + PAUSE_MS),
      ),
    ...history.disturbances
      .filter(({ relaysTo, from }) => relaysTo.includes(personOf(page)) && from >= opened)
      .flatMap(({ from, inEffect }) => span("the page's relay was lost", from, inEffect, inEffect + PAUSE_MS)),
  ]
}

/** Returns the requests for the lock that were ahead of this one. They are judged on their own. */
function turns(history: History, call: Call): Span[] {
  if (call.name !== 'lock') return []
  return history.calls
    .filter(({ name, input, at }) => name === 'lock' && input === call.input && at > call.since && at < call.at)
    .filter(({ error, since }) => error === undefined || (error === NO_ANSWER && since < call.since))
    .map(({ since, at }) => ({ cause: 'others had the lock first', from: since, to: at }))
}

/**
 * Returns the holds of other pages during this request, each with its handover. `turns` misses a
 * holder whose call is answered late or never, because it has left or gone offline.
 */
function holds(history: History, call: Call): Span[] {
  if (call.name !== 'lock') return []
  return history.holds
    .filter(({ page, name }) => page !== call.page && name === call.input)
    .filter(({ from, to }) => from > call.since && to < call.at)
    .map(({ from, to }) => ({
      cause: 'others had the lock first',
      from: from - HANDOVER_MS,
      to: Math.min(to, from + HANDOVER_MS),
    }))
}

/** Returns a retry for each increment that has come between this one's read and its write. */
function conflicts(history: History, call: Call): Span[] {
  if (call.name !== 'count') return []
  return history.calls
    .filter(({ name, input, error }) => name === 'count' && input === call.input && error === undefined)
    .filter(({ at }) => at > call.since && at < call.at)
    .map(({ at }) => ({ cause: 'others changed the counter first', from: at, to: at + RETRY_MS }))
}

/** Returns the times in which the session of an absent page may have kept the lock or a task. */
function leftovers(history: History, call: Call, sessionTimeout: number): Span[] {
  if (call.name !== 'lock' && call.name !== 'result') return []
  return history.disturbances
    .filter(({ kind, from }) => kind !== 'restart' && kind !== 'leave' && from < call.at)
    .map((absence) => ({ absence, end: sessionEnd(history, absence, sessionTimeout) }))
    .filter(({ end }) => end > call.since)
    .map(({ absence, end }) => ({
      cause: 'an absent page had the lock or the task',
      from: absence.from,
      to: call.name === 'lock' ? Math.min(end, blocksLockUntil(history, absence, call.input)) : end,
    }))
}

/**
 * An absent page blocks the lock only if it had asked for it, and only until a later request is
 * served.
 */
function blocksLockUntil(history: History, { person, from, inEffect }: Disturbance, lock: string): number {
  const requests = history.calls.filter(({ name, input, at }) => name === 'lock' && input === lock && at >= from)
  if (!requests.some(({ page, since }) => personOf(page) === person && since <= inEffect)) return from
  const later = requests.filter(({ since, error }) => since > inEffect && error === undefined)
  return Math.min(...later.map(({ at }) => at))
}

/** Returns by when an absent page has lost its session, or is back. */
function sessionEnd(history: History, absence: Disturbance, sessionTimeout: number): number {
  const { kind, inEffect, to } = absence
  const restarts = history.disturbances.filter((one) => one.stopsGroup && one.from >= absence.from)
  // The first leader after a long pause ends the old sessions immediately.
  if (kind === 'leaveLast' && to - inEffect > 2 * sessionTimeout) return to
  let end = (kind === 'leaveLast' ? to + PAUSE_MS : inEffect) + sessionTimeout
  // Each new leader restarts all timeouts.
  for (const pause of restarts) if (pause.from < end) end = Math.max(end, pause.inEffect + PAUSE_MS + sessionTimeout)
  return kind === 'leaveLast' ? end : Math.min(end, to + PAUSE_MS)
}
