declare class TextEncoder {
  encode(text: string): Uint8Array<ArrayBuffer>
}
declare class TextDecoder {
  constructor(label: string, options: { fatal: boolean; ignoreBOM: boolean })
  decode(bytes: Uint8Array): string
}

declare function btoa(binary: string): string
declare function atob(text: string): string

// Made on first use, because Jest's jsdom lacks both, and to import the library there is no error.
let encoder: TextEncoder | undefined
let decoder: TextDecoder | undefined

/** Lone surrogates become U+FFFD, as everywhere on the platform. */
export function utf8(text: string): Uint8Array<ArrayBuffer> {
  encoder ??= new TextEncoder()
  return encoder.encode(text)
}

/** Throws a TypeError if the bytes are not UTF-8. */
export function fromUtf8(bytes: Uint8Array): string {
  decoder ??= new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
  return decoder.decode(bytes)
}

/** Also true for an array of another window, or of the realm in which Jest keeps Node's classes. */
export const isBytes = (value: unknown): value is Uint8Array =>
  Object.prototype.toString.call(value) === '[object Uint8Array]'

/**
 * The text of bytes that another program may have written; empty for null and for bytes that are
 * not UTF-8.
 */
export function textOrEmpty(bytes: Uint8Array | null): string {
  try {
    return bytes === null ? '' : fromUtf8(bytes)
  } catch {
    return ''
  }
}

/**
 * The bytes in a buffer of their own; a copy, unless they have one. A structured clone of a view,
 * as IndexedDB makes it, copies the view's whole buffer.
 */
export const owned = (bytes: Uint8Array): Uint8Array =>
  bytes.length === bytes.buffer.byteLength ? bytes : bytes.slice()

/** Smaller buffers are left to the garbage collector: `free` would cost more than it saves. */
const FREED_BYTES_MIN = 2048

/**
 * Frees the buffer of bytes that were copied elsewhere and are not needed any more. They may be
 * empty afterwards. A view of a part of a buffer stays as it is, and so do all bytes in browsers
 * without `ArrayBuffer.transfer`.
 *
 * The next buffer then gets the same memory. The garbage collector would free thousands at once,
 * Chromium would return them to the system, and each page of a new buffer would cost a page fault.
 */
export function free(bytes: Uint8Array): void {
  if (bytes.length < FREED_BYTES_MIN || bytes.length < bytes.buffer.byteLength) return
  const buffer: ArrayBufferLike & { transfer?(length: number): unknown } = bytes.buffer
  buffer.transfer?.(0)
}

const SLAB_BYTES = 16 * 1024

/**
 * Copies small byte arrays into shared buffers. To get and free memory for each array takes V8 a
 * microsecond, ten times as long as the copy. A buffer is freed together with the last of its
 * arrays, so use a slab for arrays that live about equally long.
 */
export class Slab {
  #bytes: Uint8Array = EMPTY
  #at = 0

  /** Returns a copy: a view into a shared buffer or, for more than 2 KiB, a buffer of its own. */
  copy(bytes: Uint8Array): Uint8Array {
    if (bytes.length > SLAB_BYTES / 8) return bytes.slice()
    if (bytes.length > this.#bytes.length - this.#at) {
      this.#bytes = new Uint8Array(SLAB_BYTES)
      this.#at = 0
    }
    const copy = this.#bytes.subarray(this.#at, this.#at + bytes.length)
    copy.set(bytes)
    this.#at += bytes.length
    return copy
  }
}

export const EMPTY: Uint8Array<ArrayBuffer> = new Uint8Array(0)

export function concat(parts: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  let length = 0
  for (const part of parts) length += part.length
  const out = new Uint8Array(length)
  let at = 0
  for (const part of parts) {
    out.set(part, at)
    at += part.length
  }
  return out
}

/**
 * Is the content equal? The time that this takes depends on the lengths only, so it gives nothing
 * away about a secret.
 */
export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false
  let different = 0
  for (let i = 0; i < a.length; i++) different |= (a[i] as number) ^ (b[i] as number)
  return different === 0
}

export const toHex = (bytes: Uint8Array): string => {
  let out = ''
  for (const byte of bytes) out += byte.toString(16).padStart(2, '0')
  return out
}

/** Base64 by RFC 4648, padded. */
export function toBase64(bytes: Uint8Array): string {
  let binary = ''
  for (const byte of bytes) binary += String.fromCharCode(byte)
  return btoa(binary)
}

/** Null: `text` is not base64. */
export function fromBase64(text: string): Uint8Array<ArrayBuffer> | null {
  try {
    return Uint8Array.from(atob(text), (char) => char.charCodeAt(0))
  } catch {
    return null
  }
}
