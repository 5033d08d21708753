import type { SessionId } from '../base/ids.ts'
import { keyChallenge, PUBLIC_KEY_LENGTH, SIGNATURE_LENGTH } from '../base/key-proof.ts'
import type { ConnectionId } from './orders.ts'

/**
 * A client's proof that it holds a private key, for the ACL scheme `key`: an ECDSA signature
 * (P-256, SHA-256) over a challenge derived from its session. The replica verifies it
 * asynchronously.
 */
export interface KeyProof {
  /** 65 bytes, in WebCrypto's format `raw`. */
  readonly publicKey: Uint8Array<ArrayBuffer>
  readonly signature: Uint8Array<ArrayBuffer>
  readonly message: Uint8Array<ArrayBuffer>
}

/** Parses the proof in an `auth` packet. Null if its length is wrong or the session has ended. */
export function keyProofOf(
  auth: Uint8Array | null,
  session: { readonly id: SessionId; readonly password: Uint8Array } | undefined,
): KeyProof | null {
  if (auth?.length !== PUBLIC_KEY_LENGTH + SIGNATURE_LENGTH || session === undefined) return null
  const bytes = new Uint8Array(auth)
  return {
    publicKey: bytes.slice(0, PUBLIC_KEY_LENGTH),
    signature: bytes.slice(PUBLIC_KEY_LENGTH),
    message: keyChallenge(session.id, session.password),
  }
}

/**
 * Tracks the connections whose proof is being verified. Their packets are buffered meanwhile,
 * because they may need the key's permissions, and because replies must keep the request order.
 */
export class KeyProofs {
  readonly #waiting = new Map<ConnectionId, { readonly xid: number; readonly packets: Uint8Array[] }>()

  begin(connection: ConnectionId, xid: number): void {
    this.#waiting.set(connection, { xid, packets: [] })
  }

  /**
   * Buffers the packet and returns true if a proof of this connection is being verified. Otherwise
   * returns false, and the packet can be handled now.
   */
  keepDuringCheck(connection: ConnectionId, packet: Uint8Array): boolean {
    return this.#waiting.get(connection)?.packets.push(packet) !== undefined
  }

  /**
   * Stops buffering, because the verification or the connection has ended. Returns the xid of the
   * `auth` request and the buffered packets, or undefined if no proof was being verified.
   */
  end(connection: ConnectionId): { readonly xid: number; readonly packets: readonly Uint8Array[] } | undefined {
    const waiting = this.#waiting.get(connection)
    this.#waiting.delete(connection)
    return waiting
  }
}
