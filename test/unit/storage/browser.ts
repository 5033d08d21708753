import 'fake-indexeddb/auto'
import { IDBFactory } from 'fake-indexeddb'
import { utf8 } from '../../../src/base/bytes.ts'
import { KeeperError } from '../../../src/base/errors.ts'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { makeZxid } from '../../../src/base/zxid.ts'
import { type ClaimOptions, claimReplica } from '../../../src/storage/claim.ts'
import type { Entry } from '../../../src/zab/entry.ts'
import { MemoryLocks } from './locks.ts'

/** Pages of one browser, which share databases and locks. */
export function browser(
  terms: Pick<ClaimOptions, 'bootstrapLog' | 'votersOf' | 'demandReadable' | 'allowsJournal'> = TERMS,
) {
  const databases = new IDBFactory() as never as globalThis.IDBFactory
  const locks = new MemoryLocks()
  const claim = (options: Partial<ClaimOptions> = {}) =>
    claimReplica({ name: 'shop', create: 'auto', ...terms, databases, locks, ...options })
  return { databases, locks, claim }
}

export const bootstrapLog = (_: EnsembleId, replica: ReplicaId): Entry[] => [
  { zxid: makeZxid(0, 1), kind: 'config', bytes: utf8(String(replica)) },
  { zxid: makeZxid(0, 2), kind: 'format', bytes: utf8('1') },
]
const votersOf = (config: Entry): ReplicaId[] =>
  new TextDecoder()
    .decode(config.bytes)
    .split(',')
    .map((id) => Number(id) as ReplicaId)
/** In these logs a record of the kind `format` contains the number of the format. */
export const demandReadable: ClaimOptions['demandReadable'] = ({ baseConfig, entries }) => {
  for (const entry of [baseConfig, ...entries])
    if (entry?.kind === 'format' && new TextDecoder().decode(entry.bytes) !== '1')
      throw new KeeperError('UpdateNeeded', 'of a later format')
}
const TERMS = { bootstrapLog, votersOf, demandReadable, allowsJournal: () => false }
