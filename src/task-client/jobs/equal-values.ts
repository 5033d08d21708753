// Compares the values of tasks exactly. A digest would not do where a match decides on a result.
import { equalBytes } from '../../base/bytes.ts'
import { isBinary, isBlob, tagOf } from '../../task-model/values/binary.ts'
import { type FilePart, filesOf } from '../../task-model/values/file-part.ts'
import { withFiles } from '../../task-model/values/outgoing.ts'
import { fromValue, hasFiles, splitFiles, type Value } from '../../task-model/values/value.ts'

/**
 * True if two decoded values are equal, apart from the order of an object's keys, and from their
 * files. Those are passed to `onFiles` in pairs, for the caller to compare.
 */
export function areEqualValues(a: unknown, b: unknown, onFiles: (a: Blob, b: Blob) => void): boolean {
  /** The pairs that have been visited, because a value may have cycles. */
  const visited = new Map<object, Set<object>>()
  const areEqual = (one: unknown, other: unknown): boolean => {
    if (typeof one !== 'object' || typeof other !== 'object' || one === null || other === null)
      return Object.is(one, other)
    if (tagOf(one) !== tagOf(other)) return false
    const partners = visited.get(one) ?? new Set()
    if (partners.has(other)) return true
    visited.set(one, partners.add(other))
    if (isBlob(one)) {
      onFiles(one, other as Blob)
      return true
    }
    if (isBinary(one)) return equalBytes(bytesOf(one), bytesOf(other))
    const parts = partsOf(one)
    const otherParts = partsOf(other)
    return parts.length === otherParts.length && parts.every((part, at) => areEqual(part, otherParts[at]))
  }
  return areEqual(a, b)
}

const bytesOf = (binary: object): Uint8Array =>
  ArrayBuffer.isView(binary)
    ? new Uint8Array(binary.buffer, binary.byteOffset, binary.byteLength)
    : new Uint8Array(binary as ArrayBuffer)

/** Lists everything that distinguishes an object from others of its type. */
function partsOf(value: object): readonly unknown[] {
  if (value instanceof Date) return [value.getTime()]
  if (value instanceof RegExp) return [String(value)]
  if (value instanceof Error) return [value.name, value.message, value.cause, (value as AggregateError).errors]
  if (value instanceof Map || value instanceof Set || Array.isArray(value)) return [...value]
  return Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))
}

/** Stands for a stored file. It has a tag of its own, so that it equals no value of an application. */
class StoredFile {
  readonly identity: string

  /** The digest is a SHA-256. The date is ignored, because `new File` sets it to the present. */
  constructor({ as, name, type, path, size, digest }: FilePart) {
    this.identity = JSON.stringify([as, name, type, path, size, digest])
  }

  get [Symbol.toStringTag](): string {
    return 'StoredFile'
  }
}

/** True if two values of records are equal. It fetches no file. */
export const areEqualStoredValues = (a: Value, b: Value): boolean =>
  areEqualValues(withStoredFiles(a), withStoredFiles(b), () => undefined)

function withStoredFiles(value: Value): unknown {
  if (!hasFiles(value)) return { value: fromValue(value) }
  const { text } = splitFiles(value)
  const files = filesOf(value).map((part) => new StoredFile(part))
  // A text that was too large for the record is the last of the files.
  return text === '' ? { files } : { value: withFiles(text, files) }
}
