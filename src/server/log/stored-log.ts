/**
 * The state transitions of one ensemble's log at a signaling server. They use no clock and no I/O:
 * each updates the log's head (its metadata), and reports the keys to write or delete in the same
 * atomic batch.
 *
 * A log is a chain of numbered blocks: a snapshot, followed by records of one or more blocks. Each
 * block starts with the tag (the last 16 bytes) of the previous one. A page writes a new snapshot
 * in one of two ways. It *appends* it like a record, or it *uploads* it under separate keys while
 * records are still being appended.
 */
import { toHex } from '../../base/bytes.ts'
import { TAG_BYTES } from '../../base/server-log-protocol.ts'

/** The head of one ensemble's log, stored as JSON. Pages encrypt the blocks themselves. */
export interface StoredLog {
  /** The number of the first block. A complete snapshot starts there, unless `snapshot` is 0. */
  first: number
  /**
   * The number of the next block. Numbers are reused only after an incomplete record is discarded.
   */
  next: number
  /** The tag of the last block, as hexadecimal digits. */
  last: string
  /** The size of the blocks from `first` to `next`. */
  bytes: number
  /** The size of the snapshot alone. */
  snapshot: number
  /** An incomplete record or appended snapshot: its first block, and the bytes received so far. */
  begun: { readonly at: number; readonly bytes: number } | null
  /** When the last block arrived, in milliseconds since 1970. */
  heard: number
  /**
   * The fingerprints of up to two browsers that have written or read the log. They only serve to
   * tell a browser whether another one uses the log, and two are enough for that.
   */
  browsers?: readonly string[]
  /**
   * The day on which a page last used the log, if any. It counts only the days on which the server
   * was running (see UptimeDays).
   */
  day?: number
  /** The blocks before this number are an uploaded snapshot, stored under `snapshotKey`. */
  boundary?: number | undefined
  /**
   * The last blocks that the uploaded snapshot replaced, kept for devices that are slightly behind.
   */
  retained?: Retained | undefined
  /** A snapshot upload in progress. It becomes part of the log with its last block. */
  upload?: Upload | undefined
  /**
   * The size of the log just before it exceeded its quota. This server's copy of the log can count
   * as a voter of the ensemble. The page that runs this voter may write a fixed reserve beyond the
   * quota, so that it can still commit the change that moves the vote elsewhere.
   */
  overdrawnAt?: number | undefined
  /** The highest block that is known to be damaged. */
  damaged?: number | undefined
  /**
   * The id of the log that replaces this one after a change of the secret. If set, this log is
   * read-only.
   */
  successor?: string | undefined
  /**
   * The route (the hash of the ensemble's name), and the owner and quota that the server's
   * `authorize` hook returned.
   */
  route?: string | undefined
  owner?: string | undefined
  quota?: number | undefined
}

/** The blocks from `from` to just before the log's `boundary`, and their size. */
export interface Retained {
  readonly from: number
  readonly bytes: number
}

export interface Upload {
  /** Chosen by the page, which can resume the upload with it. */
  readonly id: string
  /** The snapshot replaces the blocks before `at`, whose size is `replaces`. */
  readonly at: number
  readonly replaces: number
  /** The blocks received so far, and the tag of the last one. The final block will be `at - 1`. */
  blocks: { readonly first: number; readonly next: number; readonly last: string } | null
  bytes: number
}

export interface StoredBlock {
  readonly number: number
  readonly bytes: Uint8Array
  /**
   * For a block of a snapshot, whether it is the first or the last one. Null for a block of a
   * record.
   */
  readonly snapshot: { readonly begins: boolean; readonly ends: boolean } | null
  /** True if the block's record continues in the next block. Not for snapshots. */
  readonly continues?: boolean
}

/** A log that is being changed. `change` puts a value, or deletes the key if that is null. */
export interface LogEdit {
  readonly id: string
  readonly log: StoredLog
  readonly change: (key: string, value: Uint8Array | null) => void
}

export const emptyLog = (): StoredLog => ({ first: 0, next: 0, last: '', bytes: 0, snapshot: 0, begun: null, heard: 0 })

const digits = (value: number): string => value.toString(16).padStart(14, '0')
export const headKey = (id: string): string => `log/${id}`
/** All keys of a log begin with one of these. */
export const prefixesOf = (id: string): string[] => [headKey(id), `block/${id}/`, `snapshot/${id}/`]
export const blockKey = (id: string, number: number): string => `block/${id}/${digits(number)}`
export const snapshotKey = (id: string, boundary: number, number: number): string =>
  `snapshot/${id}/${digits(boundary)}/${digits(number)}`
export const numberOf = (key: string): number => Number.parseInt(key.slice(key.lastIndexOf('/') + 1), 16)

/** The first block that is stored under `blockKey`. */
export const oldestOf = (log: StoredLog): number => log.retained?.from ?? log.boundary ?? log.first

/** Returns the log's total size on disk in bytes, including retained blocks and an upload. */
export const footprint = (log: StoredLog): number => log.bytes + (log.retained?.bytes ?? 0) + (log.upload?.bytes ?? 0)

const firstBytes = (block: Uint8Array): string => toHex(block.subarray(0, TAG_BYTES))
const tagOf = (block: Uint8Array): string => toHex(block.subarray(-TAG_BYTES))

/** True if `number` is the next block number, and `bytes` starts with the tag of the last block. */
export const follows = (log: StoredLog, number: number, bytes: Uint8Array): boolean =>
  number === log.next && firstBytes(bytes) === (log.last || '0'.repeat(2 * TAG_BYTES))

/** Appends a block that `follows`. The last block of a snapshot deletes all that came before it. */
export function addBlock(edit: LogEdit, { number, bytes, snapshot, continues = false }: StoredBlock): void {
  const { id, log, change } = edit
  if (snapshot?.begins) makeRoom(edit)
  // `begun` is the record or snapshot that this block belongs to, including this block. It stays in
  // the head only if more blocks will follow.
  const before = snapshot?.begins ? null : log.begun
  const begun = { at: before?.at ?? number, bytes: (before?.bytes ?? 0) + bytes.length }
  log.begun = (snapshot === null ? continues : !snapshot.ends) ? begun : null
  log.next = number + 1
  log.last = tagOf(bytes)
  log.bytes += bytes.length
  change(blockKey(id, number), bytes)
  if (!snapshot?.ends) return
  deleteBefore(edit, begun.at)
  replaced(log, begun.at, begun.bytes, begun.bytes)
}

/**
 * Truncates the log's incomplete record. `tag` is that of the block before it. No page depends on
 * these blocks, and they would otherwise count against the quota.
 */
export function rollBack({ id, log, change }: LogEdit, tag: Uint8Array): void {
  if (log.begun === null) return
  for (let number = log.begun.at; number < log.next; number++) change(blockKey(id, number), null)
  log.bytes -= log.begun.bytes
  log.next = log.begun.at
  log.last = toHex(tag)
  if ((log.damaged ?? 0) >= log.next) log.damaged = undefined
  log.begun = null
}

/** Starts the upload of a snapshot that will replace the log's current content. */
export function beginUpload(edit: LogEdit, id: string): void {
  const { log } = edit
  makeRoom(edit)
  log.upload = { id, at: log.next, replaces: log.bytes, blocks: null, bytes: 0 }
}

/**
 * True if this is the next block of the upload. It is also required that a complete record has been
 * appended since the upload began. A page continues the chain from the tag of the log's last block,
 * so that block must not be one that the upload replaces.
 */
export function continuesUpload({ upload, next, begun }: StoredLog, number: number, bytes: Uint8Array): boolean {
  if (upload === undefined || number >= upload.at || (begun?.at ?? next) <= upload.at) return false
  return upload.blocks === null || (number === upload.blocks.next && firstBytes(bytes) === upload.blocks.last)
}

/**
 * Stores a block for which `continuesUpload` is true. With the last block, the snapshot becomes
 * current, and the blocks that it replaces are deleted, except for `retained`.
 */
export function addUploadBlock(edit: LogEdit, number: number, bytes: Uint8Array, retained?: Retained): void {
  const { id, log, change } = edit
  const upload = log.upload as Upload
  const first = upload.blocks?.first ?? number
  upload.blocks = { first, next: number + 1, last: tagOf(bytes) }
  upload.bytes += bytes.length
  change(snapshotKey(id, upload.at, number), bytes)
  // An uploaded snapshot is numbered so that it ends just before `upload.at`. Its numbers overlap
  // those of the blocks that it replaces, which is why it has keys of its own.
  if (number + 1 < upload.at) return
  deleteBefore(edit, retained?.from ?? upload.at)
  // The log now consists of the snapshot and the records that were appended during the upload.
  replaced(log, first, upload.bytes, log.bytes - upload.replaces + upload.bytes)
  if ((log.damaged ?? 0) < upload.at) log.damaged = undefined
  log.boundary = upload.at
  log.retained = retained
}

export function dropUpload({ id, log, change }: LogEdit): void {
  const { at = 0, blocks = null } = log.upload ?? {}
  for (let number = blocks?.first ?? 0; number < (blocks?.next ?? 0); number++)
    change(snapshotKey(id, at, number), null)
  log.upload = undefined
}

export function dropRetained({ id, log, change }: LogEdit): void {
  for (let number = oldestOf(log); number < (log.boundary ?? 0); number++) change(blockKey(id, number), null)
  log.retained = undefined
}

/** Deletes all blocks, and leaves an empty head. */
export function dropLog(edit: LogEdit): void {
  makeRoom(edit)
  deleteBefore(edit, edit.log.next)
  Object.assign(edit.log, emptyLog())
}

/**
 * Records that a block is damaged. If it is a retained block, which the log does not need, all
 * retained blocks are deleted instead.
 */
export function markDamaged(edit: LogEdit, number: number): void {
  const { log } = edit
  if (log.retained !== undefined && number >= log.retained.from && number < (log.boundary ?? 0)) dropRetained(edit)
  else log.damaged = Math.max(log.damaged ?? 0, number)
}

/** Frees space for a new snapshot, by deleting any unfinished upload and the retained blocks. */
function makeRoom(edit: LogEdit): void {
  dropUpload(edit)
  dropRetained(edit)
}

/** Deletes the uploaded snapshot, and the other blocks before this number. */
function deleteBefore({ id, log, change }: LogEdit, until: number): void {
  const { first, boundary = first } = log
  for (let number = first; number < boundary; number++) change(snapshotKey(id, boundary, number), null)
  for (let number = oldestOf(log); number < until; number++) change(blockKey(id, number), null)
}

/**
 * Updates the head for a log that now starts with a new snapshot, at the block `first`. `snapshot`
 * is the size of that snapshot, and `bytes` the size of the whole log.
 */
function replaced(log: StoredLog, first: number, snapshot: number, bytes: number): void {
  const damaged = (log.damaged ?? -1) < first ? undefined : log.damaged
  Object.assign(log, {
    first,
    snapshot,
    bytes,
    damaged,
    boundary: undefined,
    upload: undefined,
    overdrawnAt: undefined,
  })
}
