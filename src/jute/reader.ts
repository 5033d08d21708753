import { fromUtf8 } from '../base/bytes.ts'

/** Thrown for malformed bytes. Only the link or connection that sent them is closed. */
export class DecodeError extends Error {
  override readonly name = 'DecodeError'
}

/**
 * The last 64-bit number that was read as a BigInt, and its two halves. It is cached because the
 * same session id often comes many times in a row, and BigInt arithmetic is slow.
 */
let lastBig = 0n
let lastHigh = 0
let lastLow = 0

/** The signed number in the four bytes from `at` on. */
export const int32 = (bytes: Uint8Array, at: number): number =>
  ((bytes[at] as number) << 24) |
  ((bytes[at + 1] as number) << 16) |
  ((bytes[at + 2] as number) << 8) |
  (bytes[at + 3] as number)

/** The maximum length of a cached string, in bytes. */
const SHORT = 128
/**
 * A cache of up to 1024 recently decoded short ASCII strings, indexed by a hash of their bytes.
 * Handling one write decodes its path several times, and the next write often has the same path. A
 * cache hit takes a tenth of the time of the browser's decoder, and allocates nothing. It also
 * returns the same string object, whose hash a Map lookup need not compute again.
 */
const remembered: string[] = []

/** Decodes a string through the cache. Returns null if it is not ASCII. */
function shortText(bytes: Uint8Array, start: number, end: number): string | null {
  let hash = 0
  for (let at = start; at < end; at++) {
    const byte = bytes[at] as number
    if (byte > 0x7f) return null
    hash = Math.imul(hash ^ byte, 0x1000193)
  }
  // The top 10 bits of the FNV-style hash select the slot.
  hash >>>= 22
  const known = remembered[hash] ?? ''
  for (let i = 0; known.length === end - start; i++) {
    if (i === known.length) return known
    if (known.charCodeAt(i) !== bytes[start + i]) break
  }
  // A spread would run the array's iterator, which is several times slower.
  remembered[hash] = Reflect.apply(String.fromCharCode, null, bytes.subarray(start, end))
  return remembered[hash] as string
}

/**
 * Reads ZooKeeper's jute encoding. It never reads past the end, and never allocates more than the
 * input can fill. Buffers are views into the input.
 */
export class Reader {
  readonly #bytes: Uint8Array
  #at = 0

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  get remaining(): number {
    return this.#bytes.length - this.#at
  }

  /** Consumes `length` bytes, and returns the offset at which they begin. */
  #take(length: number): number {
    if (length < 0 || length > this.#bytes.length - this.#at) {
      throw new DecodeError(`needs ${length} bytes at ${this.#at}, has ${this.#bytes.length - this.#at}`)
    }
    const at = this.#at
    this.#at = at + length
    return at
  }

  byte(): number {
    return this.#bytes[this.#take(1)] as number
  }

  bool(): boolean {
    const value = this.byte()
    if (value > 1) throw new DecodeError(`${value} is no boolean`)
    return value === 1
  }

  int(): number {
    return int32(this.#bytes, this.#take(4))
  }

  uint(): number {
    return int32(this.#bytes, this.#take(4)) >>> 0
  }

  /** Reads a long that must be a safe, non-negative integer. */
  long(): number {
    const at = this.#take(8)
    const value = int32(this.#bytes, at) * 2 ** 32 + (int32(this.#bytes, at + 4) >>> 0)
    if (!Number.isSafeInteger(value) || value < 0) throw new DecodeError('long out of range')
    return value
  }

  /** Reads any signed long, as a BigInt. */
  bigLong(): bigint {
    const at = this.#take(8)
    const high = int32(this.#bytes, at)
    const low = int32(this.#bytes, at + 4)
    if (high !== lastHigh || low !== lastLow) {
      lastBig = (BigInt(high) << 32n) | BigInt(low >>> 0)
      lastHigh = high
      lastLow = low
    }
    return lastBig
  }

  /** Reads a length-prefixed buffer, which may be null. */
  buffer(): Uint8Array | null {
    const length = this.int()
    if (length === -1) return null
    if (length < -1) throw new DecodeError('negative length')
    const at = this.#take(length)
    return this.#bytes.subarray(at, at + length)
  }

  /** Like `buffer`, but throws for null. */
  bytes(): Uint8Array {
    const value = this.buffer()
    if (value === null) throw new DecodeError('null buffer')
    return value
  }

  /** Reads bytes that have no length prefix. */
  raw(length: number): Uint8Array {
    const at = this.#take(length)
    return this.#bytes.subarray(at, at + length)
  }

  /** Reads a length-prefixed UTF-8 string, which may be null. */
  string(): string | null {
    const length = this.int()
    if (length === -1) return null
    const start = this.#take(length)
    const known = length > SHORT ? null : shortText(this.#bytes, start, start + length)
    if (known !== null) return known
    try {
      return fromUtf8(this.#bytes.subarray(start, start + length))
    } catch {
      throw new DecodeError('not UTF-8')
    }
  }

  /** Like `string`, but throws for null. */
  text(): string {
    const value = this.string()
    if (value === null) throw new DecodeError('null string')
    return value
  }

  /**
   * Reads a vector. ZooKeeper's null vector (−1) is read as an empty one. `elementBytesMin` is the
   * smallest size of an element; a count that the remaining input cannot hold is rejected.
   */
  vector<T>(read: (reader: this) => T, elementBytesMin = 1): T[] {
    const count = this.int()
    if (count === -1) return []
    if (count < -1 || count * elementBytesMin > this.remaining) throw new DecodeError(`vector of ${count}`)
    const out: T[] = []
    for (let i = 0; i < count; i++) out.push(read(this))
    return out
  }

  /** Throws if bytes are left. `decode` ends with this. */
  end(): void {
    if (this.remaining !== 0) throw new DecodeError(`${this.remaining} trailing bytes`)
  }
}

/** Decodes a whole buffer with one function. */
export function decode<T>(bytes: Uint8Array, read: (reader: Reader) => T): T {
  const reader = new Reader(bytes)
  const value = read(reader)
  reader.end()
  return value
}
