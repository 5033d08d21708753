/**
 * Issues log writes as *orders* (commands to the host), and tracks them until the host reports them
 * durable with the *fact* (input event) `stored`.
 *
 * The *host* is the code around this state machine, which does all I/O and owns the tree.
 */
import { assert } from '../base/assert.ts'
import { newerData } from '../base/version.ts'
import type { Zxid } from '../base/zxid.ts'
import type { DurableChange, Order } from './facts.ts'
import { formatRequired } from './format.ts'
import { append, lastZxid, makeHistory, truncate } from './history.ts'
import { type AfterWrite, mark, type Peer, type PendingWrite } from './peer.ts'

/**
 * Issues one atomic write, and updates the in-memory state immediately. That is safe, because
 * writes become durable in order: a crash can lose only the latest ones.
 *
 * A message that reports what is on disk must wait for `stored`. So `after` names the step to take
 * once this write is durable. If the changes need a log format that this version does not know, the
 * replica halts and nothing is written.
 */
export function write(peer: Peer, changes: readonly DurableChange[], after: AfterWrite, orders: Order[]): void {
  if (peer.halted) return
  const asked = formatRequired(changes)
  if (asked > peer.options.format)
    return halt(peer, 'UpdateNeeded', newerData(asked, peer.options.format).message, orders)
  let restore: PendingWrite['restore'] = null
  for (const change of changes) {
    switch (change.kind) {
      case 'append':
        append(peer.history, change.entries)
        break
      case 'truncate':
        assert(change.zxid >= peer.committed, 'a committed entry would be cut off')
        truncate(peer.history, change.zxid)
        peer.durable.zxid = Math.min(peer.durable.zxid, change.zxid) as Zxid
        break
      case 'install':
        // Replace the log by a snapshot. None of the new log is durable until this write is.
        peer.history = makeHistory(change.zxid, change.config, [])
        peer.durable.zxid = 0 as Zxid
        peer.committed = Math.max(peer.committed, change.zxid) as Zxid
        peer.delivered = change.zxid
        restore = { zxid: change.zxid, chunks: change.chunks }
        break
      case 'setAside':
        // Discard the whole log, because it conflicts with the ensemble's history.
        peer.history = makeHistory(0 as Zxid, null, [])
        peer.durable.zxid = 0 as Zxid
        peer.currentEpoch = 0
        peer.committed = 0 as Zxid
        peer.delivered = 0 as Zxid
        restore = { zxid: 0 as Zxid, chunks: [] }
        break
      case 'acceptedEpoch':
        assert(change.epoch >= peer.acceptedEpoch, 'the accepted epoch would go down')
        peer.acceptedEpoch = change.epoch
        break
      case 'currentEpoch':
        assert(
          change.epoch >= peer.currentEpoch && change.epoch <= peer.acceptedEpoch,
          'an epoch that was not promised',
        )
        peer.currentEpoch = change.epoch
        break
      case 'demoted':
        // A demoted replica has lost durable state, and does not vote.
        peer.demoted = change.demoted
        break
      case 'remember':
        // Metadata about other voters. The caller has already updated it in memory.
        break
    }
  }
  const id = peer.nextWrite++
  peer.pending.push({
    write: id,
    zxid: lastZxid(peer.history),
    acceptedEpoch: peer.acceptedEpoch,
    currentEpoch: peer.currentEpoch,
    after,
    restore,
  })
  // An observer's appends need no fsync (`relaxed`), because a quorum already has those entries.
  const relaxed =
    peer.role.kind === 'following' && peer.role.mode === 'observer' && changes.every((one) => one.kind === 'append')
  orders.push({ kind: 'write', write: id, changes, relaxed })
}

/**
 * Marks all writes with ids up to `upTo` as durable. Returns their `after` steps in order, for the
 * caller to take.
 */
export function stored(peer: Peer, upTo: number, orders: Order[]): AfterWrite[] {
  const next: AfterWrite[] = []
  while (peer.pending.length > 0 && (peer.pending[0] as PendingWrite).write <= upTo) {
    const done = peer.pending.shift() as PendingWrite
    peer.durable = { zxid: done.zxid, acceptedEpoch: done.acceptedEpoch, currentEpoch: done.currentEpoch }
    if (done.restore !== null) {
      if (done.restore.zxid > 0) mark(orders, 'snap-applied')
      // The snapshot replaces the tree, so a tree that differed from the others' is repaired.
      peer.diverged = false
      orders.push({ kind: 'restore', ...done.restore })
    }
    next.push(done.after)
  }
  return next
}

/**
 * True while a snapshot is being written. No entry may be applied until the snapshot is durable,
 * because the tree is still the old one.
 */
export const restoring = (peer: Peer): boolean => peer.pending.some((one) => one.restore !== null)

/** Stops this replica permanently, and reports the reason to the host. */
export function halt(peer: Peer, code: 'UpdateNeeded' | 'StorageFailed', reason: string, orders: Order[]): void {
  if (peer.halted) return
  peer.halted = true
  orders.push({ kind: 'halt', code, reason })
}
