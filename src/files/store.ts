import { KeeperError } from '../base/errors.ts'

/** With `lookup` the caller will not read the content, so the store does not read it ahead. */
export type FindPurpose = 'lookup'

/**
 * Stores the content of files for one browser, or one gateway (a replica in Node), in pieces of
 * `LIMITS.filePieceBytes`. A file's id is a string of hexadecimal digits.
 */
export interface FileStore {
  /** Resolves with null if the file is missing or incomplete. */
  find(id: string, purpose?: FindPurpose): Promise<StoredFile | null>
  /**
   * Starts writing a file, or resumes an unfinished one. Rejects with QuotaExceeded if there is no
   * space for the whole file. Where the platform allows it, the space is reserved immediately. The
   * caller ensures that a file has only one draft at a time. A browser's store also refuses a file
   * that would leave fewer than `reserve` bytes free, besides the reserve of the logs.
   */
  draft(id: string, size: number, reserve?: number): Promise<Draft>
  /** Idempotent. May reject while the file is being written or read. */
  remove(id: string): Promise<void>
  /** Lists all files, complete or not, with their sizes. */
  list(): Promise<readonly HeldFile[]>
  /** Lists only the ids, where that is cheaper than `list`. */
  ids?(): Promise<readonly string[]>
  /** Returns the free space in bytes, as far as the platform knows it. */
  room(): Promise<number>
}

export const idsOf = async (store: FileStore): Promise<readonly string[]> =>
  store.ids?.() ?? (await store.list()).map(({ id }) => id)

/** The largest file of which a reader in a browser gets a copy, in bytes. */
export const COPIED_MAX: number = 64 * 1024 * 1024

export interface HeldFile {
  readonly id: string
  readonly bytes: number
}

/** A complete file. It never changes. */
export interface StoredFile {
  readonly size: number
  /** The SHA-256 digests of the file's pieces, concatenated. */
  readonly digests: Uint8Array<ArrayBuffer>
  /**
   * Reads one piece from disk. It does not verify the digest: the browser to which the piece is
   * sent does that. The caller owns the returned bytes.
   */
  read(index: number): Promise<Uint8Array<ArrayBuffer>>
  /**
   * Returns the content. In a browser, a file of up to 64 MiB is copied, so its Blob stays readable
   * after the file is removed.
   */
  blob(): Promise<Blob>
  /** The content, if all of it is in a buffer that the caller of `find` now owns. */
  readonly bytes?: Uint8Array<ArrayBuffer> | undefined
}

/** A file that is being written, piece by piece, in any order. */
export interface Draft {
  /**
   * False if an earlier, unfinished draft of this file may have left pieces, which `read` returns.
   */
  readonly isNew: boolean
  /**
   * Returns the bytes that this draft has yet to take from the free space, and 0 once it is closed.
   * A draft that has reserved its space lacks this method.
   */
  readonly unallocated?: (() => number) | undefined
  /**
   * Reads the bytes at a piece's position. The caller must check their digest, because the piece
   * may never have been written.
   */
  read(index: number): Promise<Uint8Array<ArrayBuffer>>
  write(index: number, bytes: Uint8Array<ArrayBuffer>): Promise<void>
  /**
   * Takes over a buffer with the whole content, after its pieces were written. The caller must not
   * use the buffer again. Only a store that can spare a read with it has this method.
   */
  adopt?(content: Uint8Array<ArrayBuffer>): void
  /**
   * Completes the file after all pieces are written. Resolves when they and `digests` are on disk.
   * From then on, `find` returns the file.
   */
  finish(digests: Uint8Array<ArrayBuffer>): Promise<void>
  /** Stops writing. Idempotent. The pieces that were written stay for the next draft. */
  close(): Promise<void>
}

/**
 * Converts the error of a write to QuotaExceeded or StorageFailed. `missing` is the number of bytes
 * to report for QuotaExceeded, or 0 if unknown.
 */
export function notStored(error: unknown, missing = 0): KeeperError {
  const { name, code } = error as { readonly name?: unknown; readonly code?: unknown }
  if (name === 'QuotaExceededError' || code === 'ENOSPC') return noRoom(missing)
  return new KeeperError('StorageFailed', `A file could not be stored: ${String(error)}`, { cause: error })
}

const UNITS = ['bytes', 'kB', 'MB', 'GB'] as const

/** Formats a size in decimal units, such as `1.2 GB`. */
function showBytes(bytes: number): string {
  const power = Math.min(UNITS.length - 1, Math.floor(Math.log10(Math.max(bytes, 1)) / 3))
  return `${Number((bytes / 1000 ** power).toFixed(power === 0 ? 0 : 1))} ${UNITS[power]}`
}

/**
 * Creates the QuotaExceeded error for a file. `missing` is how many more bytes of space are needed,
 * or 0 or less if that is unknown. `where` names what has no room, and begins the message.
 */
export const noRoom = (missing: number, where = 'This browser'): KeeperError => {
  const size = missing === 1 ? '1 byte is' : `${showBytes(missing)} are`
  const message = `${where} has no room for the file${missing > 0 ? `: ${size} missing` : ''}.`
  return new KeeperError('QuotaExceeded', message, { cause: { missing: Math.max(0, missing) } })
}
