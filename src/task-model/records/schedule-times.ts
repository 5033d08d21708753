// Calculates the times of schedules, for a page that sets one and for the dispatcher. This file is
// a lazy chunk of the page, because the cron parser is large.
import { checkObject, refuse } from '../../client/arguments.ts'
import { checkNumber, checkOneOf } from '../names.ts'
import { cronAfter, cronBefore, isZone } from './cron-line.ts'
import type { Schedule, ScheduleTimes } from './schedule.ts'
import { encodeRecord, type TaskRecord } from './task-record.ts'

const EVERY_MIN = 100
const EVERY_MAX: number = 366 * 24 * 3600 * 1000
/** With `missed: 'skip'`, a task that would be more than this many milliseconds late is skipped. */
const LATE_MAX = 60_000
/** Up to so many milliseconds after a time, the clock has reached it rather than jumped past it. */
const ON_TIME_MS = 2000
/** The maximum number of tasks that one transaction adds. */
const TASKS_MAX = 32
/** The maximum total size of those tasks, in bytes. */
const TASKS_BYTES_MAX: number = 512 * 1024
/**
 * If a new schedule would add more tasks than this for past times, its `start` is refused as a
 * mistake.
 */
const BACKLOG_MAX = 100_000

/**
 * Validates the options and builds a new schedule. Throws BadArguments with the invalid option.
 * `now` is in milliseconds since 1970 on the dispatcher's clock.
 */
export function newSchedule(
  times: ScheduleTimes,
  missed: unknown,
  template: TaskRecord,
  now: number,
  overlap?: unknown,
): Schedule {
  const rules = {
    missed: checkOneOf('missed', missed ?? undefined, ['skip', 'once', 'all']) ?? 'once',
    ...(checkOneOf('overlap', overlap, ['allow', 'skip']) === 'skip' ? { overlap: 'skip' as const } : {}),
  }
  if (rules.overlap === 'skip' && rules.missed === 'all') {
    throw refuse('overlap', 'cannot be skip if missed is all, which adds the missed tasks together')
  }
  const schedule = { ...timesOf(times), ...rules, next: 0, template }
  const { cron, every, start } = schedule
  // An interval schedule with a `start` begins there, even in the past: those times are missed.
  if (cron === '' && start > 0) {
    const backlog = Math.floor((now - start) / every)
    if (rules.missed === 'all' && backlog > BACKLOG_MAX) {
      throw refuse(
        'start',
        `is ${backlog} intervals ago, and missed: 'all' would add a task for each: give a later one`,
      )
    }
    return { ...schedule, next: start }
  }
  const next = firstAfter(schedule, now)
  if (next === 0) throw refuse('cron', `${cron} matches no future time`)
  return { ...schedule, next, served: now }
}

function timesOf(times: ScheduleTimes): Pick<Schedule, 'cron' | 'tz' | 'every'> & { readonly start: number } {
  const { cron, tz, timezone, every, start } = checkObject(times, 'times') as Partial<Record<string, unknown>>
  const from = start === undefined ? 0 : Math.round(timeOf('start', start))
  if (cron === undefined) {
    const interval = Math.round(checkNumber('every', every, EVERY_MIN, EVERY_MAX))
    // A stored `start` of 0 means "none", so a start of exactly 0 is moved one interval later. That
    // yields the same future times.
    return { cron: '', tz: '', every: interval, start: start === undefined ? 0 : from || interval }
  }
  if (typeof cron !== 'string' || cron.trim() === '') throw refuse('cron', 'must be a line such as 0 9 * * 1-5')
  const mistake = mistakeIn(cron.trim())
  if (mistake !== null) throw refuse('cron', `${cron} ${mistake}`)
  if (every !== undefined) throw refuse('every', 'cannot be combined with cron')
  if (tz !== undefined && timezone !== undefined && tz !== timezone) {
    throw refuse('timezone', 'and tz are the same option: give one of them')
  }
  const zone = tz ?? timezone ?? 'UTC'
  if (isZone(zone)) return { cron, tz: zone, every: 0, start: from }
  throw refuse(tz === undefined ? 'timezone' : 'tz', 'must be a time zone such as Europe/Vienna')
}

/**
 * Detects common syntax mistakes, such as another scheduler's dialect, that would be misread or
 * refused with a misleading error. Returns the explanation, or null.
 */
function mistakeIn(cron: string): string | null {
  const fields = cron.split(/\s+/)
  const example = 'write five fields, such as 0 9 * * 1 for Mondays at 09:00'
  // AWS expressions end with a year and have `?` in one of the two day fields. Read with seconds
  // first, those positions are the hour and the month.
  if (fields.length === 6 && (fields[2] === '?' || fields[4] === '?'))
    return 'uses AWS cron syntax: leave out the year, and count weekdays from 0 for Sunday'
  if (/,\s|\s,/.test(cron)) return 'has a space next to a comma: write a list as 9,17'
  if (/^(\d{1,2}:\d\d(:\d\d)?|[a-z]+)$/i.test(cron)) return `is not a cron line: ${example}`
  return null
}

function timeOf(argument: string, value: unknown): number {
  // `Number` would also convert null and arrays to timestamps.
  if (typeof value !== 'number' && (typeof value !== 'object' || value === null || Array.isArray(value))) {
    throw refuse(argument, 'must be a Date, or milliseconds since 1970')
  }
  return checkNumber(argument, Number(value), 0, Number.MAX_SAFE_INTEGER)
}

/**
 * Returns the schedule to store when `added` replaces `known`. If both have the same times, the
 * next due time of `known` is kept. So a page can set the schedule on every load without delaying
 * or repeating a task. Otherwise the next due time is calculated from now.
 */
export function replaceSchedule(added: Schedule, known: Schedule | null, now: number): Schedule {
  if (known === null) return added
  const { cron, tz, every, next, served, last } = known
  const replaced = { ...added, ...(last === undefined ? {} : { last }) }
  const wanted = added.start ?? 0
  // STORED(0.1): Its schedules may lack `start`. For those, assume that the start is
  // unchanged if `next` is a whole number of intervals after the new start.
  const start = known.start ?? (every > 0 && (next - wanted) % every === 0 ? wanted : 0)
  const isSame = cron === added.cron && tz === added.tz && every === added.every && start === wanted
  if (isSame && next !== 0) return { ...replaced, next: nextTime(known, now), served }
  return { ...replaced, next: firstAfter(added, now), served: Math.max(served ?? 0, now) }
}

/**
 * Returns the first time after `after`, or 0 if there is none. Both are in milliseconds since 1970.
 */
function firstAfter({ cron, tz, every, start = 0 }: Omit<Schedule, 'template'>, after: number): number {
  if (cron !== '') return cronAfter(cron, tz, Math.max(after, start - 1))
  if (start === 0) return after + every
  return after < start ? start : start + (Math.floor((after - start) / every) + 1) * every
}

/**
 * Returns the stored `next`, or the first time after `served` if the clock has passed that mark.
 * A clock that was behind has lowered `next`, and its correction must not repeat the times between.
 * Up to the mark, `next` holds, because the mark may come from a clock that was far ahead.
 */
function nextUnserved(schedule: Schedule, now: number): number {
  const { next, served } = schedule
  if (next === 0 || served === undefined || now < served) return next
  if (next === served && now < served + ON_TIME_MS) return next
  const first = firstAfter(schedule, served)
  return first === 0 ? 0 : Math.max(next, first)
}

/**
 * Returns when the next task is due. Normally this is the stored `next`.
 *
 * But a dispatcher whose clock was ahead may have added tasks early, and advanced `next` too far.
 * If `next` is later than the schedule's first time after `now`, that first time is returned
 * instead. The exception is a task that was added less than one interval early: it counts as on
 * time, so `next` stays.
 */
export function nextTime(schedule: Schedule, now: number): number {
  const { cron, tz, every, start = 0 } = schedule
  const next = nextUnserved(schedule, now)
  if (next !== 0 && next <= now) return next
  const first = firstAfter(schedule, now)
  if (next === 0 || first === 0) return Math.max(next, first)
  // An interval without `start` has no fixed times, so it simply waits at most one interval.
  if (next <= first || (cron === '' && start === 0)) return Math.min(next, first)
  // `next` is too far ahead. `last` is the time before it, whose task has already been added.
  const last = cron === '' ? next - every : cronBefore(cron, tz, next)
  return isServed(schedule, last, now) ? next : first
}

/**
 * True if a task that was added at `at` counts as the task for the scheduled `time`. It must be
 * early by less than the gap from `time` to the next scheduled time, or by less than a minute if
 * there is no next time.
 */
export const isServed = (schedule: Schedule, time: number, at: number): boolean =>
  time - at < (firstAfter(schedule, time) || time + LATE_MAX) - time

/** What a schedule must do now. */
interface DueTimes {
  /** The times that get a task now, in milliseconds since 1970. */
  readonly due: readonly number[]
  /** The schedule's next time after these. */
  readonly next: number
}

/**
 * Returns the times that get a task at `now`, according to the schedule's `missed` rule. Their
 * number is limited by `room` (how many tasks the caller can add, at least 1), by TASKS_MAX and by
 * the size of a transaction. Throws BadArguments if this device does not know the time zone.
 */
export function dueTimes(schedule: Schedule, now: number, room: number = TASKS_MAX): DueTimes {
  const { missed, template, cron, tz, every } = schedule
  let next = nextUnserved(schedule, now)
  if (next === 0 || next > now) return { due: [], next }
  if (missed === 'all') {
    const most = Math.min(room, TASKS_MAX, Math.max(1, Math.floor(TASKS_BYTES_MAX / encodeRecord(template).length)))
    const due: number[] = []
    for (; next !== 0 && next <= now && due.length < most; next = firstAfter(schedule, next)) due.push(next)
    return { due, next }
  }
  // With `once` and `skip`, only the latest time that has passed can get a task.
  const latest = cron === '' ? next + Math.floor((now - next) / every) * every : cronBefore(cron, tz, now + 1)
  const time = Math.max(next, latest)
  return { due: missed === 'skip' && time < now - LATE_MAX ? [] : [time], next: firstAfter(schedule, time) }
}
