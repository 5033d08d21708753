import { NonRetryable } from '../task-error.ts'
import { type Fields, malformed } from './fields.ts'
import type { TaskFailure } from './task-record.ts'

const NAME_MAX = 200
const MESSAGE_MAX = 2000
/**
 * Characters that a failure may have together with its causes and inner errors. It is part of the
 * task's record, as the input is.
 */
const TEXT_MAX = 8000
/** Characters that are counted for each error in it, in addition to its texts. */
const FRAME = 40
/** Causes and inner errors are kept down to this depth. */
const DEPTH_MAX = 4
/** How many inner errors of one AggregateError are kept. */
const ERRORS_MAX = 10
/** How many values of a thrown object are written as text. */
const VALUES_MAX = 100

/** How many characters the failure may still take. */
interface Budget {
  left: number
}

/** What a handler has thrown, as it is stored. Never throws, even if reading the value does. */
export const failureOf = (thrown: unknown): TaskFailure => toFailure(thrown, 0, { left: TEXT_MAX })

/** True if no further attempt may follow this error. */
export const isFinal = (thrown: unknown): boolean =>
  isInstance(thrown, NonRetryable) || failureOf(thrown).name === 'NonRetryable'

function toFailure(thrown: unknown, depth: number, budget: Budget): TaskFailure {
  budget.left -= FRAME
  if (!isObject(thrown)) return { name: 'Error', message: cut(textOf(thrown), MESSAGE_MAX, budget) }
  const [message, code, cause] = [read(thrown, 'message'), read(thrown, 'code'), read(thrown, 'cause')]
  const isError = isInstance(thrown, Error)
  // If the object is no error, its `name` may mean something else, such as a file's name.
  const name = isError || typeof message === 'string' ? read(thrown, 'name') : undefined
  const failure = {
    name: cut(typeof name === 'string' && name !== '' ? name : 'Error', NAME_MAX, budget),
    message: cut(isError || typeof message === 'string' ? textOf(message ?? '') : textOf(thrown), MESSAGE_MAX, budget),
    ...(typeof code === 'string' ? { code: cut(code, NAME_MAX, budget) } : {}),
    // JSON has no -0.
    ...(typeof code === 'number' && Number.isFinite(code) ? { code: code || 0 } : {}),
  }
  if (depth >= DEPTH_MAX || budget.left <= 0) return failure
  const inner = cause === undefined || cause === null ? {} : { cause: toFailure(cause, depth + 1, budget) }
  const errors = firstErrors(read(thrown, 'errors')).map((one) => toFailure(one, depth + 1, budget))
  return {
    ...failure,
    // An error without a message gets those of its inner errors.
    message: failure.message === '' ? cut(errors.map(shortText).join('; '), MESSAGE_MAX, budget) : failure.message,
    ...inner,
    ...(errors.length === 0 ? {} : { errors }),
  }
}

const shortText = ({ name, message }: TaskFailure): string => (message === '' ? name : message)

/** The first inner errors. If some are left out, the last item says how many. */
function firstErrors(errors: unknown): readonly unknown[] {
  if (!isList(errors)) return []
  const more = errors.length - ERRORS_MAX
  const errorsKept = Array.from({ length: Math.min(errors.length, ERRORS_MAX) }, (_, at) => read(errors, at))
  return more > 0 ? [...errorsKept, `and ${more} more`] : errorsKept
}

const isObject = (value: unknown): value is object =>
  (typeof value === 'object' && value !== null) || typeof value === 'function'

/** `instanceof` and `Array.isArray` throw for a revoked proxy. */
export function isInstance<T>(value: unknown, type: abstract new (...args: never[]) => T): value is T {
  try {
    return value instanceof type
  } catch {
    return false
  }
}

function isList(value: unknown): value is readonly unknown[] {
  try {
    return Array.isArray(value)
  } catch {
    return false
  }
}

function read(from: object, key: PropertyKey): unknown {
  try {
    return Reflect.get(from, key)
  } catch {
    return undefined
  }
}

/** A readable text of the value. An object is written as JSON, unless it has a text of its own. */
export function textOf(value: unknown): string {
  let text = 'something that has no text'
  try {
    text = String(value)
    if (!isObject(value) || !(isList(value) || text.startsWith('[object '))) return text
  } catch {
    if (!isObject(value)) return text
  }
  return jsonText(value) ?? text
}

/**
 * The object as JSON. A BigInt becomes a text, and so does an object that comes a second time. If
 * the JSON says nothing, the object's `type` is used. Null: it has none, or cannot be read.
 */
function jsonText(value: object): string | null {
  const seen = new Set<unknown>()
  let values = 0
  const replace = (_: string, one: unknown): unknown => {
    if (++values > VALUES_MAX) return undefined
    if (typeof one === 'bigint') return String(one)
    if (!isObject(one)) return one
    if (seen.has(one)) return '[see above]'
    seen.add(one)
    return one
  }
  try {
    const text = JSON.stringify(value, replace)
    if (text !== undefined && text !== '{}' && text !== '{"isTrusted":true}') return text
    // Images, requests and databases often reject with an event.
    const type = read(value, 'type')
    return typeof type === 'string' ? `${String(value)} ${type}` : null
  } catch {
    return null
  }
}

function cut(text: string, max: number, budget: Budget): string {
  const part = text.slice(0, Math.max(0, Math.min(max, budget.left))).toWellFormed()
  budget.left -= part.length
  return part
}

/**
 * Reads a failure in a record that another page wrote. Throws MarshallingError, which names what is
 * wrong. Earlier builds only wrote name and message.
 */
export function readFailure(field: Fields, depth = 0): TaskFailure {
  const inner = depth < DEPTH_MAX
  const code = field.any('code')
  if (code !== undefined && typeof code !== 'string' && typeof code !== 'number') throw malformed('code')
  return {
    name: field.text('name'),
    message: field.text('message'),
    ...(code === undefined ? {} : { code }),
    ...(inner && field.has('cause') ? { cause: readFailure(field.fields('cause'), depth + 1) } : {}),
    ...(inner && field.has('errors') ? { errors: field.list('errors').map((one) => readFailure(one, depth + 1)) } : {}),
  }
}

/** An error with all that `failureOf` has kept. `isFinal`: it becomes a NonRetryable. */
export function errorOf({ name, message, code, cause, errors }: TaskFailure, isFinal = false): Error {
  const options = cause === undefined ? {} : { cause: errorOf(cause) }
  const error = isFinal ? new NonRetryable(message, options) : new Error(message, options)
  return Object.assign(
    error,
    { name },
    code === undefined ? {} : { code },
    errors === undefined ? {} : { errors: errors.map((one) => errorOf(one)) },
  )
}
