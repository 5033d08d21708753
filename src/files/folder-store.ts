import { equalBytes, utf8 } from '../base/bytes.ts'
import { LIMITS } from '../base/limits.ts'
import { DIGEST_BYTES, pieceCount, pieceSpan } from './pieces.ts'
import {
  type Draft,
  type FileStore,
  type FindPurpose,
  type HeldFile,
  noRoom,
  notStored,
  type StoredFile,
} from './store.ts'

type Bytes = Uint8Array<ArrayBuffer>
type Soon<T> = T | Promise<T>

/** A file of a folder, complete or not. */
export interface ReadableFile {
  readonly size: number
  /** All bytes, if they have been read into a new buffer. */
  readonly whole?: Bytes
  /** Returns the file's first `to` bytes. */
  content(to: number): Promise<Blob>
  /** Returns the bytes from `from` up to, but not including, `to`. */
  read(from: number, to: number): Promise<Bytes>
}

/**
 * A folder in the browser's origin private file system, or on the disk of a gateway (a replica in
 * Node).
 */
export interface Folder {
  /** Resolves with null if there is no such file. */
  find(name: string, purpose?: FindPurpose): Promise<ReadableFile | null>
  /** Opens a file for exclusive writing, and creates it if it is missing. */
  open(name: string): Promise<OpenFile>
  /** Idempotent. */
  remove(name: string): Promise<void>
  files(): Promise<readonly { readonly name: string; readonly bytes: number }[]>
  /** Lists only the names, where that is cheaper than `files`. */
  names?(): Promise<readonly string[]>
  /** Returns the free space in bytes. */
  room(): Promise<number>
}

/**
 * A file that is open for writing. Sizes and positions are in bytes. `read` and `write` return the
 * number of bytes that they have read or written.
 */
export interface OpenFile {
  getSize(): Soon<number>
  truncate(size: number): Soon<unknown>
  read(into: Bytes, options: { readonly at: number }): Soon<number>
  write(bytes: Bytes, options: { readonly at: number }): Soon<number>
  flush(): Soon<unknown>
  close(): Soon<unknown>
}

/**
 * The end marker. On disk, the content is followed by the digests of its pieces, its size, and this
 * marker. A file without the marker is incomplete.
 */
const END = utf8('tkfile01')
/** The tail is the content's size as a 64-bit integer, followed by the marker. */
const TAIL_BYTES = 8 + END.length
/**
 * The file is fsynced after this many pieces. An fsync blocks the worker's thread, and with it
 * heartbeats and writes, for some milliseconds per MiB, so each one is kept small.
 */
const FLUSH_EVERY = 8

/** The length on disk of a content of `size` bytes plus its digests, without the tail. */
const lengthOf = (size: number): number => size + pieceCount(size) * DIGEST_BYTES

/**
 * A file that another tab has open for writing is read through a snapshot, which that tab's next
 * write makes unreadable. This returns null for that error, and throws any other.
 */
function unlessBeingWritten(error: unknown): null {
  if ((error as { readonly name?: unknown }).name === 'NotReadableError') return null
  throw error
}

/**
 * A FileStore that stores each file in a folder, under its id. Files are written and read in
 * *pieces* of a fixed size, each with a SHA-256 digest. A *draft* is a file that is still being
 * written.
 */
export class FolderStore implements FileStore {
  readonly #folder: Folder
  /** The estimated free bytes: the latest measurement, minus the files stored since. */
  #room = 0

  constructor(folder: Folder) {
    this.#folder = folder
  }

  /** Returns the file, or null if it is missing or incomplete. */
  async find(id: string, purpose?: FindPurpose): Promise<StoredFile | null> {
    const file = await this.#folder.find(id, purpose)
    const length = file?.size ?? 0
    if (file === null || length < TAIL_BYTES) return null
    const tail = await file.read(length - TAIL_BYTES, length).catch(unlessBeingWritten)
    if (tail === null) return null
    const size = Number(new DataView(tail.buffer).getBigUint64(0))
    if (!equalBytes(tail.subarray(8), END) || length !== lengthOf(size) + TAIL_BYTES) return null
    return {
      size,
      digests: await file.read(size, lengthOf(size)),
      read: (index) => file.read(...pieceSpan(size, index)),
      blob: () => file.content(size),
      bytes: file.whole?.subarray(0, size),
    }
  }

  /** Starts or resumes writing a file. Rejects with QuotaExceeded (`noRoom`) if it does not fit. */
  async draft(id: string, size: number): Promise<Draft> {
    // Measuring the free space takes longer than storing a small file, so small files use the
    // estimate. If the estimate is too high, the write itself fails, which is just as safe.
    const room = size < this.#room / 100 ? this.#room : await this.#folder.room()
    this.#room = room - size
    const file = await stored(() => this.#folder.open(id), size - room)
    const length = lengthOf(size)
    // An unfinished draft of this file from an earlier attempt has exactly `length` bytes.
    const had = await file.getSize()
    const missing = length + TAIL_BYTES - had - room
    try {
      if (missing > 0) throw noRoom(missing)
      // Where the platform allows it, this reserves all of the space now, so that a full disk is
      // noticed before anything is sent.
      if (had !== length) await stored(() => file.truncate(length))
    } catch (error) {
      this.#room = 0
      await file.close()
      if (had === 0) await this.#folder.remove(id)
      throw error
    }
    return new FolderDraft(file, size, had !== length)
  }

  async ids(): Promise<readonly string[]> {
    return this.#folder.names?.() ?? (await this.#folder.files()).map(({ name }) => name)
  }

  remove(id: string): Promise<void> {
    return this.#folder.remove(id)
  }

  async list(): Promise<readonly HeldFile[]> {
    return (await this.#folder.files()).map(({ name: id, bytes }) => ({ id, bytes }))
  }

  room(): Promise<number> {
    return this.#folder.room()
  }
}

class FolderDraft implements Draft {
  /** False if an earlier attempt may have left pieces in the file. */
  readonly isNew: boolean
  readonly #file: OpenFile
  readonly #size: number
  #unflushed = 0
  #closed: Soon<unknown> = null

  constructor(file: OpenFile, size: number, isNew: boolean) {
    this.isNew = isNew
    this.#file = file
    this.#size = size
  }

  async read(index: number): Promise<Bytes> {
    const [from, to] = pieceSpan(this.#size, index)
    const bytes = new Uint8Array(to - from)
    await this.#file.read(bytes, { at: from })
    return bytes
  }

  async write(index: number, bytes: Bytes): Promise<void> {
    await this.#put(bytes, index * LIMITS.filePieceBytes)
    this.#unflushed++
    if (this.#unflushed < FLUSH_EVERY) return
    this.#unflushed = 0
    await stored(() => this.#file.flush())
  }

  async finish(digests: Bytes): Promise<void> {
    await this.#put(digests, this.#size)
    await stored(() => this.#file.flush())
    // The tail is written after the fsync, so that a file with the marker is complete even after a
    // power failure.
    const tail = new Uint8Array(TAIL_BYTES)
    new DataView(tail.buffer).setBigUint64(0, BigInt(this.#size))
    tail.set(END, 8)
    await this.#put(tail, lengthOf(this.#size))
    await stored(() => this.#file.flush())
    await this.close()
  }

  async close(): Promise<void> {
    this.#closed ??= Promise.resolve(this.#file.close())
    await this.#closed
  }

  async #put(bytes: Bytes, at: number): Promise<void> {
    const written = await stored(() => this.#file.write(bytes, { at }), bytes.length)
    if (written < bytes.length) throw noRoom(bytes.length - written)
  }
}

/** Runs a disk operation, and converts its error with `notStored`. */
async function stored<T>(act: () => Soon<T>, missing = 0): Promise<T> {
  try {
    return await act()
  } catch (error) {
    throw notStored(error, missing)
  }
}
