import type { ErrorCode } from '../../base/errors.ts'
import { LIMITS } from '../../base/limits.ts'

/**
 * A request or response of the file store's protocol (files/port.ts), between a page and the worker
 * that stores its files.
 */
export interface FileMessage {
  /** The number of the call that the message belongs to. */
  readonly tag: number
}

export interface BlobChannelEvents {
  /** A message has arrived, with all of its Blobs. */
  readonly received: (message: FileMessage) => void
  /** A message's Blobs are being received: `done` of `total` bytes have arrived. */
  readonly arriving: (message: FileMessage, done: number, total: number) => void
  /** A message is dropped, because the sender can no longer read one of its Blobs. */
  readonly lost: (message: FileMessage) => void
  readonly closed: () => void
}

/** Describes a Blob of a message, in place of its content. */
interface BlobNote {
  /** The id by which the receiver requests the Blob's bytes. */
  readonly id: number
  readonly size: number
  readonly type: string
  readonly name: string | null
}

/**
 * The control messages, which are sent as text. Binary messages carry the bytes of the piece that
 * was requested last.
 */
type BlobMessage =
  | { readonly kind: 'message'; readonly text: string; readonly blobs: readonly BlobNote[] }
  | { readonly kind: 'read'; readonly id: number; readonly at: number }
  /** The receiver no longer needs these Blobs. */
  | { readonly kind: 'done'; readonly ids: readonly number[] }
  /** The piece cannot be read, because its file was changed or removed. */
  | { readonly kind: 'unreadable'; readonly id: number }

/** The keys of the placeholder objects that stand for bytes and Blobs in JSON. */
const BYTES = 'tabkeeper:bytes'
const BLOB = 'tabkeeper:blob'

const parse = (text: string, blobs: readonly unknown[]): FileMessage =>
  JSON.parse(text, (_, part: { readonly [BYTES]?: number[]; readonly [BLOB]?: number } | null) => {
    if (typeof part !== 'object' || part === null) return part
    if (part[BYTES] !== undefined) return new Uint8Array(part[BYTES])
    return part[BLOB] === undefined ? part : blobs[part[BLOB]]
  }) as FileMessage

/**
 * Blobs are transferred in pieces of this many bytes, so that a page reads only one piece into
 * memory at a time.
 */
const PIECE = LIMITS.filePieceBytes
const LOW_WATER = LIMITS.linkBufferedBytesMax / 4
/**
 * The maximum length of a text message, in characters. It can be small, because text messages only
 * describe files and do not contain them.
 */
const TEXT_MAX = 64 * 1024

/**
 * Sends messages that contain Blobs over a WebRTC data channel, as a MessagePort does within a
 * browser. It carries the files of tasks between a thin client (a page without a replica) and the
 * member that serves it.
 *
 * A message without Blobs may overtake earlier ones with Blobs, so that a call can be cancelled
 * during its transfer. The receiver pulls the bytes one piece at a time, so that this channel never
 * delays the thin client's ZooKeeper packets, which use another channel.
 */
export class BlobChannel {
  readonly #channel: RTCDataChannel
  readonly #events: BlobChannelEvents
  /** Blobs that the other side may read, by id. */
  readonly #offered = new Map<number, Blob>()
  /** The id of the last offered Blob. */
  #count = 0
  /** The queue of incoming messages whose Blobs are being fetched, one after the other. */
  #reading: Promise<void> = Promise.resolve()
  /** The tags of the messages in that queue, except for cancelled calls. */
  readonly #wanted = new Set<number>()
  /** The piece that was requested last, which collects the incoming binary frames. */
  #piece: Piece | null = null
  /** The queue of pieces that the other side has requested. */
  #sending: Promise<void> = Promise.resolve()
  #drained = (): void => undefined

  constructor(channel: RTCDataChannel, events: BlobChannelEvents) {
    this.#channel = channel
    this.#events = events
    channel.binaryType = 'arraybuffer'
    channel.bufferedAmountLowThreshold = LOW_WATER
    channel.onbufferedamountlow = () => this.#drained()
    channel.onmessage = ({ data }: MessageEvent<unknown>) => this.#receive(data)
    channel.onclose = () => this.close()
  }

  /**
   * Sends a message as JSON with placeholders for its Blobs, which stay here until the receiver has
   * fetched them.
   */
  post(message: FileMessage): void {
    const blobs: BlobNote[] = []
    const text = JSON.stringify(message, (_, part: unknown) => {
      if (part instanceof Uint8Array) return { [BYTES]: [...part] }
      if (!(part instanceof Blob)) return part
      const { size, type } = part
      const id = ++this.#count
      this.#offered.set(id, part)
      return { [BLOB]: blobs.push({ id, size, type, name: (part as Partial<File>).name ?? null }) - 1 }
    })
    this.#say({ kind: 'message', text, blobs })
  }

  /** Stops fetching the Blobs of a call that was cancelled. */
  forget(tag: number): void {
    this.#wanted.delete(tag)
  }

  /** Closes the data channel, and drops all pending transfers. Idempotent. */
  close(): void {
    if (this.#channel.onmessage === null) return
    this.#channel.onmessage = null
    this.#channel.close()
    this.#offered.clear()
    this.#piece?.reject(new Error('the channel closed'))
    this.#drained()
    this.#events.closed()
  }

  #say(message: BlobMessage): void {
    if (this.#channel.readyState === 'open') this.#channel.send(JSON.stringify(message))
  }

  /** Handles an incoming message. A malformed one closes the channel. */
  #receive(data: unknown): void {
    try {
      if (data instanceof ArrayBuffer) this.#piece?.add(data)
      else if (typeof data === 'string' && data.length <= TEXT_MAX) this.#handle(JSON.parse(data) as BlobMessage)
      else throw new Error('an unknown message')
    } catch {
      this.close()
    }
  }

  #handle(message: BlobMessage): void {
    switch (message.kind) {
      case 'message':
        return this.#take(message.text, message.blobs)
      case 'read':
        this.#sending = this.#sending.then(() => this.#send(message.id, message.at))
        return
      case 'done':
        for (const id of message.ids) this.#offered.delete(id)
        return
      case 'unreadable':
        return this.#piece?.reject(new Unreadable())
    }
  }

  /**
   * Sends the piece at offset `at` of an offered Blob in frames, pausing while the channel's buffer
   * is full.
   */
  async #send(id: number, at: number): Promise<void> {
    const content = this.#offered.get(id)
    if (content === undefined || !(at >= 0 && at < content.size)) return this.close()
    try {
      const bytes = await content.slice(at, at + PIECE).arrayBuffer()
      for (let from = 0; from < bytes.byteLength; from += LIMITS.frameBytesMax) {
        if (this.#channel.bufferedAmount > LIMITS.linkBufferedBytesMax) {
          await new Promise<void>((resolve) => {
            this.#drained = resolve
          })
        }
        if (this.#channel.readyState !== 'open') return
        this.#channel.send(bytes.slice(from, from + LIMITS.frameBytesMax))
      }
    } catch {
      this.#say({ kind: 'unreadable', id })
    }
  }

  /** Delivers an incoming message, after fetching its Blobs if it has any. */
  #take(text: string, blobs: readonly BlobNote[]): void {
    // Parse the message now to get its tag. It is parsed again with the real Blobs once they are
    // fetched.
    const message = parse(text, blobs)
    if (blobs.length === 0) return this.#events.received(message)
    const total = blobs.reduce((sum, { size }) => sum + size, 0)
    if (!(total <= LIMITS.fileBytesMax)) throw new Error('more than a file may have')
    this.#wanted.add(message.tag)
    const read = async (): Promise<void> => {
      const here: Blob[] = []
      for (const blob of blobs) here.push(await this.#read(blob, message, total))
      this.#say({ kind: 'done', ids: blobs.map(({ id }) => id) })
      if (this.#wanted.delete(message.tag)) this.#events.received(parse(text, here))
    }
    this.#reading = this.#reading.then(read).catch((error: unknown) => {
      if (!(error instanceof Unreadable)) return this.close()
      if (this.#wanted.delete(message.tag)) this.#events.lost(message)
    })
  }

  /** Fetches a Blob piece by piece. It stops early if the call is cancelled. */
  async #read({ id, size, type, name }: BlobNote, message: FileMessage, total: number): Promise<Blob> {
    const pieces: Blob[] = []
    for (let at = 0; at < size && this.#wanted.has(message.tag); at += PIECE) {
      const length = Math.min(PIECE, size - at)
      const piece = new Piece(length)
      this.#piece = piece
      this.#say({ kind: 'read', id, at })
      pieces.push(await piece.whole)
      this.#events.arriving(message, at + length, total)
    }
    return name === null ? new Blob(pieces, { type }) : new File(pieces, name, { type })
  }
}

class Unreadable extends Error {}

/** Returns the failure response for a call whose file cannot be read. */
export const unreadable = (tag: number): FileMessage & { readonly kind: 'failed'; readonly code: ErrorCode } =>
  Object.assign({ kind: 'failed', tag, code: 'BadArguments' } as const, {
    message: 'The file cannot be read any more: it was changed, moved or removed.',
    path: 'content',
  })

/** Collects the bytes of one piece. */
class Piece {
  readonly whole: Promise<Blob>
  reject: (error: Error) => void = () => undefined
  #resolve: (piece: Blob) => void = () => undefined
  #missing: number
  readonly #frames: ArrayBuffer[] = []

  constructor(length: number) {
    this.#missing = length
    this.whole = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.reject = reject
    })
  }

  add(frame: ArrayBuffer): void {
    this.#missing -= frame.byteLength
    if (this.#missing < 0) throw new Error('more than was asked for')
    this.#frames.push(frame)
    if (this.#missing === 0) this.#resolve(new Blob(this.#frames))
  }
}
