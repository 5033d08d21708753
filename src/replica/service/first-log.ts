import { VERSION } from '../../base/build.ts'
import { epochOf, makeZxid, nextZxid, type Zxid } from '../../base/zxid.ts'
import type { ReplicaServer } from '../../sessions/orders.ts'
import type { FirstLog } from '../../storage/fork.ts'
import type { Identity } from '../../storage/names.ts'
import type { Recovered } from '../../storage/txn-log.ts'
import { bootstrapEntries } from '../../zab/membership.ts'
import { demandReadable } from '../bootstrap.ts'
import { deliverEntries } from '../delivery.ts'
import { isNeeded, readRecords, type ServerLogRecord } from '../server-log/records.ts'

type Now = { readonly now: number; readonly wall: number }

/**
 * Builds the initial log of the new ensemble that replaces the old one when its secret is changed
 * (`changeSecret`). It starts from the most advanced log of the old ensemble: this browser's
 * (`own`), or one that a signaling server stores (`logs`). Sessions are kept and left to expire,
 * because a partitioned page may still believe that it holds a lock.
 */
export function makeMovedLog(
  own: Recovered,
  logs: readonly (readonly ServerLogRecord[])[],
  child: Identity,
  server: ReplicaServer,
  time: Now,
): FirstLog {
  let best = own
  for (const records of logs) {
    if (records.length === 0) continue
    // The `true` includes entries that are not known to be committed.
    const { base, config: baseConfig, chunks: snapshot, entries, end } = readRecords(records, true)
    // A log may have entered an epoch before it received all entries that the epoch's leader
    // started with, which end at `led.after`. Such a partial log is ranked by the epoch of its last
    // entry instead. The exception is the log of a *witness* (a voter whose log is at the signaling
    // server) that was the only voter (`isNeeded`).
    const isPartial = end.last < (end.led?.after ?? 0) && !(end.witness && isNeeded(end.witness))
    const currentEpoch = isPartial ? epochOf(end.last) : end.epoch
    // Compare as an election does: by epoch, then by last zxid.
    if ((currentEpoch - best.currentEpoch || end.last - lastOf(best)) > 0)
      best = { ...own, base, baseConfig, snapshot, entries, currentEpoch }
  }
  demandReadable(best)
  return makeFirstLog(best, child, server, time, true)
}

const lastOf = ({ entries, base }: Recovered): Zxid => entries.at(-1)?.zxid ?? base

/**
 * Builds the initial log of a fork: a new ensemble (`child`) that starts from the log of an
 * ensemble that has lost its quorum (`parent`). It includes all entries, even those not known to be
 * committed, because the last ones may have been acknowledged. Unless `keepsSessions` is set, the
 * parent's sessions are closed, because their pages are not in the new ensemble.
 *
 * The replica of `child` is the only voter. `server` must be an empty state machine, and is only
 * used to compute the snapshot. `now` is in monotonic milliseconds, and `wall` in milliseconds
 * since 1970.
 */
export function makeFirstLog(
  parent: Recovered,
  child: Identity,
  server: ReplicaServer,
  { now, wall }: Now,
  keepsSessions = false,
): FirstLog {
  server.restore(parent.base, parent.snapshot)
  deliverEntries(server, parent.entries)
  const last = lastOf(parent)
  const epoch = Math.max(parent.acceptedEpoch, parent.currentEpoch, epochOf(last)) + 1
  const zxids = [makeZxid(epoch, 1), makeZxid(epoch, 2)] as const
  const records = bootstrapEntries(child.ensemble, child.replica, zxids, VERSION)
  deliverEntries(server, records)
  const [config] = records
  let zxid: Zxid = zxids[1]
  server.startLeading(now)
  // Act as the leader: turn each request to close a session into a transaction, and apply it.
  for (const { id } of keepsSessions ? [] : server.status().sessions) {
    for (const order of server.endSession(id)) {
      for (const request of order.kind === 'requested' ? order.requests : []) {
        zxid = nextZxid(zxid)
        server.apply(zxid, server.prepare(zxid, request, now, wall))
      }
    }
  }
  server.stopLeading()
  return { epoch, from: last, base: zxid, config, snapshot: server.snapshot() }
}
