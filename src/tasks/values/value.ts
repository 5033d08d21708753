/*
 * How inputs, results, checkpoints and progress are written into records, and read again.
 *
 * Begin here. A value is written as JSON where JSON can express it, and otherwise by value-text.ts.
 * copier.ts makes the copy that is written, and refuses what cannot be sent. Blobs, large bytes
 * and long texts travel as files: outgoing.ts takes them out of the value, and files.ts stores and
 * fetches them.
 */

import { EMPTY, fromUtf8, utf8 } from '../../base/bytes.ts'
import { KeeperError } from '../../base/errors.ts'
import { refuse } from '../../client/arguments.ts'
import { CopiedInput } from './copier.ts'
import { fromText, type SentText, toText } from './value-text.ts'

/**
 * A task's input or output as it is stored: nothing, bytes, or text. The text is JSON, or `#` and
 * what devalue writes of a value that JSON cannot express.
 */
export interface Value {
  readonly kind: 'none' | 'json' | 'bytes'
  readonly bytes: Uint8Array
}

export const NO_VALUE: Value = { kind: 'none', bytes: EMPTY }

const MARK = '#'
const MARK_BYTE = 0x23
/** Follows the mark if the value has files. What devalue writes never begins so. */
const FILES = 'F'
const FILES_BYTE = 0x46

/**
 * A Uint8Array is stored as it is, undefined as nothing, and anything else as text. Throws
 * BadArguments, with the reason, if the value cannot be sent, and TooLarge if it takes more than
 * `limit` bytes.
 */
export function toValue(argument: string, value: unknown, limit: number): Value {
  if (value instanceof CopiedInput) return toValue(argument, value.copy, limit)
  if (value === undefined) return NO_VALUE
  // A copy, because the caller may continue to write to its bytes, or transfer them.
  if (value instanceof Uint8Array) return { kind: 'bytes', bytes: new Uint8Array(checkedBytes(argument, value, limit)) }
  return textValue(argument, toText(argument, value), limit)
}

/** The text as a record or a file has it. */
export const markedText = ({ text, isJson }: SentText): string => (isJson ? text : MARK + text)

/** Reads what `markedText` has returned. `files` replace the SentFiles. */
export const fromMarkedText = (text: string, files: readonly unknown[] = []): unknown =>
  parseStored(() => (text.startsWith(MARK) ? fromText(text.slice(MARK.length), files) : JSON.parse(text)))

const textValue = (argument: string, sent: SentText, limit: number): Value => ({
  kind: 'json',
  bytes: checkedBytes(argument, utf8(markedText(sent)), limit),
})

function checkedBytes(argument: string, bytes: Uint8Array, limit: number): Uint8Array {
  checkSize(argument, bytes.length, limit)
  return bytes
}

/** Checkpoints and progress cannot have files. They can only be made shorter. */
const canHaveFiles = (argument: string): boolean => argument !== 'checkpoint' && argument !== 'progress'

/** Throws TooLarge with the remedy if `size` is over `limit`, both in bytes. */
export function checkSize(argument: string, size: number, limit: number): void {
  if (size > limit) throw tooLarge(argument, size, limit)
}

export function tooLarge(argument: string, size: number, limit: number): KeeperError {
  const remedy = canHaveFiles(argument) ? 'put what is large into a Blob, which travels as a file' : 'shorten it'
  const message = `${argument} takes ${size} bytes, over the limit of ${limit}: ${remedy}`
  return new KeeperError('TooLarge', message, { path: argument })
}

/** Returns true if the value is text that JSON cannot express. */
export const isBeyondJson = ({ kind, bytes }: Value): boolean => kind === 'json' && bytes[0] === MARK_BYTE

/**
 * A value with files. `parts` has what the receiver must know of each file; `text` comes from
 * `toText`.
 */
export const valueWithFiles = (parts: readonly unknown[], text: string): Value => ({
  kind: 'json',
  bytes: utf8(`${MARK}${FILES}${JSON.stringify(parts)}\n${text}`),
})

export const hasFiles = (value: Value): boolean => isBeyondJson(value) && value.bytes[1] === FILES_BYTE

/**
 * What `valueWithFiles` was given. Throws MarshallingError if another page wrote something else.
 */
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
 * The value, or an UnfetchedValue if it has files. Throws MarshallingError if another page wrote
 * something else.
 */
export function fromValue(value: Value): unknown {
  if (value.kind === 'none') return undefined
  if (hasFiles(value)) return new UnfetchedValue(value)
  // A copy, because the receiver may write to it or transfer it, and the next attempt needs the
  // record.
  if (value.kind === 'bytes') return new Uint8Array(value.bytes)
  return fromMarkedText(parseStored(() => fromUtf8(value.bytes)))
}

function parseStored<T>(parse: () => T): T {
  try {
    return parse()
  } catch (cause) {
    throw new KeeperError(
      'MarshallingError',
      'a value of this task cannot be read: it is damaged, or a later build has written it',
      { cause },
    )
  }
}

/**
 * The only key of an object that has, within JSON, the text of a value that JSON cannot express.
 */
const TEXT_KEY = 'tabkeeper:value'

/** A checkpoint or progress, as a part of the record's JSON. Throws as `toValue` does. */
export function toJsonPart(argument: string, value: unknown, limit: number): unknown {
  if (value === undefined) return undefined
  const { text, isJson } = toText(argument, value, 'part')
  checkedBytes(argument, utf8(text), limit)
  if (!isJson) return { [TEXT_KEY]: text }
  const part: unknown = JSON.parse(text)
  if (storedText(part) === null) return part
  throw refuse(argument, `has a reserved key: ${TEXT_KEY}`)
}

/** What `toJsonPart` was given. Throws MarshallingError if another page wrote something else. */
export function fromJsonPart(part: unknown): unknown {
  const text = storedText(part)
  return text === null ? part : parseStored(() => fromText(text))
}

/** For progress, which is only displayed: a part that cannot be read is returned as it is. */
export function displayPart(part: unknown): unknown {
  try {
    return fromJsonPart(part)
  } catch {
    return part
  }
}

/** The text of the value that this part replaces. Null: the part is itself the value. */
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
