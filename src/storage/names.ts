import { type EnsembleId, isEnsembleId, isReplicaId, type ReplicaId } from '../base/ids.ts'
import { replicaLock } from '../base/liveness-locks.ts'

/** The identity of one replica. It is part of the name of the replica's database. */
export interface Identity {
  readonly ensemble: EnsembleId
  readonly replica: ReplicaId
}

/** The names of all databases of ensembles with this name begin with this text. */
const databasePrefix = (name: string): string => `tabkeeper/${encodeURIComponent(name)}/`

export const databaseName = (name: string, { ensemble, replica }: Identity): string =>
  `${databasePrefix(name)}${ensemble}/${replica}`

/**
 * Reads the identity in a database's name. Null: it is no replica's database, or one of another
 * ensemble name.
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
 * Its holder owns the identity, and takes `replicaLock`, too, as soon as that is free. Requested
 * before the database is opened to write. No worker waits for this lock.
 */
export const claimLock = (identity: Identity): string => `${replicaLock(identity)}:claim`

/** The identity that the holder of this lock owns. Null: it is another kind of lock. */
export function claimedBy(lock: string): Identity | null {
  const [scheme, ensemble, digits, claim, ...rest] = lock.split(':')
  const replica = Number(digits)
  if (scheme !== 'tabkeeper' || claim !== 'claim' || rest.length > 0) return null
  if (!isEnsembleId(ensemble) || !isReplicaId(replica) || String(replica) !== digits) return null
  return { ensemble, replica }
}

/**
 * Held by the one tab that runs the replicas of this browser's dead tabs. If several tabs ran some
 * of them each, no tab might have a quorum.
 */
export const adoptionLock = (ensemble: EnsembleId): string => `tabkeeper:${ensemble}:adoption`

/**
 * Held while a worker of this browser claims a replica for its page (see `claimReplica`), so that
 * only one does at a time. The vote of a dead tab is taken over without it.
 */
export const bootstrapLock = (name: string): string => `tabkeeper:${name}:found`

/**
 * The database with the browser profile's random id. All replicas of the profile are one failure
 * domain.
 */
export const BROWSER_DATABASE = 'tabkeeper-browser'
