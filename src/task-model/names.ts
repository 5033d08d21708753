import { refuse } from '../client/arguments.ts'

const fail = (argument: string, why: string): never => {
  throw refuse(argument, why)
}

/** True if the text is a valid queue name, stored id or key: see `checkWord`. */
export const isWord = (value: string): boolean => /^[A-Za-z0-9_][A-Za-z0-9._:@-]{0,127}$/.test(value)

/**
 * Checks a queue's name or the id of a schedule, and returns it. It must have 1 to 128 letters,
 * digits and `._:@-`, of which the first is a letter, a digit or `_`. It must not be `zookeeper`, a
 * name that ZooKeeper reserves. Otherwise this throws BadArguments for `argument`.
 */
export function checkWord(argument: string, value: unknown): string {
  return typeof value === 'string' && isWord(value) && value !== 'zookeeper'
    ? value
    : fail(
        argument,
        'must be 1 to 128 letters, digits or ._:@-, start with a letter, a digit or _, and not be zookeeper',
      )
}

/**
 * Checks a task's name (the name of its handler) or affinity, and returns it. It may be any
 * string of 1 to 128 characters without lone surrogates.
 */
export function checkTaskName(argument: string, value: unknown): string {
  return typeof value === 'string' && value.length >= 1 && value.length <= 128 && value.isWellFormed()
    ? value
    : fail(argument, 'must be a text of 1 to 128 characters')
}

/**
 * The stored form of `Infinity`, which JSON lacks. It is a count or a duration that is never
 * reached, and remains a safe integer when a spare retry or a time is added to it.
 */
export const UNLIMITED = 1e15

/** Checks an integer. If `unlimited` is given, `Infinity` is valid too, and becomes that number. */
export function checkInteger(argument: string, value: unknown, min: number, max: number, unlimited?: number): number {
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= min && value <= max) return value
  return checkInfinity(argument, value, `an integer from ${min} to ${max}`, unlimited)
}

/** Like `checkInteger`, for any number. */
export function checkNumber(argument: string, value: unknown, min: number, max: number, unlimited?: number): number {
  if (typeof value === 'number' && value >= min && value <= max) return value
  return checkInfinity(argument, value, `a number from ${min} to ${max}`, unlimited)
}

function checkInfinity(argument: string, value: unknown, expected: string, unlimited: number | undefined): number {
  if (unlimited === undefined) return fail(argument, `must be ${expected}`)
  return value === Number.POSITIVE_INFINITY ? unlimited : fail(argument, `must be ${expected}, or Infinity`)
}

/**
 * Key-value pairs that a worker offers (`labels`), or that a task requires of its worker
 * (`requires`). There can be at most 32. A key has at most 64 characters. A value is a string of at
 * most 256 characters, a finite number or a boolean.
 */
export type Labels = Readonly<Record<string, string | number | boolean>>

export const LABELS_MAX = 32

export function isLabels(value: unknown): value is Labels {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return false
  const entries = Object.entries(value)
  return (
    entries.length <= LABELS_MAX &&
    entries.every(
      ([key, label]) =>
        key.length <= 64 &&
        ((typeof label === 'string' && label.length <= 256) || typeof label === 'boolean' || Number.isFinite(label)),
    )
  )
}

export const checkLabels = (argument: string, value: unknown): Labels =>
  isLabels(value)
    ? value
    : fail(argument, `must be at most ${LABELS_MAX} texts (of at most 256 characters), numbers or booleans by name`)

export const checkBoolean = (argument: string, value: unknown): boolean =>
  typeof value === 'boolean' ? value : fail(argument, 'must be true or false')

/** Returns an option that is undefined or one of the allowed words, or throws BadArguments. */
export function checkOneOf<T extends string>(argument: string, value: unknown, allowed: readonly T[]): T | undefined {
  if (value === undefined || allowed.includes(value as T)) return value as T | undefined
  return fail(argument, `must be ${allowed.slice(0, -1).join(', ')} or ${allowed.at(-1)}`)
}
