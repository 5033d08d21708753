import type { FileRef } from '../../files/api.ts'
import { Fields, malformed } from '../records/fields.ts'
import { binaryOf } from './binary.ts'

/** What a task's record says of a file in its value. */
export interface FilePart extends FileRef {
  /** What the sender had given: `File`, `Blob`, `ArrayBuffer`, `Uint8Array` and so on. */
  readonly as: string
  /** When a File was last changed, in milliseconds since 1970; 0 for other kinds. */
  readonly modified: number
  /** The name of the device that has stored it, if it has one. */
  readonly device?: string | undefined
}

/** The kind of the last file of a value whose text has no room in the record: it is that text. */
export const TEXT_FILE = 'Text'

/** Throws MarshallingError if another page wrote something else. */
export function readPart(part: unknown): FilePart {
  if (typeof part !== 'object' || part === null) throw malformed('file')
  const field = new Fields(part as Readonly<Record<string, unknown>>)
  return {
    id: field.text('id'),
    digest: field.text('digest'),
    size: field.count('size'),
    type: field.text('type'),
    name: field.isNull('name') ? null : field.text('name'),
    as: field.text('as'),
    modified: field.amount('modified'),
    device: field.has('device') ? field.text('device') : undefined,
  }
}

/**
 * The content as what the sender had given. Rejects with MarshallingError if this build or browser
 * has no such kind.
 */
export async function restoreFile(
  { as, name, modified }: Pick<FilePart, 'as' | 'name' | 'modified'>,
  content: Blob,
  type: string = content.type,
): Promise<unknown> {
  if (as === 'File') return new File([content], name ?? '', { type, lastModified: modified })
  if (as === 'Blob') return content.slice(0, content.size, type)
  if (as === TEXT_FILE) return content.text()
  const buffer = await content.arrayBuffer()
  const bytes = binaryOf(as, buffer)
  if (bytes === null) throw malformed(`a ${as}`)
  return bytes
}

/** False for bytes that are only stored as a file because the record has no room for them. */
export const isFileKind = (as: string): boolean => as === 'File' || as === 'Blob'

/** How messages name the file. */
export const fileName = ({ name, type, size }: FileRef): string =>
  name !== null ? `the file ${name}` : `a file of ${size} bytes${type === '' ? '' : ` (${type})`}`
