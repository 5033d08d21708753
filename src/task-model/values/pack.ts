// Writes and reads packs. A pack is one stored file with all inputs or all results of a batch, so
// that the fixed cost of a file is paid once for each batch. It consists of the header's length (4
// bytes, big-endian), the header in JSON, and the contents of the items' members.

import { concat, fromUtf8, utf8 } from '../../base/bytes.ts'
import type { FileContent } from '../../files/content.ts'
import { malformed } from '../records/fields.ts'
import { isBlob } from './binary.ts'
import { blobOf, decodeItem, type EncodedItem, isFileKind, itemOf, type Member } from './item.ts'

/** The `as` of a file that is a pack. */
export const PACK_FILE = 'Pack'

const LENGTH_BYTES = 4
/** A pack is read into memory up to this size in bytes. Only a large result makes it longer. */
const READ_BYTES_MAX: number = 8 * 1024 * 1024

interface Header {
  /** The index of the first input in its job. Null in a pack of results. */
  readonly first: number | null
  readonly items: readonly (readonly [text: string | null, members: readonly PackedMember[]])[]
}

interface PackedMember extends Omit<Member, 'content'> {
  /** The position of the content, counted from the end of the header. */
  readonly at: number
}

/** Builds a pack. A Blob that several items share is written once. */
export function packOf(first: Header['first'], items: readonly EncodedItem[]): FileContent {
  const positions = new Map<Member['content'], number>()
  let end = 0
  const place = ({ content, ...member }: Member): PackedMember => {
    if (!positions.has(content)) {
      positions.set(content, end)
      end += member.size
    }
    return { ...member, at: positions.get(content) as number }
  }
  const header: Header = { first, items: items.map(({ text, members }) => [text, members.map(place)]) }
  const headerBytes = utf8(JSON.stringify(header))
  const length = new Uint8Array(LENGTH_BYTES)
  new DataView(length.buffer).setUint32(0, headerBytes.length)
  const parts = [length, headerBytes, ...positions.keys()]
  if (end > READ_BYTES_MAX || parts.some(isBlob)) return join(parts, LENGTH_BYTES + headerBytes.length + end)
  const bytes = concat(parts as Uint8Array[])
  return { bytes, size: bytes.length, type: '' }
}

/**
 * Returns a Blob of all parts, which is unreadable if one of them is. WebKit would silently omit a
 * Blob that has died with its network process, so that part is returned in place of the whole.
 */
function join(parts: Member['content'][], size: number): Blob {
  const whole = new Blob(parts)
  if (whole.size === size) return whole
  return parts.filter(isBlob).find((part) => new Blob([part]).size < part.size) ?? whole
}

/** A pack of inputs. All tasks into which a batch splits share it, and their ids select from it. */
export class Pack {
  readonly #first: number
  readonly #items: readonly EncodedItem[]

  constructor(first: number, items: readonly EncodedItem[]) {
    this.#first = first
    this.#items = items
  }

  /** Returns `count` inputs, from the job's index `first` on. */
  items(first: number, count: number): readonly EncodedItem[] {
    const from = first - this.#first
    if (from < 0 || from + count > this.#items.length) throw malformed('the range of a pack')
    return this.#items.slice(from, from + count)
  }
}

const bytesOf = async (content: Member['content']): Promise<Uint8Array<ArrayBuffer>> =>
  isBlob(content) ? new Uint8Array(await content.arrayBuffer()) : content

/** Resolves with a Pack for inputs, and with the array of the values for results. */
export async function readPack(file: Member['content']): Promise<Pack | unknown[]> {
  const { first, items } = await readPackItems(file)
  return first === null ? items.map(decodeItem) : new Pack(first, items)
}

/** Resolves with the items of a pack, which are not decoded. */
export async function readPackItems(
  file: Member['content'],
): Promise<{ readonly first: Header['first']; readonly items: readonly EncodedItem[] }> {
  const size = isBlob(file) ? file.size : file.length
  const start = await bytesOf(size > READ_BYTES_MAX ? file.slice(0, READ_BYTES_MAX) : file)
  const read = async (from: number, to: number): Promise<Uint8Array<ArrayBuffer>> =>
    to <= start.length ? start.subarray(from, to) : bytesOf(file.slice(from, to))
  const base = LENGTH_BYTES + new DataView(start.buffer, start.byteOffset).getUint32(0)
  const header: Header = JSON.parse(fromUtf8(await read(LENGTH_BYTES, base)))
  const restore = async ({ at, ...member }: PackedMember): Promise<Member> => {
    const from = base + at
    const to = from + member.size
    if (to > size) throw malformed('the length of a pack')
    const staysOnDisk = to > start.length && isFileKind(member.as)
    return { ...member, content: staysOnDisk ? blobOf(member, file.slice(from, to)) : await read(from, to) }
  }
  const items: EncodedItem[] = []
  for (const [text, members] of header.items) items.push(itemOf(text, await Promise.all(members.map(restore))))
  return { first: header.first, items }
}
