import type { ReplicaId } from '../../base/ids.ts'
import { type TxnBody, txnOf } from '../../jute/txns.ts'
import type { Recovered } from '../../storage/txn-log.ts'
import { votersOfEntry } from '../bootstrap.ts'

/** Txns that pages cause just by being open. */
const CAUSED_BY_OPENING: ReadonlySet<TxnBody['kind']> = new Set([
  'createSession',
  'moveSession',
  'closeSession',
  'error',
  'again',
])

/**
 * Is this log the whole of an ensemble in which nothing was written? Then nothing is lost if it
 * gives way to another ensemble of the same name. Only the log of a founder that still votes alone
 * can say so, because no other replica can know more.
 */
export function isUnused({ replica, snapshot, entries }: Pick<Recovered, 'replica' | 'snapshot' | 'entries'>): boolean {
  if (snapshot.length > 0 || entries.length === 0) return false
  return entries.every((entry) => {
    if (entry.kind === 'txn') return CAUSED_BY_OPENING.has(txnOf(entry.bytes).body.kind)
    return entry.kind !== 'config' || isAlone(votersOfEntry(entry), replica)
  })
}

const isAlone = (voters: readonly ReplicaId[], self: ReplicaId): boolean => voters.length === 1 && voters[0] === self
