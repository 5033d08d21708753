import { fromUtf8 } from '../../base/bytes.ts'
import { swallow } from '../../base/debug.ts'
import type { FileRef } from '../../files/api.ts'
import { Fields, malformed } from '../records/fields.ts'
import { binaryOf, isBlob, withPath } from './binary.ts'
import { PACK_FILE, readPack } from './pack.ts'
import { hasFiles, splitFiles, type Value } from './value.ts'

/** The metadata that a task's record stores for each file in its input or result. */
export interface FilePart extends FileRef {
  /** The type that the sender passed: `File`, `Blob`, `ArrayBuffer`, `Uint8Array` and so on. */
  readonly as: string
  /** The `lastModified` of a File, in milliseconds since 1970. 0 for other types. */
  readonly modified: number
  /** The `webkitRelativePath` of a File, unless it is empty. */
  readonly path?: string | undefined
  /** The name of the device that stored the file, if that device has a name. */
  readonly device?: string | undefined
}

/**
 * The `as` of a file that holds a whole input or result in serialized form, because that was too
 * large for the task's record. It always comes last in the list of that value's files.
 */
export const TEXT_FILE = 'Text'

/** Decodes a stored FilePart. Throws MarshallingError if it is malformed. */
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
    path: field.has('path') ? field.text('path') : undefined,
    device: field.has('device') ? field.text('device') : undefined,
  }
}

/** Returns the files of any value. A malformed value has none, and fails when it is read. */
export function filesOf(value: Value): readonly FilePart[] {
  try {
    return hasFiles(value) ? splitFiles(value).parts.map(readPart) : NO_FILES
  } catch (error) {
    return swallow(NO_FILES)(error)
  }
}

const NO_FILES: readonly FilePart[] = []

/**
 * Converts a file's content back to the type that the sender passed. Rejects with MarshallingError
 * if this browser does not know the type.
 */
export async function restoreFile(
  { as, name, modified, path }: Pick<FilePart, 'as' | 'name' | 'modified' | 'path'>,
  content: Blob | Uint8Array<ArrayBuffer>,
  type: string = isBlob(content) ? content.type : '',
): Promise<unknown> {
  if (as === 'File') return withPath(new File([content], name ?? '', { type, lastModified: modified }), path)
  if (as === 'Blob') return isBlob(content) ? content.slice(0, content.size, type) : new Blob([content], { type })
  if (as === TEXT_FILE) return isBlob(content) ? content.text() : fromUtf8(content)
  if (as === PACK_FILE) return readPack(content)
  const buffer = isBlob(content) ? await content.arrayBuffer() : content.slice().buffer
  const bytes = binaryOf(as, buffer)
  if (bytes === null) throw malformed(`a ${as}`)
  return bytes
}

/** Describes the file for error messages. */
export const fileName = ({ name, type, size }: FileRef): string =>
  name !== null ? `the file ${name}` : `a file of ${size} bytes${type === '' ? '' : ` (${type})`}`
