import { KeeperError } from '../base/errors.ts'
import type { ReplicaId } from '../base/ids.ts'
import { LIMITS } from '../base/limits.ts'
import { DecodeError } from '../jute/reader.ts'
import type { ByteChannel } from '../transport/byte-channel.ts'
import { Assembler } from '../transport/framing.ts'
import { limitConcurrency } from './limit-concurrency.ts'
import {
  decodeMessage,
  encodeMessage,
  errorOf,
  type FileRefusal,
  type Message,
  type Request,
  refusalOf,
} from './messages.ts'
import { release } from './pieces.ts'
import { FrameSender, type Uplink } from './uplink.ts'

type Bytes = Uint8Array<ArrayBuffer>

/** The member at the other end. */
export interface FilePeer {
  readonly replica: ReplicaId
  /** Members of one browser share their files. */
  readonly browser: string
}

export interface LinkParts {
  readonly peer: FilePeer
  readonly uplink: Uplink
  /**
   * Answers a request of the other side. Rejects if the file is not here, or cannot be kept.
   * `onProgress`: call it with the number of bytes that are stored.
   */
  answer(ask: Request, from: FileLink, onProgress: (bytes: number) => void): Promise<Bytes>
  /** Resolves when `answer` need not wait: the file may still be on its way to this browser. */
  ready(ask: Request): Promise<void> | undefined
  /** The other side has broken the protocol. */
  blame(reason: string): void
  /** One of the two sides has sent a request. */
  used(): void
  /** The other side has sent something. */
  heard(): void
  /** The other side has left a request unanswered. */
  silent(): void
  closed(): void
}

interface PendingRequest {
  /** When it was sent, or its latest progress came. */
  progressAt: number
  /**
   * A `keep` reports its progress at least once a second, but that may wait behind pieces, so any
   * sign of the other side counts. Other requests are answered one after the other, so for them
   * each answer counts as progress.
   */
  readonly reports: boolean
  /** It fails after this time without progress, in milliseconds. */
  patience: number
  readonly onProgress: ((bytes: number) => void) | undefined
  settle(bytes: Bytes | null, error?: KeeperError): void
}

/** The largest message is a piece with its header. */
const MESSAGE_BYTES_MAX = LIMITS.filePieceBytes + 1024
/** By default a request fails after this time without progress, in milliseconds. */
const PATIENCE = 5000
/** How often the link looks for such requests, in milliseconds. */
const LOOK_EVERY = 250
/**
 * So many pieces and lists are requested over one link at the same time, and as many copies. Both
 * together stay below `LIMITS.fileRequestsMax`.
 */
const REQUESTS_MAX = 12

/**
 * The channel for files to one member of another browser. Both sides send requests and answers.
 * Pieces are read as the channel takes them, so that a link has few of them in memory.
 */
export class FileLink {
  readonly peer: FilePeer
  readonly #link: ByteChannel
  readonly #parts: LinkParts
  readonly #out: FrameSender
  readonly #in = new Assembler(MESSAGE_BYTES_MAX, true)
  readonly #pending = new Map<number, PendingRequest>()
  /** Requests that have failed for lack of progress. Their answers may still arrive. */
  readonly #late = new Set<number>()
  readonly #limitedReads = limitConcurrency(REQUESTS_MAX)
  readonly #limitedCopies = limitConcurrency(REQUESTS_MAX)
  readonly #over = new AbortController()
  #lastTag = 0
  /** Requests of the other side that are not answered yet. */
  #unanswered = 0
  #answering: Promise<unknown> = Promise.resolve()
  /** When the latest answer came, or a part of one. */
  #answeredAt = Number.NEGATIVE_INFINITY
  /** When the latest frame or acknowledgement came. */
  #heardAt = Number.NEGATIVE_INFINITY
  #hasTimer = false
  #open = true

  constructor(link: ByteChannel, parts: LinkParts) {
    this.peer = parts.peer
    this.#link = link
    this.#parts = parts
    this.#out = new FrameSender(link, parts.uplink)
    link.onframe = (frame) => this.#take(frame)
    link.ondrain = () => {
      this.#heardAt = this.#now()
      this.#out.acknowledged()
    }
    link.onclose = () => this.#end()
  }

  /** Aborts when the link is gone. */
  get over(): AbortSignal {
    return this.#over.signal
  }

  /**
   * Sends a request as soon as there are few enough of its kind. Rejects with NoNode if the other
   * side does not have the file, with QuotaExceeded, StorageFailed, and with ConnectionLoss when
   * the link has closed, or the request gets no sign of progress within `patience` milliseconds.
   */
  ask(ask: Request, onProgress?: (bytes: number) => void, patience: number = PATIENCE): Promise<Bytes> {
    const limited = ask.kind === 'keep' ? this.#limitedCopies : this.#limitedReads
    return limited(() => this.#askNow(ask, patience, onProgress))
  }

  #now(): number {
    return this.#parts.uplink.clock.now()
  }

  #askNow(ask: Request, patience: number, onProgress?: (bytes: number) => void): Promise<Bytes> {
    return new Promise((resolve, reject) => {
      if (!this.#open) return reject(gone('is gone'))
      // A frozen page finds all requests at once when it wakes, and would take them for a flood.
      if (this.#pending.size + this.#late.size >= LIMITS.fileRequestsMax) return reject(gone('sends nothing'))
      const tag = ++this.#lastTag
      const settle = (bytes: Bytes | null, error?: KeeperError): void => {
        this.#pending.delete(tag)
        if (bytes === null) reject(error)
        else resolve(bytes)
      }
      const progressAt = this.#now()
      this.#pending.set(tag, { progressAt, reports: ask.kind === 'keep', patience, onProgress, settle })
      this.#send({ kind: 'ask', tag, ask })
      this.#parts.used()
      this.#watch()
    })
  }

  /** Closes the link because the other side has broken the protocol. */
  blame(reason: string): void {
    if (!this.#open) return
    this.#parts.blame(reason)
    this.close(reason)
  }

  close(reason: string): void {
    this.#link.close(reason)
    this.#end()
  }

  #end(): void {
    if (!this.#open) return
    this.#open = false
    this.#out.close()
    this.#over.abort(gone('is gone'))
    for (const { settle } of [...this.#pending.values()]) settle(null, gone('is gone'))
    this.#parts.closed()
  }

  #send(message: Message): void {
    if (this.#open) this.#out.push(encodeMessage(message))
  }

  #take(frame: Uint8Array): void {
    this.#out.isConnected = true
    this.#heardAt = this.#now()
    this.#parts.heard()
    try {
      const messages = this.#in.take(frame).map(decodeMessage)
      // Requests and progress do not count: they come although an answer may never come. A frame
      // that completes no message is a part of an answer, because only answers are longer than a
      // frame.
      if (messages.length === 0 || messages.some(({ kind }) => kind === 'answer')) this.#answeredAt = this.#now()
      for (const message of messages) this.#receive(message)
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error
      this.blame(error.message)
    }
    this.#parts.uplink.release(frame)
  }

  #receive(message: Message): void {
    if (message.kind === 'ask') return this.#answer(message.tag, message.ask)
    const asked = this.#pending.get(message.tag)
    if (asked === undefined) {
      if (!this.#late.has(message.tag)) throw new DecodeError('an answer without a request')
      if (message.kind !== 'progress') this.#late.delete(message.tag)
    } else if (message.kind === 'progress') {
      asked.progressAt = this.#now()
      asked.patience = PATIENCE
      asked.onProgress?.(message.bytes)
    } else if (message.kind === 'answer') asked.settle(message.bytes)
    else asked.settle(null, errorOf(`The browser of replica ${this.peer.replica}`, message.why))
  }

  #answer(tag: number, ask: Request): void {
    if (++this.#unanswered > LIMITS.fileRequestsMax) throw new DecodeError('too many requests for files at once')
    this.#parts.used()
    const work = async (): Promise<void> => {
      if (!this.#open) return
      const message = await this.#parts
        .answer(ask, this, (bytes) => this.#send({ kind: 'progress', tag, bytes }))
        .then((bytes): Message => ({ kind: 'answer', tag, bytes }))
        .catch((error: unknown): Message => ({ kind: 'refusal', tag, why: refusalOf(error) as FileRefusal }))
      this.#unanswered--
      this.#send(message)
      // The message has a copy of the piece. Lists are kept by the store, and used again.
      if (ask.kind === 'piece' && message.kind === 'answer') release(message.bytes)
    }
    // A `keep` must not hold up other requests: the pieces of its file come over this very link.
    if (ask.kind === 'keep') return void work()
    const enqueue = (): void => {
      // A list or a first piece may be all of a small file, which must not wait for large ones.
      if (ask.kind === 'list' || ask.index === 0) void work()
      else this.#answering = this.#answering.then(work).then(() => this.#out.drained())
    }
    const ready = this.#parts.ready(ask)
    if (ready === undefined) enqueue()
    else void ready.then(enqueue)
  }

  /** Fails requests without progress. Has a timer only while there are requests. */
  #watch(): void {
    if (this.#hasTimer) return
    this.#hasTimer = true
    this.#parts.uplink.clock.after(LOOK_EVERY, () => {
      this.#hasTimer = false
      const now = this.#now()
      for (const [tag, { progressAt, reports, patience, settle }] of [...this.#pending]) {
        if (now - Math.max(progressAt, reports ? this.#heardAt : this.#answeredAt) < patience) continue
        this.#late.add(tag)
        this.#parts.silent()
        settle(null, gone('sends nothing'))
      }
      if (this.#pending.size > 0) this.#watch()
    })
  }
}

const gone = (what: string): KeeperError =>
  new KeeperError('ConnectionLoss', `The browser that was asked for a file ${what}.`)
