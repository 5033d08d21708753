/**
 * The block format of the server log, the encrypted copy of an ensemble's log at a signaling
 * server. A record (a snapshot or a batch of entries) is split into parts, and each part is
 * encrypted ("sealed") into one block. See docs/protocol.md, "A log at the signaling server".
 */

import { concat, EMPTY, fromUtf8, utf8 } from '../../base/bytes.ts'
import { swallow } from '../../base/debug.ts'
import { TAG_BYTES } from '../../base/server-log-protocol.ts'
import type { ServerLogRecord } from '../../replica/server-log/records.ts'

type Bytes = Uint8Array<ArrayBuffer>

/**
 * Authenticated encryption; `bound` is the associated data. The output of `seal` ends with an
 * authentication tag of TAG_BYTES.
 */
export interface Cipher {
  nonce(): Bytes
  seal(nonce: Bytes, bound: Bytes, plain: Bytes): Promise<Uint8Array>
  /** Decrypts. Rejects if the data was encrypted with another key, or has been modified. */
  open(nonce: Bytes, bound: Bytes, sealed: Bytes): Promise<Uint8Array>
}

export const NONCE_BYTES = 12

/** AES-256-GCM with this key (see SecretKeys.log), and a random nonce for each block. */
export const aesCipher = (key: CryptoKey): Cipher => ({
  nonce: () => crypto.getRandomValues(new Uint8Array(NONCE_BYTES)),
  seal: async (iv, additionalData, plain) =>
    new Uint8Array(await crypto.subtle.encrypt({ name: 'AES-GCM', iv, additionalData }, key, plain)),
  open: async (iv, additionalData, sealed) =>
    new Uint8Array(await crypto.subtle.decrypt({ name: 'AES-GCM', iv, additionalData }, key, sealed)),
})

/** The slice of a record that one block holds. `begins` and `ends` mark the first and last. */
export interface Part {
  readonly begins: boolean
  readonly ends: boolean
  readonly snapshot: boolean
  /** The record's `end`: JSON that describes the log's position. Empty except in the last part. */
  readonly end: string
  readonly content: Uint8Array
}

export interface OpenedBlock extends Part {
  /** The authentication tag of the previous block. `tag` is this block's own. */
  readonly after: Uint8Array
  readonly tag: Uint8Array
}

/** The flags in the first byte of a block's plaintext. */
const BEGINS = 1
const ENDS = 2
const SNAPSHOT = 4

export const sizeOf = ({ content }: ServerLogRecord): number => content.reduce((sum, { length }) => sum + length, 0)

export const countParts = (record: ServerLogRecord, partBytes: number): number =>
  Math.max(1, Math.ceil(sizeOf(record) / partBytes))

/** Cuts a record into parts, without copying all of it. */
export function* partsOf(record: ServerLogRecord, partBytes: number): Generator<Part> {
  const { snapshot, end, content } = record
  const count = countParts(record, partBytes)
  let rest: Uint8Array = EMPTY
  for (let index = 0, next = 0; index < count; index++) {
    while (rest.length < partBytes && next < content.length) {
      const piece = content[next++] as Uint8Array
      rest = rest.length === 0 ? piece : concat([rest, piece])
    }
    const ends = index === count - 1
    yield { begins: index === 0, ends, snapshot, end: ends ? end : '', content: rest.subarray(0, partBytes) }
    rest = rest.subarray(partBytes)
  }
}

/** Reassembles the complete records in these consecutive parts. */
export function recordsOf(parts: readonly Part[]): ServerLogRecord[] {
  const records: ServerLogRecord[] = []
  let pieces: Uint8Array[] | null = null
  for (const { begins, ends, snapshot, end, content } of parts) {
    // A new record discards an incomplete previous one, which a page left when it closed while
    // writing.
    if (begins) pieces = []
    pieces?.push(content)
    if (!ends || pieces === null) continue
    records.push({ snapshot, end, content: [concat(pieces)] })
    pieces = null
  }
  return records
}

/**
 * Encrypts and decrypts the blocks of one log. Each block authenticates its own number and the tag
 * of the previous block, so the blocks form a chain.
 */
export class BlockSealer {
  readonly #cipher: Cipher
  readonly #name: string

  constructor(cipher: Cipher, topic: string, ensemble: string | null) {
    this.#cipher = cipher
    this.#name = `tabkeeper log 1\n${topic}\n${ensemble}\n`
  }

  /**
   * Encrypts a part as the block with this number. `after` is the previous block's tag. The block
   * consists of `after`, a nonce and the ciphertext. The plaintext consists of the flags, the
   * length of `end` in two bytes, `end` itself, and the content.
   */
  async seal(number: number, after: Uint8Array, { begins, ends, snapshot, end, content }: Part): Promise<Uint8Array> {
    const flags = (begins ? BEGINS : 0) | (ends ? ENDS : 0) | (snapshot ? SNAPSHOT : 0)
    const text = utf8(end)
    const plain = concat([Uint8Array.of(flags, text.length >> 8, text.length & 255), text, content])
    const nonce = this.#cipher.nonce()
    return concat([after, nonce, await this.#cipher.seal(nonce, this.#bound(number, after), plain)])
  }

  /** Decrypts a block. Resolves with null if authentication fails. */
  async open(number: number, block: Uint8Array): Promise<OpenedBlock | null> {
    const after = block.slice(0, TAG_BYTES)
    const nonce = block.slice(TAG_BYTES, TAG_BYTES + NONCE_BYTES)
    const sealed = block.slice(TAG_BYTES + NONCE_BYTES)
    const plain = await this.#cipher.open(nonce, this.#bound(number, after), sealed).catch(swallow(null))
    if (plain === null) return null
    const [flags = 0, high = 0, low = 0] = plain
    const contentAt = 3 + high * 256 + low
    return {
      after,
      tag: block.slice(-TAG_BYTES),
      begins: (flags & BEGINS) !== 0,
      ends: (flags & ENDS) !== 0,
      snapshot: (flags & SNAPSHOT) !== 0,
      end: fromUtf8(plain.subarray(3, contentAt)),
      content: plain.subarray(contentAt),
    }
  }

  #bound(number: number, after: Uint8Array): Bytes {
    return concat([utf8(`${this.#name}${number}\n`), after])
  }
}
