import { toBase64 } from '../base/bytes.ts'
import type { KeyProof } from '../sessions/key-proofs.ts'

const ECDSA = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }

/**
 * Verifies a client's proof that it owns a private key. Returns the key's id in ACLs (the SHA-256
 * of the raw public key, in base64), or null if the key did not sign the message.
 */
export async function provenKey({ publicKey, signature, message }: KeyProof): Promise<string | null> {
  try {
    const { subtle } = crypto
    const key = await subtle.importKey('raw', publicKey, ECDSA, false, ['verify'])
    if (!(await subtle.verify(ECDSA, key, signature, message))) return null
    return toBase64(new Uint8Array(await subtle.digest('SHA-256', publicKey)))
  } catch {
    // The public key is not a point on the curve.
    return null
  }
}
