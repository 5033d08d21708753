/**
 * How long the signal of a hold outlives the last *confirmation* of its session, which proves that
 * a leader with a quorum has restarted the session's timeout. A new leader restarts it too, so the
 * session cannot expire within one timeout of a confirmation. All values are in milliseconds.
 */

/** The interval at which a replica asks for a confirmation while its page has holds. */
export const confirmEvery = (timeout: number): number => timeout / 10

/** The limit while the replica serves. The rest of the timeout is for telling the page. */
export const connectedLimit = (timeout: number): number => timeout - Math.min(1000, timeout / 5)

/** Sessions with a timeout up to this have no time to spare for an election. */
const SHORT_TIMEOUT = 5000

/** The limit without a connection: about half a timeout after the last contact. */
export const disconnectedLimit = (timeout: number): number =>
  timeout <= SHORT_TIMEOUT ? 0 : confirmEvery(timeout) + Math.min(timeout / 2, timeout - SHORT_TIMEOUT)
