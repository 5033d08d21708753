/**
 * How long the signal of a hold outlives the last *confirmation* of its session, which proves that
 * a leader with a quorum has restarted the session's timeout. A new leader restarts it too, unless
 * it is long over (`abandonedAfter`). So the session cannot expire within one timeout of a
 * confirmation. All values are in milliseconds.
 */
import { SILENCE_PATIENCE_MAX, TIMES } from './limits.ts'

/** The interval at which a replica asks for a confirmation while its page has holds. */
export const confirmEvery = (timeout: number): number => timeout / 10

/** The longest interval between two confirmations. No lull may be longer (see zab/lull.ts). */
export const confirmedWithin = (timeout: number): number => Math.floor(timeout / 5)

/** The limit while the replica serves. The rest of the timeout is for telling the page. */
export const connectedLimit = (timeout: number): number => timeout - Math.min(1000, timeout / 5)

/** Sessions with a timeout up to this have no time to spare for an election. */
const SHORT_TIMEOUT = 5000

/** The limit without a connection: about half a timeout after the next confirmation was due. */
export const disconnectedLimit = (timeout: number): number =>
  timeout <= SHORT_TIMEOUT ? 0 : confirmedWithin(timeout) + Math.min(timeout / 2, timeout - SHORT_TIMEOUT)

/** How long a leader that is cut off, and then its follower, may keep their clients connected. */
const STALE_SERVICE_MAX = 2 * SILENCE_PATIENCE_MAX * TIMES.silence

/**
 * A session is *abandoned* if no leader has had a quorum for this long: twice its timeout. A short
 * timeout gets more, for the holds that have no confirmations and end only with their connection.
 */
export const abandonedAfter = (timeout: number): number => timeout + Math.max(timeout, STALE_SERVICE_MAX)
