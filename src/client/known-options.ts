import { checkObject } from './arguments.ts'

/**
 * A table of the options that a call accepts. The value of each option is a space-separated list of
 * wrong names that callers may try, for the hint "did you mean …?". The type requires every key of
 * `T`, so that a new option cannot be forgotten in the table.
 */
export type WrongNames<T> = { readonly [K in keyof T]-?: string }

/** The unknown keys that were already reported, for each table of options. */
const warned = new WeakMap<object, Set<string>>()
/**
 * The most unknown keys that are reported for each table. A program may pass an object with many
 * unrelated properties as options.
 */
const WARNINGS_MAX = 20

/**
 * Checks the options of a public call, and returns them. Throws BadArguments unless they are an
 * object. An unknown key causes one console warning, which suggests the option that was probably
 * meant. It is not an error, because programs may pass objects that also have unrelated properties.
 * `path` names the object if it is nested in other options.
 */
export function checkOptions<T extends object>(options: T, known: WrongNames<T>, path = ''): T {
  checkObject(options, path || 'options')
  for (const key in options) {
    if (!Object.hasOwn(known, key) && options[key] !== undefined)
      warnOfUnknown(known, key, path === '' ? '' : `${path}.`)
  }
  return options
}

function warnOfUnknown(known: Readonly<Record<string, string>>, key: string, at: string): void {
  const keys = warned.get(known) ?? new Set()
  if (keys.has(key) || keys.size >= WARNINGS_MAX) return
  warned.set(known, keys.add(key))
  const meant = probablyMeant(key, known)
  const hint = meant === null ? `the options here are ${Object.keys(known).join(', ')}` : `did you mean ${at}${meant}?`
  warn(`the option ${at}${key} is unknown and has no effect: ${hint}`)
}

/**
 * Warns in the console about a probable mistake that cannot be made an error, because existing
 * programs may rely on it.
 */
export function warn(message: string): void {
  // biome-ignore lint/style/noRestrictedGlobals: it is for the caller's author; nothing that is decided here depends on it
  console.warn(`tabkeeper: ${message}`)
}

/**
 * The messages that `warnOnce` has printed, at most 50. The same mistake often occurs repeatedly.
 */
const given = new Set<string>()

/** Warns in the console, unless this page or worker has already printed the same message. */
export function warnOnce(message: string): void {
  if (given.has(message) || given.size >= 50) return
  given.add(message)
  warn(message)
}

/**
 * Warns about a name that has surrounding whitespace or is not Unicode-normalized. It looks the
 * same as the trimmed and normalized name, but counts as a different one. The library cannot
 * normalize names itself, because data may already be stored under them.
 */
export function warnOfLookalike(argument: string, name: string): void {
  if (name.trim().normalize() !== name)
    warnOnce(`the ${argument} ${JSON.stringify(name)} looks like another one: trim and normalize it`)
}

/**
 * Returns the option that an unknown key probably means, or null. The key must be within a few
 * edits of the option's name or of one of its wrong names.
 */
export function probablyMeant(key: string, known: Readonly<Record<string, string>>): string | null {
  const asked = plain(key)
  let best: string | null = null
  // `least` is the distance to beat. At first it allows one edit for every three letters.
  let least = Math.max(1, Math.floor(asked.length / 3)) + 1
  for (const [name, wrongNames] of Object.entries(known)) {
    for (const candidate of `${name} ${wrongNames}`.trimEnd().split(' ')) {
      const distance = editDistance(asked, plain(candidate))
      if (distance >= least) continue
      best = name
      least = distance
    }
  }
  return best
}

/** Normalizes a name for comparison. */
const plain = (key: string): string => key.toLowerCase().replace(/[_-]/g, '').slice(0, 50)

/** The Levenshtein distance: how many letters must be changed, added or left out. */
function editDistance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, i) => i)
  for (let i = 1; i <= a.length; i++) {
    const next = [i]
    for (let j = 1; j <= b.length; j++) {
      const changed = (row[j - 1] ?? 0) + (a[i - 1] === b[j - 1] ? 0 : 1)
      next.push(Math.min(changed, (row[j] ?? 0) + 1, (next[j - 1] ?? 0) + 1))
    }
    row = next
  }
  return row[b.length] ?? 0
}
