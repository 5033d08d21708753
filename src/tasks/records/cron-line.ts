/*
 * The times of a cron line in a time zone. Croner reads the line and finds its dates in the
 * calendar. Its class `Cron` is left out, because each worker would load its timers and options,
 * and because it skips a day's run if the clocks jump from that run's time past midnight.
 */
import { CronDate, CronPattern } from 'croner'
import { refuse } from '../../client/arguments.ts'

const SECOND = 1000
const DAY: number = 24 * 3600 * SECOND

/** Lines that were parsed before: a schedule asks for its next time again and again. */
const parsed = new Map<string, CronLine>()
const PARSED_MAX = 256

/** By how many milliseconds the zone's clocks are ahead of UTC at this time. */
function offsetAt(at: number, tz: string): number {
  const date = new Date(at)
  const { year, month, day, hour, minute, second, ms } = new CronDate(date, tz)
  return Date.UTC(year, month, day, hour, minute, second, ms) - date.getTime()
}

/** When the zone's clocks changed between these times, which have different offsets. */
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
 * A line for all 24 hours follows elapsed time: it runs whenever the clocks show one of its times.
 * Another line runs when the clocks reach or pass one of its times for the first time. So it runs
 * once for each, also on the days when the clocks change.
 */
class CronLine {
  readonly #tz: string
  /** The time of a line that is a single date, such as 2027-01-01T09:00; null: it is a pattern. */
  readonly #date: number | null
  readonly #pattern: CronPattern
  readonly #isForEachHour: boolean

  constructor(cron: string, tz: string) {
    this.#tz = tz
    const isDate = cron.includes(':')
    this.#date = isDate ? new CronDate(cron, tz).getTime() : null
    this.#pattern = new CronPattern(isDate ? '* * * * *' : cron)
    this.#isForEachHour = !this.#pattern.hour.includes(0)
  }

  /** The first time after `after`. Infinity: there is none. */
  after(after: number): number {
    if (this.#date !== null) return this.#date > after ? this.#date : Number.POSITIVE_INFINITY
    const tz = this.#tz
    let from = after
    let offset = offsetAt(from, tz)
    // What the clocks show, as if that were UTC.
    let shown = from + offset
    const dayBefore = offsetAt(from - DAY, tz)
    // If the clocks were set back, they may show times for the second time.
    if (!this.#isForEachHour && dayBefore > offset) {
      shown = Math.max(shown, changeBetween(from - DAY, from, tz) + dayBefore - SECOND)
    }
    for (;;) {
      const found = new CronDate(new Date(shown), 0).increment(this.#pattern, {}, false)?.getTime()
      if (found === undefined) return Number.POSITIVE_INFINITY
      // The clocks may have changed several times until then. Only the last day matters.
      if (found - offset - from > 2 * DAY) {
        from = found - offset - DAY
        offset = offsetAt(from, tz)
      }
      const at = found - offset
      const offsetThen = offsetAt(at, tz)
      if (offsetThen === offset) return at
      const change = changeBetween(from, at, tz)
      if (!this.#isForEachHour) return Math.max(change, found - offsetThen)
      from = change
      offset = offsetThen
      shown = change + offset - SECOND
    }
  }

  /** The latest time before `before`. -Infinity: there is none. */
  before(before: number): number {
    if (this.#date !== null) return this.#date < before ? this.#date : Number.NEGATIVE_INFINITY
    const offset = offsetAt(before, this.#tz)
    const shown = new CronDate(new Date(before + offset), 0).decrement(this.#pattern, {})?.getTime()
    if (shown === undefined) return Number.NEGATIVE_INFINITY
    // This is the time, unless the clocks have changed since.
    let from = shown - offset - SECOND
    let found = this.after(from)
    for (; found >= before; found = this.after(from)) {
      if (from < 0) return Number.NEGATIVE_INFINITY
      from -= before - from
    }
    // No time lies between `end` and `before`.
    for (let end = before; this.after(found) < before; ) {
      const middle = Math.floor((found + end) / 2)
      const next = this.after(middle)
      if (next < before) found = next
      else end = middle
    }
    return found
  }
}

/** Croner counts days and months from 0 in its messages, but not in its lines. */
const messageOf = (error: unknown): string =>
  (error instanceof Error ? error.message : String(error))
    .replace(/^Cron(Pattern)?: /, '')
    .replace(/(?<=for (?:day|month): )-?\d+$/, (value) => String(Number(value) + 1))

/** Does this device know the time zone? */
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
 * The line's first time after `after`, both in milliseconds since 1970; 0: there is none. Throws
 * BadArguments, with the reason, if the line cannot be read or this device does not know the zone.
 */
export const cronAfter = (cron: string, tz: string, after: number): number => orNone(read(cron, tz).after(after))

/**
 * The line's latest time before `before`, both in milliseconds since 1970; 0: there is none. Throws
 * as `cronAfter` does.
 */
export const cronBefore = (cron: string, tz: string, before: number): number => orNone(read(cron, tz).before(before))
