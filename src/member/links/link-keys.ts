import { concat, toHex, utf8 } from '../../base/bytes.ts'

/** What one end of a link says of itself. */
export interface Description {
  /** The end's public key. */
  readonly key: Uint8Array<ArrayBuffer>
  /** By this id the signaling server joins both ends. Only the initiator names it. */
  readonly link: string | null
}

/**
 * Writes a description in the form of WebRTC's, where the mesh finds the fingerprint. The proof of
 * the secret is made from both fingerprints, so here it proves both keys.
 */
export const writeDescription = ({ key, link }: Description): string =>
  `a=fingerprint:p-256 ${toHex(key).toUpperCase()}\r\n${link === null ? '' : `a=link:${link}\r\n`}`

/** Null if the text is no such description. */
export function readDescription(text: string): Description | null {
  const hex = /^a=fingerprint:p-256 ((?:[0-9A-F]{2}){65})\r$/m.exec(text)?.[1]
  if (hex === undefined) return null
  const key = Uint8Array.from(hex.match(/../g) ?? [], (byte) => Number.parseInt(byte, 16))
  return { key, link: /^a=link:([0-9a-f]{32})\r$/m.exec(text)?.[1] ?? null }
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

/** Encrypts what this end sends, and decrypts what the other one has sent, in the same order. */
export interface Sealer {
  seal(message: Uint8Array<ArrayBuffer>): Promise<ArrayBuffer>
  /** Rejects if the other end has not made this as its next message. */
  open(sealed: ArrayBuffer): Promise<ArrayBuffer>
}

/**
 * Both ends derive the same two keys, one for each direction, so that numbers can serve as nonces.
 * Rejects if `theirs` is no key.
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

/** Gives a new nonce at each call: 0, 1, 2 and so on. */
function counter(): () => Uint8Array<ArrayBuffer> {
  let next = 0n
  return () => {
    const nonce = new Uint8Array(12)
    new DataView(nonce.buffer).setBigUint64(4, next)
    next += 1n
    return nonce
  }
}
