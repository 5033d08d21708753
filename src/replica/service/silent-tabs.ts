// Finds the tabs of this browser that hold a replica and do not respond. Safari suspends a hidden
// tab without an event, and that tab keeps its Web Locks.

import type { EnsembleId, ReplicaId } from '../../base/ids.ts'
import { TIMES } from '../../base/limits.ts'
import { claimedBy } from '../../storage/names.ts'
import type { Peer } from '../../zab/peer.ts'

/** Longer than the pause between two votes of a replica without a leader, with its jitter. */
const SILENT_MS = 1.5 * TIMES.revoteMax

/** True if `id` is this replica, or has recently sent it a message. */
const isHeard = ({ options, links, now }: Peer, id: ReplicaId): boolean =>
  id === options.id || now - (links.get(id)?.heardAt ?? Number.NEGATIVE_INFINITY) < SILENT_MS

/**
 * Returns the replicas of each worker that `peer` does not hear, by the worker's client id. Hearing
 * one replica of a worker is enough, because adopted replicas have no links to other workers.
 */
export function silentWorkers(
  held: readonly LockInfo[],
  ensemble: EnsembleId,
  peer: Peer,
): [string | undefined, ReplicaId[]][] {
  const workers = new Map<string | undefined, ReplicaId[]>()
  for (const { name = '', clientId } of held) {
    const identity = claimedBy(name)
    if (identity?.ensemble === ensemble) workers.set(clientId, [...(workers.get(clientId) ?? []), identity.replica])
  }
  return [...workers].filter(([, replicas]) => !replicas.some((id) => isHeard(peer, id)))
}
