import { concat, toBase64 } from '../base/bytes.ts'
import { KeeperError } from '../base/errors.ts'
import type { SessionId } from '../base/ids.ts'
import { keyChallenge } from '../base/key-proof.ts'
import { refuse } from './arguments.ts'

/**
 * A key pair for ECDSA with P-256, as `addKey` takes it. Generate it with `extractable: false`, so
 * that the private key cannot leave the page.
 */
export type KeyPair = Pick<CryptoKeyPair, 'publicKey' | 'privateKey'>

const isP256 = (key: unknown, type: 'public' | 'private'): key is CryptoKey => {
  if (typeof key !== 'object' || key === null || !('algorithm' in key) || !('type' in key) || key.type !== type)
    return false
  const { name, namedCurve } = (key.algorithm ?? {}) as Partial<EcKeyAlgorithm>
  return name === 'ECDSA' && namedCurve === 'P-256'
}

/**
 * Resolves with the id by which ACLs with the scheme `key` name a public key: the base64 of the
 * SHA-256 hash of its raw form.
 *
 * @throws `KeeperError` with `BadArguments` unless the key is an exportable public key for ECDSA
 * with P-256, or `Unsupported` outside of a secure context.
 */
export async function keyId(publicKey: CryptoKey): Promise<string> {
  if (!isP256(publicKey, 'public')) throw refuse('publicKey', 'must be a public key for ECDSA with P-256')
  if (!publicKey.extractable) throw refuse('publicKey', 'must be one that can be exported')
  const digest = await subtle().digest('SHA-256', await rawOf(publicKey))
  return toBase64(new Uint8Array(digest))
}

/**
 * Returns the content of an `auth` packet with the scheme `key`: the public key, followed by a
 * signature. The signed bytes are derived from the session's id and password, so the proof is valid
 * for this session only.
 */
export async function proveKey(pair: KeyPair, session: SessionId, password: Uint8Array): Promise<Uint8Array> {
  const signature = await subtle().sign(
    { name: 'ECDSA', hash: 'SHA-256' },
    pair.privateKey,
    keyChallenge(session, password),
  )
  return concat([new Uint8Array(await rawOf(pair.publicKey)), new Uint8Array(signature)])
}

function checkKeyPair(pair: KeyPair): void {
  const { publicKey, privateKey } = pair ?? {}
  if (!isP256(publicKey, 'public') || !isP256(privateKey, 'private') || privateKey.usages?.includes('sign') !== true)
    throw refuse('pair', 'must be a pair of keys for ECDSA with P-256 that may sign')
  if (!publicKey.extractable) throw refuse('pair', 'must have a public key that can be exported')
}

/** The functions that a client needs for key authentication. `check` throws BadArguments. */
export const KEY_AUTH = { check: checkKeyPair, prove: proveKey }
export type KeyAuth = typeof KEY_AUTH

const rawOf = (publicKey: CryptoKey): Promise<ArrayBuffer> => subtle().exportKey('raw', publicKey)

/** Throws Unsupported outside of a secure context. */
function subtle(): SubtleCrypto {
  const { subtle } = globalThis.crypto as { readonly subtle?: SubtleCrypto }
  if (subtle === undefined) throw new KeeperError('Unsupported', 'crypto.subtle needs a secure context')
  return subtle
}
