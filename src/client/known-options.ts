import { probablyMeant } from '../base/probably-meant.ts'
import { checkObject } from './arguments.ts'

/**
 * A table of the options that a call accepts. The value of each option is a space-separated list of
 * wrong names that callers may try, for the hint "did you mean …?". The type requires every key of
 * `T`, so that a new option cannot be forgotten in the table.
 */
export type WrongNames<T> = { readonly [K in keyof T]-?: string }

/** The unknown keys that were already reported, for each table of options. */
let warned = new WeakMap<object, Set<string>>()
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
 * programs may rely on it. The console shows `errors` with their stacks.
 */
export function warn(message: string, ...errors: readonly unknown[]): void {
  const text = `tabkeeper: ${message}`
  if (sink !== null) sink(text, ...errors)
  // biome-ignore lint/style/noRestrictedGlobals: it is for the caller's author; nothing that is decided here depends on it
  else console.warn(text, ...errors)
}

let sink: ((text: string, ...errors: readonly unknown[]) => void) | null = null

/** For tests: sends warnings to `to` instead of the console, and lets each appear once again. */
export function setWarningSink(to: typeof sink): void {
  sink = to
  warned = new WeakMap()
  given.clear()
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
