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

export interface StoreOptions extends KeepOptions {
  /** This is the ensemble's first file, so other browsers have not announced themselves yet. */
  readonly isFirst?: boolean
}

export interface CopyOptions extends KeepOptions {
  /** Browsers that will probably need the file. One of them gets the copy if no gateway does. */
  readonly prefer?: readonly string[]
}

/** A file that `store` has stored, and that no record names yet. */
export interface StoredRef {
  readonly ref: FileRef
  /** The browsers that have it, first the one that has stored it. */
  readonly holders: readonly string[]
}

/** Where `copy` has put a file. */
export interface Copy {
  readonly browser: string
  /** True for a gateway. */
  readonly lasting: boolean
}

/** What a page, or a task worker, can do with files. upload.ts calls the steps in their order. */
export interface FileKeeper {
  /** The id of the browser that has the store. Missing if it is not this page's browser. */
  readonly browser?: string
  /**
   * Stores the content in this browser. The caller has reserved `id`. A member of the previous
   * release that serves a thin client reserves an id of its own instead, and also makes the copy.
   * Rejects with TooLarge, QuotaExceeded (says how many bytes are missing), StorageFailed,
   * BadArguments for a file that cannot be read, and Aborted.
   */
  store(content: Blob, id: string, options?: StoreOptions): Promise<StoredRef>
  /**
   * Copies a stored file to another browser. Null: none has answered. Rejects with QuotaExceeded,
   * with NoNode if this browser does not have the file, and with Aborted.
   */
  copy(ref: FileRef, options?: CopyOptions): Promise<Copy | null>
  /** Ends the reservation, and frees the space unless a task names the file. Idempotent. */
  drop(id: string): Promise<void>
  /** Resolves with true if this browser has the whole file. */
  has(ref: FileRef): Promise<boolean>
  /**
   * Returns the file. One of more than 64 MiB is read from this browser's disk as it is used, and
   * a smaller one is a copy. If the file is not on
   * this disk, it is fetched from another browser first; while no browser that has it can be
   * reached, the call waits. Rejects with QuotaExceeded, StorageFailed and Aborted.
   */
  open(ref: FileRef, options?: OpenOptions): Promise<File>
}
