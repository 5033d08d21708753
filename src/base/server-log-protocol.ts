/**
 * What a page and a signaling server exchange on a connection to a server log. See
 * docs/protocol.md, "A log at the signaling server".
 *
 * A request is one of the bytes below, a block number in eight bytes, and content. The server sends
 * blocks as their number in eight bytes and their content, and everything else as JSON.
 */

/** Asks for the blocks from this number on. Content: the browser's fingerprint, or nothing. */
export const READ = 0
/** Content: the block. The request's byte also has the `FLAGS` that apply. */
export const APPEND = 1
/** Takes or renews the write lease. Content: the tag of the block before this number. */
export const HOLD = 16

// A page sends the following only to a server that has announced version 2.

/** Asks for the blocks just before this number. Content: about how many bytes, in four bytes. */
export const READ_BACK = 64
/**
 * Starts the upload of a snapshot that replaces all blocks before this number, or asks how far it
 * has come. Content: the tag of the block before this number (zeros to ask), and the upload's id.
 */
export const UPLOAD = 66
/** Content: a block of that snapshot. */
export const UPLOAD_BLOCK = 68
/** Reports that the seal of this block is broken. There is no answer. */
export const DAMAGED = 70

export const FLAGS = {
  /** The block is part of a snapshot, which may begin or end with it. */
  snapshot: 2,
  begins: 4,
  ends: 8,
  /** The record continues in the next block. Servers of version 1 ignore this. */
  continues: 32,
} as const

export const HEADER_BYTES = 9
/** A block's tag is its last 16 bytes. The next block begins with them. */
export const TAG_BYTES = 16
/** The most that one answer to a read brings, in bytes, apart from the rest of its last block. */
export const ANSWER_BYTES: number = 1024 * 1024

/**
 * Why the server refuses a request. `moved`: the log is not as the page thinks. `held`: another page
 * has the write lease. `full`: a quota is reached. `failed`: the disk fails. `damaged`: a block that
 * was asked for is missing or unreadable. `retired`: the secret was changed.
 */
export type Refusal = 'moved' | 'held' | 'full' | 'failed' | 'damaged' | 'retired'

/**
 * The answer to `retire`. `retired`: nothing can be added to the topic's logs. `replaced`: the next
 * log has begun, and the old ones are deleted. `taken`: another change was first.
 */
export type RetireOutcome = 'retired' | 'replaced' | 'taken' | 'failed'

/** The server's first message. */
export interface LogSummary {
  /** Null: the page has named no ensemble, and nothing is stored for its topic. */
  readonly ensemble: string | null
  /** The log has the blocks from `first` to just before `next`. */
  readonly first: number
  readonly next: number
  /** The size of the snapshot, and of the whole log, in bytes. */
  readonly snapshot: number
  readonly bytes: number
  /** Version 1 leaves out this and the following. */
  readonly version?: number
  /** The blocks before this number are an uploaded snapshot. It is `first` if there is none. */
  readonly boundary?: number
  /** `READ_BACK` reaches back to this block, which may be one that the snapshot has replaced. */
  readonly oldest?: number
  /** The ensemble's quota, and the largest snapshot for which the server has room now, in bytes. */
  readonly quota?: number
  readonly room?: number
  /** The random name of the server's store. Older servers leave it out. */
  readonly store?: string
}

/** What every later answer reports of the log. */
export interface LogStatus {
  /** The quota of this ensemble (`one`), or of the server (`all`), is almost reached. */
  readonly full?: 'one' | 'all'
  /** Another browser has used the log. */
  readonly others?: true
  /** A block is damaged, so a page that has the data should write a snapshot. */
  readonly damaged?: true
  /** The size of the log. Version 1 leaves it out. */
  readonly bytes?: number
}

/** The answer to `UPLOAD` and `UPLOAD_BLOCK`. A refusal ends the upload, but not the connection. */
export interface UploadProgress {
  readonly refused?: Refusal
  /** The number of the next block, and the tag that it must follow. Left out before the first. */
  readonly next?: number
  readonly tag?: string
}
