// Finds zones and dates that the platform accepts, but may read otherwise than their author does.
import type { KeeperError } from '../../base/errors.ts'
import { refuse } from '../../client/arguments.ts'

/**
 * Matches abbreviations such as BST, which means Dhaka, and EST, which has no daylight saving time.
 * The exceptions are IANA names that mean what they seem to.
 */
const ABBREVIATION = /^(?!UTC|UCT|GMT|[CEMW]ET|HST|PRC|RO[CK])[a-z]{3}$/i
/** Matches a date without a leading year or a month's name, which has its numbers in any order. */
const UNORDERED_DATE =
  /^(?!\d{4}\D|.*\b(jan|feb|ma[ry]|apr|ju[nl]|aug|sep|oct|nov|dec))(?=.*:).*\d+[.,/ -]+\d+[.,/ -]+\d/i
/** Matches a date with the abbreviation of a zone, which the parser would combine with `tz`. */
const ZONED_DATE = /:.*\b(UTC?|GMT|[ECMP][SD]T)\b/i

/** Returns the BadArguments for the ambiguous times of a cron schedule, or null if they are clear. */
export function ambiguityOf(cron: string, zone: unknown, argument: 'tz' | 'timezone'): KeeperError | null {
  if (typeof zone === 'string' && ABBREVIATION.test(zone))
    return refuse(argument, `${zone} is an ambiguous abbreviation: write an IANA name such as Europe/London`)
  if (UNORDERED_DATE.test(cron.trim()) || ZONED_DATE.test(cron))
    return refuse('cron', `${cron} is an ambiguous date: write it as 2099-02-01T09:00, and give its zone as tz`)
  return null
}
