// Schedules add a task at recurring times. This file has their options and their stored format.
import { concat, fromUtf8, utf8 } from '../../base/bytes.ts'
import { Fields, malformed } from './fields.ts'
import { decodeRecord, encodeRecord, type TaskRecord } from './task-record.ts'

/**
 * When a schedule adds tasks: at the times of a cron expression, or at a fixed interval.
 *
 * - `cron` has five fields, or six with seconds first. `tz` (or `timezone`) is an IANA name such as
 *   `Europe/Vienna`, and defaults to UTC. An ambiguous abbreviation such as `BST` is refused.
 * - `every` is the interval in milliseconds, from 100 ms to 366 days. Fractions are rounded.
 * - `start`, a Date or milliseconds since 1970, is the earliest time for a task. Intervals are
 *   counted from it, by default from now. If it is in the past, a cron schedule begins now, and a
 *   new interval schedule treats the times since then as missed.
 *
 * The fields of `cron` are minute, hour, day of the month, month, and day of the week, where 0 and
 * 7 are Sunday. Besides lists, ranges, steps and names, they accept `L` (the last day), `15W` (the
 * weekday nearest to the 15th) and `FRI#2` (the second Friday). If both day fields are set, a day
 * needs to match only one of them. `@hourly`, `@daily`, `@weekly`, `@monthly` and `@yearly` also
 * work. For a single run, `cron` can be a date such as `2099-02-01T09:00`. An ambiguous date is
 * refused with `BadArguments`.
 *
 * When daylight saving time begins or ends, an expression with fixed hours runs once for each of
 * its local times, and a skipped time runs right after the jump. An expression for every hour, such
 * as `0,30 * * * *`, follows elapsed time.
 *
 * Schedules follow the dispatcher's clock, or with the option `server` that of the leading server,
 * so a wrong clock on another page does no harm. Correcting a clock that was behind repeats
 * nothing, and applies `missed` to the jump. A clock that was far ahead blocks nothing, but after
 * its correction, earlier times can run a second time.
 *
 * A schedule stores a *mark*, the latest time that it has served. At first that is its creation,
 * except for an interval with a `start`. It continues after the mark, which never decreases until
 * `unschedule`. While the dispatcher's clock is behind the mark, the schedule follows that clock
 * and applies `missed` to its jumps, so times before the mark can run again. A run that is due
 * exactly at the mark still happens, unless the clock jumps past it by two seconds or more.
 *
 * A stored schedule keeps an ambiguous zone or date, and a call may repeat it.
 */
export type ScheduleTimes =
  | {
      /** A cron expression with five fields, or six with seconds first. */
      readonly cron: string
      /** The IANA time zone of the expression. The default is UTC. */
      readonly tz?: string
      /** An alias of `tz`. */
      readonly timezone?: string
      /** The earliest time for a task, as a Date or in milliseconds since 1970. */
      readonly start?: Date | number
    }
  | { readonly every: number; readonly start?: Date | number }

/**
 * What a schedule does about times that passed while no dispatcher ran, or while the queue was
 * paused or full.
 *
 * - `once` (the default) adds one task, for the latest missed time.
 * - `all` adds one task for each missed time.
 * - `skip` adds none, except for the latest time if that is less than a minute ago.
 */
export type MissedTimes = 'skip' | 'once' | 'all'

/**
 * What a schedule does when a task is due while its previous task has not ended: `allow` (the
 * default) adds the task anyway, and `skip` skips this time. `skip` cannot be combined with
 * `missed: 'all'`.
 */
export type OverlapRule = 'allow' | 'skip'

/** A schedule as it is stored. */
export interface Schedule {
  /** A cron expression, or '' for an interval. */
  readonly cron: string
  /** The time zone, an IANA name; '' for an interval. */
  readonly tz: string
  /** The interval in milliseconds; 0 for a cron schedule. */
  readonly every: number
  readonly missed: MissedTimes
  /** When the next task is due, in milliseconds since 1970; 0 if never. */
  readonly next: number
  /**
   * The latest time that has had its turn, in milliseconds since 1970. At first it is the time at
   * which the schedule began. Unlike `next`, it never decreases.
   *
   * STORED(0.1): Its schedules may lack this and `start`.
   */
  readonly served?: number | undefined
  /** The `start` option in milliseconds since 1970; 0 if none was given. */
  readonly start?: number
  /** Omitted for `allow`. */
  readonly overlap?: OverlapRule
  /** The id of the task that was added last. Only stored for `overlap: 'skip'`. */
  readonly last?: string
  /** The stored form of the task to add. Each added task is a copy of it. */
  readonly template: TaskRecord
}

/**
 * Encodes a schedule: four bytes with the header's length, the header in JSON, and the template
 * record.
 */
export function encodeSchedule({ template, ...rest }: Schedule): Uint8Array<ArrayBuffer> {
  const header = utf8(JSON.stringify({ v: 1, ...rest }))
  const length = new Uint8Array(4)
  new DataView(length.buffer).setUint32(0, header.length)
  return concat([length, header, encodeRecord(template)])
}

/** Decodes a stored schedule. Returns null if it is invalid. */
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
      // STORED(0.1): Its times may have fractions.
      every: Math.round(field.amount('every')),
      missed: field.oneOf('missed', ['skip', 'once', 'all']),
      next: Math.round(field.amount('next')),
      ...(field.has('served') ? { served: Math.round(field.amount('served')) } : {}),
      ...(field.has('start') ? { start: Math.round(field.amount('start')) } : {}),
      ...(field.has('overlap') ? { overlap: field.oneOf('overlap', ['allow', 'skip']) } : {}),
      ...(field.has('last') ? { last: field.text('last') } : {}),
      template: decodeRecord(bytes.subarray(4 + length)),
    }
  } catch {
    return null
  }
}
