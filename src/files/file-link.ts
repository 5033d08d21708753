import { KeeperError } from '../base/errors.ts'
import type { ReplicaId } from '../base/ids.ts'
import { LIMITS } from '../base/limits.ts'
import type { Clock } from '../client/clock.ts'
import { DecodeError } from '../jute/reader.ts'
import type { ByteChannel } from '../transport/byte-channel.ts'
import { Assembler, FrameQueue } from '../transport/framing.ts'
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
import { SendWindow } from './send-window.ts'

type Bytes = Uint8Array<ArrayBuffer>

/** The member at the other end. */
export interface FilePeer {
  readonly replica: ReplicaId
  /** Members of one browser share their files. */
  readonly browser: string
}

export interface LinkParts {
  readonly peer: FilePeer
  readonly clock: Clock
  /**
   * Answers a request of the other side. Rejects if the file is not here, or cannot be kept.
   * `onProgress`: call it with the number of bytes that are stored.
   */
  answer(ask: Request, from: FileLink, onProgress: (bytes: number) => void): Promise<Bytes>
  /** Does the ensemble write at the moment? */
  isWriting(): boolean
  /** The other side has broken the protocol. */
  blame(reason: string): void
  /** One of the two sides has sent a request. */
  used(): void
  /** The other side has sent something. */
  heard(): void
  closed(): void
}

interface PendingRequest {
  /** When it was sent, or its latest progress came. */
  progressAt: number
  /**
   * A `keep` reports its progress at least once a second. All other requests are answered one after
   * the other, so for them each answer counts as progress.
   */
  readonly reports: boolean
  /** It fails after this time without progress, in milliseconds. */
  readonly patience: number
  readonly onProgress: ((bytes: number) => void) | undefined
  settle(bytes: Bytes | null, error?: KeeperError): void
}

/** The largest message is a piece with its header. */
const MESSAGE_BYTES_MAX = LIMITS.filePieceBytes + 1024
/** By default a request fails after this time without progress, in milliseconds. */
const PATIENCE = 5000
/** How often the link looks for such requests, in milliseconds. */
const LOOK_EVERY = 250
/** Pieces and lists that are requested over one link at the same time, for all files together. */
const REQUESTS_MAX = 4
/**
 * While the ensemble writes, a link pauses after each frame that it times, for this many times as
 * long as the frame was on its way.
 */
const PAUSE_SHARE = 3
/** The longest of these pauses, in milliseconds. */
const PAUSE_MAX = 50
/**
 * The memory of this many frames is released together: one by one, that would take longer than
 * sending them.
 */
const RELEASED_TOGETHER = 32

/**
 * The channel for files to one member of another browser. Both sides send requests and answers.
 * Pieces are read and sent one after the other, so that each link has no more than two in memory.
 */
export class FileLink {
  readonly peer: FilePeer
  readonly #link: ByteChannel
  readonly #parts: LinkParts
  readonly #out: FrameQueue
  readonly #in = new Assembler(MESSAGE_BYTES_MAX, true)
  readonly #pending = new Map<number, PendingRequest>()
  /** Requests that have failed for lack of progress. Their answers may still arrive. */
  readonly #late = new Set<number>()
  readonly #window = new SendWindow()
  readonly #limited = limitConcurrency(REQUESTS_MAX)
  readonly #over = new AbortController()
  #lastTag = 0
  /** Requests of the other side that are not answered yet. */
  #unanswered = 0
  /** The bytes of all messages so far. */
  #pushed = 0
  /** Answers that are not yet cut into frames, and where each ends in `#pushed`. */
  readonly #unsent: { readonly end: number; readonly bytes: Bytes }[] = []
  readonly #usedFrames: Uint8Array[] = []
  #answering: Promise<unknown> = Promise.resolve()
  /** Ends the wait of `#untilDrained`. */
  #drained: () => void = () => undefined
  /** When the latest answer came, or a part of one. */
  #answeredAt: number
  #hasTimer = false
  /** No frame leaves now, so that the ensemble can write. */
  #pauses = false
  /** A frame has come, so both sides are connected. */
  #connected = false
  #open = true

  constructor(link: ByteChannel, parts: LinkParts) {
    this.peer = parts.peer
    this.#link = link
    this.#parts = parts
    this.#out = new FrameQueue(link.frameBytesMax)
    this.#answeredAt = parts.clock.now()
    link.onframe = (frame) => this.#take(frame)
    link.ondrain = () => this.#pump()
    link.onclose = () => this.#end()
  }

  /** Aborts when the link is gone. */
  get over(): AbortSignal {
    return this.#over.signal
  }

  /**
   * Sends a request: a `keep` at once, others as soon as there are few enough of them. Rejects with
   * NoNode if the other side does not have the file, with QuotaExceeded, StorageFailed, and with
   * ConnectionLoss when the link has closed or the request makes no progress for `patience`
   * milliseconds.
   */
  ask(ask: Request, onProgress?: (bytes: number) => void, patience: number = PATIENCE): Promise<Bytes> {
    const now = (): Promise<Bytes> => this.#askNow(ask, patience, onProgress)
    return ask.kind === 'keep' ? now() : this.#limited(now)
  }

  #askNow(ask: Request, patience: number, onProgress?: (bytes: number) => void): Promise<Bytes> {
    return new Promise((resolve, reject) => {
      if (!this.#open) return reject(gone('is gone'))
      const tag = ++this.#lastTag
      const settle = (bytes: Bytes | null, error?: KeeperError): void => {
        this.#pending.delete(tag)
        if (bytes === null) reject(error)
        else resolve(bytes)
      }
      const progressAt = this.#parts.clock.now()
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
    this.#out.clear()
    this.#drained()
    this.#over.abort(gone('is gone'))
    for (const { settle } of [...this.#pending.values()]) settle(null, gone('is gone'))
    this.#parts.closed()
  }

  #send(message: Message): void {
    if (!this.#open) return
    const bytes = encodeMessage(message)
    this.#out.push(bytes)
    this.#pushed += bytes.length
    if (message.kind === 'answer') this.#unsent.push({ end: this.#pushed, bytes })
    this.#pump()
  }

  #pump(): void {
    const { clock } = this.#parts
    const now = clock.now()
    const took = this.#window.taken(this.#link.bufferedBytes, now)
    if (took !== null && this.#parts.isWriting()) this.#pause(Math.min(PAUSE_MAX, PAUSE_SHARE * took))
    while (this.#open && !this.#pauses && this.#link.bufferedBytes < this.#window.bytes) {
      const frame = this.#out.next()
      if (frame === null) break
      this.#window.sent(frame.length, now)
      this.#link.send(frame)
      // A channel that still connects keeps the frame itself, and not a copy.
      if (this.#connected) this.#release(frame)
    }
    const framed = this.#pushed - this.#out.bytes
    for (let first = this.#unsent[0]; first !== undefined && first.end <= framed; first = this.#unsent[0]) {
      release(first.bytes)
      this.#unsent.shift()
    }
    if (this.#out.bytes < LIMITS.filePieceBytes) this.#drained()
  }

  #pause(ms: number): void {
    this.#pauses = true
    this.#parts.clock.after(ms, () => {
      this.#pauses = false
      this.#pump()
    })
  }

  #release(frame: Uint8Array): void {
    this.#usedFrames.push(frame)
    if (this.#usedFrames.length >= RELEASED_TOGETHER) release(...this.#usedFrames.splice(0))
  }

  #take(frame: Uint8Array): void {
    this.#connected = true
    this.#parts.heard()
    try {
      const messages = this.#in.take(frame).map(decodeMessage)
      // Requests and progress do not count: they come although an answer may never come. A frame
      // that completes no message is a part of an answer, because only answers are longer than a
      // frame.
      if (messages.length === 0 || messages.some(({ kind }) => kind === 'answer'))
        this.#answeredAt = this.#parts.clock.now()
      for (const message of messages) this.#receive(message)
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error
      this.blame(error.message)
    }
    this.#release(frame)
  }

  #receive(message: Message): void {
    if (message.kind === 'ask') return this.#answer(message.tag, message.ask)
    const asked = this.#pending.get(message.tag)
    if (asked === undefined) {
      if (!this.#late.has(message.tag)) throw new DecodeError('an answer without a request')
      if (message.kind !== 'progress') this.#late.delete(message.tag)
    } else if (message.kind === 'progress') {
      asked.progressAt = this.#parts.clock.now()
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
    if (ask.kind === 'keep') void work()
    else this.#answering = this.#answering.then(work).then(() => this.#untilDrained())
  }

  async #untilDrained(): Promise<void> {
    while (this.#open && this.#out.bytes >= LIMITS.filePieceBytes)
      await new Promise<void>((resolve) => {
        this.#drained = resolve
      })
  }

  /** Fails requests without progress. Has a timer only while there are requests. */
  #watch(): void {
    if (this.#hasTimer) return
    this.#hasTimer = true
    this.#parts.clock.after(LOOK_EVERY, () => {
      this.#hasTimer = false
      const now = this.#parts.clock.now()
      for (const [tag, { progressAt, reports, patience, settle }] of [...this.#pending]) {
        if (now - Math.max(progressAt, reports ? 0 : this.#answeredAt) < patience) continue
        this.#late.add(tag)
        settle(null, gone('sends nothing'))
      }
      if (this.#pending.size > 0) this.#watch()
    })
  }
}

const gone = (what: string): KeeperError =>
  new KeeperError('ConnectionLoss', `The browser that was asked for a file ${what}.`)
