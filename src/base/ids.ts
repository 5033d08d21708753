/**
 * A replica's identity: a random number below 2^53. It is stored with the replica's log, and
 * deleted with it.
 */
export type ReplicaId = number & { readonly __replica: never }
/**
 * An ensemble's identity: 32 lower-case hexadecimal digits, generated randomly when the ensemble is
 * created. Replicas of different ensembles never replicate to each other.
 */
export type EnsembleId = string & { readonly __ensemble: never }
/** A session's 64-bit id, as in ZooKeeper. `0n` means no session. */
export type SessionId = bigint & { readonly __session: never }
/**
 * Identifies one link between two replicas. A reopened link gets a new id, so that frames of the
 * old link can be recognised.
 */
export type LinkId = number & { readonly __link: never }

export const NO_SESSION: SessionId = 0n as SessionId

export const isReplicaId = (value: unknown): value is ReplicaId =>
  typeof value === 'number' && Number.isSafeInteger(value) && value > 0

export const isEnsembleId = (value: unknown): value is EnsembleId =>
  typeof value === 'string' && /^[0-9a-f]{32}$/.test(value)

/** A session id as 16 lower-case hexadecimal digits. */
export const sessionToHex = (session: SessionId): string => BigInt.asUintN(64, session).toString(16).padStart(16, '0')

/** Parses the output of `sessionToHex`. Returns null for any other text. */
export const sessionFromHex = (hex: string): SessionId | null =>
  /^[0-9a-f]{16}$/.test(hex) ? (BigInt.asIntN(64, BigInt(`0x${hex}`)) as SessionId) : null

/**
 * Returns the first half of an ensemble's id. A change of the secret creates a new id with the same
 * first half.
 */
export const familyOf = (ensemble: EnsembleId): string => ensemble.slice(0, 16)
