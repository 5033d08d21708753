// The ACL scheme `key`, in which a client authenticates by signing a challenge with a private key.
// The client and the replica share these definitions.
import { concat, utf8 } from './bytes.ts'
import type { SessionId } from './ids.ts'

/**
 * The length of a public key in bytes: an uncompressed P-256 point, WebCrypto's `raw` format (SEC
 * 1, 2.3.3).
 */
export const PUBLIC_KEY_LENGTH = 65
/** The length of a WebCrypto ECDSA signature in bytes: r and s, 32 bytes each. */
export const SIGNATURE_LENGTH = 64

/**
 * Returns the challenge that a client signs (ECDSA over SHA-256), made of its session's id and
 * password. No client can choose these, so an intercepted proof cannot be replayed in another
 * session.
 */
export function keyChallenge(session: SessionId, password: Uint8Array): Uint8Array<ArrayBuffer> {
  const id = new Uint8Array(8)
  new DataView(id.buffer).setBigInt64(0, BigInt.asIntN(64, session))
  return concat([utf8('tabkeeper key\0'), id, password])
}
