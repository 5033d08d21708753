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

/** The tags of this browser's ensembles of one name. */
export interface StoredTags {
  /** The tag of each ensemble that has one. Any secret opens the others. */
  readonly tags: ReadonlyMap<EnsembleId, string>
  /** The logs that were read, and have no tag. */
  readonly untagged: readonly LocalIdentity[]
  /** The ensembles of which a log that was read has `IdentityRecord.isShared`. */
  readonly shared: ReadonlySet<EnsembleId>
}

/**
 * Reads the tags. An ensemble that began without a secret may have one in only some of its logs, so
 * with `until: 'tag'` its logs are read until one has it. With `until: 'log'`, one log of each
 * ensemble is read, which keeps opening fast for the many tabs of an ensemble without a secret.
 */
export async function storedTags(
  local: readonly LocalIdentity[],
  read: ReadIdentity,
  until: 'tag' | 'log',
): Promise<StoredTags> {
  const tags = new Map<EnsembleId, string>()
  const untagged: LocalIdentity[] = []
  const shared = new Set<EnsembleId>()
  const finished = new Set<EnsembleId>()
  for (const one of local) {
    const { ensemble } = one.identity
    if (finished.has(ensemble)) continue
    // Skip records that cannot be read, and those that no worker has opened yet.
    const record = await read(one.identity).catch(swallow())
    if (record === undefined || record.incarnation === UNOPENED) continue
    if (record.isShared) shared.add(ensemble)
    if (record.secretTag === undefined) untagged.push(one)
    else tags.set(ensemble, record.secretTag)
    if (until === 'log' || tags.has(ensemble)) finished.add(ensemble)
  }
  return { tags, untagged, shared }
}
