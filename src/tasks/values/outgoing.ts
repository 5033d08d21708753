import { utf8 } from '../../base/bytes.ts'
import { KeeperError } from '../../base/errors.ts'
import type { FileRef } from '../../files/api.ts'
import { isBlob, tagOf } from './binary.ts'
import { type Binary, CopiedInput, SentFile } from './copier.ts'
import { type FilePart, restoreFile, TEXT_FILE } from './file-part.ts'
import {
  checkSize,
  fromMarkedText,
  fromValue,
  markedText,
  tooLarge,
  toValue,
  type Value,
  valueWithFiles,
} from './value.ts'
import { fromText, type SentText, toText } from './value-text.ts'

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
/** The text of a value is in memory several times while it is written and read. */
const TEXT_BYTES_MAX: number = 64 * 1024 * 1024

/** How large an input or a result may be. */
export interface ValueLimit {
  /** In the record, without its files. */
  readonly bytes: number
  /** A longer text becomes a file, and is not refused. */
  readonly spills: boolean
}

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

  /** Its text is its last file. */
  get isSpilled(): boolean {
    return this.files.at(-1)?.as === TEXT_FILE
  }

  /** The value as the record has it. `refs`: the files that `device` has stored. */
  value(refs: readonly FileRef[] = [], device?: string): Value {
    if (this.#plain !== null) return this.#plain
    const parts = this.files.map(
      ({ as, modified }, at): FilePart => ({ ...(refs[at] as FileRef), as, modified, device }),
    )
    return valueWithFiles(parts, this.#text)
  }

  /** The value as its receiver will get it. */
  async arriving(): Promise<unknown> {
    if (this.#plain !== null) return fromValue(this.#plain)
    const files = this.files.map((file) => restoreFile({ ...file, name: nameOf(file.content) }, file.content))
    return withFiles(this.#text, await Promise.all(files))
  }
}

/** The value from its text in the record and its restored files. An empty text is in the last. */
export const withFiles = (text: string, files: readonly unknown[]): unknown =>
  text === '' ? fromMarkedText(String(files.at(-1)), files) : fromText(text, files)

const nameOf = (content: Partial<File>): string | null => content.name ?? null

/**
 * Takes Blobs out of a value, which travel as files, and also bytes if the value would take more
 * than the limit with them. All is copied now, because the caller may continue to write to its
 * bytes. Throws as `toValue` does.
 */
export function toOutgoing(argument: string, original: unknown, { bytes: limit, spills }: ValueLimit): OutgoingValue {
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
  const whole = toText(argument, value, 'whole', takeLarger(limit))
  const wholeFiles = [...files]
  let sent = whole
  if (canShrink && sizeOf(sent.text, files) > limit) {
    // Smaller bytes become files, too. Those that are files already keep their numbers.
    const places = files.map((_, at) => new SentFile(at + 1))
    sent = toText(argument, fromText(sent.text, places), 'whole', takeLarger(FILE_BYTES_MIN))
  }
  const plain = files.length === 0 ? utf8(markedText(sent)) : null
  const size = plain?.length ?? sizeOf(sent.text, files)
  if (size <= limit) return new OutgoingValue(plain && { kind: 'json', bytes: plain }, files, sent.text)
  if (spills) return spill(argument, whole, wholeFiles, limit)
  if (files.length > 0 && sizeOf(sent.text, []) <= limit) throw tooMany(argument, files.length, limit)
  throw tooLarge(argument, size, limit)
}

/** Makes the text of a value one more of its files. */
function spill(argument: string, sent: SentText, files: readonly UnstoredFile[], limit: number): OutgoingValue {
  const content = new Blob([markedText(sent)])
  checkSize(argument, content.size, TEXT_BYTES_MAX)
  const all = [...files, { content, as: TEXT_FILE, place: argument, modified: 0 }]
  if (sizeOf('', all) > limit) throw tooMany(argument, files.length, limit)
  return new OutgoingValue(null, all)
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
