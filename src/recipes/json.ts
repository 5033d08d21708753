import { fromUtf8, textOrEmpty } from '../base/bytes.ts'
import { KeeperError } from '../base/errors.ts'
import { warnOnce } from '../client/known-options.ts'

/** Data as calls return it: by itself, or as the field `data` of what they return. */
type Read = Uint8Array | null | undefined | { readonly data: Uint8Array | null }

const dataOf = (read: Read): Uint8Array | null => (read && 'data' in read ? read.data : (read ?? null))

/** Of these JSON writes only fields that a program has added. */
const EMPTIED = /(Map|Set|Error|DOMException|RegExp|Promise|ArrayBuffer|Blob|File|FormData|Headers|URLSearchParams)]$/

/**
 * The value as JSON, to write into a node: `keeper.setData('/settings', toJson({ theme: 'dark'
 * }))`. Throws BadArguments for what JSON cannot hold, and for a Set, a Map, bytes, an error and
 * the like, which would arrive as `{}`: give an array or a plain object instead. NaN and
 * Infinity become null, with a warning.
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
  // Fast check: such parts serialize as `{}` or `null`, or start with `{"0":`.
  if (/\{(}|"0":)|null/.test(text ?? '')) JSON.stringify(value, check)
  return text ?? fail('')
}

/** Parses what another page may have written. Undefined: there is nothing, or it is no JSON. */
export function fromJson(bytes: Uint8Array | null): unknown {
  try {
    return JSON.parse(textOrEmpty(bytes))
  } catch {
    return undefined
  }
}

/**
 * The text in a node's data, empty where there is none: `textOf(await
 * keeper.getData('/greeting'))`. Throws MarshallingError if the data are no text.
 */
export function textOf(read: Read): string {
  const data = dataOf(read)
  try {
    return data === null ? '' : fromUtf8(data)
  } catch (cause) {
    throw new KeeperError('MarshallingError', 'the data are no text', { cause })
  }
}

/**
 * The value in a node's data, which are JSON: `jsonOf(await keeper.getData('/settings'))`.
 * Undefined where there are no data. Throws MarshallingError if they are no JSON.
 */
export function jsonOf<T = unknown>(read: Read): T | undefined {
  const text = textOf(read)
  try {
    return text === '' ? undefined : JSON.parse(text)
  } catch (cause) {
    throw new KeeperError('MarshallingError', 'the data are no JSON', { cause })
  }
}
