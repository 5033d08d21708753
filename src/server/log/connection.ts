import { toHex } from '../../base/bytes.ts'
import {
  ANSWER_BYTES,
  APPEND,
  DAMAGED,
  FLAGS,
  HEADER_BYTES,
  HOLD,
  type LogStatus,
  READ,
  READ_BACK,
  type Refusal,
  type Stored,
  TAG_BYTES,
  UPLOAD,
  UPLOAD_BLOCK,
  type UploadProgress,
} from '../../base/server-log-protocol.ts'
import type { Access } from '../access.ts'
import { type BinaryReceiver, CLOSE, type Line } from '../line.ts'
import { Throttle } from '../throttle.ts'
import type { LogStore } from './log-store.ts'
import type { LogUser } from './open-log.ts'

const BROWSER_BYTES = 8
const UPLOAD_ID_BYTES_MAX = 16
/**
 * A page requests one read at a time. So a connection with more unsent bytes than this is not
 * reading its replies, and is closed.
 */
const UNSENT_BYTES_MAX = 4 * ANSWER_BYTES
/** Backpressure: while more bytes than this wait for the disk, the connection is paused. */
const WAITING_BYTES_MAX = 1024 * 1024

/** Which log a connection uses. */
export interface OpenedLog {
  /** The signaling channel of the ensemble's pages, which is derived from their secret. */
  readonly topic: string
  /** Null selects the topic's most recently written log. */
  readonly ensemble: string | null
  /** A fingerprint of the page's browser, by which pages learn that other browsers use the log. */
  readonly browser: string | null
  /**
   * The id of the log that has replaced this one. When an ensemble's secret is changed, it moves to
   * a new topic and log, and the old topic is *retired*. Only a page that knows this id may then
   * read the old log.
   */
  readonly next?: string
}

export interface LogConnectionParts {
  readonly bytesPerSecond: number
  readonly access: Access
  /**
   * True if this process has taken over the open connection from an earlier process, which has
   * already sent the first message, `kept`.
   */
  readonly isResumed: boolean
  /** Resolves with the `next` of the topic if it is retired, and otherwise with null. */
  readonly successor: () => Promise<string | null>
}

/**
 * The server's side of a page's connection to one ensemble's stored log, a chain of numbered,
 * encrypted blocks. Each block starts with the tag (the last 16 bytes) of the previous one. This
 * class parses the page's binary requests, and passes them to the LogStore.
 *
 * Its own messages are JSON, except for the blocks of a read. The first one, `kept`, is a summary
 * of the log. After that, `stored` answers an append, `holds` answers a request for the exclusive
 * write lease, `read` follows the blocks of a read, and `upload` answers each step of a snapshot
 * upload. Replies of one type keep the order of the requests. After `refused`, it closes the
 * connection.
 */
export class LogConnection implements BinaryReceiver, LogUser {
  readonly #logs: LogStore
  readonly #socket: Line
  readonly #topic: string
  readonly #throttle: Throttle
  readonly #begun: Promise<void>
  readonly #successor: LogConnectionParts['successor']
  /** The latest check that the topic is not retired. Appends and leases are confirmed after it. */
  #checked: Promise<Refusal | null> | null = null
  /**
   * The log's id, `topic/ensemble`. Null until the log is opened, or if the page named no ensemble
   * and the topic has no log.
   */
  #id: string | null = null
  /** The bytes of received blocks that are not durable yet. */
  #waiting = 0
  /** The number of reads whose blocks are being fetched from the disk. */
  #reading = 0
  /** Resolves when the latest upload request is answered. */
  #uploadAnswered: Promise<void> = Promise.resolve()
  #refused = false
  readonly access: Access
  browser: string | null
  /** True if blocks that the page knows may have been replaced. Its reads are then refused. */
  isStale = false

  constructor(logs: LogStore, socket: Line, log: OpenedLog, parts: LogConnectionParts) {
    const { bytesPerSecond, access } = parts
    this.#logs = logs
    this.#socket = socket
    this.#topic = log.topic
    this.#successor = parts.successor
    this.access = access
    this.browser = log.browser
    this.#throttle = new Throttle(bytesPerSecond, socket)
    this.#begun = this.#begin(log, parts).catch(() => this.#refuse('failed'))
  }

  /** Resolves when the connection is ready for requests. */
  async opened(): Promise<OpenedLog> {
    await this.#begun
    return { topic: this.#topic, ensemble: this.#ensemble, browser: this.browser }
  }

  closed(): void {
    this.#throttle.stop()
    void this.#begun.then(() => {
      if (this.#id !== null) this.#logs.release(this.#id, this)
    })
  }

  /**
   * Handles a request: an opcode, an eight-byte block number, and content. Returns false if it
   * violates the protocol or the page does not read its replies, and the caller then closes the
   * connection.
   */
  pass(data: Uint8Array): boolean {
    if (this.#id === null || data.length < HEADER_BYTES) return false
    if (this.#socket.unsentBytes() + this.#reading * ANSWER_BYTES > UNSENT_BYTES_MAX) return false
    const view = new DataView(data.buffer, data.byteOffset, data.length)
    const number = Number(view.getBigUint64(1))
    const kind = data[0] as number
    if (!Number.isSafeInteger(number)) return false
    this.#throttle.passed(data.length)
    const [id, logs, content] = [this.#id, this.#logs, data.subarray(HEADER_BYTES)]
    if (kind === READ) {
      if (content.length === BROWSER_BYTES) this.browser = toHex(content)
      void this.#read(id, number, ANSWER_BYTES, false)
    } else if (kind === READ_BACK && content.length === 4)
      void this.#read(id, number, Math.min(ANSWER_BYTES, view.getUint32(HEADER_BYTES)), true)
    else if (kind === HOLD) void this.#hold(id, number, content)
    else if (kind === DAMAGED) logs.reportDamage(id, number, this)
    else if (kind === UPLOAD && content.length <= TAG_BYTES + UPLOAD_ID_BYTES_MAX)
      this.#answerUpload(id, logs.upload(id, number, content, toHex(content.subarray(TAG_BYTES)), this))
    // Reject a block that is too short for a tag. An empty one would be stored without counting
    // against the quota.
    else if (content.length < TAG_BYTES) return false
    else if (kind === UPLOAD_BLOCK) {
      const stored = this.#store(content, logs.uploadBlock(id, number, content, this))
      this.#answerUpload(
        id,
        stored.then((refused) => (refused === null ? {} : { refused })),
      )
    } else if ((kind & APPEND) !== 0) void this.#append(id, kind, number, content)
    else return false
    return true
  }

  get #ensemble(): string | null {
    return this.#id?.slice(this.#topic.length + 1) ?? null
  }

  async #begin({ topic, ensemble, next }: OpenedLog, { isResumed }: LogConnectionParts): Promise<void> {
    // The log of a retired topic is open only to a page that knows its successor.
    if (!isResumed && ![null, next].includes(await this.#successor())) return this.#refuse('retired')
    const logs = this.#logs
    const id = ensemble === null ? await logs.newest(topic) : `${topic}/${ensemble}`
    if (id !== null) await logs.use(id, this)
    this.#id = id
    // If the connection was taken over from an earlier process, it is unknown which state of the
    // log the page has seen. So the page must reconnect before it can read.
    this.isStale = isResumed
    const store = logs.id ?? undefined
    if (!isResumed) this.#say({ type: 'kept', ensemble: this.#ensemble, ...logs.summary(id, this), store })
  }

  async #append(id: string, kind: number, number: number, bytes: Uint8Array): Promise<void> {
    const has = (flag: number): boolean => (kind & flag) !== 0
    const snapshot = has(FLAGS.snapshot) ? { begins: has(FLAGS.begins), ends: has(FLAGS.ends) } : null
    const block = { number, bytes, snapshot, continues: has(FLAGS.continues) }
    const stored = this.#store(bytes, this.#logs.append(id, block, this))
    const refused = (await stored) ?? (await this.#checkTopic(number === 0))
    if (refused === null) this.#answer(id, { type: 'stored', next: number + 1, idle: this.#logs.idleBefore(id, this) })
    else this.#refuse(refused)
  }

  /**
   * Retiring marks a topic and then fences the logs that exist, but an open connection can create
   * one afterwards. So the mark is read after a log's first block is stored, and also after each
   * connection's first append or lease, in case the creator's process has crashed.
   */
  #checkTopic(isNewLog: boolean): Promise<Refusal | null> {
    if (isNewLog || this.#checked === null) this.#checked = this.#fenceIfRetired().catch((): Refusal => 'failed')
    return this.#checked
  }

  async #fenceIfRetired(): Promise<Refusal | null> {
    const next = await this.#successor()
    if (next === null) return null
    await this.#logs.retire(this.#topic, next)
    return 'retired'
  }

  /** Applies backpressure while this block waits for the disk. */
  async #store({ length }: Uint8Array, storing: Promise<Refusal | null>): Promise<Refusal | null> {
    this.#waiting += length
    if (this.#waiting > WAITING_BYTES_MAX) this.#throttle.hold()
    const refused = await storing.catch((): Refusal => 'failed')
    this.#waiting -= length
    if (this.#waiting <= WAITING_BYTES_MAX / 2) this.#throttle.release()
    return refused
  }

  /**
   * Sends the replies to upload requests in the order of the requests. Otherwise a refusal, which
   * is known immediately, would overtake the replies that wait for the disk.
   */
  #answerUpload(id: string, progress: Promise<UploadProgress>): void {
    this.#uploadAnswered = this.#uploadAnswered.then(async () => {
      const answer = await progress
      if (answer.refused === 'failed' || answer.refused === 'held' || answer.refused === 'retired')
        this.#refuse(answer.refused)
      else this.#answer(id, { type: 'upload', ...answer })
    })
  }

  async #hold(id: string, number: number, tag: Uint8Array): Promise<void> {
    const refused = (await this.#logs.hold(id, number, tag, this)) ?? (await this.#checkTopic(false))
    if (refused === null) this.#answer(id, { type: 'holds', next: number })
    else this.#refuse(refused)
  }

  async #read(id: string, number: number, bytes: number, backward: boolean): Promise<void> {
    this.#reading += 1
    const blocks = await this.#logs.read(id, { number, bytes, backward }, this).catch((): Refusal => 'failed')
    this.#reading -= 1
    if (typeof blocks === 'string') return this.#refuse(blocks)
    for (const block of blocks) {
      const message = new Uint8Array(8 + block.bytes.length)
      new DataView(message.buffer).setBigUint64(0, BigInt(block.number))
      message.set(block.bytes, 8)
      this.#socket.send(message)
      this.#throttle.passed(message.length)
    }
    this.#answer(id, { type: 'read', next: (blocks.at(-1)?.number ?? number - 1) + 1 })
  }

  /**
   * Sends a reply, together with the log's status: its size, whether a quota is almost used up
   * (`full`), whether another browser has used it (`others`), and whether it needs repair.
   */
  #answer(id: string, answer: { readonly type: string; readonly next?: number } & Stored): void {
    const log = this.#logs.get(id)
    const full = this.#logs.shortage(id)
    const status: LogStatus = {
      bytes: log?.bytes ?? 0,
      ...(full && { full }),
      ...(this.#logs.visited(id, this.browser) && { others: true }),
      ...(log?.damaged !== undefined && { damaged: true }),
    }
    this.#say({ ...answer, ...status })
  }

  #say(message: object): void {
    this.#socket.send(JSON.stringify(message))
  }

  #refuse(reason: Refusal): void {
    if (this.#refused) return
    this.#refused = true
    this.#say({ type: 'refused', reason })
    this.#socket.close(CLOSE.normal, reason)
  }
}
