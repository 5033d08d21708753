import type { ReplicaId } from '../../base/ids.ts'
import { type TxnBody, txnOf } from '../../jute/txns.ts'
import type { Recovered } from '../../storage/txn-log.ts'
import { votersOfEntry } from '../bootstrap.ts'

/** The transactions that pages cause just by being open. `again` records a resent request. */
const CAUSED_BY_OPENING: ReadonlySet<TxnBody['kind']> = new Set([
  'createSession',
  'moveSession',
  'closeSession',
  'error',
  'again',
])

/**
 * True if this log proves that nothing was ever written in its ensemble. Such an ensemble can be
 * dropped without loss in favor of another one with the same name. Only the log of a creator that
 * is still the only voter can prove this, because no other replica can have more.
 */
export function isUnused({ replica, snapshot, entries }: Pick<Recovered, 'replica' | 'snapshot' | 'entries'>): boolean {
  if (snapshot.length > 0 || entries.length === 0) return false
  return entries.every((entry) => {
    if (entry.kind === 'txn') return CAUSED_BY_OPENING.has(txnOf(entry.bytes).body.kind)
    return entry.kind !== 'config' || isAlone(votersOfEntry(entry), replica)
  })
}

const isAlone = (voters: readonly ReplicaId[], self: ReplicaId): boolean => voters.length === 1 && voters[0] === self
