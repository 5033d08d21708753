import { KeeperError } from '../base/errors.ts'

/**
 * Stores the content of files for one browser, or one gateway, in pieces of
 * `LIMITS.filePieceBytes`. Ids are hexadecimal digits.
 */
export interface FileStore {
  /** Null: the file is not here, or not complete. */
  find(id: string): Promise<StoredFile | null>
  /**
   * Begins a file, or continues one that was left unfinished. Rejects with QuotaExceeded if there
   * is no room for the whole file. Where the platform allows it, that room is reserved at once. The
   * caller makes sure that there is only one draft of a file at a time.
   */
  draft(id: string, size: number): Promise<Draft>
  /** Idempotent. May reject while the file is being written or read. */
  remove(id: string): Promise<void>
  /** All files, complete or not, and how much space they take. */
  list(): Promise<readonly HeldFile[]>
  /** Free bytes, as far as the platform knows. */
  room(): Promise<number>
}

export interface HeldFile {
  readonly id: string
  readonly bytes: number
}

/** A complete file. It never changes. */
export interface StoredFile {
  readonly size: number
  /** The SHA-256 digests of its pieces, one after the other. */
  readonly digests: Uint8Array<ArrayBuffer>
  /**
   * One piece as it is on the disk, unchecked: the receiver checks it. The bytes are the caller's.
   */
  read(index: number): Promise<Uint8Array<ArrayBuffer>>
  /** The content. Up to 64 MiB it can still be read after the file is removed from a browser. */
  blob(): Promise<Blob>
}

export interface Draft {
  /** True: there is nothing of an earlier draft to `read`. */
  readonly isNew: boolean
  /** The bytes at the place of the piece. Compare their digest: it may not be there yet. */
  read(index: number): Promise<Uint8Array<ArrayBuffer>>
  write(index: number, bytes: Uint8Array<ArrayBuffer>): Promise<void>
  /**
   * To be called when all pieces are written. Resolves when they and `digests` are on the disk.
   * From then on `find` returns the file.
   */
  finish(digests: Uint8Array<ArrayBuffer>): Promise<void>
  /** Idempotent. The pieces that were written stay for the next draft. */
  close(): Promise<void>
}

const UNITS = ['bytes', 'kB', 'MB', 'GB'] as const

/** For example `1.2 GB`, as operating systems show sizes. */
function showBytes(bytes: number): string {
  const power = Math.min(UNITS.length - 1, Math.floor(Math.log10(Math.max(bytes, 1)) / 3))
  return `${Number((bytes / 1000 ** power).toFixed(power === 0 ? 0 : 1))} ${UNITS[power]}`
}

/**
 * `missing`: how many bytes have no room; 0 or less if that is unknown. `where`: the subject of the
 * message, such as `This browser`.
 */
export const noRoom = (missing: number, where = 'This browser'): KeeperError => {
  const size = missing === 1 ? '1 byte is' : `${showBytes(missing)} are`
  const message = `${where} has no room for the file${missing > 0 ? `: ${size} missing` : ''}.`
  return new KeeperError('QuotaExceeded', message, { cause: { missing: Math.max(0, missing) } })
}
