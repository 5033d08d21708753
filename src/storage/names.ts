// Everything that the library stores in a browser has a name that begins with `tabkeeper`:
//
// - IndexedDB: `tabkeeper/…` for the logs, `tabkeeper-browser` with the secrets of groups, and
//   `tabkeeper-files/…` for the files of tasks.
// - Origin private file system: a journal `tabkeeper-<ensemble id>-<replica id>` for each log (not
//   in Safari or on phones), the folder `tabkeeper-files`, and the temporary folder
//   `tabkeeper-space`.
// - `localStorage`: `tabkeeper:…` for sessions, and the current group's secret for cached pages of
//   0.9. In Safari and on phones, a hidden tab writes one up to twice a second.
// - `sessionStorage`: `tabkeeper:group:…` for the group of this tab.
import { type EnsembleId, isEnsembleId, isReplicaId, type ReplicaId } from '../base/ids.ts'
import { replicaLock } from '../base/liveness-locks.ts'

/** The identity of one replica. It is part of the name of the replica's database. */
export interface Identity {
  readonly ensemble: EnsembleId
  readonly replica: ReplicaId
}

/** The names of all databases of ensembles with this name begin with this text. */
export const databasePrefix = (name: string): string => `tabkeeper/${encodeURIComponent(name)}/`

export const databaseName = (name: string, { ensemble, replica }: Identity): string =>
  `${databasePrefix(name)}${ensemble}/${replica}`

/**
 * Parses the identity from a database's name. Returns null if it is not a replica's database, or
 * belongs to an ensemble with another name.
 */
export function identityOf(name: string, database: string): Identity | null {
  const prefix = databasePrefix(name)
  if (!database.startsWith(prefix)) return null
  const [ensemble, digits, ...rest] = database.slice(prefix.length).split('/')
  const replica = Number(digits)
  if (rest.length > 0 || !isEnsembleId(ensemble) || !isReplicaId(replica) || String(replica) !== digits) return null
  return { ensemble, replica }
}

/**
 * The name of the Web Lock that makes a worker the owner of this replica. It is requested before
 * the database is opened for writing, and no worker waits to become the owner. The owner also takes
 * a second lock, `replicaLock`, which other workers wait for to detect the owner's death.
 */
export const claimLock = (identity: Identity): string => `${replicaLock(identity)}:claim`

/** Parses the identity from the name of a `claimLock`. Returns null for any other lock. */
export function claimedBy(lock: string): Identity | null {
  const [scheme, ensemble, digits, claim, ...rest] = lock.split(':')
  const replica = Number(digits)
  if (scheme !== 'tabkeeper' || claim !== 'claim' || rest.length > 0) return null
  if (!isEnsembleId(ensemble) || !isReplicaId(replica) || String(replica) !== digits) return null
  return { ensemble, replica }
}

/**
 * The start of the name of an *offer*: a Web Lock by which a log's owner agrees to be evicted (see
 * revocable.ts). The owner's incarnation follows. It holds the lock while it has the log open, even
 * after an eviction.
 */
export const offerPrefix = (identity: Identity): string => `${replicaLock(identity)}:offer:`

/** Parses the identity from the name of an offer. Returns null for any other lock. */
export const offeredBy = (lock: string): Identity | null =>
  lock.includes(':offer:') ? claimedBy(lock.replace(/offer:\d+$/, 'claim')) : null

/** The name of the Web Lock of the one worker per browser that maintains the ensemble's files. */
export const maintenanceLock = (ensemble: EnsembleId): string => `tabkeeper:${ensemble}:files`

/**
 * The name of the Web Lock for *adoption*: one tab runs the replicas of this browser's dead tabs,
 * so that their votes count. If several tabs each ran some of them, possibly none would have a
 * quorum.
 */
export const adoptionLock = (ensemble: EnsembleId): string => `tabkeeper:${ensemble}:adoption`

/**
 * The name of the Web Lock that a worker holds while it chooses or creates a replica for its page
 * (see `claimReplica`). So only one worker of this browser does that at a time. Adoption does not
 * require this lock.
 */
export const bootstrapLock = (name: string): string => `tabkeeper:${name}:found`

/**
 * The database that stores a random id for this browser profile. The id shows which replicas run in
 * the same browser, and so may fail together.
 */
export const BROWSER_DATABASE = 'tabkeeper-browser'
