import type { Op } from '../client/api.ts'

/** Names one file in the value of a task. Plain data: it is stored in the task's record. */
export interface FileRef {
  /** Random. The file's record in the tree is `/tk/files/<id>`. */
  readonly id: string
  /** The SHA-256 digest of the list of the SHA-256 digests of its pieces, in base64url. */
  readonly digest: string
  /** Bytes. */
  readonly size: number
  readonly type: string
  /** The name of a File; null for a Blob. */
  readonly name: string | null
}

/** How many bytes of a transfer are done, and of how many. */
export interface FileProgress {
  readonly done: number
  readonly total: number
}

export interface KeepOptions {
  readonly signal?: AbortSignal
  readonly onProgress?: (progress: FileProgress) => void
}

export interface OpenOptions extends KeepOptions {
  /** Called when no browser that holds the file can be reached at the moment. */
  readonly onWaiting?: () => void
}

/** A file that `keep` has stored, and that no task names yet. */
export interface KeptFile {
  readonly ref: FileRef
  /**
   * To be part of the transaction that writes the task, or its result: they replace the file's
   * reservation by its record. The transaction fails with NoNode if the session that made the
   * reservation has ended. Then `keep` has to be called again.
   */
  readonly ops: readonly Op[]
  /**
   * To be called if the task could not be written: frees the space. Idempotent. Does nothing if a
   * task names the file.
   */
  drop(): Promise<void>
}

/** What a page, or a task worker, can do with files. */
export interface FileKeeper {
  /**
   * Stores the content in this browser, and in another one if there is one. `owner`: the path of
   * the task's record; the file is removed when that does not name it any more. Rejects with
   * TooLarge, QuotaExceeded (says how many bytes are missing), StorageFailed, BadArguments for a
   * file that cannot be read, and Aborted.
   */
  keep(content: Blob, owner: string, options?: KeepOptions): Promise<KeptFile>
  /**
   * Returns the file. Its content stays on this browser's disk, and is read from there when it is
   * used; where files are in a database, it is read before this resolves. If the file is not on
   * this disk, it is fetched from another browser first; while no browser that has it can be
   * reached, the call waits. Rejects with QuotaExceeded, StorageFailed and Aborted.
   */
  open(ref: FileRef, options?: OpenOptions): Promise<File>
}
