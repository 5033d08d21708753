/**
 * The rules by which one ensemble's log changes at the server. They use no clock and no I/O: each
 * one updates the log's head, and reports the keys to write or delete in the same atomic batch.
 */
import { toHex } from '../../base/bytes.ts'
import { TAG_BYTES } from '../../base/server-log-protocol.ts'

/** The head of one ensemble's log, stored as JSON. The blocks themselves are sealed by pages. */
export interface StoredLog {
  /** The first block of the log. A whole snapshot begins with it, unless `snapshot` is 0. */
  first: number
  /** The number of the next block. Only those of a discarded record are used again. */
  next: number
  /** The tag of the last block, as hexadecimal digits. */
  last: string
  /** The size of the blocks from `first` to `next`. */
  bytes: number
  /** The size of the snapshot alone. */
  snapshot: number
  /** The first block of a record that is not whole yet, and the size of what has come of it. */
  begun: { readonly at: number; readonly bytes: number } | null
  /** When the last block came, in milliseconds since 1970. */
  heard: number
  /**
   * Fingerprints of browsers that have written or read the log: two at most, because that tells
   * each of them that there is another one.
   */
  browsers?: readonly string[]
  /** On which day of the server (see UptimeDays) a page last used the log. Left out: on none. */
  day?: number
  /** The blocks before this one are an uploaded snapshot, which has keys of its own. */
  boundary?: number | undefined
  /** The last blocks that this snapshot has replaced. They stay for devices that lack little. */
  retained?: Retained | undefined
  /** A snapshot that is on its way. It is no part of the log until its last block is here. */
  upload?: Upload | undefined
  /** The size of the log when a voter first exceeded the quota. */
  overdrawnAt?: number | undefined
  /** The highest block that is known to be damaged. */
  damaged?: number | undefined
  /** The log that follows this one under a new secret. Nothing is added to this one any more. */
  successor?: string | undefined
  /** See Access. */
  route?: string | undefined
  owner?: string | undefined
  quota?: number | undefined
}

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
  /** The blocks that have come, and the tag of the last one. The last number will be `at - 1`. */
  blocks: { readonly first: number; readonly next: number; readonly last: string } | null
  bytes: number
}

export interface StoredBlock {
  readonly number: number
  readonly bytes: Uint8Array
  /** Part of a snapshot: it `begins` or `ends` with this block. Null: what follows the snapshot. */
  readonly snapshot: { readonly begins: boolean; readonly ends: boolean } | null
  /** Its record, which is no snapshot, continues in the next block. Older pages leave this out. */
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

/** Everything that the log takes on the disk, in bytes. */
export const footprint = (log: StoredLog): number => log.bytes + (log.retained?.bytes ?? 0) + (log.upload?.bytes ?? 0)

const firstBytes = (block: Uint8Array): string => toHex(block.subarray(0, TAG_BYTES))
const tagOf = (block: Uint8Array): string => toHex(block.subarray(-TAG_BYTES))

/** Is this the number of the next block, and does `bytes` begin with the tag of the last one? */
export const follows = (log: StoredLog, number: number, bytes: Uint8Array): boolean =>
  number === log.next && firstBytes(bytes) === (log.last || '0'.repeat(2 * TAG_BYTES))

/** Appends a block that `follows`. The last block of a snapshot deletes all that came before it. */
export function addBlock(edit: LogEdit, { number, bytes, snapshot, continues = false }: StoredBlock): void {
  const { id, log, change } = edit
  if (snapshot?.begins) makeRoom(edit)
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
 * Makes the log end where its unfinished record began, after the block with this tag. No page
 * depends on these blocks, and they would otherwise count against the quota.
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

/** Starts an upload that will replace all that the log has now. */
export function beginUpload(edit: LogEdit, id: string): void {
  const { log } = edit
  makeRoom(edit)
  log.upload = { id, at: log.next, replaces: log.bytes, blocks: null, bytes: 0 }
}

/**
 * Is this the next block of the upload? The last one also needs a whole record after the snapshot,
 * because pages find the tag to append to in the log's last block.
 */
export function continuesUpload({ upload, next, begun }: StoredLog, number: number, bytes: Uint8Array): boolean {
  if (upload === undefined || number >= upload.at || (begun?.at ?? next) <= upload.at) return false
  return upload.blocks === null || (number === upload.blocks.next && firstBytes(bytes) === upload.blocks.last)
}

/**
 * Stores a block that `continuesUpload`. With the last one the snapshot becomes current, and of the
 * blocks that it replaces only `retained` stay.
 */
export function addUploadBlock(edit: LogEdit, number: number, bytes: Uint8Array, retained?: Retained): void {
  const { id, log, change } = edit
  const upload = log.upload as Upload
  const first = upload.blocks?.first ?? number
  upload.blocks = { first, next: number + 1, last: tagOf(bytes) }
  upload.bytes += bytes.length
  change(snapshotKey(id, upload.at, number), bytes)
  if (number + 1 < upload.at) return
  deleteBefore(edit, retained?.from ?? upload.at)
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

/** Records damage. Retained blocks need no repair, so those are deleted instead. */
export function markDamaged(edit: LogEdit, number: number): void {
  const { log } = edit
  if (log.retained !== undefined && number >= log.retained.from && number < (log.boundary ?? 0)) dropRetained(edit)
  else log.damaged = Math.max(log.damaged ?? 0, number)
}

/** A new snapshot begins, and only the log itself may stay beside it. */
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

/** The log begins with a new snapshot, at the block `first`. */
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
