import { KeeperError } from '../base/errors.ts'
import type { ReplicaId } from '../base/ids.ts'
import { LIMITS } from '../base/limits.ts'
import { PendingCalls } from '../base/pending-calls.ts'
import { DecodeError } from '../jute/reader.ts'
import type { ByteChannel } from '../transport/byte-channel.ts'
import { Assembler } from '../transport/framing.ts'
import { limitConcurrency } from './limit-concurrency.ts'
import {
  decodeMessage,
  encodeMessage,
  errorOf,
  type FileKey,
  type FileRefusal,
  type Message,
  type Request,
  refusalOf,
} from './messages.ts'
import { release } from './pieces.ts'
import { FrameSender, type SpareTransfer, type Uplink } from './uplink.ts'

type Bytes = Uint8Array<ArrayBuffer>

/** The member (replica of the ensemble) at the other end. */
export interface FilePeer {
  readonly replica: ReplicaId
  /** The id of the member's browser. All members in one browser share one file store. */
  readonly browser: string
}

export interface LinkParts {
  readonly peer: FilePeer
  /**
   * The congestion control that all file links of this replica share. It also supplies the clock.
   */
  readonly uplink: Uplink
  /**
   * Answers a request from the peer. Rejects if the file is not here, or cannot be stored. For a
   * `keep` (a request to store a copy), it calls `onProgress` with the number of bytes stored so
   * far.
   */
  answer(ask: Request, from: FileLink, onProgress: (bytes: number) => void): Promise<Bytes>
  /**
   * Returns a promise if `answer` must wait because this browser is still fetching the file.
   * Returns undefined if `answer` can be called immediately.
   */
  ready(ask: Request): Promise<void> | undefined
  /** Returns true if a worker or reader in this page waits for the file. */
  isWanted(id: string): boolean
  /** Called when the peer has violated the protocol. */
  blame(reason: string): void
  /** Called when either side has sent a request. */
  used(): void
  /** Called when anything arrives from the peer. */
  heard(): void
  /** Called when a request to the peer has timed out. */
  silent(): void
  closed(): void
}

interface CopyTerms {
  readonly signal: AbortSignal
  readonly onProgress: ((bytes: number) => void) | undefined
  readonly within: number | undefined
  readonly isSpare: boolean
}

interface Spare extends SpareTransfer {
  /** The progress messages since the peer last reported that it waits for the file. */
  reports: number
}

const DROPPED: FileRefusal = { code: 'NoNode', message: 'The copy is not needed any more.', missing: 0 }

interface PendingRequest {
  readonly id: string
  /** When the request was sent, or its latest progress message arrived. */
  progressAt: number
  /**
   * True for a `keep`, whose progress the peer reports at least once a second. Those reports may be
   * queued behind file data, so anything that arrives from the peer resets the timeout of a `keep`.
   * Other requests wait for their turn at the peer, so the answer to any request resets their
   * timeout.
   */
  readonly reports: boolean
  /** The request's timeout: milliseconds without progress. */
  patience: number
  readonly onProgress: ((bytes: number) => void) | undefined
}

/** The largest message is a piece with its header. */
const MESSAGE_BYTES_MAX = LIMITS.filePieceBytes + 1024
/**
 * The default timeout of a request: milliseconds without progress. After that long, a transfer also
 * looks for further sources.
 */
export const PATIENCE = 5000
/** How often the link checks for requests that have timed out, in milliseconds. */
const LOOK_EVERY = 250
/**
 * The limit of concurrent `keep` requests on one link. The other 20 of `LIMITS.fileRequestsMax` are
 * for pieces and lists, so that spare copies, whose requests may wait for long, cannot use them up.
 */
const COPIES_MAX = 12

/**
 * Request-response messaging for files, over a channel to one member in another browser. Files are
 * sent in *pieces* of a fixed size. Either side can request the `list` of a file's piece digests or
 * one `piece`, or ask the peer to `keep` a copy of a file. A reply carries the `tag` (id) of its
 * request. Messages are cut into *frames*, which `#out` sends and `#in` reassembles.
 *
 * Pieces are read from disk only as fast as the channel sends them, so few are in memory.
 */
export class FileLink {
  readonly peer: FilePeer
  /** The number of copies that the peer was asked for, and has not answered. */
  copies = 0
  /** The spare ones among them, by file id. */
  readonly #spares = new Map<string, Spare>()
  readonly #link: ByteChannel
  readonly #parts: LinkParts
  readonly #out: FrameSender
  readonly #in = new Assembler(MESSAGE_BYTES_MAX, true)
  readonly #pending = new PendingCalls<Bytes, PendingRequest>()
  /** The tags of requests that have timed out. Their answers may still arrive. */
  readonly #late = new Set<number>()
  readonly #limitedReads = limitConcurrency(LIMITS.fileRequestsMax - COPIES_MAX)
  readonly #limitedCopies = limitConcurrency(COPIES_MAX)
  readonly #over = new AbortController()
  /** The number of the peer's requests that have not been answered yet. */
  #unanswered = 0
  /** The tail of the queue of piece requests, which are answered one after the other. */
  #answering: Promise<unknown> = Promise.resolve()
  /** When the latest answer, or a part of one, arrived. */
  #answeredAt = Number.NEGATIVE_INFINITY
  /** When the latest frame or acknowledgement arrived. */
  #heardAt = Number.NEGATIVE_INFINITY
  #hasTimer = false
  #open = true

  constructor(link: ByteChannel, parts: LinkParts) {
    this.peer = parts.peer
    this.#link = link
    this.#parts = parts
    this.#out = new FrameSender(link, parts.uplink)
    link.onframe = (frame) => this.#take(frame)
    link.ondrain = (end) => {
      this.#heardAt = this.#now()
      this.#out.acknowledged(end)
    }
    link.onclose = () => this.#end()
  }

  /** See `FrameSender.rate`. */
  get rate(): number {
    return this.#out.rate
  }

  /** Aborts when the link is gone. */
  get over(): AbortSignal {
    return this.#over.signal
  }

  /**
   * Sends a request as soon as the concurrency limit allows. Rejects with NoNode if the peer does
   * not have the file, with QuotaExceeded or StorageFailed from its store, and with ConnectionLoss
   * if the link closes or the request makes no progress for `patience` milliseconds.
   */
  ask(ask: Request, onProgress?: (bytes: number) => void, patience: number = PATIENCE): Promise<Bytes> {
    const limited = ask.kind === 'keep' ? this.#limitedCopies : this.#limitedReads
    return limited(() => this.#askNow(ask, patience, onProgress))
  }

  /**
   * Asks the peer to keep a copy, and settles like `ask`. The pieces of a spare copy yield to all
   * other messages, and are refused once the signal has aborted.
   */
  async copy(file: FileKey, { signal, onProgress, within, isSpare }: CopyTerms): Promise<void> {
    const spare: Spare = { state: 'yielding', reports: 0 }
    const drop = (): void => {
      if (spare.state === 'wanted') return
      spare.state = 'dropped'
      for (const { tag } of this.#out.withdraw(spare)) this.#send({ kind: 'refusal', tag, why: DROPPED })
    }
    // While the peer waits for the file, a `wanted` follows each progress message.
    const progressed = (bytes: number): void => {
      if (++spare.reports > 1 && spare.state === 'wanted') {
        spare.state = 'yielding'
        if (signal.aborted) drop()
      }
      onProgress?.(bytes)
    }
    if (isSpare) this.#spares.set(file.id, spare)
    else this.#spares.delete(file.id)
    signal.addEventListener('abort', drop)
    this.copies++
    try {
      await this.ask({ kind: 'keep', ...file }, progressed, within)
    } finally {
      this.copies--
      signal.removeEventListener('abort', drop)
      if (this.#spares.get(file.id) === spare) this.#spares.delete(file.id)
    }
  }

  /** True while the peer fetches this file because it was asked for a spare copy. */
  isCopying(id: string): boolean {
    return this.#spares.has(id)
  }

  #now(): number {
    return this.#parts.uplink.clock.now()
  }

  #askNow(ask: Request, patience: number, onProgress?: (bytes: number) => void): Promise<Bytes> {
    if (!this.#open) return Promise.reject(gone('is gone'))
    // Timed-out requests count too: a frozen page receives them all together when it resumes, and
    // would treat them as a flood.
    if (this.#pending.all.size + this.#late.size >= LIMITS.fileRequestsMax) return Promise.reject(gone('sends nothing'))
    const request = { id: ask.id, progressAt: this.#now(), reports: ask.kind === 'keep', patience, onProgress }
    return this.#pending.start(request, (tag) => {
      this.#send({ kind: 'ask', tag, ask })
      this.#parts.used()
      this.#watch()
    })
  }

  /** Closes the link because the peer has violated the protocol. */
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
    this.#pending.rejectAll(gone('is gone'))
    this.#parts.closed()
  }

  #send(message: Message, turn = 0, spare?: SpareTransfer): void {
    this.#push(encodeMessage(message), message.tag, turn, spare)
  }

  #push(bytes: Uint8Array, tag: number, turn: number, spare?: SpareTransfer): void {
    if (spare?.state === 'dropped') this.#send({ kind: 'refusal', tag, why: DROPPED })
    else if (this.#open) this.#out.push(bytes, { tag, turn, spare })
  }

  /** Handles an incoming frame. */
  #take(frame: Uint8Array): void {
    // A channel that is still connecting buffers frames without copying them. This frame shows that
    // it has connected, so `#out` may now free the frames that it sends.
    this.#out.isConnected = true
    this.#heardAt = this.#now()
    this.#parts.heard()
    try {
      const messages = this.#in.take(frame).map(decodeMessage)
      // Update `#answeredAt` only for answers, because the peer's requests and progress messages
      // may keep arriving even if it never answers. A frame that completes no message is part of an
      // answer, because only answers are longer than a frame.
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
    const asked = this.#pending.all.get(message.tag)
    if (asked === undefined) {
      if (!this.#late.has(message.tag)) throw new DecodeError('an answer without a request')
      if (message.kind === 'answer' || message.kind === 'refusal') this.#late.delete(message.tag)
    } else if (message.kind === 'wanted') {
      const spare = this.#spares.get(asked.id)
      if (spare !== undefined) this.#promote(spare)
    } else if (message.kind === 'progress') {
      asked.progressAt = this.#now()
      // The peer has started to work, so the default timeout replaces the one passed to `ask`.
      asked.patience = PATIENCE
      asked.onProgress?.(message.bytes)
    } else if (message.kind === 'answer') this.#pending.take(message.tag)?.resolve(message.bytes)
    else this.#pending.take(message.tag)?.reject(errorOf(`The browser of replica ${this.peer.replica}`, message.why))
  }

  /**
   * Makes a spare copy wanted. Its pieces queue again, because they were requested long ago, and
   * would otherwise overtake the files that were wanted first.
   */
  #promote(spare: Spare): void {
    const { uplink } = this.#parts
    const turn = uplink.nextTurn()
    for (const { bytes, tag } of spare.state === 'wanted' ? [] : this.#out.withdraw(spare))
      this.#inTurn(() => this.#push(bytes, tag, turn, spare))
    spare.state = 'wanted'
    spare.reports = 0
    uplink.pump()
  }

  /** Calls `send` when the wanted pieces before it have almost left. */
  #inTurn(send: () => unknown): void {
    this.#answering = this.#answering.then(send).then(() => this.#out.drained())
  }

  /** Answers a request from the peer, with the data or with a refusal. */
  #answer(tag: number, ask: Request): void {
    if (++this.#unanswered > LIMITS.fileRequestsMax) throw new DecodeError('too many concurrent file requests')
    this.#parts.used()
    const report = (bytes: number): void => {
      this.#send({ kind: 'progress', tag, bytes })
      if (this.#parts.isWanted(ask.id)) this.#send({ kind: 'wanted', tag })
    }
    const turn = this.#parts.uplink.nextTurn()
    const work = async (): Promise<void> => {
      if (!this.#open) return
      const message = await this.#parts
        .answer(ask, this, report)
        .then((bytes): Message => ({ kind: 'answer', tag, bytes }))
        .catch((error: unknown): Message => ({ kind: 'refusal', tag, why: refusalOf(error) as FileRefusal }))
      this.#unanswered--
      if (ask.kind === 'list' && message.kind === 'answer' && !this.isCopying(ask.id)) this.#out.expectRequests()
      this.#send(message, turn, ask.kind === 'piece' ? this.#spares.get(ask.id) : undefined)
      // The encoded message has its own copy of the piece, so free the original. A list is not
      // freed, because the store reuses it.
      if (ask.kind === 'piece' && message.kind === 'answer') release(message.bytes)
    }
    // A `keep` must not block other requests, because its file is fetched over this same link.
    if (ask.kind === 'keep') return void work()
    const enqueue = (): void => {
      // The peer cannot request a file's pieces, and so take its turn, before it has the list.
      if (ask.kind === 'list') void work()
      else this.#inTurn(work)
    }
    const ready = this.#parts.ready(ask)
    if (ready === undefined) enqueue()
    else void ready.then(enqueue)
  }

  /** Fails the requests that have timed out. The timer runs only while requests are pending. */
  #watch(): void {
    if (this.#hasTimer) return
    this.#hasTimer = true
    this.#parts.uplink.clock.after(LOOK_EVERY, () => {
      this.#hasTimer = false
      const now = this.#now()
      for (const [tag, { progressAt, reports, patience }] of [...this.#pending.all]) {
        if (now - Math.max(progressAt, reports ? this.#heardAt : this.#answeredAt) < patience) continue
        this.#late.add(tag)
        this.#parts.silent()
        this.#pending.take(tag)?.reject(gone('sends nothing'))
      }
      if (this.#pending.all.size > 0) this.#watch()
    })
  }
}

const gone = (what: string): KeeperError =>
  new KeeperError('ConnectionLoss', `The browser that was asked for a file ${what}.`)
