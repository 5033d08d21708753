import { concat, equalBytes } from '../../../src/base/bytes.ts'
import { TAG_BYTES } from '../../../src/base/server-log-protocol.ts'
import { type Cipher, NONCE_BYTES } from '../../../src/member/server-log/blocks.ts'
import { hashOf } from '../checkers.ts'

/** The tag is the nonce, which makes it unique, and a checksum of all that the seal covers. */
export function tagOf(nonce: Uint8Array, bound: Uint8Array, plain: Uint8Array): Uint8Array {
  const tag = new Uint8Array(TAG_BYTES)
  tag.set(nonce)
  new DataView(tag.buffer).setInt32(NONCE_BYTES, hashOf(bound) ^ Math.imul(hashOf(plain), 31))
  return tag
}

/** A cipher that detects changes and hides nothing. WebCrypto would answer in real time. */
export function checksumCipher(): Cipher {
  let nonces = 0
  return {
    nonce: () => {
      const nonce = new Uint8Array(NONCE_BYTES)
      new DataView(nonce.buffer).setUint32(0, ++nonces)
      return nonce
    },
    seal: async (nonce, bound, plain) => concat([plain, tagOf(nonce, bound, plain)]),
    open: async (nonce, bound, sealed) => {
      const plain = sealed.subarray(0, -TAG_BYTES)
      if (!equalBytes(sealed.subarray(-TAG_BYTES), tagOf(nonce, bound, plain))) throw new Error('a broken seal')
      return plain
    },
  }
}
