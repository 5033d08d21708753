import { equalBytes, fromUtf8, utf8 } from '../base/bytes.ts'
import { digestId, type Identity } from '../tree/acl.ts'

/**
 * Returns the identities that an `auth` packet proves, or null if it proves none. The scheme `key`
 * is handled in key-proofs.ts. `address` is the client's IP address, or empty. `superDigest` is the
 * `user:hash` of the user who passes every ACL check. ZooKeeper: AuthenticationProvider,
 * DigestAuthenticationProvider.
 */
export function provenIdentities(
  scheme: string,
  auth: Uint8Array | null,
  address: string,
  superDigest: string | undefined,
): readonly Identity[] | null {
  if (scheme === 'ip') return address === '' ? null : [{ scheme, id: address }]
  const secret = auth === null ? null : text(auth)
  if (scheme !== 'digest' || secret === null) return null
  const id = digestId(secret)
  const own = { scheme, id }
  if (superDigest === undefined || !equalBytes(utf8(id), utf8(superDigest))) return [own]
  return [{ scheme: 'super', id: '' }, own]
}

function text(bytes: Uint8Array): string | null {
  try {
    return fromUtf8(bytes)
  } catch {
    return null
  }
}
