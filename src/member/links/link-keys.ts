// End-to-end encryption for links that a signaling server relays (server-link.ts): an ECDH key
// exchange through signaling, then AES-GCM with one key per direction.
import { concat, fromHex, toHex, utf8 } from '../../base/bytes.ts'

/** What each end of a link sends to the other, in place of a WebRTC session description. */
export interface Description {
  /** The end's public key. */
  readonly key: Uint8Array<ArrayBuffer>
  /** The id by which the signaling server pairs the two ends. Only the initiator sets it. */
  readonly link: string | null
}

/**
 * Formats a description like WebRTC's SDP, with the public key in place of the certificate
 * fingerprint. In the link's handshake, each end proves that it knows the ensemble's secret. That
 * proof covers both fingerprints, so it authenticates both public keys.
 */
export const writeDescription = ({ key, link }: Description): string =>
  `a=fingerprint:p-256 ${toHex(key).toUpperCase()}\r\n${link === null ? '' : `a=link:${link}\r\n`}`

/** Parses the output of `writeDescription`. Returns null for any other text. */
export function readDescription(text: string): Description | null {
  const hex = /^a=fingerprint:p-256 ((?:[0-9A-F]{2}){65})\r$/m.exec(text)?.[1]
  if (hex === undefined) return null
  return { key: fromHex(hex), link: /^a=link:([0-9a-f]{32})\r$/m.exec(text)?.[1] ?? null }
}

/** A key pair for one link. */
export interface LinkPair {
  readonly key: Uint8Array<ArrayBuffer>
  readonly secret: CryptoKey
}

export async function newPair(): Promise<LinkPair> {
  const { publicKey, privateKey } = await crypto.subtle.generateKey({ name: 'ECDH', namedCurve: 'P-256' }, false, [
    'deriveBits',
  ])
  return { key: new Uint8Array(await crypto.subtle.exportKey('raw', publicKey)), secret: privateKey }
}

/** Encrypts outgoing messages and decrypts incoming ones, which must arrive in order. */
export interface Sealer {
  seal(message: Uint8Array<ArrayBuffer>): Promise<ArrayBuffer>
  /** Decrypts a message. Rejects unless it is the next message that the other end encrypted. */
  open(sealed: ArrayBuffer): Promise<ArrayBuffer>
}

/**
 * Derives the link's keys. Each direction has its own key, so that message counters can serve as
 * nonces. Rejects if `theirs` is not a valid public key.
 */
export async function agreeOnKeys(
  { key: own, secret }: LinkPair,
  theirs: Uint8Array<ArrayBuffer>,
  initiator: boolean,
): Promise<Sealer> {
  const { subtle } = crypto
  const theirKey = await subtle.importKey('raw', theirs, { name: 'ECDH', namedCurve: 'P-256' }, false, [])
  const bits = await subtle.deriveBits({ name: 'ECDH', public: theirKey }, secret, 256)
  const shared = await subtle.importKey('raw', bits, 'HKDF', false, ['deriveKey'])
  const both = initiator ? [own, theirs] : [theirs, own]
  const keyOf = (sender: 'initiator' | 'other') =>
    subtle.deriveKey(
      {
        name: 'HKDF',
        hash: 'SHA-256',
        salt: concat(both),
        info: utf8(`tabkeeper server link 1\n${sender}`),
      },
      shared,
      { name: 'AES-GCM', length: 256 },
      false,
      ['encrypt', 'decrypt'],
    )
  const [forth, back] = await Promise.all([keyOf('initiator'), keyOf('other')])
  const [ours, others] = initiator ? [forth, back] : [back, forth]
  const sent = counter()
  const received = counter()
  return {
    seal: (message) => subtle.encrypt({ name: 'AES-GCM', iv: sent() }, ours, message),
    open: (sealed) => subtle.decrypt({ name: 'AES-GCM', iv: received() }, others, sealed),
  }
}

/** Returns a function that yields the nonces 0, 1, 2 and so on. */
function counter(): () => Uint8Array<ArrayBuffer> {
  let next = 0n
  return () => {
    const nonce = new Uint8Array(12)
    new DataView(nonce.buffer).setBigUint64(4, next)
    next += 1n
    return nonce
  }
}
