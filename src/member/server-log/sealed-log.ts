import { concat, EMPTY } from '../../base/bytes.ts'
import { swallow } from '../../base/debug.ts'
import type { Lifetime } from '../../base/lifetime.ts'
import { LIMITS } from '../../base/limits.ts'
import {
  APPEND,
  FLAGS,
  HOLD,
  LOG_PROTOCOL,
  type LogStatus,
  type LogSummary,
  READ,
  type Stored,
  TAG_BYTES,
  UPLOAD,
  UPLOAD_BLOCK,
  type UploadProgress,
} from '../../base/server-log-protocol.ts'
import type { ServerLogRecord } from '../../replica/server-log/records.ts'
import type { ServerSocket } from '../../signaling/server-connection.ts'
import { aesCipher, BlockSealer, type Cipher, countParts, NONCE_BYTES, type Part, partsOf } from './blocks.ts'
import { type Answer, type LogActivity, LogChannel, NotKept } from './log-channel.ts'
import { type FindKnown, LogReader } from './log-reader.ts'
import { SendWindow } from './send-window.ts'

// This file belongs to the lazy chunk that is loaded if a signaling server stores logs.

export interface SealedLogParts {
  /** A new connection to a signaling server that stores logs. */
  readonly socket: ServerSocket
  /** The log's encryption key (`SecretKeys.log`). The simulator passes a deterministic cipher. */
  readonly key: CryptoKey | Cipher
  /** The name under which the server knows the ensemble. It is derived from the secret. */
  readonly topic: string
  /**
   * The hash of the ensemble's id (`bootstrapMark`). Null selects the topic's most recently written
   * log.
   */
  readonly ensemble: string | null
  /**
   * Eight bytes by which the server distinguishes this browser from others, to report in
   * `status.others` whether another browser has used the log. If omitted, the server learns nothing
   * about the browser, and `status.others` is never set.
   */
  readonly browser?: Uint8Array | undefined
  /**
   * Required if the topic was retired because the secret changed: the id of the log that continues
   * the ensemble under the new secret.
   */
  readonly next?: string
  /** Closes the log when it aborts. */
  readonly over: AbortSignal
  /** Monotonic milliseconds. Default: `performance.now`. */
  readonly now?: () => number
  /** Receives the connection's progress, so that its owner can detect a silent server. */
  readonly activity?: LogActivity
  /** How many bytes of a record one block holds. Default: 16 KiB. */
  readonly partBytes?: number
}

/**
 * The position in the log at which an uploaded snapshot ends. The snapshot replaces all blocks
 * before it.
 */
export interface SnapshotMark {
  /** Identifies the upload to the server, also on a later connection. */
  readonly id: Uint8Array
  /** The number of the first block that is retained. `after` is the tag of the block before it. */
  readonly at: number
  readonly after: Uint8Array
}

/**
 * BLOCK_OVERHEAD is the size of a block without its content: the previous block's authentication
 * tag, its own tag, a nonce and a three-byte header. END_BYTES is an upper bound for a record's
 * `end`, the JSON that describes the log's position after that record.
 */
const BLOCK_OVERHEAD = 2 * TAG_BYTES + NONCE_BYTES + 3
const END_BYTES = 512

const NO_TAG = new Uint8Array(TAG_BYTES)

/**
 * A client for an ensemble's log at one signaling server. The server can neither decrypt the log
 * nor alter it unnoticed.
 *
 * The log consists of records (a snapshot or a batch of entries), split into encrypted ("sealed")
 * blocks. Each block starts with the authentication tag of the previous one, and authenticates that
 * tag and its own number. So the server cannot omit, repeat or swap blocks; it can only pretend
 * that the log ended earlier. The server accepts a new block only if it continues the last stored
 * one.
 *
 * All asynchronous methods reject with NotKept, the error for any failed request to the log.
 */
export class SealedLog {
  readonly #channel: LogChannel
  readonly #cipher: Cipher
  readonly #sealer: BlockSealer
  readonly #activity: LogActivity
  readonly #partBytes: number
  /** Null once this connection has written, because the reader's cache is then stale. */
  #reader: LogReader | null
  /** The number of the next block, and the tag of the last one. */
  #next: number
  #tag: Uint8Array = NO_TAG
  /** Resolves when all appends queued so far have been sent. */
  #sent: Promise<unknown> = Promise.resolve()
  /** What the server reported when the connection opened. */
  readonly summary: LogSummary
  /** What the server reported as `Stored.idle` with the latest stored block. */
  idleBefore: number | undefined

  private constructor(parts: SealedLogParts, channel: LogChannel, activity: LogActivity, summary: LogSummary) {
    this.#channel = channel
    this.#activity = activity
    this.#cipher = 'seal' in parts.key ? parts.key : aesCipher(parts.key)
    this.#sealer = new BlockSealer(this.#cipher, parts.topic, parts.ensemble ?? summary.ensemble)
    this.#partBytes = parts.partBytes ?? LIMITS.frameBytesMax
    this.#reader = new LogReader(channel, this.#sealer, summary)
    this.#next = summary.next
    this.summary = summary
  }

  /** Opens the log. Rejects with the reason `damaged` if this key cannot decrypt the last block. */
  static async open(parts: SealedLogParts): Promise<SealedLog> {
    const { socket, over, topic, ensemble, browser, now = () => performance.now() } = parts
    const { activity = { waitsSince: null, download: null } } = parts
    const channel = new LogChannel(socket, over, now, activity)
    try {
      const summary = await channel.open<LogSummary>(topic, ensemble, parts.next)
      if (!(summary.version >= LOG_PROTOCOL)) throw new NotKept('outdated')
      const log = new SealedLog(parts, channel, activity, summary)
      if (summary.ensemble === null || (summary.next === 0 && browser === undefined)) return log
      // This read also identifies the browser to the server, so it is sent even if the log is
      // empty.
      log.#tag = (await log.#reading.lastBlock(browser ?? EMPTY))?.tag ?? NO_TAG
      return log
    } catch (error) {
      channel.close()
      throw error
    }
  }

  /** The lifetime of the connection. It ends with a NotKept error when the connection closes. */
  get life(): Lifetime {
    return this.#channel.life
  }

  /** The log's status according to the server's latest answer. */
  get status(): LogStatus {
    return this.#channel.status
  }

  /** The size of the log, in bytes. */
  get bytes(): number {
    return this.status.bytes ?? this.summary.bytes
  }

  /** The shortest time that an answer has taken, in milliseconds. */
  get roundTrip(): number {
    return this.#channel.roundTrip
  }

  /**
   * Returns the `end` of the last record that was complete when the log was opened, or null if
   * there was none.
   */
  wholeEnd(): Promise<string | null> {
    return this.#reading.wholeEnd()
  }

  /**
   * Returns the log's complete records, starting with a snapshot. `findKnown` tells which records
   * the replica already has. With it, the result may instead start with the last of those, without
   * its content, followed by only the missing ones.
   */
  async read(findKnown?: FindKnown): Promise<readonly ServerLogRecord[]> {
    this.#activity.download ??= { bytes: 0, total: this.summary.bytes }
    return (findKnown && (await this.#reading.missing(findKnown))) ?? this.#reading.all()
  }

  /** Updates `status`. */
  async refresh(): Promise<void> {
    await this.#channel.ask('read', READ, Number.MAX_SAFE_INTEGER, EMPTY)
  }

  /**
   * Acquires or renews the lease that makes this page the log's only writer. Resolves when the
   * server has granted it, and has confirmed that the log still ends where this page expects. Must
   * be repeated at least every two seconds, unless something is written.
   */
  async hold(): Promise<void> {
    // The answer is wrapped in an object, so that later sends need not wait for it.
    const { answer } = await this.#inTurn(async () => ({
      answer: this.#channel.ask('holds', HOLD, this.#next, this.#tag),
    }))
    await answer
  }

  /**
   * Appends a record, and resolves when it is on the server's disk. Calls may be pipelined.
   *
   * `heard` is for the *witness*, the voter whose log this is. It may answer a heartbeat only after
   * a numbered check that this page is still the log's writer. A long record must not delay these
   * checks, so each stored block confirms the checks that were requested before that block was
   * sent.
   *
   * `heard(n)` confirms the checks up to the number `n`, and returns the number of the latest
   * requested one. It is called only for a record of several blocks: with 0 at the start, and then
   * for each stored block.
   */
  async append(record: ServerLogRecord, heard: ((asked: number) => Promise<number>) | null = null): Promise<void> {
    const report = countParts(record, this.#partBytes) > 1 ? heard : null
    const window = new SendWindow(this.#channel)
    this.#reader = null
    this.#activity.download = null
    await this.#inTurn(async () => {
      let latest = (await report?.(0)) ?? 0
      for (const part of partsOf(record, this.#partBytes)) {
        const block = await this.#sealer.seal(this.#next, this.#tag, part)
        const asked = latest
        const stored = this.#channel.ask<Stored>('stored', kindOf(part), this.#next, block).then(async (answer) => {
          this.idleBefore = answer.idle
          if (report !== null) latest = await report(asked)
          return answer
        })
        this.#next += 1
        this.#tag = block.slice(-TAG_BYTES)
        await window.add(stored)
      }
    })
    await window.drain()
  }

  /**
   * Announces a snapshot that will replace all records so far, and appends `follower`, the first
   * record that will remain after it. Resolves when `follower` is stored: with the mark to pass to
   * `upload`, or with null if the server declines the snapshot.
   */
  async markSnapshot(follower: ServerLogRecord): Promise<SnapshotMark | null> {
    const id = this.#cipher.nonce()
    const marking = this.#inTurn(async () => {
      const mark = { id, at: this.#next, after: this.#tag }
      return { mark, answer: this.#channel.ask<UploadProgress>('upload', UPLOAD, mark.at, concat([mark.after, id])) }
    })
    await this.append(follower)
    const { mark, answer } = await marking
    return (await answer).refused === undefined ? mark : null
  }

  /** Returns an upper bound of the stored size of a record with `content` bytes. */
  sealedSize(content: number): number {
    return content + Math.ceil(content / this.#partBytes) * BLOCK_OVERHEAD + END_BYTES
  }

  /**
   * True if the snapshot can be uploaded at this mark. Its blocks get the numbers that end at `at -
   * 1`, so it must not have more than `at` blocks.
   */
  fitsBefore({ at }: SnapshotMark, snapshot: ServerLogRecord): boolean {
    return countParts(snapshot, this.#partBytes) <= at
  }

  /**
   * Uploads a snapshot while appends continue, or resumes the upload of an earlier connection.
   * Resolves with true once it has replaced the old records, or with false if the server has no
   * space for it or has received another snapshot meanwhile.
   */
  async upload({ id, at, after }: SnapshotMark, snapshot: ServerLogRecord): Promise<boolean> {
    // Ask how far this upload has got. The blocks before `progress.next` are skipped below.
    const progress = await this.#channel.ask<UploadProgress>('upload', UPLOAD, at, concat([NO_TAG, id]))
    const window = new SendWindow(this.#channel)
    let isRefused = progress.refused !== undefined
    const answered = (answer: Answer & UploadProgress): Answer => {
      isRefused ||= answer.refused !== undefined
      return answer
    }
    let number = at - countParts(snapshot, this.#partBytes)
    let tag = progress.tag === undefined ? after : fromHex(progress.tag)
    for (const part of partsOf(snapshot, this.#partBytes)) {
      if (isRefused) break
      if (number >= (progress.next ?? 0)) {
        const block = await this.#sealer.seal(number, tag, part)
        tag = block.slice(-TAG_BYTES)
        await window.add(this.#channel.ask<UploadProgress>('upload', UPLOAD_BLOCK, number, block).then(answered))
      }
      number += 1
    }
    await window.drain()
    return !isRefused
  }

  close(): void {
    this.#channel.close()
  }

  get #reading(): LogReader {
    if (this.#reader === null) throw new NotKept('moved')
    return this.#reader
  }

  /** Runs `send` after all earlier sends, because each block contains the previous block's tag. */
  #inTurn<T>(send: () => Promise<T>): Promise<T> {
    const sent = this.#sent.then(send)
    this.#sent = sent.catch(swallow())
    return sent
  }
}

/** Returns the opcode that appends this part. Its flags show the server where records end. */
const kindOf = ({ snapshot, begins, ends }: Part): number =>
  APPEND |
  (snapshot ? FLAGS.snapshot | (begins ? FLAGS.begins : 0) | (ends ? FLAGS.ends : 0) : ends ? 0 : FLAGS.continues)

const fromHex = (hex: string): Uint8Array => Uint8Array.from(hex.match(/../g) ?? [], (two) => Number.parseInt(two, 16))
