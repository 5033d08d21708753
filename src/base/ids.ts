/**
 * A replica's identity: a random number below 2^53. It is stored with the replica's log, and
 * deleted with it.
 */
export type ReplicaId = number & { readonly __replica: never }
/**
 * An ensemble's identity: 32 lower-case hexadecimal digits, drawn at random when it is founded.
 * Replicas of different ensembles never exchange a Zab message.
 */
export type EnsembleId = string & { readonly __ensemble: never }
/** ZooKeeper's 64-bit session id. 0n is none. */
export type SessionId = bigint & { readonly __session: never }
/**
 * One link between two replicas. A link that is opened again has another id, so that frames of the
 * old one are recognised.
 */
export type LinkId = number & { readonly __link: never }

export const NO_SESSION: SessionId = 0n as SessionId

export const isReplicaId = (value: unknown): value is ReplicaId =>
  typeof value === 'number' && Number.isSafeInteger(value) && value > 0

export const isEnsembleId = (value: unknown): value is EnsembleId =>
  typeof value === 'string' && /^[0-9a-f]{32}$/.test(value)

/** A session id as 16 lower-case hexadecimal digits. */
export const sessionToHex = (session: SessionId): string => BigInt.asUintN(64, session).toString(16).padStart(16, '0')

/** Reads what `sessionToHex` has written. Null: `hex` is something else. */
export const sessionFromHex = (hex: string): SessionId | null =>
  /^[0-9a-f]{16}$/.test(hex) ? (BigInt.asIntN(64, BigInt(`0x${hex}`)) as SessionId) : null

/** The beginning of an ensemble's id, which stays the same when its secret is changed. */
export const familyOf = (ensemble: EnsembleId): string => ensemble.slice(0, 16)
