import { LIMITS } from '../base/limits.ts'
import { DecodeError } from '../jute/reader.ts'

/**
 * Framing carries messages of any size over a channel with small frames. A frame has one or more
 * *pieces*, each a four-byte header and its content. The header's top bit is set if the message
 * continues in the next frame; the other bits are the piece's length. Small messages share a frame,
 * and a large one spans several. A continued piece is always the last in its frame.
 */
const HEADER_BYTES = 4
const CONTINUES = 0x80000000
/**
 * A message is not split if its first piece would be smaller than this. It starts in the next frame
 * instead.
 */
const PIECE_BYTES_MIN = 64

interface Piece {
  readonly bytes: Uint8Array
  readonly continues: boolean
}

/** Closes a queue entry if it is a stream, so that its iterator can clean up. */
export const endStream = (one: Uint8Array | Iterator<Uint8Array> | undefined): void => {
  if (!(one instanceof Uint8Array)) one?.return?.()
}

/**
 * Holds outgoing messages and streams of messages in order, and cuts them into frames when the link
 * asks for one. A stream is an iterator that is read only as its messages leave.
 */
export class FrameQueue {
  readonly #frameBytesMax: number
  readonly #waiting: (Uint8Array | Iterator<Uint8Array>)[] = []
  /** The index of the front of `#waiting`. The entries before it were already sent. */
  #first = 0
  /** How many bytes of the first message have already been put into frames. */
  #offset = 0
  #bytes = 0

  constructor(frameBytesMax: number) {
    this.#frameBytesMax = frameBytesMax
  }

  /** The number of queued bytes. For a stream, only what was read from its iterator counts. */
  get bytes(): number {
    return this.#bytes
  }

  push(message: Uint8Array): void {
    this.#waiting.push(message)
    this.#bytes += message.length
  }

  pushStream(messages: Iterator<Uint8Array>): void {
    this.#waiting.push(messages)
  }

  /** Drops everything, and ends the iterators of the streams. */
  clear(): void {
    for (const one of this.#waiting.splice(0)) endStream(one)
    this.#first = 0
    this.#offset = 0
    this.#bytes = 0
  }

  /**
   * Returns the next frame, filled as far as possible, or null if the queue is empty. Errors that a
   * stream throws propagate. `bytesMax` lowers the limit for this frame.
   */
  next(bytesMax: number = this.#frameBytesMax): Uint8Array<ArrayBuffer> | null {
    const pieces: Piece[] = []
    const length = Math.min(bytesMax, this.#frameBytesMax)
    let room = length
    for (let message = this.#head(); message !== null; message = this.#head()) {
      const left = message.length - this.#offset
      const fits = left + HEADER_BYTES <= room
      if (!fits && room < HEADER_BYTES + PIECE_BYTES_MIN && pieces.length > 0) break
      const take = fits ? left : room - HEADER_BYTES
      pieces.push({ bytes: message.subarray(this.#offset, this.#offset + take), continues: !fits })
      room -= HEADER_BYTES + take
      this.#bytes -= take
      this.#offset += take
      if (!fits) break
      this.#drop()
    }
    return pieces.length === 0 ? null : joined(pieces, length - room)
  }

  /** Returns the next message to send, reading it from a stream if one is at the front. */
  #head(): Uint8Array | null {
    for (;;) {
      const head = this.#waiting[this.#first]
      if (head === undefined) return null
      if (head instanceof Uint8Array) return head
      const next = head.next()
      if (next.done === true) {
        this.#drop()
        continue
      }
      this.#bytes += next.value.length
      // Insert the message in front of its stream, which continues after it.
      if (this.#first > 0) this.#waiting[--this.#first] = next.value
      else this.#waiting.unshift(next.value)
      return next.value
    }
  }

  /** Removes the front entry. The array is compacted only now and then, to keep this cheap. */
  #drop(): void {
    this.#first++
    this.#offset = 0
    if (this.#first < this.#waiting.length && (this.#first < 64 || this.#first * 2 < this.#waiting.length)) return
    this.#waiting.splice(0, this.#first)
    this.#first = 0
  }
}

function joined(pieces: readonly Piece[], length: number): Uint8Array<ArrayBuffer> {
  const frame = new Uint8Array(length)
  const view = new DataView(frame.buffer)
  let at = 0
  for (const { bytes, continues } of pieces) {
    view.setUint32(at, continues ? (bytes.length | CONTINUES) >>> 0 : bytes.length)
    frame.set(bytes, at + HEADER_BYTES)
    at += HEADER_BYTES + bytes.length
  }
  return frame
}

/**
 * Reassembles messages from incoming frames. It holds at most one unfinished message, in a buffer
 * at most twice as large as what has arrived. But with the constructor's `reuses`, it alternates
 * between two buffers of `messageBytesMax` bytes each.
 */
export class Assembler {
  /** The buffer of the unfinished message, of which `#length` bytes have arrived. */
  #partial = new Uint8Array(0)
  #length = 0
  #messageBytesMax: number
  /** The spare buffer that is swapped with `#partial`. Null if every message gets new memory. */
  #other: Uint8Array<ArrayBuffer> | null

  /**
   * With `reuses`, a message that spans frames needs no allocation, but is valid only until the
   * next `take`.
   */
  constructor(messageBytesMax: number = LIMITS.messageBytesMax, reuses = false) {
    this.#messageBytesMax = messageBytesMax
    this.#other = reuses ? new Uint8Array(0) : null
  }

  /** Changes the maximum message size, in bytes. */
  allow(messageBytesMax: number): void {
    this.#messageBytesMax = messageBytesMax
  }

  /** True if only a part of a message has arrived. */
  get unfinished(): boolean {
    return this.#length > 0
  }

  /**
   * Returns the messages that this frame completes. Those that fit into one frame are views into
   * it. Throws DecodeError.
   */
  take(frame: Uint8Array): Uint8Array[] {
    if (frame.length === 0) throw new DecodeError('empty frame')
    const view = new DataView(frame.buffer, frame.byteOffset, frame.byteLength)
    const messages: Uint8Array[] = []
    let at = 0
    while (at < frame.length) {
      if (frame.length - at <= HEADER_BYTES) throw new DecodeError('piece without content')
      const header = view.getUint32(at)
      const continues = header >= CONTINUES
      const length = continues ? header - CONTINUES : header
      at += HEADER_BYTES
      if (length === 0 || length > frame.length - at) throw new DecodeError(`piece of ${length} bytes`)
      if (continues && at + length !== frame.length)
        throw new DecodeError('a piece that goes on is the last of its frame')
      if (this.#length + length > this.#messageBytesMax) throw new DecodeError('message too large')
      const piece = frame.subarray(at, at + length)
      at += length
      if (continues || this.#length > 0) this.#append(piece)
      if (continues) break
      messages.push(this.#length > 0 ? this.#finish() : piece)
    }
    return messages
  }

  #append(piece: Uint8Array): void {
    const length = this.#length + piece.length
    if (length > this.#partial.length) {
      const least = this.#other === null ? this.#partial.length * 2 : this.#messageBytesMax
      const grown = new Uint8Array(Math.max(length, least))
      grown.set(this.#partial.subarray(0, this.#length))
      this.#partial = grown
    }
    this.#partial.set(piece, this.#length)
    this.#length = length
  }

  /** Returns the completed message, and switches to another buffer for the next one. */
  #finish(): Uint8Array {
    const message = this.#partial.subarray(0, this.#length)
    const used = this.#partial
    this.#partial = this.#other ?? new Uint8Array(0)
    if (this.#other !== null) this.#other = used
    this.#length = 0
    return message
  }
}
