import { fromUtf8, utf8 } from '../base/bytes.ts'
import type { Op } from '../client/api.ts'

/** The parent of one node for each file. It stays when there are no files any more. */
export const FILES = '/tk/files'

/** What the tree stores about a file. Its content is stored by its holders. */
export interface FileRecord {
  /**
   * The path of the task's record. The file is deleted when that does not name it any more: an
   * input when the task is done, a result with the task. A shared file names its own record here,
   * so the previous release never deletes it, and has one child for each task: see `useOp`.
   */
  readonly owner: string
  readonly size: number
  readonly digest: string
  /** The browsers that keep a copy for as long as this record exists. */
  readonly holders: readonly string[]
}

export const isFileId = (id: string): boolean => /^[0-9a-f]{1,64}$/.test(id)

export const recordPath = (id: string): string => `${FILES}/${id}`

/** An ephemeral node: a page is storing the file, and no task names it yet. */
export const reservationPath = (id: string): string => `${FILES}/${id}.new`

/** Makes the task at `owner` a user of a shared file. Refused with NoNode if the file is gone. */
export const useOp = (id: string, owner: string): Op => ({
  op: 'create',
  path: `${recordPath(id)}/${encodeURIComponent(owner)}~`,
  // A task can be added again under the same id before its earlier child is deleted.
  mode: 'persistentSequential',
})

/** The path of the task for which `useOp` has created this child. */
export const userOf = (child: string): string => decodeURIComponent(child.slice(0, child.lastIndexOf('~')))

export const encodeRecord = (record: FileRecord): Uint8Array => utf8(JSON.stringify(record))

/** Null: this is no record, or a later build wrote it. */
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
