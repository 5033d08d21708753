/**
 * How a page gives up leadership while the *witness* is the only voter. The witness is a replica
 * whose log is stored at a signaling server, and whose code runs in the leading page. The page's
 * own replica then leads without having a vote.
 *
 * Normally a leader hands over to another voter, but the witness cannot lead. So the leader waits
 * until the witness has the whole log, and steps down. Its page then stops running the witness.
 * Another page starts the witness again, and fetches from it the entries that its own log lacks.
 *
 * `orders` collects commands for the code that does the I/O, and `mark` only counts an event for
 * diagnostics. `votesAtServer` is true if the witness is the only voter.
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
 * the witness as the only voter. Otherwise it returns true, even if the replica keeps leading. The
 * replica steps down only if another page could take over, or if it is shutting down (`closes`).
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
 * True if another page could lead next. Its replica must follow this leader, be synchronized, not
 * be closing, and pass the test `fits`. An `adopted` replica, which one tab runs on behalf of a
 * dead tab, does not count.
 */
const hasOtherPage = (peer: Peer, role: Leading, fits: (id: ReplicaId) => boolean): boolean =>
  [...role.learners.values()].some(
    ({ id, stage }) =>
      stage === 'active' && isStaying(peer, id) && peer.links.get(id)?.about.adopted !== true && fits(id),
  )
