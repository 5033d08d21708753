/**
 * Records the promises and acknowledgements of other voters that this replica has counted in a
 * quorum. If a voter later reports less, it has lost durable state: a browser profile was restored,
 * or a disk did not honour an fsync. See docs/protocol.md, "A store that went backwards".
 *
 * A *promise* is an accepted epoch. `peer` is this replica's own state. `orders` collects commands
 * for the host, the code that does all I/O; `mark` only counts an event for diagnostics.
 */
import type { LinkId, ReplicaId } from '../base/ids.ts'
import type { Zxid } from '../base/zxid.ts'
import { type DurableProgress, furthest, hasLess, type PeerProgress } from './durable-progress.ts'
import type { DurableChange, Order } from './facts.ts'
import { configOf } from './history.ts'
import { type Lineage, storedLineage } from './lineage.ts'
import { isVoter } from './membership.ts'
import { noteOfOpenChange } from './open-change.ts'
import { mark, type Peer } from './peer.ts'
import { hasQuorum } from './quorum.ts'
import { write } from './writes.ts'

/** Records a voter's promise or acknowledgement that this replica has counted. */
export function recordProgress(peer: Peer, id: ReplicaId, said: DurableProgress): void {
  const before = peer.knownProgress.get(id)
  if (before !== undefined && !hasLess(before, said)) return
  peer.knownProgress.set(id, before === undefined ? said : furthest(before, said))
  peer.progressUnwritten = true
}

/**
 * Replaces a voter's record by what it has now, which may be less than before. Used when a voter
 * that lost data has been brought up to date, and counts in quorums again.
 */
export function replaceProgress(peer: Peer, id: ReplicaId, has: DurableProgress): void {
  peer.knownProgress.set(id, has)
  peer.progressUnwritten = true
}

/**
 * Returns the storage change that persists the records, or none if nothing is new. Replicas that no
 * longer vote are dropped to keep it small. `acceptedEpoch` is this replica's accepted epoch after
 * the write.
 *
 * The same change stores two other things. One is the log's *lineage*, which lists who led each
 * epoch. The other is a *note* that lets the only voter keep committing alone after a restart,
 * although it had prepared to pass its vote on (open-change.ts).
 */
export function takeProgressChange(peer: Peer, acceptedEpoch = peer.acceptedEpoch): DurableChange[] {
  if (!peer.progressUnwritten) return []
  peer.progressUnwritten = false
  const config = configOf(peer.history)
  for (const id of peer.knownProgress.keys()) if (!isVoter(config, id)) peer.knownProgress.delete(id)
  const led = storedLineage(peer.lineage)
  const known = new Map(peer.knownProgress)
  const note = noteOfOpenChange(peer, acceptedEpoch)
  if (note !== null) known.set(peer.options.id, note)
  // Store one record per replica: its progress, and the epochs that it `led`. This replica's own
  // record holds the note in place of progress.
  const ids = new Set([...known.keys(), ...led.keys()])
  const of = [...ids].map((id): PeerProgress => {
    const numbers = led.get(id)
    return { id, ...(known.get(id) ?? NOTHING), ...(numbers === undefined ? {} : { led: numbers }) }
  })
  return [{ kind: 'remember', of }]
}

/** Placeholder progress for a replica that appears only as a past leader in the log's lineage. */
export const NOTHING: DurableProgress = { acceptedEpoch: 0, currentEpoch: 0, zxid: 0 as Zxid }

/** Replaces the log's lineage. The caller must persist it in the same write as the log change. */
export function setLineage(peer: Peer, lineage: Lineage): void {
  peer.lineage = lineage
  peer.progressUnwritten = true
}

/**
 * Writes the records if they have changed. A leader does this with its heartbeat and when its role
 * ends, never for a single acknowledgement.
 */
export function writeProgress(peer: Peer, orders: Order[]): void {
  const changes = takeProgressChange(peer)
  // `nothing` means that no protocol step waits for this write.
  if (changes.length > 0) write(peer, changes, { kind: 'nothing' }, orders)
}

/**
 * Compares a voter's report with its recorded progress; `says` has only the fields that the message
 * contained. If the voter reports less, it has lost durable state. This function then sends it
 * `Regressed` and returns true, and the caller must not count the report.
 *
 * The exception is a voter that every quorum needs, which continues to vote. Without it nothing
 * could ever be committed, and no other replica can exploit a promise that it has forgotten,
 * because every leader needs its promise again. Lost entries are detected when the logs are
 * compared (two-histories.ts).
 */
export function reportRegression(
  peer: Peer,
  id: ReplicaId,
  link: LinkId,
  says: Partial<DurableProgress>,
  orders: Order[],
): boolean {
  const recorded = peer.knownProgress.get(id)
  const config = configOf(peer.history)
  if (recorded === undefined || !isVoter(config, id) || !hasLess({ ...recorded, ...says }, recorded)) return false
  if (config !== null && !hasQuorum(config, (other) => other !== id)) {
    mark(orders, 'regression-of-a-needed-voter')
    return false
  }
  mark(orders, 'regression-seen', String(id))
  orders.push({ kind: 'send', to: id, link, message: { kind: 'regressed', ...recorded } })
  return true
}
