import { type EnsembleId, isReplicaId, type ReplicaId, type SessionId, sessionFromHex } from './ids.ts'

/**
 * A Web Lock by which the pages of one browser detect crashes. A worker holds the lock of its
 * replica, and a page holds the lock of its session. The browser releases a lock when its holder
 * dies.
 */
export type LivenessLock =
  { readonly kind: 'replica'; readonly replica: ReplicaId } | { readonly kind: 'session'; readonly session: SessionId }

const prefix = (ensemble: EnsembleId): string => `tabkeeper:${ensemble}:`

/**
 * The lock that a replica's worker holds as long as it lives. The other workers of this browser
 * wait for it, to learn when the replica has died.
 */
export const replicaLock = (identity: { readonly ensemble: EnsembleId; readonly replica: ReplicaId }): string =>
  `${prefix(identity.ensemble)}${identity.replica}`

/**
 * The lock that a page holds as long as it has a session. `session` is the output of
 * `sessionToHex`.
 */
export const sessionLock = (ensemble: EnsembleId, session: string): string => `${prefix(ensemble)}session:${session}`

/**
 * This znode exists once a keeper has run in a service worker or a dedicated worker, which have no
 * localStorage. Each keeper with a replica then records its session in an ephemeral child, named by
 * `sessionToHex`, so that the next replica can end the sessions whose locks are free.
 */
export const LOCKED_SESSIONS = '/tk/locked-sessions'

/** Parses the name of a Web Lock. Returns null if it is not a liveness lock of this ensemble. */
export function livenessLockOf(ensemble: EnsembleId, name: string): LivenessLock | null {
  if (!name.startsWith(prefix(ensemble))) return null
  const rest = name.slice(prefix(ensemble).length)
  const session = rest.startsWith('session:') ? sessionFromHex(rest.slice('session:'.length)) : null
  if (session !== null) return { kind: 'session', session }
  const replica = Number(rest)
  return isReplicaId(replica) && String(replica) === rest ? { kind: 'replica', replica } : null
}
