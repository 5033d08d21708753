// The waits and timeouts of a replica's graceful shutdown.
import { OTHERS_REQUEUE_MS, SHUTDOWN_DURING_CHANGE_MS, SHUTDOWN_MS } from '../base/closing-timeouts.ts'
import { TIMES } from '../base/limits.ts'
import { configOf, configZxid } from '../zab/history.ts'
import { amVoter, type Peer } from '../zab/peer.ts'
import type { Platform } from './api.ts'

/**
 * True if the ensemble needs this replica a moment longer: it leads, or its leader has yet to
 * remove its vote.
 */
export function isNeeded(peer: Readonly<Peer>): boolean {
  const { role, options } = peer
  // `broadcast` is Zab's phase of normal operation, after election and synchronization.
  if (role.kind === 'looking' || role.phase !== 'broadcast') return false
  if (role.kind === 'leading') return true
  // An adopted replica (one that this tab runs on behalf of a dead tab) need not wait, because the
  // leader removes its vote anyway.
  return amVoter(peer) && options.adopted !== true
}

/**
 * Waits until the ensemble can continue without this replica, which was asked to step down. It also
 * resolves after the shutdown timeout, or once `ended` returns true.
 */
export function untilNotNeeded(platform: Platform, peer: Readonly<Peer>, ended: () => boolean): Promise<void> {
  const began = platform.now()
  const { role } = peer
  const isStillNeeded = (): boolean => {
    const { history, committed, options } = peer
    const config = configOf(history)
    /** True during a reconfiguration, which gets a longer timeout. */
    const voteMoves = configZxid(history) > committed || config?.oldVoters != null
    if (platform.now() > began + (voteMoves ? SHUTDOWN_DURING_CHANGE_MS : SHUTDOWN_MS)) return false
    // The only voter is always needed, whatever its role. This replica may have become the only
    // voter while closing, if the leader closed too and passed it the vote. During a
    // reconfiguration the old voters count, so it is needed until the vote has finished moving.
    const voters = config?.oldVoters ?? config?.voters
    if (voters?.length === 1 && voters[0] === options.id) return true
    // If its role has changed, it has stepped down. It is needed again only if it leads now.
    return peer.role === role ? isNeeded(peer) : peer.role.kind === 'leading'
  }
  return tickWhile(platform, () => !ended() && isStillNeeded())
}

/** Waits while `isAwaited` returns true, for at most OTHERS_REQUEUE_MS. */
export function untilRequeued(platform: Platform, isAwaited: () => boolean): Promise<void> {
  const until = platform.now() + OTHERS_REQUEUE_MS
  return tickWhile(platform, () => platform.now() < until && isAwaited())
}

/** Resolves at the first tick at which `condition` returns false. */
function tickWhile(platform: Platform, condition: () => boolean): Promise<void> {
  return new Promise((resolve) => {
    const stop = platform.every(TIMES.tick, () => {
      if (condition()) return
      stop()
      resolve()
    })
  })
}

/**
 * How long a log may take to close, in milliseconds. Some browsers have databases that neither
 * complete nor fail.
 */
const LAST_WRITE_MS = 60_000

/**
 * Resolves when `closed` settles, or after LAST_WRITE_MS, so that the end of the replica is always
 * reported.
 */
export function closedOrLate(platform: Platform, closed: Promise<void>): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      stop()
      resolve()
    }
    const stop = platform.every(LAST_WRITE_MS, end)
    closed.then(end, end)
  })
}
