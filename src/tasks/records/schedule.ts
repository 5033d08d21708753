import { concat, fromUtf8, utf8 } from '../../base/bytes.ts'
import { checkObject, refuse } from '../../client/arguments.ts'
import { checkNumber } from '../names.ts'
import { cronAfter, cronBefore, isZone } from './cron-line.ts'
import { Fields, malformed } from './fields.ts'
import { decodeRecord, encodeRecord, type TaskRecord } from './task-record.ts'

/**
 * When a schedule adds tasks: at the times of a cron line, or at an interval.
 *
 * - `cron` has five fields; a sixth one in front has seconds. `tz` (or `timezone`) is an IANA name
 *   such as `Europe/Vienna`. Default: UTC.
 * - `every` is the interval in milliseconds, 100 or more. Fractions are rounded.
 * - `start`, a Date or milliseconds since 1970, is the first time that counts. Intervals count from
 *   there, by default from now. If it has passed, a cron line begins now, and a new interval counts
 *   the times since then as missed.
 */
export type ScheduleTimes =
  | {
      readonly cron: string
      readonly tz?: string
      readonly timezone?: string
      readonly start?: Date | number
    }
  | { readonly every: number; readonly start?: Date | number }

/**
 * What to do about times that have passed while no dispatcher ran, or while the queue was paused or
 * full: add one task for the latest of them (`once`, the default), one for each (`all`), or none
 * (`skip`). `skip` still adds the latest one if it is less than a minute old.
 */
export type MissedTimes = 'skip' | 'once' | 'all'

/**
 * What to do when a time comes while the task of an earlier one has not ended: add a task all the
 * same (`allow`, the default), or skip that time (`skip`). `skip` cannot be combined with the rule
 * `all` for missed times.
 */
export type OverlapRule = 'allow' | 'skip'

/** A schedule as it is stored. */
export interface Schedule {
  /** A cron line, or '' for an interval. */
  readonly cron: string
  /** The time zone, an IANA name; '' for an interval. */
  readonly tz: string
  /** Milliseconds; 0 for cron. */
  readonly every: number
  readonly missed: MissedTimes
  /** The next time, in milliseconds since 1970; 0: there is none. */
  readonly next: number
  /**
   * The `start` that the page gave, in milliseconds since 1970; 0: none. Left out by earlier
   * builds.
   */
  readonly start?: number
  /** Left out: `allow`. */
  readonly overlap?: OverlapRule
  /** The id of the task that it has added last, if `overlap` needs it. */
  readonly last?: string
  /** The record of each task that it adds. */
  readonly template: TaskRecord
}

const EVERY_MIN = 100
const EVERY_MAX: number = 366 * 24 * 3600 * 1000
/**
 * With `missed: 'skip'`, a time gets no task if that would be added more than this number of
 * milliseconds late.
 */
const LATE_MAX = 60_000
/** How many tasks one transaction adds at most. */
const TASKS_MAX = 32
/** How many bytes these tasks may have together. */
const TASKS_BYTES_MAX: number = 512 * 1024
/**
 * If a new schedule would add more tasks than this for times that have passed, its `start` must be
 * a mistake.
 */
const BACKLOG_MAX = 100_000

const oneOf = <T extends string>(argument: string, value: unknown, allowed: readonly T[]): T => {
  const found = allowed.find((one) => one === value)
  if (found === undefined) throw refuse(argument, `must be ${allowed.join(', ').replace(/, (?=[^,]*$)/, ' or ')}`)
  return found
}

/**
 * A new schedule. Throws BadArguments, which names what is wrong. `now`: milliseconds since 1970 on
 * the dispatcher's clock.
 */
export function newSchedule(
  times: ScheduleTimes,
  missed: unknown,
  template: TaskRecord,
  now: number,
  overlap: unknown = 'allow',
): Schedule {
  const rules = {
    missed: oneOf('missed', missed ?? 'once', ['skip', 'once', 'all']),
    ...(oneOf('overlap', overlap, ['allow', 'skip']) === 'skip' ? { overlap: 'skip' as const } : {}),
  }
  if (rules.overlap === 'skip' && rules.missed === 'all') {
    throw refuse('overlap', 'cannot be skip where missed is all: each missed time would have its task at once')
  }
  const schedule = { ...timesOf(times), ...rules, next: 0, template }
  const { cron, every, start } = schedule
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
  if (next === 0) throw refuse('cron', `${cron} has no time to come`)
  return { ...schedule, next }
}

function timesOf(times: ScheduleTimes): Pick<Schedule, 'cron' | 'tz' | 'every'> & { readonly start: number } {
  const { cron, tz, timezone, every, start } = checkObject(times, 'times') as Partial<Record<string, unknown>>
  const from = start === undefined ? 0 : Math.round(timeOf('start', start))
  if (cron === undefined) {
    const interval = Math.round(checkNumber('every', every, EVERY_MIN, EVERY_MAX))
    // In a record, a `start` of 0 means none. An interval that starts in 1970 may as well start one
    // interval later.
    return { cron: '', tz: '', every: interval, start: start === undefined ? 0 : from || interval }
  }
  if (typeof cron !== 'string' || cron.trim() === '') throw refuse('cron', 'must be a line such as 0 9 * * 1-5')
  const mistake = mistakeIn(cron.trim())
  if (mistake !== null) throw refuse('cron', `${cron} ${mistake}`)
  if (every !== undefined) throw refuse('every', 'does not go with cron: give one of them')
  if (tz !== undefined && timezone !== undefined && tz !== timezone) {
    throw refuse('timezone', 'and tz are the same option: give one of them')
  }
  const zone = tz ?? timezone ?? 'UTC'
  if (isZone(zone)) return { cron, tz: zone, every: 0, start: from }
  throw refuse(tz === undefined ? 'timezone' : 'tz', 'must be a time zone such as Europe/Vienna')
}

/** Names a spelling of another scheduler, which would be misread or refused for a wrong reason. */
function mistakeIn(cron: string): string | null {
  const fields = cron.split(/\s+/)
  const example = 'write five fields, such as 0 9 * * 1 for Mondays at 09:00'
  // AWS has a year last and a `?` for one of the days. With seconds first, these are an hour and a
  // month.
  if (fields.length === 6 && (fields[2] === '?' || fields[4] === '?'))
    return 'is in the spelling of AWS: leave out the year, and count weekdays from 0 for Sunday'
  if (/,\s|\s,/.test(cron)) return 'has a blank beside a comma: write a list as 9,17'
  if (/^\d{1,2}([./-])\d{1,2}\1\d{2,4}\b.*:/.test(cron) && !/^\d{1,2}\/\d/.test(cron))
    return 'is an ambiguous date: write it as 2099-02-01T09:00'
  if (/^(\d{1,2}:\d\d(:\d\d)?|[a-z]+)$/i.test(cron)) return `is no cron line: ${example}`
  return null
}

function timeOf(argument: string, value: unknown): number {
  // `Number` would make times of null and of lists, too.
  if (typeof value !== 'number' && (typeof value !== 'object' || value === null || Array.isArray(value))) {
    throw refuse(argument, 'must be a Date, or milliseconds since 1970')
  }
  return checkNumber(argument, Number(value), 0, Number.MAX_SAFE_INTEGER)
}

/**
 * The schedule that replaces `known`. With the same times it goes on where it is, so that a page
 * can set it whenever it opens, and neither delays nor repeats a task. With other times it begins
 * now.
 */
export function replaceSchedule(added: Schedule, known: Schedule | null, now: number): Schedule {
  if (known === null) return added
  const { cron, tz, every, next, last } = known
  const replaced = { ...added, ...(last === undefined ? {} : { last }) }
  const wanted = added.start ?? 0
  // Records of earlier builds do not have it. There `wanted` counts as the old start if `next` is
  // whole intervals after it.
  const start = known.start ?? (every > 0 && (next - wanted) % every === 0 ? wanted : 0)
  const isSame = cron === added.cron && tz === added.tz && every === added.every && start === wanted
  return { ...replaced, next: isSame && next !== 0 ? nextTime(known, now) : firstAfter(added, now) }
}

/** The first time after `after`, both in milliseconds since 1970; 0: there is none. */
function firstAfter({ cron, tz, every, start = 0 }: Omit<Schedule, 'template'>, after: number): number {
  if (cron !== '') return cronAfter(cron, tz, Math.max(after, start - 1))
  if (start === 0) return after + every
  return after < start ? start : start + (Math.floor((after - start) / every) + 1) * every
}

/**
 * When the schedule adds its next task, by the clock that says `now`. This is the stored `next`,
 * unless that is later than the first time from now on. Then another clock, which was ahead, has
 * moved the schedule on too far, and it goes back to that first time. But if its latest task was
 * early by less than one interval, that task counts for its time, and `next` stays.
 */
export function nextTime(schedule: Schedule, now: number): number {
  const { cron, tz, every, next, start = 0 } = schedule
  if (next !== 0 && next <= now) return next
  const first = firstAfter(schedule, now)
  if (next === 0 || first === 0) return Math.max(next, first)
  if (next <= first || (cron === '' && start === 0)) return Math.min(next, first)
  const last = cron === '' ? next - every : cronBefore(cron, tz, next)
  return isServed(schedule, last, now) ? next : first
}

/**
 * Does a task that was added at `at`, before its time, count for this time? It does if it was early
 * by less than the interval that follows, or by less than a minute if no time follows.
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
 * The times that get a task at `now`, by the schedule's rule for missed times: at most `room` (1 or
 * more), at most 32, and no more than fit into one transaction. Throws BadArguments if this device
 * does not know the time zone.
 */
export function dueTimes(schedule: Schedule, now: number, room: number = TASKS_MAX): DueTimes {
  const { missed, template, cron, tz, every } = schedule
  let { next } = schedule
  if (next === 0 || next > now) return { due: [], next }
  if (missed === 'all') {
    const most = Math.min(room, TASKS_MAX, Math.max(1, Math.floor(TASKS_BYTES_MAX / encodeRecord(template).length)))
    const due: number[] = []
    for (; next !== 0 && next <= now && due.length < most; next = firstAfter(schedule, next)) due.push(next)
    return { due, next }
  }
  const latest = cron === '' ? next + Math.floor((now - next) / every) * every : cronBefore(cron, tz, now + 1)
  const time = Math.max(next, latest)
  return { due: missed === 'skip' && time < now - LATE_MAX ? [] : [time], next: firstAfter(schedule, time) }
}

export function encodeSchedule({ template, ...rest }: Schedule): Uint8Array<ArrayBuffer> {
  const header = utf8(JSON.stringify({ v: 1, ...rest }))
  const length = new Uint8Array(4)
  new DataView(length.buffer).setUint32(0, header.length)
  return concat([length, header, encodeRecord(template)])
}

/** The stored schedule, or null if it cannot be read. */
export function readSchedule(bytes: Uint8Array | null): Schedule | null {
  try {
    if (bytes === null || bytes.length < 4) return null
    const length = new DataView(bytes.buffer, bytes.byteOffset).getUint32(0)
    const header: unknown = JSON.parse(fromUtf8(bytes.subarray(4, 4 + length)))
    if (typeof header !== 'object' || header === null) throw malformed('header')
    const field = new Fields(header as Readonly<Record<string, unknown>>)
    return {
      cron: field.text('cron'),
      tz: field.text('tz'),
      // Pages of earlier builds wrote fractions, which their dispatchers could not handle.
      every: Math.round(field.amount('every')),
      missed: field.oneOf('missed', ['skip', 'once', 'all']),
      next: Math.round(field.amount('next')),
      ...(field.has('start') ? { start: Math.round(field.amount('start')) } : {}),
      ...(field.has('overlap') ? { overlap: field.oneOf('overlap', ['allow', 'skip']) } : {}),
      ...(field.has('last') ? { last: field.text('last') } : {}),
      template: decodeRecord(bytes.subarray(4 + length)),
    }
  } catch {
    return null
  }
}
