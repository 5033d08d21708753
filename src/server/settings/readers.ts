// The readers of single settings. Each accepts the forms that have only one meaning, and throws
// BadArguments for the others.
//
// An origin may have capitals, a path or `:443`, but needs a scheme and has no wildcard in its
// host. `1.000` and `1,000` are ambiguous numbers. A token must not be empty. Undecodable bytes are
// refused in any value, and so is a ` # comment` that Docker or systemd has left in it.
import { type Given, refuseSetting, unquoted, type Warn } from './sources.ts'

/** Returns the value of a setting that was given, or undefined to leave it at its default. */
export type Reader<T> = (given: Given, warn: Warn) => T | undefined

/** What U+FFFD in a value means: Node puts it in place of the bytes that it cannot decode. */
export const NOT_UTF8 = 'has bytes that are not UTF-8: save its file as UTF-8'

/** Says how an environment file has garbled a value. Returns null if there is no sign of that. */
export function damageIn(text: string): string | null {
  if (text.includes('\ufffd')) return NOT_UTF8
  // Docker and systemd take a comment at the end of a line for a part of the value.
  return /\s#\s/.test(text) ? 'contains a comment: move that to a line of its own' : null
}

export function readText(given: Given): string {
  if (typeof given.value !== 'string') throw refuseSetting(given, 'must be a string')
  const damage = damageIn(given.value)
  if (damage !== null) throw refuseSetting(given, damage)
  return unquoted(given.value)
}

export function readBoolean(given: Given): boolean {
  if (typeof given.value === 'boolean') return given.value
  const text = given.isText ? readText(given) : ''
  if (!/^(true|yes|on|1|false|no|off|0)$/i.test(text)) throw refuseSetting(given, 'must be true or false')
  return /^(true|yes|on|1)$/i.test(text)
}

/** Reads a list. Its text may have commas or blanks between the entries, or be a JSON array. */
export function readList(given: Given): readonly unknown[] {
  if (!given.isText && !Array.isArray(given.value)) throw refuseSetting(given, 'must be a list')
  const split = (text: string): readonly string[] =>
    readText({ ...given, value: text })
      .replace(/^\[(.*)\]$/s, '$1')
      .match(/[^\s,"']+/g) ?? []
  return [given.value].flat().flatMap<unknown>((one) => (typeof one === 'string' ? split(one) : [one]))
}

export interface Units {
  readonly expected: string
  /** The factor of each unit, by its name in lower case. */
  readonly factors: Readonly<Record<string, number>>
  /** The factor of a number without a unit. Default: 1. */
  readonly bare?: number
}

export const COUNT: Units = { expected: 'a number', factors: {} }
export const DAYS: Units = { expected: 'a number of days, or never', factors: { d: 1, day: 1, days: 1 } }
export const MILLISECONDS: Units = {
  expected: 'a number of milliseconds, or a time such as 30s',
  factors: { ms: 1, s: 1000, min: 60_000, h: 3_600_000, d: 86_400_000, days: 86_400_000 },
}
/** A time that is read into milliseconds, but in which a number without a unit means seconds. */
export const SECONDS: Units = { ...MILLISECONDS, expected: 'a number of seconds, or a time such as 2min', bare: 1000 }
export const BYTES: Units = {
  expected: 'a number of bytes, or a size such as 10GB or 512MiB',
  // A single letter is a binary unit, as in nginx, Docker and systemd.
  factors: Object.fromEntries([
    ['b', 1],
    ...[...'kmgt'].flatMap((prefix, i) =>
      ['b', 'ib', 'i', ''].map((rest) => [prefix + rest, (rest === 'b' ? 1000 : 1024) ** (i + 1)]),
    ),
  ]),
}

function amountIn(text: string, { factors, bare = 1 }: Units): number {
  if (/^(never|unlimited|infinity)$/.test(text)) return Number.POSITIVE_INFINITY
  const [, digits, unit] = /^([\d.]+) *([a-z]+)$/.exec(text) ?? []
  return unit === undefined ? Number(text || Number.NaN) * bare : Math.round(Number(digits) * Number(factors[unit]))
}

/**
 * Returns the reader of a number. People often write 0 for "no limit", so `zero` says what happens
 * to it. It is refused where no page could be served with it.
 */
export const amountReader =
  (units: Units, zero: 'accepted' | 'warns' | 'refused', most = Number.POSITIVE_INFINITY): Reader<number> =>
  (given, warn) => {
    const { name, value } = given
    if (value === null) return undefined
    const amount =
      typeof value === 'string' ? amountIn(unquoted(value).toLowerCase().replaceAll('_', ''), units) : value
    if (typeof amount !== 'number' || !(amount >= 0)) throw refuseSetting(given, `must be ${units.expected}`)
    if (amount > most) throw refuseSetting(given, `must be at most ${most}`)
    if (amount === 0 && zero === 'refused') throw refuseSetting(given, 'must be above 0')
    if (amount === 0 && zero === 'warns') warn(`${name} is 0, which allows nothing. For no limit, write "unlimited".`)
    const text = typeof value === 'string' ? unquoted(value) : ''
    if (/^[1-9]\d{0,2}\.\d{3}(?![\de])/.test(text))
      throw refuseSetting(given, 'has a dot that may separate thousands: write 1500 or 1_500, or else 1.5')
    if (units === MILLISECONDS && /^[1-9]\d{0,2}$/.test(text))
      warn(`${name} has no unit, so it is read as ${amount} milliseconds. Write ${amount}s or ${amount}ms.`)
    return amount
  }

/** Reads a size in bytes, which may be `Infinity`. */
export function readSize(given: Given, warn: Warn): number | undefined {
  const size = amountReader(BYTES, 'refused')(given, warn)
  if (size !== undefined && size % 1 > 0) throw refuseSetting(given, 'must be a whole number of bytes, or have a unit')
  return size
}

export function readRetention(given: Given, warn: Warn): number | undefined {
  const days = amountReader(DAYS, 'accepted')(given, warn)
  if (days !== 0) return days
  warn(`${given.name} is 0, which is read as "never": no log expires.`)
  return Number.POSITIVE_INFINITY
}

/** Returns the origin of an address as browsers send it, or null if no page can have it. */
function originOf(text: string): string | null {
  // Sandboxed frames send `null`.
  if (text === 'null') return text
  if (!/^[a-z][\w+.-]*:\/\/[^*;]*$/i.test(text) || /^wss?:/i.test(text)) return null
  try {
    // `URL.origin` is opaque for the schemes of apps and extensions, such as `capacitor://localhost`.
    const { protocol, host } = new URL(text)
    return `${protocol}//${host}`
  } catch {
    return null
  }
}

export function readOrigins(given: Given, warn: Warn): readonly string[] | undefined {
  const entries = readList(given).map((value) => readText({ ...given, value }))
  if (entries.join() === '*') return undefined
  const origins = entries.map(originOf)
  const valid = origins.filter((one) => one !== null)
  const expected = 'with a scheme and without wildcards, such as https://app.example.org'
  // A program may pass an empty list on purpose, to admit only clients that are not pages.
  if (valid.length === 0 && (given.isText || entries.length > 0))
    throw refuseSetting(given, `must be the origins of your pages, ${expected}`)
  for (const [i, origin] of origins.entries())
    if (origin === null) warn(`Entry ${i + 1} of ${given.name} admits no page. It must be an origin, ${expected}.`)
  return valid
}

/** Returns the token as typed, because pages may present it that way: see `acceptedTokens`. */
export function readToken(given: Given): string {
  if (readText(given) === '') throw refuseSetting(given, 'is empty, so it would protect nothing: give it a value')
  return given.value as string
}
