/*
 * Computes the occurrences of a cron expression in a time zone. The Croner library parses the
 * expression and finds matching calendar dates. Its `Cron` class is not used, for two reasons. It
 * would add code for timers and options to every worker. And it skips a day's run if the clocks
 * jump forward over that run's time and into the next day.
 */
import { CronDate, CronPattern } from 'croner'
import { refuse } from '../../client/arguments.ts'

const SECOND = 1000
const DAY: number = 24 * 3600 * SECOND

/** Cache of parsed expressions, because a schedule computes its next time repeatedly. */
const parsed = new Map<string, CronLine>()
const PARSED_MAX = 256

/** Returns the zone's offset from UTC at the given time, in milliseconds. */
function offsetAt(at: number, tz: string): number {
  const date = new Date(at)
  const { year, month, day, hour, minute, second, ms } = new CronDate(date, tz)
  return Date.UTC(year, month, day, hour, minute, second, ms) - date.getTime()
}

/**
 * Finds by binary search when the zone's offset changed. The two times must have different offsets.
 */
function changeBetween(from: number, to: number, tz: string): number {
  const offset = offsetAt(from, tz)
  let before = Math.floor(from / SECOND)
  let after = Math.ceil(to / SECOND)
  while (after - before > 1) {
    const middle = Math.floor((before + after) / 2)
    if (offsetAt(middle * SECOND, tz) === offset) before = middle
    else after = middle
  }
  return after * SECOND
}

/**
 * A parsed cron expression that handles daylight saving time. There are two cases:
 *
 * An *hourly* expression, which matches all 24 hours, fires whenever the local time matches. So it
 * fires in both passes of a repeated hour, and not in a skipped hour.
 *
 * Any other (*fixed-time*) expression fires when the local time first reaches or passes one of its
 * times. So a repeated time fires only once, and a skipped time fires when the clocks change.
 */
class CronLine {
  readonly #tz: string
  /**
   * The timestamp if the expression is a single date, such as 2027-01-01T09:00; null for a pattern.
   */
  readonly #date: number | null
  readonly #pattern: CronPattern
  readonly #isForEachHour: boolean

  constructor(cron: string, tz: string) {
    this.#tz = tz
    const isDate = cron.includes(':')
    this.#date = isDate ? new CronDate(cron, tz).getTime() : null
    this.#pattern = new CronPattern(isDate ? '* * * * *' : cron)
    // Croner stores a 0 or 1 for each hour, so this is true if all 24 match.
    this.#isForEachHour = !this.#pattern.hour.includes(0)
  }

  /** Returns the first occurrence after `after`, or Infinity if there is none. */
  after(after: number): number {
    if (this.#date !== null) return this.#date > after ? this.#date : Number.POSITIVE_INFINITY
    const tz = this.#tz
    let from = after
    let offset = offsetAt(from, tz)
    // `shown` is the local wall-clock time, represented as if it were UTC.
    let shown = from + offset
    const dayBefore = offsetAt(from - DAY, tz)
    // If the clocks were set back recently, skip the local times that occur for the second time.
    if (!this.#isForEachHour && dayBefore > offset) {
      shown = Math.max(shown, changeBetween(from - DAY, from, tz) + dayBefore - SECOND)
    }
    for (;;) {
      // The next matching local time, again as if it were UTC.
      const found = new CronDate(new Date(shown), 0).increment(this.#pattern, {}, false)?.getTime()
      if (found === undefined) return Number.POSITIVE_INFINITY
      // If `found` is far away, the offset may change several times before it. Only a change in the
      // day before `found` matters, so continue from there.
      if (found - offset - from > 2 * DAY) {
        from = found - offset - DAY
        offset = offsetAt(from, tz)
      }
      const at = found - offset
      const offsetThen = offsetAt(at, tz)
      if (offsetThen === offset) return at
      // The clocks change before that time. A fixed-time expression fires at its local time under
      // the new offset, or at the change if that time was skipped. An hourly one searches again
      // from the change.
      const change = changeBetween(from, at, tz)
      if (!this.#isForEachHour) return Math.max(change, found - offsetThen)
      from = change
      offset = offsetThen
      shown = change + offset - SECOND
    }
  }

  /** Returns the latest occurrence before `before`, or -Infinity if there is none. */
  before(before: number): number {
    if (this.#date !== null) return this.#date < before ? this.#date : Number.NEGATIVE_INFINITY
    const offset = offsetAt(before, this.#tz)
    const shown = new CronDate(new Date(before + offset), 0).decrement(this.#pattern, {})?.getTime()
    if (shown === undefined) return Number.NEGATIVE_INFINITY
    // Croner's answer is wrong if the offset changed between it and `before`, so use it only as a
    // starting point. Step back from it, doubling the distance, until an occurrence before `before`
    // is found.
    let from = shown - offset - SECOND
    let found = this.after(from)
    for (; found >= before; found = this.after(from)) {
      if (from < 0) return Number.NEGATIVE_INFINITY
      from -= before - from
    }
    // Binary search for the latest one. Invariant: no occurrence lies between `end` and `before`.
    for (let end = before; this.after(found) < before;) {
      const middle = Math.floor((found + end) / 2)
      const next = this.after(middle)
      if (next < before) found = next
      else end = middle
    }
    return found
  }
}

/** Returns Croner's error message without the name of its class. */
const messageOf = (error: unknown): string =>
  (error instanceof Error ? error.message : String(error)).replace(/^Cron(Pattern)?: /, '')

/** True if this device knows the time zone. */
export function isZone(tz: unknown): tz is string {
  try {
    return typeof tz === 'string' && new Intl.DateTimeFormat('en', { timeZone: tz }) !== null
  } catch {
    return false
  }
}

function read(cron: string, tz: string): CronLine {
  const key = `${tz} ${cron}`
  const before = parsed.get(key)
  if (before !== undefined) return before
  if (!isZone(tz)) throw refuse('tz', `${tz} is a time zone that this device does not know`)
  try {
    const line = new CronLine(cron, tz)
    if (parsed.size === PARSED_MAX) parsed.clear()
    parsed.set(key, line)
    return line
  } catch (error) {
    throw refuse('cron', `${cron} cannot be read: ${messageOf(error)}`)
  }
}

const orNone = (time: number): number => (Number.isFinite(time) ? time : 0)

/**
 * Returns the expression's first occurrence after `after`, or 0 if there is none. Times are in
 * milliseconds since 1970. Throws BadArguments if the expression is invalid or this device does not
 * know the zone.
 */
export const cronAfter = (cron: string, tz: string, after: number): number => orNone(read(cron, tz).after(after))

/** Like `cronAfter`, but returns the latest occurrence before `before`. */
export const cronBefore = (cron: string, tz: string, before: number): number => orNone(read(cron, tz).before(before))
