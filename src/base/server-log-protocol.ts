/**
 * The wire protocol between a page and a *server log*: the encrypted copy of an ensemble's log that
 * a signaling server stores as numbered blocks. A *topic* is the name by which the server knows an
 * ensemble, and is derived from the ensemble's secret. Only the page that holds the *write lease*
 * may append. See docs/protocol.md, "A log at the signaling server".
 *
 * A request consists of one of the opcodes below, an eight-byte block number, and content. The
 * server sends a block as its eight-byte number and its content, and everything else as JSON.
 */

/** The version of this protocol. It is independent of `VERSION`, which servers need not share. */
export const LOG_PROTOCOL = 2

/**
 * Requests the blocks from this number on. Content: optionally a fingerprint of the page's browser,
 * by which the server notices that several browsers use the log.
 */
export const READ = 0
/** Appends a block. Content: the block. The opcode is combined with the `FLAGS` that apply. */
export const APPEND = 1
/**
 * Takes or renews the write lease. The number is that of the next block to append. Content: the tag
 * (see `TAG_BYTES`) of the block before it.
 */
export const HOLD = 16

/**
 * Requests the blocks just before this number. Content: the approximate number of bytes wanted, in
 * four bytes.
 */
export const READ_BACK = 64
/**
 * Starts the upload of a snapshot that replaces all blocks before this number, or queries its
 * progress. Content: the tag of the block before this number (zeros for a query), and the upload's
 * id.
 */
export const UPLOAD = 66
/** Continues that upload. Content: a block of the snapshot. */
export const UPLOAD_BLOCK = 68
/** Reports that this block fails its authenticated decryption. There is no response. */
export const DAMAGED = 70

export const FLAGS = {
  /**
   * The block is part of a snapshot. `begins` and `ends` mark the snapshot's first and last block.
   */
  snapshot: 2,
  begins: 4,
  ends: 8,
  /**
   * A *record*, one write of the replica, can span several blocks. This flag means that it
   * continues in the next block.
   */
  continues: 32,
} as const

export const HEADER_BYTES = 9
/**
 * A block's *tag* is its last 16 bytes. The next block starts with the same bytes, which chains the
 * blocks.
 */
export const TAG_BYTES = 16
/**
 * The maximum size of the response to one read, in bytes. Blocks are not split, so the last one may
 * exceed the limit.
 */
export const ANSWER_BYTES: number = 1024 * 1024

/**
 * Why the server refuses a request.
 *
 * - `moved`: the log does not end where the page expects.
 * - `held`: another page has the write lease.
 * - `full`: a quota is reached.
 * - `failed`: the server's storage has failed.
 * - `damaged`: a requested block is missing or unreadable.
 * - `retired`: the ensemble's secret was changed.
 */
export type Refusal = 'moved' | 'held' | 'full' | 'failed' | 'damaged' | 'retired'

/**
 * The response to `retire`, which closes an ensemble's topic when its secret changes.
 *
 * - `retired`: nothing can be appended to the topic's logs any more.
 * - `replaced`: the new log exists, and the old ones are deleted.
 * - `taken`: another device changed the secret first.
 */
export type RetireOutcome = 'retired' | 'replaced' | 'taken' | 'failed'

/** The server's first message on a connection, which describes the stored log. */
export interface LogSummary {
  /**
   * The ensemble whose log this is. Null if the page named none, and nothing is stored for its
   * topic.
   */
  readonly ensemble: string | null
  /** The log has the blocks from `first` to just before `next`. */
  readonly first: number
  readonly next: number
  /** The size of the snapshot, and of the whole log, in bytes. */
  readonly snapshot: number
  readonly bytes: number
  /** The server's `LOG_PROTOCOL`. */
  readonly version: number
  /**
   * The blocks before this number are an uploaded snapshot. If no snapshot was uploaded, this
   * equals `first`.
   */
  readonly boundary: number
  /**
   * The oldest block that `READ_BACK` can return. It may be a block that the snapshot has already
   * replaced.
   */
  readonly oldest: number
  /** The ensemble's quota, and the largest snapshot for which the server has room now, in bytes. */
  readonly quota: number
  readonly room: number
  /** The random id of the server's storage, if it has one. */
  readonly store?: string
}

/** The status of the log, which every response after the LogSummary includes. */
export interface LogStatus {
  /** The quota of this ensemble (`one`), or of the server (`all`), is almost reached. */
  readonly full?: 'one' | 'all'
  /** Another browser has used the log. */
  readonly others?: true
  /** A block is damaged, so a page that has the data should write a snapshot. */
  readonly damaged?: true
  /** The size of the log. */
  readonly bytes?: number
}

/** The response to `APPEND`. */
export interface Stored {
  /**
   * For how many milliseconds the write lease was unused before this connection took it. It is
   * omitted if the server does not know that.
   */
  readonly idle?: number | undefined
}

/**
 * The response to `UPLOAD` and `UPLOAD_BLOCK`. A refusal ends the upload, but not the connection.
 */
export interface UploadProgress {
  readonly refused?: Refusal
  /**
   * The number of the upload's next block, and the tag with which that block must start. Both are
   * omitted until the first block has arrived.
   */
  readonly next?: number
  readonly tag?: string
}
