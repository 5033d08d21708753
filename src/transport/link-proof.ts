import { concat, utf8 } from '../base/bytes.ts'
import type { LinkBinding } from '../base/link.ts'

export const PROOF_BYTES = 32

/**
 * What one end of a link needs to prove that it knows the ensemble's secret, and to check the other
 * end's proof.
 */
export interface LinkSecret {
  readonly key: Uint8Array
  /** PROOF_BYTES random bytes, generated for this link. */
  readonly nonce: Uint8Array
  /**
   * Resolves with both ends' DTLS fingerprints, and which side dialed, once the connection's
   * descriptions are known.
   */
  readonly binding: Promise<LinkBinding>
}

/**
 * Computes the proof of the side `by` for the challenge-response handshake. It is an HMAC-SHA-256,
 * under the shared key, of that side's role (dialer or not), both fingerprints and both nonces. So
 * a proof is valid only once, for one side of one connection.
 */
export async function linkProof(
  key: Uint8Array,
  by: 'us' | 'them',
  binding: LinkBinding,
  nonces: { readonly mine: Uint8Array; readonly theirs: Uint8Array },
): Promise<Uint8Array> {
  // Order the inputs with the dialer first, the side that began the connection, so that both sides
  // compute the same text. `mine` and `theirs` are the fingerprints.
  const { dialed, mine, theirs } = binding
  const byDialer = (by === 'us') === dialed
  const [dialer, other] = dialed ? [mine, theirs] : [theirs, mine]
  const [first, second] = dialed ? [nonces.mine, nonces.theirs] : [nonces.theirs, nonces.mine]
  const text = `tabkeeper link 1\n${byDialer ? 'dialer' : 'other'}\n${dialer}\n${other}\n`
  const imported = await crypto.subtle.importKey('raw', key.slice(), { name: 'HMAC', hash: 'SHA-256' }, false, ['sign'])
  return new Uint8Array(await crypto.subtle.sign('HMAC', imported, concat([utf8(text), first, second])))
}
