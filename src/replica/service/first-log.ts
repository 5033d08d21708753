import { epochOf, makeZxid, nextZxid, type Zxid } from '../../base/zxid.ts'
import type { ReplicaServer } from '../../sessions/orders.ts'
import type { FirstLog } from '../../storage/fork.ts'
import type { Identity } from '../../storage/names.ts'
import type { Recovered } from '../../storage/txn-log.ts'
import { formatOfLog } from '../../zab/format.ts'
import { bootstrapEntries } from '../../zab/membership.ts'
import { deliverEntries } from '../delivery.ts'

/**
 * Makes the first log of a new ensemble from the log of one that cannot decide anything any more.
 * It takes all entries, whether a quorum is known to have them or not, because the last ones may
 * have been acknowledged. The sessions of the parent end, as if a leader of the next epoch had
 * closed them, because their pages are not in the new ensemble. `child` is the only voter. `server`
 * must be new: it only serves to compute the snapshot. `now`: monotonic milliseconds; `wall`:
 * milliseconds since 1970.
 */
export function makeFirstLog(
  parent: Recovered,
  child: Identity,
  server: ReplicaServer,
  { now, wall }: { readonly now: number; readonly wall: number },
): FirstLog {
  server.restore(parent.base, parent.snapshot)
  deliverEntries(server, parent.entries)
  const last = parent.entries.at(-1)?.zxid ?? parent.base
  const epoch = Math.max(parent.acceptedEpoch, parent.currentEpoch, epochOf(last)) + 1
  // The fork keeps the parent's format, because the tree may hold data that is written in it.
  const zxids = [makeZxid(epoch, 1), makeZxid(epoch, 2)] as const
  const records = bootstrapEntries(child.ensemble, child.replica, zxids, formatOfLog(parent))
  deliverEntries(server, records)
  const [config] = records
  let zxid: Zxid = zxids[1]
  server.startLeading(now)
  for (const { id } of server.status().sessions) {
    for (const order of server.endSession(id)) {
      for (const request of order.kind === 'requested' ? order.requests : []) {
        zxid = nextZxid(zxid)
        server.apply(zxid, server.prepare(zxid, request, now, wall))
      }
    }
  }
  server.stopLeading()
  return { epoch, base: zxid, config, snapshot: server.snapshot() }
}
