import { utf8 } from '../base/bytes.ts'
import { KeeperError, textOf, toJson } from '../index.ts'

/** How a value is stored in a node: as JSON (the default), as plain text, or as bytes. */
export type Format = 'json' | 'text' | 'bytes'

const FORMATS: readonly unknown[] = ['json', 'text', 'bytes']

/** The options of stores and hooks that read or write the data of nodes. */
export interface FormatOptions<F extends Format = Format> {
  /**
   * The format of the value. All pages must use the same one. JSON refuses a Date, NaN and
   * Infinity: store `date.getTime()`, or use a cell.
   *
   * @defaultValue `'json'`
   */
  readonly as?: F
}

export function checkFormat({ as = 'json' }: FormatOptions): Format {
  if (FORMATS.includes(as)) return as
  throw new KeeperError('BadArguments', "as must be 'json', 'text' or 'bytes'", { path: 'as' })
}

/** Encodes a value as a node's data. Throws BadArguments if the format cannot represent it. */
export function encode(value: unknown, as: Format): string | Uint8Array {
  if (as === 'json') return toJson(value)
  if (as === 'text' && typeof value === 'string') return value
  if (as === 'bytes' && value instanceof Uint8Array) return value
  throw new KeeperError(
    'BadArguments',
    `with { as: '${as}' } the value must be a ${as === 'text' ? 'string' : 'Uint8Array'}`,
    { path: 'value' },
  )
}

/**
 * Decodes a node's data; returns undefined if there is none. Throws MarshallingError for data in
 * another format.
 */
export function decode(data: Uint8Array | null, as: Format, path: string): unknown {
  if (data === null || (as === 'json' && data.length === 0)) return undefined
  if (as === 'bytes') return data
  try {
    const text = textOf(data)
    return as === 'text' ? text : JSON.parse(text)
  } catch (cause) {
    const remedy = as === 'json' ? "; for plain text give { as: 'text' }" : ''
    const message = `the data of ${path} is not ${as === 'json' ? 'JSON' : 'text'}${remedy}`
    throw new KeeperError('MarshallingError', message, { path, cause })
  }
}

/**
 * Like `decode`, but returns undefined for data in another format. Used for the entries of lists.
 */
export function decodeOrNothing(data: Uint8Array | null, as: Format): unknown {
  try {
    return decode(data, as, '')
  } catch {
    return undefined
  }
}

/** Returns the value as a read would return it. Throws like `encode`. */
export function copyValue(value: unknown, as: Format): unknown {
  const data = encode(value, as)
  return decode(typeof data === 'string' ? utf8(data) : new Uint8Array(data), as, '')
}
