import { fromUtf8, textOrEmpty } from '../base/bytes.ts'
import { KeeperError } from '../base/errors.ts'
import { warnOnce } from '../client/known-options.ts'

/** A node's data, or a result such as that of `getData` that has it in the field `data`. */
type Read = Uint8Array | null | undefined | { readonly data: Uint8Array | null }

const dataOf = (read: Read): Uint8Array | null => (read && 'data' in read ? read.data : (read ?? null))

/**
 * Matches the type tags of built-in objects whose content `JSON.stringify` drops. It writes only
 * the fields that a program has added to them.
 */
const EMPTIED = /(Map|Set|Error|DOMException|RegExp|Promise|ArrayBuffer|Blob|File|FormData|Headers|URLSearchParams)]$/

/**
 * Serializes a value as JSON, for a node's data: `keeper.setData('/settings', toJson(settings))`.
 * NaN and Infinity become null, with a console warning. `argument` names the value in error
 * messages.
 *
 * @throws `KeeperError` with `BadArguments` if JSON cannot represent the value. That includes a
 * Set, a Map, bytes, an Error and similar objects, which would not survive the round trip: pass an
 * array or a plain object instead.
 */
export function toJson(value: unknown, argument = 'value'): string {
  const fail = (why: string, cause?: unknown): never => {
    throw new KeeperError('BadArguments', `${argument} cannot be written as JSON${why}`, { path: argument, cause })
  }
  const check = (name: string, part: unknown): unknown => {
    if (typeof part === 'number' && !Number.isFinite(part))
      warnOnce(`${name || argument} is ${part}, and is stored as null`)
    const tag = Object.prototype.toString.call(part)
    return ArrayBuffer.isView(part) || (EMPTIED.test(tag) && Object.keys(part as object).length === 0)
      ? fail(`: ${name || 'it'} is of type ${tag.slice(8, -1)}; use arrays and plain objects`)
      : part
  }
  let text: string | undefined
  try {
    text = JSON.stringify(value)
  } catch (error) {
    fail(`: ${error}`, error)
  }
  // The slower pass with `check` is only needed if the text has a suspicious part. The values that
  // `check` looks for serialize as `{}` or `null`, or start with `{"0":`.
  if (/\{(}|"0":)|null/.test(text ?? '')) JSON.stringify(value, check)
  return text ?? fail('')
}

/** Parses data that any page may have written. Returns undefined if it is missing or not JSON. */
export function fromJson(bytes: Uint8Array | null): unknown {
  try {
    return JSON.parse(textOrEmpty(bytes))
  } catch {
    return undefined
  }
}

/**
 * Decodes a node's data as UTF-8: `textOf(await keeper.getData('/greeting'))`. Returns an empty
 * string if there is no data.
 *
 * @throws `KeeperError` with `MarshallingError` if the data is not valid UTF-8.
 */
export function textOf(read: Read): string {
  const data = dataOf(read)
  try {
    return data === null ? '' : fromUtf8(data)
  } catch (cause) {
    throw new KeeperError('MarshallingError', 'the data is not text', { cause })
  }
}

/**
 * Parses a node's data as JSON: `jsonOf(await keeper.getData('/settings'))`. Returns undefined if
 * there is no data.
 *
 * @throws `KeeperError` with `MarshallingError` if the data is not JSON.
 */
export function jsonOf<T = unknown>(read: Read): T | undefined {
  const text = textOf(read)
  try {
    return text === '' ? undefined : JSON.parse(text)
  } catch (cause) {
    throw new KeeperError('MarshallingError', 'the data is not JSON', { cause })
  }
}
