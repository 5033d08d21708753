// Converts whatever a task handler throws into a `TaskFailure`, a JSON value of bounded size that
// is stored in the task's record, and converts that back into an Error.
import { NonRetryable, RunEndedError } from '../task-error.ts'
import { tagOf } from '../values/binary.ts'
import { isPlainJson } from '../values/value-text.ts'
import { type Fields, malformed } from './fields.ts'
import type { TaskFailure } from './task-record.ts'

export const NAME_MAX = 200
const MESSAGE_MAX = 2000
/**
 * Character limit for a failure including its causes and inner errors. The limit is needed because
 * the failure shares the task's record with the input.
 */
const TEXT_MAX = 8000
/** Characters charged to the budget for each error, in addition to its strings. */
const FRAME = 40
/** Causes and inner errors are kept down to this depth. */
const DEPTH_MAX = 4
/** How many inner errors of one AggregateError are kept. */
const ERRORS_MAX = 10
/** The maximum number of values that are serialized from a thrown object. */
const VALUES_MAX = 100

/** The most characters of a stack, and of all plain fields together. */
const DETAILS_MAX = 2000
/** The properties that are never among an error's `fields`. */
const NO_FIELDS = ['name', 'message', 'code', 'stack', 'cause', 'errors', '__proto__']

/** The number of characters that the failure may still use. */
interface Budget {
  left: number
}

/** Converts a thrown value to its stored form. Never throws, even if reading the value does. */
export function failureOf(thrown: unknown): TaskFailure {
  const budget = { left: TEXT_MAX }
  const failure = toFailure(thrown, 0, budget)
  // The stack of a RunEndedError shows only this library. An object without a message is already
  // stored whole, as the message.
  if (!isObject(thrown) || isInstance(thrown, RunEndedError) || typeof read(thrown, 'message') !== 'string')
    return failure
  const whole = read(thrown, 'stack')
  // V8 begins a stack with the message, and a long one would displace the frames.
  const message = String(read(thrown, 'message'))
  const stack =
    typeof whole === 'string' &&
    cut(
      whole.replace(message, () => message.slice(0, NAME_MAX)),
      DETAILS_MAX,
      budget,
    )
  const fields = plainFields(thrown, Math.min(DETAILS_MAX, budget.left))
  return { ...failure, ...(stack && { stack }), ...(fields && { fields }) }
}

/**
 * Returns copies of the fields that are JSON, up to `max` characters, or null if there are none.
 */
function plainFields(error: object, max: number): Record<string, unknown> | null {
  const fields: [string, unknown][] = []
  let left = max
  try {
    for (const key of Object.keys(error)) {
      const value = read(error, key)
      const text = !NO_FIELDS.includes(key) && isPlainJson(value) ? JSON.stringify([key, value]) : null
      if (text === null || text.length > left) continue
      left -= text.length
      fields.push(JSON.parse(text))
    }
  } catch {
    // A proxy or a getter has thrown. The fields before it are kept.
  }
  return fields.length === 0 ? null : Object.fromEntries(fields)
}

/** Returns the name of the first File that is this input, or one of its fields. */
export function fileNameOf(input: unknown): string | undefined {
  const isRecord = isObject(input) && !ArrayBuffer.isView(input)
  const fields = isRecord ? Object.keys(input).map((key) => read(input, key)) : []
  const file = [input, ...fields].find((one): one is File => tagOf(one) === 'File')
  return file?.name.slice(0, NAME_MAX).toWellFormed()
}

/** Adds the name of the input's File, if it has one. */
export function withFileOf(input: unknown, failure: TaskFailure): TaskFailure {
  const file = fileNameOf(input)
  return file === undefined ? failure : { ...failure, file }
}

/** True if the error rules out any retry. */
export const isFinal = (thrown: unknown): boolean =>
  isInstance(thrown, NonRetryable) || failureOf(thrown).name === 'NonRetryable'

/** The name of the error for a full temporary folder, which is the device's problem. */
export const TEMP_FOLDER_FULL = 'TempFolderFull'

/**
 * True if the library had no disk space for a temporary file, even if the handler wrapped that
 * error.
 */
export const lacksTempSpace = ({ name, cause, errors = [] }: TaskFailure): boolean =>
  name === TEMP_FOLDER_FULL || (cause !== undefined && lacksTempSpace(cause)) || errors.some(lacksTempSpace)

function toFailure(thrown: unknown, depth: number, budget: Budget): TaskFailure {
  budget.left -= FRAME
  if (!isObject(thrown)) return { name: 'Error', message: cutMessage(textOf(thrown), budget) }
  const [message, code, cause] = [read(thrown, 'message'), read(thrown, 'code'), read(thrown, 'cause')]
  const isError = isInstance(thrown, Error)
  // If the object is not an error, its `name` may mean something else, such as a file name.
  const name = isError || typeof message === 'string' ? read(thrown, 'name') : undefined
  const failure = {
    name: cut(typeof name === 'string' && name !== '' ? name : 'Error', NAME_MAX, budget),
    message: cutMessage(isError || typeof message === 'string' ? textOf(message ?? '') : textOf(thrown), budget),
    ...(typeof code === 'string' ? { code: cut(code, NAME_MAX, budget) } : {}),
    // `|| 0` turns -0 into 0, because JSON cannot represent -0.
    ...(typeof code === 'number' && Number.isFinite(code) ? { code: code || 0 } : {}),
  }
  if (depth >= DEPTH_MAX || budget.left <= 0) return failure
  const inner = cause === undefined || cause === null ? {} : { cause: toFailure(cause, depth + 1, budget) }
  const errors = firstErrors(read(thrown, 'errors')).map((one) => toFailure(one, depth + 1, budget))
  return {
    ...failure,
    // An error without a message gets the messages of its inner errors.
    message: failure.message === '' ? cutMessage(errors.map(shortText).join('; '), budget) : failure.message,
    ...inner,
    ...(errors.length === 0 ? {} : { errors }),
  }
}

const shortText = ({ name, message }: TaskFailure): string => (message === '' ? name : message)

/** Returns up to ERRORS_MAX inner errors. If there are more, an extra item reports how many. */
function firstErrors(errors: unknown): readonly unknown[] {
  if (!isList(errors)) return []
  const more = errors.length - ERRORS_MAX
  const errorsKept = Array.from({ length: Math.min(errors.length, ERRORS_MAX) }, (_, at) => read(errors, at))
  return more > 0 ? [...errorsKept, `and ${more} more`] : errorsKept
}

const isObject = (value: unknown): value is object =>
  (typeof value === 'object' && value !== null) || typeof value === 'function'

/**
 * `instanceof` that never throws. The operator, like `Array.isArray`, throws for a revoked proxy.
 */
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

/**
 * Returns a readable string for any value. Arrays and objects without a custom `toString` become
 * JSON.
 */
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
 * Serializes the object as JSON, with BigInts and repeated objects replaced by strings. If the JSON
 * shows nothing useful, as for a DOM event, it describes the object by its `type` property instead.
 * Returns null if that is missing too, or if the object cannot be read.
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
    // Images, XMLHttpRequest and IndexedDB often report a failure with an event instead of an
    // error.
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
 * Shortens a text to `max` characters by leaving out its middle, because programs such as ffmpeg
 * print the reason for a failure last.
 */
export function withoutMiddle(text: string, max: number): string {
  if (text.length <= max) return text
  if (max < 1) return ''
  const head = Math.floor(max / 2)
  return `${text.slice(0, head)}…${text.slice(text.length - (max - head - 1))}`.toWellFormed()
}

const cutMessage = (text: string, budget: Budget): string =>
  cut(withoutMiddle(text, Math.min(MESSAGE_MAX, budget.left)), MESSAGE_MAX, budget)

/**
 * Parses a failure from a record that another page wrote. Throws a MarshallingError that names the
 * invalid field.
 *
 * STORED(0.1): Its failures have only `name` and `message`.
 */
export function readFailure(field: Fields, depth = 0): TaskFailure {
  const inner = depth < DEPTH_MAX
  const code = field.any('code')
  if (code !== undefined && typeof code !== 'string' && typeof code !== 'number') throw malformed('code')
  return {
    name: field.text('name'),
    message: field.text('message'),
    ...(code === undefined ? {} : { code }),
    ...(field.has('file') ? { file: field.text('file') } : {}),
    ...(field.has('stack') ? { stack: field.text('stack') } : {}),
    ...(field.has('fields') ? { fields: Object(field.any('fields')) } : {}),
    ...(inner && field.has('cause') ? { cause: readFailure(field.fields('cause'), depth + 1) } : {}),
    ...(inner && field.has('errors') ? { errors: field.list('errors').map((one) => readFailure(one, depth + 1)) } : {}),
  }
}

/** Rebuilds an Error from a stored failure. With `isFinal`, the error is a NonRetryable. */
export function errorOf(
  { name, message, code, stack = '', fields = {}, cause, errors }: TaskFailure,
  isFinal = false,
): Error {
  const options = cause === undefined ? {} : { cause: errorOf(cause) }
  const error = isFinal ? new NonRetryable(message, options) : new Error(message, options)
  return Object.assign(
    error,
    plainFields(fields, DETAILS_MAX),
    { name, stack },
    code === undefined ? {} : { code },
    errors === undefined ? {} : { errors: errors.map((one) => errorOf(one)) },
  )
}
