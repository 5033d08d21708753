import { EMPTY, utf8 } from '../base/bytes.ts'

const SHARED_BYTES = 16 * 1024
/**
 * The pooled buffer in which almost all packets are built, one after the other, because allocating
 * a buffer for each packet would cost more than filling it. Null while a writer is using it, or if
 * it is full.
 */
let shared: Uint8Array<ArrayBuffer> | null = null
/** The offset at which the unused part of `shared` begins. */
let sharedAt = 0

/**
 * The last BigInt that was written, and its two 32-bit halves. They are cached because the same
 * session id often comes many times in a row, and BigInt arithmetic is slow.
 */
let lastBig = 0n
let lastHigh = 0
let lastLow = 0

/**
 * Writes ZooKeeper's jute encoding: fixed-width big-endian numbers, length-prefixed buffers (−1 for
 * null), and vectors. The buffer grows as needed. `finish` and `pack` return exactly what was
 * written, and leave the writer empty.
 */
export class Writer {
  #bytes: Uint8Array<ArrayBuffer>
  /** What was written so far lies in `#bytes` from `#start` to `#at`. */
  #start = 0
  #at = 0
  /** False if the caller has supplied the buffer, which must then stay out of the pool. */
  readonly #shares: boolean

  /**
   * `capacity` is either a size hint in bytes, or the caller's own buffer to write into, which is
   * never pooled. A hint that is too large costs little, and one that is too small costs a copy or
   * two.
   */
  constructor(capacity: number | Uint8Array<ArrayBuffer> = 128) {
    this.#shares = typeof capacity === 'number'
    if (typeof capacity !== 'number') this.#bytes = capacity
    else if (capacity > SHARED_BYTES) this.#bytes = new Uint8Array(capacity)
    // Start a new buffer if the pooled one is taken or too full. Otherwise use the free part of the
    // pooled one.
    else if (shared === null || capacity > SHARED_BYTES - sharedAt) this.#bytes = new Uint8Array(SHARED_BYTES)
    else {
      this.#bytes = shared
      this.#start = sharedAt
      this.#at = sharedAt
      shared = null
    }
  }

  get length(): number {
    return this.#at - this.#start
  }

  /**
   * Reserves `more` bytes, and returns the offset at which they begin. This may replace `#bytes`
   * and move what was written, so call it before reading `#bytes` or any offset.
   */
  #room(more: number): number {
    if (this.#at + more > this.#bytes.length) this.#grow(more)
    const at = this.#at
    this.#at = at + more
    return at
  }

  #grow(more: number): void {
    const length = this.#at - this.#start
    const grown = new Uint8Array(Math.max(SHARED_BYTES, length * 2, length + more))
    grown.set(this.#bytes.subarray(this.#start, this.#at))
    this.#bytes = grown
    this.#start = 0
    this.#at = length
  }

  byte(value: number): this {
    const at = this.#room(1)
    this.#bytes[at] = value
    return this
  }

  bool(value: boolean): this {
    return this.byte(value ? 1 : 0)
  }

  /** Writes the low 32 bits of a signed or unsigned number. */
  int(value: number): this {
    const at = this.#room(4)
    const bytes = this.#bytes
    bytes[at] = value >>> 24
    bytes[at + 1] = value >>> 16
    bytes[at + 2] = value >>> 8
    bytes[at + 3] = value
    return this
  }

  uint(value: number): this {
    return this.int(value)
  }

  /** Writes a safe integer (zxid, time, replica id) as a 64-bit long. */
  long(value: number): this {
    return this.int(Math.floor(value / 2 ** 32)).int(value)
  }

  bigLong(value: bigint): this {
    if (value !== lastBig) {
      lastBig = value
      lastLow = Number(BigInt.asIntN(32, value))
      lastHigh = Number(BigInt.asIntN(32, value >> 32n))
    }
    return this.int(lastHigh).int(lastLow)
  }

  buffer(value: Uint8Array | null): this {
    if (value === null) return this.int(-1)
    return this.int(value.length).raw(value)
  }

  /** Writes bytes without a length prefix. */
  raw(value: Uint8Array): this {
    const at = this.#room(value.length)
    this.#bytes.set(value, at)
    return this
  }

  string(value: string | null): this {
    if (value === null) return this.int(-1)
    // Fast path for ASCII. At the first other character, start over with the UTF-8 encoder.
    const before = this.length
    this.int(value.length)
    const at = this.#room(value.length)
    const bytes = this.#bytes
    for (let i = 0; i < value.length; i++) {
      const unit = value.charCodeAt(i)
      if (unit > 0x7f) {
        this.#at = this.#start + before
        return this.buffer(utf8(value))
      }
      bytes[at + i] = unit
    }
    return this
  }

  vector<T>(values: readonly T[], write: (writer: this, value: T) => void): this {
    this.int(values.length)
    for (const value of values) write(this, value)
    return this
  }

  /** Returns what was written, in a buffer of its own. */
  finish(): Uint8Array<ArrayBuffer> {
    const [bytes, start, end] = [this.#bytes, this.#start, this.#at]
    // If the packet fills the whole buffer, the caller gets the buffer itself, and no later packet
    // may use it.
    const whole = start === 0 && end === bytes.length
    this.#release(whole ? SHARED_BYTES : start)
    return whole ? bytes : bytes.slice(start, end)
  }

  /**
   * Returns what was written, as a view into the pooled buffer. This is for packets that are soon
   * copied into a larger message. The view keeps the whole buffer alive, and must not be
   * transferred by postMessage, because other packets share the buffer.
   */
  pack(): Uint8Array<ArrayBuffer> {
    const [bytes, start, end] = [this.#bytes, this.#start, this.#at]
    this.#release(end)
    return bytes.subarray(start, end)
  }

  /** Lets the next writer use the buffer from `at` on, if there is room. */
  #release(at: number): void {
    if (this.#shares && this.#bytes.length === SHARED_BYTES && at < SHARED_BYTES) {
      shared = this.#bytes
      sharedAt = at
    }
    this.#bytes = EMPTY
    this.#start = 0
    this.#at = 0
  }
}
