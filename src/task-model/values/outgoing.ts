// Serializes the input or result of a task. The task's *record* (the data of its znode) has limited
// space, so Blobs and large binary data are stored separately as files. The record then has the
// files' metadata, and the serialized text of the value with a numbered placeholder (SentFile) for
// each file. A file's `as` is its original type, such as `Blob` or `Uint8Array`. The text is JSON
// if possible. Otherwise `markedText` prefixes it with `#`.

import { utf8 } from '../../base/bytes.ts'
import { KeeperError } from '../../base/errors.ts'
import type { FileRef } from '../../files/api.ts'
import { type FileContent, toBlob } from '../../files/content.ts'
import { TEXT_BYTES_MAX } from '../../recipes/json.ts'
import { isBlob, pathOf, tagOf } from './binary.ts'
import { type Binary, CopiedInput, SentFile } from './copier.ts'
import { type FilePart, restoreFile, TEXT_FILE } from './file-part.ts'
import { decodeItem, type EncodedItem, metadataBytes, PART_BYTES } from './item.ts'
import { PACK_FILE, packOf } from './pack.ts'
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

/** A file of a value that has not been stored yet. */
export interface UnstoredFile extends Pick<FilePart, 'as' | 'modified' | 'path'> {
  readonly content: FileContent
  /** The file's path in the value, such as `input.photo`. */
  readonly place: string
}

/** Binary data up to this size stays inline, because a file would save no space. */
const FILE_BYTES_MIN = 1024

/** How large an input or a result may be. */
export interface ValueLimit {
  /** The most bytes in the task's record. Files do not count. */
  readonly bytes: number
  /** If true, a larger value is stored as a file ("spilled") instead of being rejected. */
  readonly spills: boolean
  /** The advice for a larger value. The default recommends a Blob. */
  readonly remedy?: string
}

/** Returns the limit for values that cannot have files: in a schedule, or without a file store. */
export const withoutFiles = ({ bytes }: ValueLimit): ValueLimit => ({
  bytes,
  spills: false,
  remedy: "pass a URL instead, or raise the queue's valueBytesMax, up to 256 KiB",
})

/**
 * A serialized input or result, before it is written into a task's record. Its files must be stored
 * first.
 */
export class OutgoingValue {
  readonly files: readonly UnstoredFile[]
  /** The finished value if it has no files, otherwise null. */
  readonly #plain: Value | null
  readonly #text: string

  constructor(plain: Value | null, files: readonly UnstoredFile[] = [], text = '') {
    this.#plain = plain
    this.files = files
    this.#text = text
  }

  /**
   * Returns the value in the form that goes into the record. `refs` refer to its stored files, in
   * the order of `files`. `device` is the name of the device that stored them.
   */
  value(refs: readonly FileRef[] = [], device?: string): Value {
    if (this.#plain !== null) return this.#plain
    const parts = this.files.map(
      ({ as, modified, path }, at): FilePart => ({ ...(refs[at] as FileRef), as, modified, path, device }),
    )
    return valueWithFiles(parts, this.#text)
  }

  /** Moves a result without files out of the record, into a file. */
  asFile(): OutgoingValue {
    const { kind, bytes } = this.value()
    const content = { bytes: bytes.slice(), size: bytes.length, type: '' } as const
    const file = { content, place: 'result', modified: 0 }
    return kind === 'text'
      ? new OutgoingValue(null, [{ ...file, as: TEXT_FILE }])
      : new OutgoingValue(null, [{ ...file, as: 'Uint8Array' }], toText('result', new SentFile(1)).text)
  }

  /** Returns the value as its receiver will see it. */
  async arriving(): Promise<unknown> {
    if (this.#plain !== null) return fromValue(this.#plain)
    const files = this.files.map((file) => restoreFile({ ...file, name: nameOf(file.content) }, toBlob(file.content)))
    return withFiles(this.#text, await Promise.all(files))
  }
}

/**
 * Decodes a value from its text and its restored files. An empty `text` means that the text was too
 * large for the record, and is the last of `files`.
 */
export const withFiles = (text: string, files: readonly unknown[]): unknown =>
  text === '' ? fromMarkedText(String(files.at(-1)), files) : fromText(text, files)

const nameOf = (content: FileContent): string | null => (content as Partial<File>).name ?? null

/**
 * Serializes an input or result. Blobs are extracted, and sent as files. So is binary data, if it
 * would push the value over the limit. If it is still too large, the text itself becomes a file,
 * provided that `spills` is set. Everything is copied now, because the caller may continue to write
 * to its buffers.
 *
 * Throws BadArguments if the value cannot be sent, and TooLarge. `argument` names it in these
 * errors.
 */
export function toOutgoing(
  argument: string,
  original: unknown,
  { bytes: limit, spills, remedy }: ValueLimit,
): OutgoingValue {
  // A CopiedInput is a snapshot that was taken when the application made the call.
  const value = original instanceof CopiedInput ? original.copy : original
  const isSmall = value === undefined || (value instanceof Uint8Array && value.length <= limit)
  if (isSmall) return new OutgoingValue(toValue(argument, value, limit))
  const files: UnstoredFile[] = []
  // `canShrink`: some binary data stayed inline, and a second pass could extract it.
  let canShrink = false
  // Makes the callback by which `toText` extracts Blobs, and binary data of more than `bytesMax`.
  const takeLarger = (bytesMax: number) => (content: Binary, place: () => string) => {
    if (!isBlob(content) && content.byteLength <= bytesMax) {
      canShrink ||= content.byteLength > FILE_BYTES_MIN
      return undefined
    }
    files.push(fileOf(content, place()))
    return new SentFile(files.length)
  }
  // The first pass extracts Blobs, and binary data that exceeds the limit by itself. Its result is
  // kept for `spill`: a text that becomes a file does not need the second pass to shrink it.
  const whole = toText(argument, value, 'whole', takeLarger(limit))
  const wholeFiles = [...files]
  let sent = whole
  if (canShrink && sizeOf(sent.text, files) > limit) {
    // Still too large: extract smaller binary data, too. Existing files keep their numbers.
    const places = files.map((_, at) => new SentFile(at + 1))
    sent = toText(argument, fromText(sent.text, places), 'whole', takeLarger(FILE_BYTES_MIN))
  }
  const plain = files.length === 0 ? utf8(markedText(sent)) : null
  const size = plain?.length ?? sizeOf(sent.text, files)
  if (size <= limit) return new OutgoingValue(plain && { kind: 'text', bytes: plain }, files, sent.text)
  if (spills) return spill(argument, whole, wholeFiles, limit)
  if (files.length > 0 && sizeOf(sent.text, []) <= limit) throw tooMany(argument, files.length, limit)
  throw tooLarge(argument, size, limit, remedy)
}

/** Throws the TooLarge that `toOutgoing` would throw for the item's value, if any. */
export function checkItem(argument: string, item: EncodedItem, limit: ValueLimit): void {
  // Fast check: no character or byte takes more than three bytes of text.
  const fits = limit.spills && 3 * item.bytes < TEXT_BYTES_MAX && 2 * metadataBytes(item) < limit.bytes
  if (!fits) toOutgoing(argument, decodeItem(item), limit)
}

/** Like `toOutgoing`, for a value that is already in JSON. Above `limit` bytes it becomes a file. */
export function jsonToOutgoing(argument: string, text: string, limit: number): OutgoingValue {
  const bytes = utf8(text)
  return bytes.length <= limit
    ? new OutgoingValue({ kind: 'text', bytes })
    : spill(argument, { text, isJson: true }, [], limit)
}

/** Returns a value that consists of one pack. `first` is null for results. */
export function packToOutgoing(place: string, first: number | null, items: readonly EncodedItem[]): OutgoingValue {
  const file = { content: packOf(first, items), as: PACK_FILE, place, modified: 0 }
  return new OutgoingValue(null, [file], toText(place, new SentFile(1)).text)
}

/** Moves the serialized text of a value out of the record, into an additional file. */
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
    return {
      content,
      as,
      place,
      modified: Math.max(0, (content as Partial<File>).lastModified ?? 0),
      path: pathOf(content),
    }
  // A Blob cannot be made from a view of a SharedArrayBuffer, so copy the bytes first.
  const isShared = ArrayBuffer.isView(content) && tagOf(content.buffer) !== 'ArrayBuffer'
  const bytes = isShared ? new Uint8Array(content.buffer, content.byteOffset, content.byteLength).slice() : content
  return { content: new Blob([bytes as ArrayBuffer]), as, place, modified: 0 }
}

/** Estimates the bytes that this text and the metadata of these files take in the record. */
const sizeOf = (text: string, files: readonly UnstoredFile[]): number =>
  files.reduce(
    (sum, { content, path = '' }) => sum + PART_BYTES + utf8(`${nameOf(content)}${content.type}${path}`).length,
    utf8(text).length,
  )
