// @module-tag full
import { describe, expect, test } from 'vitest'
import { cronAfter, cronBefore } from '../../../src/task-model/records/cron-line.ts'

const MINUTE = 60_000
const HOUR = 60 * MINUTE
const DAY = 24 * HOUR

/** What a clock on the wall shows, as if it were UTC. */
function wallClock(tz: string): (at: number) => number {
  const format = new Intl.DateTimeFormat('en-US', {
    timeZone: tz,
    hourCycle: 'h23',
    year: 'numeric',
    month: 'numeric',
    day: 'numeric',
    hour: 'numeric',
    minute: 'numeric',
  })
  return (at) => {
    const part = Object.fromEntries(format.formatToParts(at).map(({ type, value }) => [type, Number(value)]))
    const { year = 0, month = 0, day = 0, hour = 0, minute = 0 } = part
    return Date.UTC(year, month - 1, day, hour, minute)
  }
}

/** The days of the year on which the clocks change. */
function changes(tz: string, year: number): number[] {
  const show = wallClock(tz)
  const offset = (at: number): number => show(at) - at
  const days = Array.from({ length: 365 }, (_, day) => Date.UTC(year, 0, 1) + day * DAY)
  return days.filter((day) => offset(day) !== offset(day + DAY))
}

interface Line {
  readonly cron: string
  readonly minutes: readonly number[]
  /** Null: each. */
  readonly hours: readonly number[] | null
}

const range = (from: number, to: number, step = 1): number[] =>
  Array.from({ length: Math.floor((to - from) / step) + 1 }, (_, i) => from + i * step)

const LINES: readonly Line[] = [
  { cron: '0 2 * * *', minutes: [0], hours: [2] },
  { cron: '30 2,14 * * *', minutes: [30], hours: [2, 14] },
  { cron: '0,30 1-3 * * *', minutes: [0, 30], hours: [1, 2, 3] },
  { cron: '*/15 0-2 * * *', minutes: range(0, 59, 15), hours: [0, 1, 2] },
  { cron: '* 1 * * *', minutes: range(0, 59), hours: [1] },
  { cron: '10-20 0 * * *', minutes: range(10, 20), hours: [0] },
  { cron: '45 */2 * * *', minutes: [45], hours: range(0, 23, 2) },
  { cron: '0 0-12/3 * * *', minutes: [0], hours: [0, 3, 6, 9, 12] },
  { cron: '@daily', minutes: [0], hours: [0] },
  { cron: '*/15 * * * *', minutes: range(0, 59, 15), hours: null },
  { cron: '30 0-23 * * *', minutes: [30], hours: null },
  { cron: '@hourly', minutes: [0], hours: null },
]

/**
 * Simulates a cron line minute by minute. A line for every hour runs whenever the clock shows one
 * of its times. A line that names its hours runs when the clock reaches or passes such a time for
 * the first time.
 */
function reference({ minutes, hours }: Line, shown: readonly number[], from: number): number[] {
  const isMeant = (local: number): boolean =>
    minutes.includes((local / MINUTE) % 60) && (hours === null || hours.includes(((local / HOUR) % 24) | 0))
  const found: number[] = []
  let latest = shown[0] as number
  for (const [minute, local] of shown.entries()) {
    let runs = hours === null && isMeant(local)
    for (let passed = latest + MINUTE; hours !== null && passed <= local; passed += MINUTE) runs ||= isMeant(passed)
    latest = Math.max(latest, local)
    if (runs && minute > 0) found.push(from + minute * MINUTE)
  }
  return found
}

describe('on the days when the clocks change', () => {
  test.each([
    ['Europe/Berlin', 2026],
    ['Europe/Dublin', 2026],
    ['America/New_York', 2026],
    ['America/St_Johns', 2026],
    ['Australia/Sydney', 2026],
    // By half an hour.
    ['Australia/Lord_Howe', 2026],
    // At a quarter to three.
    ['Pacific/Chatham', 2026],
    // By two hours.
    ['Antarctica/Troll', 2026],
    // At midnight.
    ['America/Santiago', 2026],
    ['America/Havana', 2026],
    ['Africa/Cairo', 2026],
    ['Asia/Beirut', 2026],
    ['America/Sao_Paulo', 2018],
    // From 23:00 to midnight.
    ['America/Nuuk', 2026],
  ])('each cron expression fires at the right times in %s', (tz, year) => {
    const days = changes(tz, year)
    expect(days).toHaveLength(2)
    const show = wallClock(tz)
    for (const day of days) {
      const from = day - 2 * HOUR
      const shown = range(0, 38 * 60).map((minute) => show(from + minute * MINUTE))
      const to = from + 38 * HOUR
      for (const line of LINES) {
        const found: number[] = []
        for (let at = cronAfter(line.cron, tz, from); at <= to; at = cronAfter(line.cron, tz, at)) {
          found.push(at)
          expect(cronBefore(line.cron, tz, at + 1)).toBe(at)
        }
        const inWords = (times: readonly number[]) => times.map((at) => new Date(at).toISOString())
        expect(inWords(found), `${line.cron} in ${tz}`).toEqual(inWords(reference(line, shown, from)))
      }
    }
  })
})

test('a date is a cron expression that fires once', () => {
  const at = Date.UTC(2027, 5, 1, 7)
  for (const date of ['2027-06-01T09:00:00', '2027-06-01T07:00:00Z']) {
    expect(cronAfter(date, 'Europe/Vienna', at - 1)).toBe(at)
    expect(cronAfter(date, 'Europe/Vienna', at)).toBe(0)
    expect(cronBefore(date, 'Europe/Vienna', at + 1)).toBe(at)
    expect(cronBefore(date, 'Europe/Vienna', at)).toBe(0)
  }
})

test('a cron expression with years stops firing after them', () => {
  const [first, last] = [Date.UTC(2027, 0, 1), Date.UTC(2028, 0, 1)]
  expect(cronAfter('0 0 0 1 1 * 2027-2028', 'UTC', 0)).toBe(first)
  expect(cronAfter('0 0 0 1 1 * 2027-2028', 'UTC', last)).toBe(0)
  expect(cronBefore('0 0 0 1 1 * 2027-2028', 'UTC', Date.UTC(2100, 0, 1))).toBe(last)
  expect(cronBefore('0 0 0 1 1 * 2027-2028', 'UTC', first)).toBe(0)
})

test.each([
  ['61 * * * *', 'Invalid value for minute: 61'],
  ['0 25 * * *', 'Invalid value for hour: 25'],
  ['0 0 32 1 *', 'Invalid value for day: 32'],
  ['0 0 1 13 *', 'Invalid value for month: 13'],
  ['0 22-2 * * *', 'From value is larger than to value'],
  ['* * *', 'exactly five, six, or seven space separated parts are required'],
])('%s is refused, since: %s', (cron, why) => {
  expect(() => cronAfter(cron, 'UTC', 0)).toThrow(
    expect.objectContaining({ code: 'BadArguments', path: 'cron', message: expect.stringContaining(why) }),
  )
})
