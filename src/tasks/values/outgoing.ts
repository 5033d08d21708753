import { utf8 } from '../../base/bytes.ts'
import { KeeperError } from '../../base/errors.ts'
import type { FileRef } from '../../files/api.ts'
import { isBlob, tagOf } from './binary.ts'
import { type Binary, CopiedInput, SentFile } from './copier.ts'
import { type FilePart, restoreFile } from './file-part.ts'
import { checkSize, fromValue, textValue, toValue, type Value, valueWithFiles } from './value.ts'
import { fromText, toText } from './value-text.ts'

/** A file that is not stored yet: its content is with the sender. */
export interface UnstoredFile extends Pick<FilePart, 'as' | 'modified'> {
  readonly content: Blob
  /** Where in the value it is, such as `input.photo`. */
  readonly place: string
}

/** About how many bytes the record needs for each file, in addition to the file's name and type. */
const PART_BYTES = 250
/** Bytes below this size would save no space as a file. */
const FILE_BYTES_MIN = 1024

/**
 * An input or a result that is to be written into a record. Its files must be stored before that.
 */
export class OutgoingValue {
  readonly files: readonly UnstoredFile[]
  /** The value, if it has no files. */
  readonly #plain: Value | null
  readonly #text: string

  constructor(plain: Value | null, files: readonly UnstoredFile[] = [], text = '') {
    this.#plain = plain
    this.files = files
    this.#text = text
  }

  /** The value as the record has it. `refs`: the stored files. */
  value(refs: readonly FileRef[] = []): Value {
    if (this.#plain !== null) return this.#plain
    const parts = this.files.map(({ as, modified }, at): FilePart => ({ ...(refs[at] as FileRef), as, modified }))
    return valueWithFiles(parts, this.#text)
  }

  /** The value as its receiver will get it. */
  async arriving(): Promise<unknown> {
    if (this.#plain !== null) return fromValue(this.#plain)
    const files = this.files.map((file) => restoreFile({ ...file, name: nameOf(file.content) }, file.content))
    return fromText(this.#text, await Promise.all(files))
  }
}

const nameOf = (content: Partial<File>): string | null => content.name ?? null

/**
 * Takes Blobs out of a value, which travel as files, and also bytes if the value would take more
 * than `limit` bytes with them. All is copied now, because the caller may continue to write to its
 * bytes. Throws as `toValue` does.
 */
export function toOutgoing(argument: string, original: unknown, limit: number): OutgoingValue {
  const value = original instanceof CopiedInput ? original.copy : original
  const isSmall = value === undefined || (value instanceof Uint8Array && value.length <= limit)
  if (isSmall) return new OutgoingValue(toValue(argument, value, limit))
  const files: UnstoredFile[] = []
  let canShrink = false
  const takeLarger = (bytesMax: number) => (content: Binary, place: () => string) => {
    if (!isBlob(content) && content.byteLength <= bytesMax) {
      canShrink ||= content.byteLength > FILE_BYTES_MIN
      return undefined
    }
    files.push(fileOf(content, place()))
    return new SentFile(files.length)
  }
  let sent = toText(argument, value, 'whole', takeLarger(limit))
  if (canShrink && sizeOf(sent.text, files) > limit) {
    // Smaller bytes become files, too. Those that are files already keep their numbers.
    const places = files.map((_, at) => new SentFile(at + 1))
    sent = toText(argument, fromText(sent.text, places), 'whole', takeLarger(FILE_BYTES_MIN))
  }
  if (files.length === 0) return new OutgoingValue(textValue(argument, sent, limit))
  const size = sizeOf(sent.text, files)
  if (size > limit && sizeOf(sent.text, []) <= limit) throw tooMany(argument, files.length, limit)
  checkSize(argument, size, limit)
  return new OutgoingValue(null, files, sent.text)
}

const tooMany = (argument: string, count: number, limit: number): KeeperError => {
  const most = Math.floor(limit / PART_BYTES)
  const message = `${argument} has ${count} files, and the task's record has room for some ${most}: add more tasks, each with fewer`
  return new KeeperError('TooLarge', message, { path: argument })
}

function fileOf(content: Binary, place: string): UnstoredFile {
  const as = tagOf(content)
  if (isBlob(content))
    return { content, as, place, modified: Math.max(0, (content as Partial<File>).lastModified ?? 0) }
  const isShared = ArrayBuffer.isView(content) && tagOf(content.buffer) !== 'ArrayBuffer'
  const bytes = isShared ? new Uint8Array(content.buffer, content.byteOffset, content.byteLength).slice() : content
  return { content: new Blob([bytes as ArrayBuffer]), as, place, modified: 0 }
}

const sizeOf = (text: string, files: readonly UnstoredFile[]): number =>
  files.reduce(
    (sum, { content }) => sum + PART_BYTES + utf8(`${nameOf(content)}${content.type}`).length,
    utf8(text).length,
  )
