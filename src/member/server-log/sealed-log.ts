import { concat, EMPTY } from '../../base/bytes.ts'
import type { Lifetime } from '../../base/lifetime.ts'
import { LIMITS } from '../../base/limits.ts'
import {
  APPEND,
  FLAGS,
  HOLD,
  type LogStatus,
  type LogSummary,
  READ,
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

// This file belongs to the lazy chunk that is loaded if a signaling server keeps logs.

export interface SealedLogParts {
  /** A new connection to a server that keeps logs. */
  readonly socket: ServerSocket
  /** See SecretKeys.log. The simulator passes a deterministic cipher. */
  readonly key: CryptoKey | Cipher
  /** The ensemble's topic at the server. */
  readonly topic: string
  /** See bootstrapMark. Null: the ensemble of this topic that was written last. */
  readonly ensemble: string | null
  /**
   * Eight bytes by which the server tells this browser from others. Left out: it learns nothing of
   * it, and `others` stays false.
   */
  readonly browser?: Uint8Array | undefined
  /** For a retired topic: the id of the log that follows it. */
  readonly next?: string
  /** Closes the log when it aborts. */
  readonly over: AbortSignal
  /** Monotonic milliseconds. Default: `performance.now`. */
  readonly now?: () => number
  readonly activity?: LogActivity
  /** How much of a record one block holds. Default: 16 KiB. */
  readonly partBytes?: number
}

/** The place in the log up to which an uploaded snapshot replaces it. */
export interface SnapshotMark {
  /** The server knows the upload by this, also on a later connection. */
  readonly id: Uint8Array
  /** The number of the first block that stays, and the tag of the block before it. */
  readonly at: number
  readonly after: Uint8Array
}

/** A block has two tags, a nonce, and three bytes before its content. A record's end is JSON. */
const BLOCK_OVERHEAD = 2 * TAG_BYTES + NONCE_BYTES + 3
const END_BYTES = 512

const NO_TAG = new Uint8Array(TAG_BYTES)

/**
 * An ensemble's log at one server, which can neither read nor change it. Records are cut into
 * sealed blocks. A block begins with the tag of the one before, and its seal covers that tag and its
 * number. So the server cannot leave out, repeat or exchange a block in the middle, and takes only
 * what follows the last one. It can only claim that the log ended earlier. All asynchronous methods
 * reject with NotKept.
 */
export class SealedLog {
  readonly #channel: LogChannel
  readonly #cipher: Cipher
  readonly #sealer: BlockSealer
  readonly #activity: LogActivity
  readonly #partBytes: number
  /** Null once this connection has written: what it has read is out of date then. */
  #reader: LogReader | null
  /** The number of the next block, and the tag of the last one. */
  #next: number
  #tag: Uint8Array = NO_TAG
  /** The size of the log, for a server that does not report it. */
  #bytes: number
  /** Resolves when all that was to be appended so far has left. */
  #sent: Promise<unknown> = Promise.resolve()
  /** What the server reported when the connection opened. */
  readonly summary: LogSummary

  private constructor(parts: SealedLogParts, channel: LogChannel, activity: LogActivity, summary: LogSummary) {
    this.#channel = channel
    this.#activity = activity
    this.#cipher = 'seal' in parts.key ? parts.key : aesCipher(parts.key)
    this.#sealer = new BlockSealer(this.#cipher, parts.topic, parts.ensemble ?? summary.ensemble)
    this.#partBytes = parts.partBytes ?? LIMITS.frameBytesMax
    this.#reader = new LogReader(channel, this.#sealer, summary)
    this.#next = summary.next
    this.#bytes = summary.bytes
    this.summary = summary
  }

  /** Rejects with the reason `damaged` if the last block was not sealed with this key. */
  static async open(parts: SealedLogParts): Promise<SealedLog> {
    const { socket, over, topic, ensemble, browser, now = () => performance.now() } = parts
    const { activity = { waitsSince: null, download: null } } = parts
    const channel = new LogChannel(socket, over, now, activity)
    try {
      const summary = await channel.open<LogSummary>(topic, ensemble, parts.next)
      const log = new SealedLog(parts, channel, activity, summary)
      if (summary.ensemble === null || (summary.next === 0 && browser === undefined)) return log
      // The server learns here which browser this is, also if there is no block yet.
      log.#tag = (await log.#reading.lastBlock(browser ?? EMPTY))?.tag ?? NO_TAG
      return log
    } catch (error) {
      channel.close()
      throw error
    }
  }

  /** Ends with NotKept when the connection is over. */
  get life(): Lifetime {
    return this.#channel.life
  }

  /** What the server's last answer has reported. */
  get status(): LogStatus {
    return this.#channel.status
  }

  /** The size of the log, in bytes. */
  get bytes(): number {
    return this.status.bytes ?? this.#bytes
  }

  /** The shortest time that an answer has taken, in milliseconds. */
  get roundTrip(): number {
    return this.#channel.roundTrip
  }

  /** Returns the end of the last whole record when the log was opened, or null if there is none. */
  wholeEnd(): Promise<string | null> {
    return this.#reading.wholeEnd()
  }

  /**
   * Returns the whole records, beginning with a snapshot. With `findKnown`, they may begin with the
   * last one that the replica has instead, which then has no content.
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
   * From now on only this page writes the log. Resolves as soon as the server confirms that, and
   * that no other page has written since this one knew the log's end. To be repeated at least every
   * two seconds, unless something is written.
   */
  async hold(): Promise<void> {
    const { answer } = await this.#inTurn(async () => ({
      answer: this.#channel.ask('holds', HOLD, this.#next, this.#tag),
    }))
    await answer
  }

  /**
   * Resolves when the server has the record on its disk. The next record may be given before that.
   * `heard`: see ReplicaService.witnessHeard. It is called for each block of a long record.
   */
  async append(record: ServerLogRecord, heard: ((asked: number) => Promise<number>) | null = null): Promise<void> {
    const report = countParts(record, this.#partBytes) > 1 ? heard : null
    const window = new SendWindow(this.#channel)
    this.#reader = null
    this.#activity.download = null
    await this.#inTurn(async () => {
      let latest = (await report?.(0)) ?? 0
      if (record.snapshot) this.#bytes = 0
      for (const part of partsOf(record, this.#partBytes)) {
        const block = await this.#sealer.seal(this.#next, this.#tag, part)
        const asked = latest
        const stored = this.#channel.ask('stored', kindOf(part), this.#next, block).then(async (answer) => {
          if (report !== null) latest = await report(asked)
          return answer
        })
        this.#next += 1
        this.#tag = block.slice(-TAG_BYTES)
        this.#bytes += block.length
        await window.add(stored)
      }
    })
    await window.drain()
  }

  /**
   * Tells the server that a snapshot will replace all records so far, and appends `follower`, which
   * is the first record to stay. Resolves when that is stored, or with null if the server declines.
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

  /** Returns the most that a record with so much content takes at the server, in bytes. */
  sealedSize(content: number): number {
    return content + Math.ceil(content / this.#partBytes) * BLOCK_OVERHEAD + END_BYTES
  }

  /** Can this snapshot be uploaded? Its blocks take the numbers just before the mark. */
  fitsBefore({ at }: SnapshotMark, snapshot: ServerLogRecord): boolean {
    return countParts(snapshot, this.#partBytes) <= at
  }

  /**
   * Uploads a snapshot beside the log, or the rest of it if an earlier connection has begun. Records
   * are appended meanwhile. Resolves with true when it is current, or with false if the server has
   * no room for it, or has another one by now.
   */
  async upload({ id, at, after }: SnapshotMark, snapshot: ServerLogRecord): Promise<boolean> {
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

  /** Runs `send` when all that was given before has left, because each block names the last one. */
  #inTurn<T>(send: () => Promise<T>): Promise<T> {
    const sent = this.#sent.then(send)
    this.#sent = sent.catch(() => undefined)
    return sent
  }
}

const kindOf = ({ snapshot, begins, ends }: Part): number =>
  APPEND |
  (snapshot ? FLAGS.snapshot | (begins ? FLAGS.begins : 0) | (ends ? FLAGS.ends : 0) : ends ? 0 : FLAGS.continues)

const fromHex = (hex: string): Uint8Array => Uint8Array.from(hex.match(/../g) ?? [], (two) => Number.parseInt(two, 16))
