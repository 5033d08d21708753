import { bytesToHex, concatBytes, hexToBytes } from '@noble/hashes/utils.js'
import { base64, base64urlnopad } from '@scure/base'

declare class TextEncoder {
  encode(text: string): Uint8Array<ArrayBuffer>
}
declare class TextDecoder {
  constructor(label: string, options: { fatal: boolean; ignoreBOM: boolean })
  decode(bytes: Uint8Array): string
}

// These are created on first use, because Jest's jsdom lacks both, and importing the library there
// must not throw.
let encoder: TextEncoder | undefined
let decoder: TextDecoder | undefined

/** Encodes a text as UTF-8. Lone surrogates become U+FFFD, as everywhere on the platform. */
export function utf8(text: string): Uint8Array<ArrayBuffer> {
  encoder ??= new TextEncoder()
  return encoder.encode(text)
}

/** Decodes UTF-8. Throws a TypeError if the bytes are not valid UTF-8. */
export function fromUtf8(bytes: Uint8Array): string {
  decoder ??= new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
  return decoder.decode(bytes)
}

/**
 * True for a Uint8Array, including one from another realm (another window, or Node's classes under
 * Jest), for which `instanceof` fails.
 */
export const isBytes = (value: unknown): value is Uint8Array =>
  Object.prototype.toString.call(value) === '[object Uint8Array]'

/** Decodes untrusted bytes as UTF-8. Returns an empty string for null and for invalid UTF-8. */
export function textOrEmpty(bytes: Uint8Array | null): string {
  try {
    return bytes === null ? '' : fromUtf8(bytes)
  } catch {
    return ''
  }
}

/**
 * Returns the bytes in a buffer of their own, copying them if they are a view into a larger one. A
 * structured clone of a view, as IndexedDB makes it, would copy the whole buffer.
 */
export const owned = (bytes: Uint8Array): Uint8Array =>
  bytes.length === bytes.buffer.byteLength ? bytes : bytes.slice()

/** Smaller buffers are left to the garbage collector: `free` would cost more than it saves. */
const FREED_BYTES_MIN = 2048

/**
 * Frees the buffer of bytes that are no longer needed. The caller must not use `bytes` afterwards,
 * because it may be empty. This does nothing for a view of part of a buffer, or in browsers without
 * `ArrayBuffer.transfer`.
 *
 * Freeing early lets the next allocation reuse the memory. The garbage collector would instead free
 * thousands of buffers together, Chromium would return them to the system, and each memory page of
 * a new buffer would cost a page fault.
 */
export function free(bytes: Uint8Array): void {
  if (bytes.length < FREED_BYTES_MIN || bytes.length < bytes.buffer.byteLength) return
  const buffer: ArrayBufferLike & { transfer?(length: number): unknown } = bytes.buffer
  buffer.transfer?.(0)
}

const SLAB_BYTES = 16 * 1024

/**
 * Copies small byte arrays into shared buffers. Allocating and freeing a separate buffer for each
 * array takes V8 a microsecond, ten times as long as the copy. A shared buffer stays in memory as
 * long as any of its arrays does, so use one slab for arrays with similar lifetimes.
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

/** Engines limit the number of arguments of a call, and a peer decides how many parts arrive. */
const ARGUMENTS_MAX = 8192

/** Copies the parts into one new array. */
export const concat = (parts: readonly Uint8Array[]): Uint8Array<ArrayBuffer> =>
  parts.length <= ARGUMENTS_MAX
    ? concatBytes(...parts)
    : concatBytes(concat(parts.slice(0, parts.length >> 1)), concat(parts.slice(parts.length >> 1)))

/**
 * Compares two byte arrays in constant time for a given length, so that timing reveals nothing
 * about a secret.
 */
export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false
  let different = 0
  for (let i = 0; i < a.length; i++) different |= (a[i] as number) ^ (b[i] as number)
  return different === 0
}

/** Encodes bytes as lowercase hexadecimal digits. */
export const toHex = (bytes: Uint8Array): string => bytesToHex(bytes)

/** Decodes hexadecimal digits. Throws if `text` is invalid. */
export const fromHex = (text: string): Uint8Array<ArrayBuffer> => hexToBytes(text)

/** Encodes bytes as padded base64 (RFC 4648). */
export const toBase64 = (bytes: Uint8Array): string => base64.encode(bytes)

/** Decodes padded base64. Returns null unless `text` is exactly what `toBase64` would return. */
export const fromBase64 = (text: string): Uint8Array<ArrayBuffer> | null => decodeOrNull(base64, text)

/** Encodes bytes as base64url (RFC 4648), without padding. */
export const toBase64Url = (bytes: Uint8Array): string => base64urlnopad.encode(bytes)

/** Decodes base64url. Returns null unless `text` is exactly what `toBase64Url` would return. */
export const fromBase64Url = (text: string): Uint8Array<ArrayBuffer> | null => decodeOrNull(base64urlnopad, text)

function decodeOrNull(coder: typeof base64, text: string): Uint8Array<ArrayBuffer> | null {
  try {
    return coder.decode(text) as Uint8Array<ArrayBuffer>
  } catch {
    return null
  }
}
