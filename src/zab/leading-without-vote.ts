/**
 * How a page gives up the lead while the only voter is the *witness*: a replica whose log is at a
 * signaling server, and which the leading page runs. There is no voter to hand over to. So the
 * leader waits until the witness has the whole log, and steps down. Its host then stops the
 * witness. Another page starts it, and fetches from it any entries that it lacks.
 *
 * The *host* is the code that does all I/O, and carries out `orders`. `votesAtServer` is true if
 * the witness is the only voter.
 */
import { HAND_OVER_MS } from '../base/closing-timeouts.ts'
import type { ReplicaId } from '../base/ids.ts'
import type { Order } from './facts.ts'
import { isStaying, tryHandOver } from './handover.ts'
import { type Leading, mark, type Peer } from './peer.ts'
import { quorumConfig } from './quorum.ts'
import { isHiddenForLong, isSteadilyVisible } from './visibility.ts'
import { votesAtServer, witnessOf } from './witness.ts'

/** The minimum time between two voluntary step-downs of a hidden leader, in milliseconds. */
const PAUSE = 60_000

/**
 * Handles a request to step down. Returns false, and does nothing, unless this replica leads with
 * the witness as the only voter. It steps down only if another page could take over, or if `closes`
 * is set because it is shutting down.
 */
export function leaveWitness(peer: Peer, closes: boolean, orders: Order[]): boolean {
  const { role } = peer
  const config = quorumConfig(peer)
  const to = witnessOf(config)
  if (role.kind !== 'leading' || role.phase !== 'broadcast' || to === null || !votesAtServer(config)) return false
  peer.closing ||= closes
  if (!closes && !hasOtherPage(peer, role, () => true)) mark(orders, 'no-successor')
  else {
    // Reuse the ordinary hand-over with the witness as its target, because that stops new requests,
    // waits until the target has the whole log, and then steps down.
    role.handingOver ??= { to, until: peer.now + HAND_OVER_MS }
    tryHandOver(peer, role, orders)
  }
  return true
}

/** Steps down if this leader's page has long been hidden and another page is visible. */
export function giveWay(peer: Peer, role: Leading, orders: Order[]): void {
  const { now, yieldPause, options } = peer
  if (!isHiddenForLong(peer, options.id) || now - role.since < options.timing.handoverAfterHidden) return
  if ((yieldPause !== null && now < yieldPause.until) || !votesAtServer(quorumConfig(peer))) return
  if (!hasOtherPage(peer, role, (id) => isSteadilyVisible(peer, id))) return
  mark(orders, 'gives-way')
  peer.yieldPause = { until: now + PAUSE, pause: PAUSE }
  leaveWitness(peer, false, orders)
}

/**
 * True if a page that `fits` follows this leader and could lead next. It must be synchronized and
 * not closing, and not be `adopted`: the replica of a dead tab, which another tab runs.
 */
const hasOtherPage = (peer: Peer, role: Leading, fits: (id: ReplicaId) => boolean): boolean =>
  [...role.learners.values()].some(
    ({ id, stage }) =>
      stage === 'active' && isStaying(peer, id) && peer.links.get(id)?.about.adopted !== true && fits(id),
  )
