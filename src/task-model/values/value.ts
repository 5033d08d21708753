/*
 * The stored form of inputs, results, checkpoints and progress in a task's record.
 *
 * A value is written as JSON if JSON can represent it, and otherwise with the library devalue
 * (value-text.ts). copier.ts makes the copy that is written, and rejects what cannot be sent.
 * Blobs, large binary data and oversized values are sent as files: outgoing.ts extracts them from
 * the value, and files.ts transfers them.
 */

import { EMPTY, fromUtf8, utf8 } from '../../base/bytes.ts'
import { KeeperError } from '../../base/errors.ts'
import { refuse } from '../../client/arguments.ts'
import { CopiedInput } from './copier.ts'
import { fromText, type SentText, toText } from './value-text.ts'

/** A task's input or output in its stored form: nothing, text, or raw bytes. */
export interface Value {
  /** Text is either JSON, or `#` and devalue's output for a value that JSON cannot represent. */
  readonly kind: 'none' | 'text' | 'bytes'
  readonly bytes: Uint8Array
}

export const NO_VALUE: Value = { kind: 'none', bytes: EMPTY }

const MARK = '#'
const MARK_BYTE = 0x23
/**
 * This letter follows the `#` if the value has files. The output of devalue never starts with it.
 */
const FILES = 'F'
const FILES_BYTE = 0x46

/**
 * Encodes a value without files. A Uint8Array is stored as it is, undefined as nothing, and
 * anything else as text. Throws BadArguments if the value cannot be sent, and TooLarge if it takes
 * more than `limit` bytes. `argument` names the value in error messages.
 */
export function toValue(argument: string, value: unknown, limit: number): Value {
  if (value instanceof CopiedInput) return toValue(argument, value.copy, limit)
  if (value === undefined) return NO_VALUE
  const isBytes = value instanceof Uint8Array
  const bytes = isBytes ? value : utf8(markedText(toText(argument, value)))
  checkSize(argument, bytes.length, limit)
  // A copy, because the caller may continue to write to its bytes, or transfer them.
  return isBytes ? { kind: 'bytes', bytes: new Uint8Array(bytes) } : { kind: 'text', bytes }
}

/** Returns the text in its stored form, which starts with the mark `#` unless it is JSON. */
export const markedText = ({ text, isJson }: SentText): string => (isJson ? text : MARK + text)

/** True if this output of `markedText` is JSON. */
export const isJsonText = (text: string): boolean => !text.startsWith(MARK)

/** Parses the output of `markedText`. `files` replace the SentFile placeholders. */
export const fromMarkedText = (text: string, files: readonly unknown[] = []): unknown =>
  parseStored(() => (text.startsWith(MARK) ? fromText(text.slice(MARK.length), files) : JSON.parse(text)))

const USE_BLOB = 'put what is large into a Blob, which travels as a file'

/** Throws TooLarge, with `remedy` in its message, if `size` is over `limit`. Both are in bytes. */
export function checkSize(argument: string, size: number, limit: number, remedy?: string): void {
  if (size > limit) throw tooLarge(argument, size, limit, remedy)
}

export function tooLarge(argument: string, size: number, limit: number, remedy: string = USE_BLOB): KeeperError {
  const message = `${argument} takes ${size} bytes, over the limit of ${limit}: ${remedy}`
  return new KeeperError('TooLarge', message, { path: argument })
}

/** True if the value is stored as text that is not JSON. */
export const isBeyondJson = ({ kind, bytes }: Value): boolean => kind === 'text' && bytes[0] === MARK_BYTE

/**
 * Encodes a value with files. `parts` has the metadata of each file, and `text` comes from
 * `toText`.
 */
export const valueWithFiles = (parts: readonly unknown[], text: string): Value => ({
  kind: 'text',
  bytes: utf8(`${MARK}${FILES}${JSON.stringify(parts)}\n${text}`),
})

export const hasFiles = (value: Value): boolean => isBeyondJson(value) && value.bytes[1] === FILES_BYTE

/** The inverse of `valueWithFiles`. Throws MarshallingError if the value is malformed. */
export function splitFiles(value: Value): { readonly parts: readonly unknown[]; readonly text: string } {
  return parseStored(() => {
    const text = fromUtf8(value.bytes)
    const end = text.indexOf('\n')
    const parts: unknown = JSON.parse(text.slice(MARK.length + FILES.length, end))
    if (!Array.isArray(parts)) throw new Error('no list of files')
    return { parts, text: text.slice(end + 1) }
  })
}

/**
 * Decodes a value, or returns an UnfetchedValue if it has files. Throws MarshallingError if it is
 * malformed.
 */
export function fromValue(value: Value): unknown {
  if (value.kind === 'none') return undefined
  if (hasFiles(value)) return new UnfetchedValue(value)
  // Return a copy. The receiver may modify or transfer the bytes, and the task's next attempt still
  // needs the original.
  if (value.kind === 'bytes') return new Uint8Array(value.bytes)
  return fromMarkedText(parseStored(() => fromUtf8(value.bytes)))
}

function parseStored<T>(parse: () => T): T {
  try {
    return parse()
  } catch (cause) {
    throw new KeeperError('MarshallingError', 'a value of this task cannot be read: it is damaged', { cause })
  }
}

/**
 * A value that JSON cannot represent is embedded in JSON as `{ [TEXT_KEY]: text }`, where `text` is
 * devalue's output.
 */
const TEXT_KEY = 'tabkeeper:value'

/**
 * Encodes a checkpoint, progress or `meta` for embedding in the record's JSON. Throws as `toValue`
 * does.
 */
export function toJsonPart(argument: string, value: unknown, limit: number): unknown {
  if (value === undefined) return undefined
  const { text, isJson } = toText(argument, value, 'part')
  checkSize(argument, utf8(text).length, limit, 'shorten it')
  if (!isJson) return { [TEXT_KEY]: text }
  const part: unknown = JSON.parse(text)
  if (storedText(part) === null) return part
  throw refuse(argument, `has a reserved key: ${TEXT_KEY}`)
}

/** The inverse of `toJsonPart`. Throws MarshallingError if the part is malformed. */
export function fromJsonPart(part: unknown): unknown {
  const text = storedText(part)
  return text === null ? part : parseStored(() => fromText(text))
}

/**
 * Like `fromJsonPart`, but returns a malformed part as it is. For progress and `meta`, which are
 * only shown.
 */
export function displayPart(part: unknown): unknown {
  try {
    return fromJsonPart(part)
  } catch {
    return part
  }
}

/** Returns the text of the non-JSON value that this part wraps, or null if it is plain JSON. */
export function storedText(part: unknown): string | null {
  if (typeof part !== 'object' || part === null) return null
  const [entry, other] = Object.entries(part)
  return entry?.[0] === TEXT_KEY && typeof entry[1] === 'string' && other === undefined ? entry[1] : null
}

/** A value whose files have not been fetched yet. */
export class UnfetchedValue {
  readonly value: Value
  constructor(value: Value) {
    this.value = value
  }
}
