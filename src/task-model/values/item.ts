// Serializes the input or the result of one item of a job. Pages and Web Workers both use this.
import { binaryOf, isBlob, pathOf, tagOf, withPath } from './binary.ts'
import { type Binary, SentFile, type TakeBinary } from './copier.ts'
import { fromMarkedText, markedText } from './value.ts'
import { toText } from './value-text.ts'

/** A file or a piece of binary data in an item. */
export interface Member {
  /** The type that the sender passed: `File`, `Blob`, `Float32Array` and so on. */
  readonly as: string
  readonly size: number
  /** The Blob or File itself, or bytes from which `memberValue` makes the value. */
  readonly content: Blob | Uint8Array<ArrayBuffer>
  /** The `type`, `name`, `lastModified` and `webkitRelativePath`, as far as the value has them. */
  readonly type?: string | undefined
  readonly name?: string | undefined
  readonly modified?: number | undefined
  readonly path?: string | undefined
}

/** An immutable snapshot of a value, which `postMessage` can carry. */
export interface EncodedItem {
  /** The value as `markedText` writes it, with a placeholder for each member. Null is undefined. */
  readonly text: string | null
  readonly members: readonly Member[]
  /** The length of the text plus the sizes of the members. */
  readonly bytes: number
}

/** Binary data up to this size in bytes stays in the text. */
const INLINE_BYTES_MAX = 256
/** The approximate size of a file's metadata in a record, in bytes, without name and type. */
export const PART_BYTES = 250

export const itemOf = (text: string | null, members: readonly Member[] = []): EncodedItem => ({
  text,
  members,
  bytes: members.reduce((sum, { size }) => sum + size, text?.length ?? 0),
})

/**
 * Throws BadArguments if the value cannot be sent. `argument` names the value in that error.
 * Without `copies`, the item shares the value's bytes, and must be used immediately.
 */
export function encodeItem(argument: string, value: unknown, copies = true): EncodedItem {
  if (value === undefined) return itemOf(null)
  const members: Member[] = []
  const take: TakeBinary = (content) =>
    isBlob(content) || content.byteLength > INLINE_BYTES_MAX
      ? new SentFile(members.push(memberOf(content, copies)))
      : undefined
  return itemOf(markedText(toText(argument, value, 'whole', take)), members)
}

function memberOf(content: Binary, copies: boolean): Member {
  const as = tagOf(content)
  if (isBlob(content)) {
    const { size, type, name, lastModified } = content as Blob & Partial<File>
    return { as, size, content, type, name, modified: lastModified && Math.max(0, lastModified), path: pathOf(content) }
  }
  const view = ArrayBuffer.isView(content) ? content : new Uint8Array(content)
  const bytes = new Uint8Array(view.buffer as ArrayBuffer, view.byteOffset, view.byteLength)
  // The bytes are copied, because the caller may continue to write to them.
  return { as, size: view.byteLength, content: copies ? bytes.slice() : bytes }
}

/** Returns a new copy of the value. Throws MarshallingError if it cannot be restored here. */
export const decodeItem = ({ text, members }: EncodedItem): unknown =>
  text === null ? undefined : fromMarkedText(text, members.map(memberValue))

function memberValue(member: Member): unknown {
  const { as, content, path } = member
  if (isBlob(content)) return withPath(content, path)
  if (isFileKind(as)) return withPath(blobOf(member, content), path)
  // A type that this browser lacks counts as a missing file, for which the parser throws.
  return binaryOf(as, content.slice().buffer) ?? undefined
}

/** Makes the Blob or File that a member describes. */
export const blobOf = (
  { as, type = '', name = '', modified = 0 }: Omit<Member, 'content'>,
  content: Member['content'],
): Blob => (as === 'File' ? new File([content], name, { type, lastModified: modified }) : new Blob([content], { type }))

/**
 * True if the sender passed a File or Blob. False for bytes or text that are stored as a file only
 * because they are too large for the task's record.
 */
export const isFileKind = (as: string): boolean => as === 'File' || as === 'Blob'

export const hasBlob = ({ members }: EncodedItem): boolean => members.some(({ as }) => isFileKind(as))

/** Returns an upper bound for the bytes that the members take in a record, as separate files. */
export const metadataBytes = ({ members }: EncodedItem): number =>
  members.reduce((sum, { name = '', type = '', path = '' }) => sum + PART_BYTES + 3 * (name + type + path).length, 0)

/** A batch ends when its results have this many bytes, or their separate files this much metadata. */
const RESULTS_BYTES: number = 3 * 1024 * 1024
export const RESULTS_METADATA_BYTES: number = 32 * 1024

/** Ends a batch before its results become too large to be stored together. */
export class ResultBudget {
  readonly #canPack: boolean
  #bytesMax: number
  #bytes = 0
  #metadata = 0

  /** `recordBytes` replaces the usual limit until a result needs a file anyway. */
  constructor(canPack: boolean, recordBytes: number = RESULTS_BYTES) {
    this.#bytesMax = recordBytes
    this.#canPack = canPack
  }

  /** Counts a result. Returns false if it must be the batch's last one. */
  add(result: EncodedItem): boolean {
    this.#bytes += result.bytes
    if (!this.#canPack) this.#metadata += metadataBytes(result)
    if (hasBlob(result)) this.#bytesMax = RESULTS_BYTES
    return this.#bytes < this.#bytesMax && this.#metadata < RESULTS_METADATA_BYTES
  }
}
