import { fromUtf8, utf8 } from '../base/bytes.ts'
import type { Op } from '../client/api.ts'

/** The parent of the files' znodes. It remains after the last file is deleted. */
export const FILES = '/tk/files'

/**
 * The metadata of a file, in its znode. The content is stored outside the tree of znodes, by the
 * browsers in `holders`.
 */
export interface FileRecord {
  /**
   * The path of the task that owns the file. The file is deleted when the task no longer refers to
   * it. An input file is deleted when the task is done, and a result file when the task is deleted.
   *
   * A file that several tasks can share has no such owner. Its znode has one child for each task
   * that uses it (see `useOp`), and `owner` is the znode's own path. A result gets such children
   * when later jobs reuse it, and then stays until they are gone too.
   */
  readonly owner: string
  readonly size: number
  readonly digest: string
  /** The browsers that keep a copy for as long as this record exists. */
  readonly holders: readonly string[]
}

export const isFileId = (id: string): boolean => /^[0-9a-f]{1,64}$/.test(id)

export const recordPath = (id: string): string => `${FILES}/${id}`

/** The path of the ephemeral node that protects a new file from cleanup until a task uses it. */
export const reservationPath = (id: string): string => `${FILES}/${id}.new`

/**
 * Returns the operation that registers the task at the path `owner` as a user of a shared file. The
 * operation fails with NoNode if the file has been deleted.
 */
export const useOp = (id: string, owner: string): Op => ({
  op: 'create',
  path: `${recordPath(id)}/${encodeURIComponent(owner)}~`,
  // Sequential, because a task can be added again with the same id before its earlier child is
  // deleted.
  mode: 'persistentSequential',
})

/** Returns the path of the task for which `useOp` created this child. */
export const userOf = (child: string): string => decodeURIComponent(child.slice(0, child.lastIndexOf('~')))

export const encodeRecord = (record: FileRecord): Uint8Array => utf8(JSON.stringify(record))

/** Returns null if the data is malformed. */
export function decodeRecord(data: Uint8Array | null): FileRecord | null {
  try {
    const { owner, size, digest, holders } = JSON.parse(fromUtf8(data ?? new Uint8Array(0)))
    const isRecord =
      typeof owner === 'string' &&
      owner.startsWith('/') &&
      Number.isSafeInteger(size) &&
      typeof digest === 'string' &&
      Array.isArray(holders) &&
      holders.every((holder) => typeof holder === 'string')
    return isRecord ? { owner, size, digest, holders } : null
  } catch {
    return null
  }
}
