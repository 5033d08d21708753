// The *format* is the version of the log's contents. Tabs may run different versions of the
// library, and `options.format` is the highest format that this one can read. A *learner* is a
// follower or an observer.

import type { ReplicaId } from '../base/ids.ts'
import { proposeRecord } from './broadcast.ts'
import type { Order } from './facts.ts'
import { type Config, encodeConfig, FIRST_FORMAT, formatOf, votersOf } from './membership.ts'
import { type Leading, mark, type Peer } from './peer.ts'

/**
 * Leader: switches the log to a newer format once every voter and every learner can read it, and no
 * change of voters is in progress.
 */
export function raiseFormat(peer: Peer, role: Leading, config: Config, orders: Order[]): void {
  // No record may be proposed during a hand-over, or while a request is being turned into a txn.
  if (peer.options.format <= formatOf(config) || role.handingOver !== null || role.preparing !== null) return
  // A lone gateway has no journal to gain. Without the record, its zxids match ZooKeeper's.
  if (peer.options.lasting === true && role.learners.size === 0) return
  const known = knownToAll(peer, role, config)
  if (known <= formatOf(config)) return
  mark(orders, 'format-raised', String(known))
  proposeRecord(peer, role, 'config', encodeConfig({ ...config, format: known }), orders)
}

/**
 * Returns the highest format that all voters and learners can read. An absent voter counts as
 * knowing only the first format, because it may come back with an old version.
 */
function knownToAll(peer: Peer, role: Leading, config: Config): number {
  const others = new Set<ReplicaId>([...votersOf(config), ...role.learners.keys()])
  others.delete(peer.options.id)
  let known = peer.options.format
  for (const id of others) known = Math.min(known, peer.links.get(id)?.about.format ?? FIRST_FORMAT)
  return known
}
