import { concat, toHex, utf8 } from '../base/bytes.ts'
import { swallow } from '../base/debug.ts'
import type { EnsembleId } from '../base/ids.ts'
import type { LocalIdentity } from './choose.ts'
import { UNOPENED } from './incarnation.ts'
import type { Identity } from './names.ts'
import type { IdentityRecord } from './schema.ts'

/**
 * Returns a hash by which a browser or gateway recognizes the secret of a stored ensemble. The hash
 * does not reveal `linkKey`, the key derived from the secret. That key is already stretched, so
 * guessing a password from the tag costs as much as from anything else that others can see.
 */
export async function secretTag(linkKey: Uint8Array): Promise<string> {
  const bytes = concat([utf8('tabkeeper kept\n'), linkKey])
  return toHex(new Uint8Array(await crypto.subtle.digest('SHA-256', bytes)).subarray(0, 16))
}

/** Reads the identity record from a replica's database. */
export type ReadIdentity = (identity: Identity) => Promise<IdentityRecord | undefined>

/**
 * Returns the secret's tag for each ensemble that this browser has opened; null if any secret opens
 * it. All logs of an ensemble have the same tag, so only one is read.
 */
export async function storedTags(
  local: readonly LocalIdentity[],
  read: ReadIdentity,
): Promise<Map<EnsembleId, string | null>> {
  const tags = new Map<EnsembleId, string | null>()
  for (const { identity } of local) {
    if (tags.has(identity.ensemble)) continue
    // Skip records that cannot be read, and those that no worker has opened yet.
    const record = await read(identity).catch(swallow())
    if (record !== undefined && record.incarnation !== UNOPENED) tags.set(identity.ensemble, record.secretTag ?? null)
  }
  return tags
}
